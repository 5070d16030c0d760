//! Who may call which method, by the role in the client certificate. One layer checks every call of the listener.
//!
//! It fails closed: a method that is not in the table is refused, and only this layer gives a handler the caller's name. A node
//! may call its peers and read as a viewer. It can never change anything through the public API.
//! The operations check the role too. This layer refuses a call before its message is read, and also guards the reads.
//!
//! TLS checks a certificate when the connection is made. Connections stay open for days, so each call is checked for what may have
//! happened since: a revocation, the removal of a node, and the expiry of a person's certificate. A node whose certificate has
//! expired keeps its open connections, because the cluster may need it for a quorum.

use std::future::{Ready, ready};
use std::sync::Arc;
use std::task::{Context, Poll};

use futures::future::Either;
use tonic::{Code, Request, Status, metadata::MetadataMap};
use tower::{Layer, Service, layer::layer_fn};
use tracing::warn;

use super::errors::status;
use crate::cluster::Cluster;
use crate::operations::{Caller, Permission};
use quorate_base::tls::{Identity, Role, caller_identity, is_expired};
use quorate_rules::ClusterId;

/// Who may call a method.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Access {
    /// People whose role includes one of these; a node counts as a viewer.
    Roles(&'static [Role]),
    /// Nodes of the cluster only.
    Peer,
}

/// Who may call the method of this path (`/package.Service/Method`); nobody when `None`.
pub fn access(path: &str) -> Option<Access> {
    let (service, method) = path.strip_prefix('/')?.split_once('/')?;
    let roles: &[Role] = match (service, method) {
        (
            "quorate.v1.VerdictService",
            "GetStatus" | "GetVerdict" | "ListVerdicts" | "WatchVerdicts" | "Explain"
            | "ListSwitches" | "GetEvidence" | "ExportEvidence" | "ListReplication",
        )
        | (
            "quorate.v1.AdminService",
            "ListServices" | "ListMembers" | "ListAuditLog" | "ListProviders" | "ListRegions"
            | "ListServers" | "ListRevocations" | "PreviewVersion" | "PreviewDestroy"
            | "CreateSignInLinks" | "EndSignIns",
        )
        | (
            "quorate.v1.HistoryService",
            "ExportHistory" | "Backup" | "ListIncidents" | "GetIncident" | "GetAvailability",
        )
        | ("grpc.health.v1.Health", "Check" | "List" | "Watch")
        | (
            "grpc.reflection.v1.ServerReflection" | "grpc.reflection.v1alpha.ServerReflection",
            "ServerReflectionInfo",
        ) => Permission::Read.roles(),
        (
            "quorate.v1.AdminService",
            "StartSwitch" | "SwitchHome" | "TransferLeadership" | "CheckProviders" | "TestChannels"
            | "ApproveSwitch" | "RetryStep" | "SkipStep" | "HoldVersion",
        ) => Permission::Operate.roles(),
        (
            "quorate.v1.AdminService",
            "StartRollout" | "PauseRollout" | "AbortSwitch" | "Drill" | "Freeze" | "Unfreeze"
            | "BeginDeploy" | "FinishDeploy" | "DrainRegion" | "UndrainRegion" | "DrainServer"
            | "UndrainServer",
        ) => Permission::Deploy.roles(),
        (
            "quorate.v1.AdminService",
            "PreviewService" | "ApplyService" | "RemoveService" | "ListZone" | "DeleteFences",
        ) => Permission::ChangeServices.roles(),
        (
            "quorate.v1.AdminService",
            "InitCluster" | "AddMember" | "PromoteMember" | "RemoveMember" | "ReplaceMember"
            | "Revoke" | "Reinstate" | "TestProvider" | "TakeVersion",
        ) => Permission::Administer.roles(),
        ("quorate.v1.LeaseService", "GetLease" | "WaitForLeaseChange") => {
            &[Role::Viewer, Role::Watchdog]
        }
        ("quorate.v1.WatchdogService", "ListWatchdogs") => Permission::Read.roles(),
        ("quorate.v1.WatchdogService", "PauseFence" | "ResumeFence" | "ForgetWatchdog") => {
            Permission::Operate.roles()
        }
        ("quorate.raft.v1.PeerService", _) => return Some(Access::Peer),
        _ => return None,
    };
    Some(Access::Roles(roles))
}

/// Lets an identity call a path, or says why not.
fn check(cluster: &ClusterId, identity: &Identity, path: &str) -> Result<(), Box<Status>> {
    let denied = |why: String| Box::new(status(Code::PermissionDenied, "PERMISSION", why, []));
    if identity.cluster() != cluster {
        return Err(denied(format!(
            "{identity} belongs to another cluster, this is {cluster}"
        )));
    }
    match (access(path), identity) {
        (None, _) => Err(denied(format!("nobody may call {path}"))),
        (Some(Access::Peer), Identity::Node { .. }) => Ok(()),
        (Some(Access::Peer), Identity::Person { .. }) => {
            Err(denied(format!("only nodes may call {path}")))
        }
        (Some(Access::Roles(needed)), identity) => {
            let has = Caller::from(identity).role();
            if needed.iter().any(|role| has.includes(*role)) {
                return Ok(());
            }
            let needed: Vec<_> = needed.iter().map(Role::to_string).collect();
            Err(denied(format!(
                "{path} needs the role {}, {identity} has the role {has}",
                needed.join(" or ")
            )))
        }
    }
}

/// Checks what may have happened to the caller's certificate since the connection was made. The service for peers does this itself.
pub(super) fn check_certificate<T>(
    node: &dyn Cluster,
    request: &Request<T>,
) -> Result<(), Box<Status>> {
    let Some(identity) = request.extensions().get::<Identity>() else {
        return Ok(());
    };
    let why = match identity {
        Identity::Node { id, .. } if node.is_removed(*id) => {
            "this node was removed from the cluster"
        }
        _ if node.is_revoked(identity) => "its certificates are revoked",
        Identity::Person { .. } if is_expired(request) => {
            "its certificate has expired: `quoratectl pki issue DIR --person NAME --role ROLE` makes a new one"
        }
        _ => return Ok(()),
    };
    Err(Box::new(status(
        Code::Unauthenticated,
        "CERTIFICATE",
        format!("{identity}: {why}"),
        [],
    )))
}

/// The caller whom the layer has identified.
pub fn caller<T>(request: &Request<T>) -> Result<Caller, Status> {
    let identity = request.extensions().get::<Identity>();
    identity.map(Caller::from).ok_or_else(|| {
        let why = "the caller was not identified";
        status(Code::Unauthenticated, "NO_CERTIFICATE", why, [])
    })
}

/// The caller of a request, and its message.
pub(super) fn split_caller<T>(request: Request<T>) -> Result<(Caller, T), Status> {
    Ok((caller(&request)?, request.into_inner()))
}

/// Puts the check before every service of a listener.
///
/// It admits the nodes and people of this cluster. `node` knows whose certificates are revoked.
#[must_use]
pub fn layer<S>(
    cluster: ClusterId,
    node: Arc<dyn Cluster>,
) -> impl Layer<S, Service = Auth<S>> + Clone {
    layer_fn(move |inner: S| Auth {
        inner,
        cluster: cluster.clone(),
        node: node.clone(),
    })
}

/// A service behind the check.
#[derive(Clone)]
pub struct Auth<S> {
    inner: S,
    cluster: ClusterId,
    node: Arc<dyn Cluster>,
}

impl<S, B, R> Service<http::Request<B>> for Auth<S>
where
    S: Service<http::Request<B>, Response = http::Response<R>>,
    R: Default,
{
    type Response = S::Response;
    type Error = S::Error;
    type Future = Either<S::Future, Ready<Result<Self::Response, Self::Error>>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.inner.poll_ready(context)
    }

    fn call(&mut self, mut request: http::Request<B>) -> Self::Future {
        let mut seen = Request::from_parts(MetadataMap::new(), request.extensions().clone(), ());
        let path = request.uri().path();
        let identity = caller_identity(&seen).map_err(|status| Box::new(no_identity(&status)));
        let checked = identity.and_then(|identity| {
            check(&self.cluster, &identity, path)?;
            seen.extensions_mut().insert(identity.clone());
            if access(path) != Some(Access::Peer) {
                check_certificate(self.node.as_ref(), &seen)?;
            }
            Ok(identity)
        });
        match checked {
            Ok(identity) => {
                request.extensions_mut().insert(identity);
                Either::Left(self.inner.call(request))
            }
            Err(status) => {
                // Not in the audit log, which a caller without rights could fill.
                warn!(path, why = status.message(), "denied a call");
                Either::Right(ready(Ok(status.into_http())))
            }
        }
    }
}

fn no_identity(why: &Status) -> Status {
    status(Code::Unauthenticated, "NO_CERTIFICATE", why.message(), [])
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use super::*;

    const PROTOS: [(&str, &str); 4] = [
        (
            "LeaseService",
            include_str!("../../../proto/quorate/v1/lease.proto"),
        ),
        (
            "VerdictService",
            include_str!("../../../proto/quorate/v1/verdict.proto"),
        ),
        (
            "AdminService",
            include_str!("../../../proto/quorate/v1/admin.proto"),
        ),
        (
            "HistoryService",
            include_str!("../../../proto/quorate/v1/history.proto"),
        ),
    ];

    /// Every method of the public API, and the role that its comment names; verdicts all need the viewer's.
    fn documented() -> BTreeMap<String, Vec<Role>> {
        let mut methods = BTreeMap::new();
        for (service, text) in PROTOS {
            let mut role = None;
            for line in text.lines().map(str::trim) {
                if let Some((_, rest)) = line.split_once("Role: ") {
                    let words = rest.trim_end_matches('.').split(" or ");
                    role = Some(words.map(|word| word.parse().unwrap()).collect());
                }
                if let Some(rest) = line.strip_prefix("rpc ") {
                    let method = rest.split_once('(').unwrap().0;
                    let role = role.take().unwrap_or(vec![Role::Viewer]);
                    assert!(
                        service == "VerdictService" || line.contains("rpc"),
                        "{line}"
                    );
                    methods.insert(format!("/quorate.v1.{service}/{method}"), role);
                }
            }
        }
        methods
    }

    fn person(role: Role) -> Identity {
        Identity::Person {
            cluster: "c".parse().unwrap(),
            role,
            name: "ada".into(),
        }
    }

    #[test]
    fn the_table_is_what_the_protocol_documents() {
        let documented = documented();
        assert!(documented.len() >= 19, "{}", documented.len());
        for (path, role) in documented {
            assert!(
                matches!(access(&path), Some(Access::Roles(roles)) if roles == role),
                "{path}"
            );
        }
    }

    #[test]
    fn each_role_may_do_what_the_ones_below_it_may() {
        let cluster: ClusterId = "c".parse().unwrap();
        for path in documented().keys() {
            let allowed = |role| check(&cluster, &person(role), path).is_ok();
            assert!(allowed(Role::Admin), "{path}");
            assert_eq!(
                allowed(Role::Watchdog),
                path.contains("LeaseService"),
                "{path}"
            );
            assert!(!allowed(Role::Viewer) || allowed(Role::Operator), "{path}");
        }
        let switch = "/quorate.v1.AdminService/StartSwitch";
        assert!(check(&cluster, &person(Role::Viewer), switch).is_err());
        assert!(check(&cluster, &person(Role::Operator), switch).is_ok());
    }

    #[test]
    fn it_fails_closed() {
        let cluster: ClusterId = "c".parse().unwrap();
        let node = Identity::Node {
            cluster: cluster.clone(),
            id: 1,
        };
        for path in [
            "",
            "/",
            "/quorate.v1.AdminService/",
            "/quorate.v1.AdminService/Backup",
            "/other.Service/Get",
            "x",
        ] {
            assert!(
                check(&cluster, &person(Role::Admin), path).is_err(),
                "{path}"
            );
            assert!(check(&cluster, &node, path).is_err(), "{path}");
        }
        assert!(
            check(
                &"d".parse().unwrap(),
                &person(Role::Admin),
                "/quorate.v1.VerdictService/GetVerdict"
            )
            .is_err()
        );
        assert!(
            check(
                &cluster,
                &person(Role::Admin),
                "/quorate.raft.v1.PeerService/Vote"
            )
            .is_err()
        );
        assert!(check(&cluster, &node, "/quorate.raft.v1.PeerService/Vote").is_ok());
        assert!(check(&cluster, &node, "/quorate.v1.AdminService/Freeze").is_err());
        assert!(caller(&Request::new(())).is_err());
    }
}
