//! Who asks for an operation, and which roles may.

use std::time::Duration;

use super::error::OperationError;
use quorate_base::tls::{Identity, Role};
use quorate_rules::{Actor, NodeId};

/// A pipeline that dies leaves its freeze or its drain for this long at most.
const LONGEST_HOLD_OF_PIPELINE: Duration = Duration::from_hours(1);

/// A group of operations that the same roles may use.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Permission {
    Read,
    /// Switches, approvals, and the watchdogs' fence.
    Operate,
    /// What a deploy needs: rollouts, freezes, drains and drills.
    Deploy,
    ChangeServices,
    /// Members, certificates and the cluster version.
    Administer,
}

impl Permission {
    /// A caller's role must include one of these.
    pub fn roles(self) -> &'static [Role] {
        match self {
            Self::Read => &[Role::Viewer],
            Self::Operate => &[Role::Operator],
            Self::Deploy => &[Role::Operator, Role::Pipeline],
            Self::ChangeServices => &[Role::Admin, Role::Pipeline],
            Self::Administer => &[Role::Admin],
        }
    }
}

/// A caller whom the transport has authenticated.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Caller {
    /// A person or a program.
    Person { name: String, role: Role },
    /// A node of the cluster. It may only read.
    Node(NodeId),
}

impl Caller {
    pub fn name(&self) -> String {
        match self {
            Self::Person { name, .. } => name.clone(),
            Self::Node(id) => format!("node {id}"),
        }
    }

    pub fn role(&self) -> Role {
        match self {
            Self::Person { role, .. } => *role,
            Self::Node(_) => Role::Viewer,
        }
    }

    /// A pipeline's hold must end by itself.
    pub(super) fn check_hold_time(
        &self,
        lasts: Option<Duration>,
        verb: &str,
    ) -> Result<(), OperationError> {
        let is_bounded = lasts.is_some_and(|lasts| lasts <= LONGEST_HOLD_OF_PIPELINE);
        if self.role() == Role::Pipeline && !is_bounded {
            let why = format!(
                "a pipeline may {verb} for an hour at most: give --for, such as `--for 15m`"
            );
            return Err(OperationError::Denied(why));
        }
        Ok(())
    }

    /// Checks the role. Returns the caller as the audit log names it, which every proposal needs.
    pub(super) fn authorise(&self, permission: Permission) -> Result<Actor, OperationError> {
        let (name, role) = (self.name(), self.role());
        let needed = permission.roles();
        if !needed.iter().any(|needed| role.includes(*needed)) {
            let needed: Vec<_> = needed.iter().map(Role::to_string).collect();
            return Err(OperationError::Denied(format!(
                "this needs the role {}, {name} has the role {role}",
                needed.join(" or ")
            )));
        }
        Ok(Actor {
            name,
            role: role.to_string(),
        })
    }
}

impl From<&Identity> for Caller {
    fn from(identity: &Identity) -> Self {
        match identity {
            Identity::Person { name, role, .. } => Self::Person {
                name: name.clone(),
                role: *role,
            },
            Identity::Node { id, .. } => Self::Node(*id),
        }
    }
}
