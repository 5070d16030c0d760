//! Signs browsers in to the status page, and out. A browser then acts with the name and the role of a person's certificate.

use data_encoding::{BASE64, BASE64URL_NOPAD};

use super::caller::{Caller, Permission};
use super::context::Operations;
use super::error::OperationError;
use crate::cluster::{Cluster, ClusterError, Consistency};
use quorate_base::http::BaseUrl;
use quorate_base::runtime::WallClock;
use quorate_base::tls::{self, Role};
use quorate_rules::{
    Action, Hash, Holder, Response, SignIn, SignInChange, Version, digest, millis,
};
use quorate_telling::ClusterState;

/// More than a cluster has nodes.
const LINKS_LIMIT: usize = 10;

/// A browser that has signed in.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Visitor {
    pub caller: Caller,
    /// When the sign-in or its certificate expires, in ms since 1970.
    pub until: u64,
}

impl Visitor {
    /// The person behind a browser's token, by this node's state.
    pub fn of(cluster: &dyn Cluster, token: &str) -> Option<Self> {
        Self::find(cluster, |state| {
            state.sign_ins().browser(&hash_of(token), now())
        })
    }

    pub fn may_act(&self) -> bool {
        self.caller.authorise(Permission::Operate).is_ok()
    }

    /// `None` if the nodes would refuse the person's certificate.
    fn find(
        cluster: &dyn Cluster,
        find: impl Fn(&ClusterState) -> Option<&SignIn>,
    ) -> Option<Self> {
        let mut found = None;
        cluster.with_state(&mut |state, _| {
            let is_welcome = |sign_in: &&SignIn| {
                let holder = Holder::Person(sign_in.person.name.clone());
                state.revocations_of(&holder).next().is_none()
            };
            found = find(state).filter(is_welcome).cloned();
        });
        let SignIn {
            person,
            certificate,
            until,
        } = found?;
        let certificate = BASE64.decode(certificate.as_bytes()).ok();
        let certificate = certificate.filter(|der| cluster.trusts(der))?;
        let expires = tls::expiry(&certificate).ok();
        let expires = expires.and_then(|at| at.duration_since(std::time::UNIX_EPOCH).ok());
        Some(Self {
            caller: Caller::Person {
                name: person.name,
                role: person.role.parse().ok()?,
            },
            until: until.min(expires.map_or(until, millis)),
        })
    }
}

impl Operations {
    /// A link for each page, by default for those of all nodes. `certificate` is the caller's, in DER.
    pub async fn offer_sign_in(
        &self,
        caller: &Caller,
        certificate: &[u8],
        mut pages: Vec<String>,
    ) -> Result<Vec<String>, OperationError> {
        let person = caller.authorise(Permission::Read)?;
        if matches!(caller, Caller::Node(_)) || caller.role() == Role::Pipeline {
            let why = "only a viewer, an operator or an admin can sign in to the page";
            return Err(OperationError::Denied(why.to_owned()));
        }
        self.require_version(Version::has_sign_ins).await?;
        if pages.is_empty() {
            pages = self.cluster.page_urls();
        }
        check_pages(&pages)?;

        let tokens: Vec<_> = pages.iter().map(|_| new_token()).collect();
        let offer = SignInChange::Offer {
            links: tokens.iter().map(|token| hash_of(token)).collect(),
            person,
            certificate: BASE64.encode(certificate),
        };
        self.cluster.propose(Action::SignIn(offer)).await?;
        // No server sees a fragment, so no proxy logs the token.
        let link = |(page, token): (&String, String)| {
            format!("{}/sign-in#{token}", page.trim_end_matches('/'))
        };
        Ok(pages.iter().zip(tokens).map(link).collect())
    }

    /// Uses up the token of a link. Returns that of the browser.
    pub async fn sign_in(&self, link: &str) -> Result<String, OperationError> {
        let spent = || {
            let why =
                "this link was used, or has expired: `quoratectl page sign-in` makes a new one";
            OperationError::Denied(why.to_owned())
        };
        self.cluster.catch_up(Consistency::Linearizable).await?;
        let link = hash_of(link);
        let visitor = Visitor::find(&*self.cluster, |state| state.sign_ins().link(&link, now()));
        let visitor = visitor.ok_or_else(spent)?;

        let token = new_token();
        let browser = hash_of(&token);
        let action = Action::SignIn(SignInChange::Redeem { link, browser });
        // A viewer must not be able to fill the audit log.
        let response = match visitor.caller.authorise(Permission::Operate) {
            Ok(by) => self.propose(by, action).await?,
            Err(_) => self.cluster.propose(action).await?,
        };
        (response == Response::Done)
            .then_some(token)
            .ok_or_else(spent)
    }

    /// The person behind a browser's token, by the newest state.
    pub async fn identify(&self, token: Option<&str>) -> Result<Caller, OperationError> {
        self.cluster.catch_up(Consistency::Linearizable).await?;
        let visitor = token.and_then(|token| Visitor::of(&*self.cluster, token));
        visitor.map(|visitor| visitor.caller).ok_or_else(|| {
            let why =
                "this browser is not signed in: `quoratectl page sign-in` makes a link for it";
            OperationError::Denied(why.to_owned())
        })
    }

    pub async fn sign_out(&self, token: Option<&str>) -> Result<(), OperationError> {
        self.identify(token).await?;
        let browser = hash_of(token.unwrap_or_default());
        self.cluster
            .propose(Action::SignIn(SignInChange::Leave { browser }))
            .await?;
        Ok(())
    }

    /// Ends all links and sign-ins of the caller. `false`: there were none.
    pub async fn end_sign_ins(&self, caller: &Caller) -> Result<bool, OperationError> {
        let name = caller.authorise(Permission::Read)?.name;
        if matches!(caller, Caller::Node(_)) {
            return Err(OperationError::Denied("a node has no sign-ins".to_owned()));
        }
        self.require_version(Version::has_sign_ins).await?;
        let end = Action::SignIn(SignInChange::EndAll { name });
        Ok(self.cluster.propose(end).await? == Response::Done)
    }
}

fn check_pages(pages: &[String]) -> Result<(), OperationError> {
    if pages.is_empty() {
        return Err(OperationError::Cluster(ClusterError::Forbidden {
            reason: "NO_PAGE",
            description: "the leader serves no status page that a browser may use: set `page_url` in [node], or give --url".to_owned(),
        }));
    }
    if pages.len() > LINKS_LIMIT {
        return Err(OperationError::invalid(
            "page_urls",
            format!("give {LINKS_LIMIT} at most"),
        ));
    }
    for page in pages {
        let parsed = page.parse::<BaseUrl>();
        parsed.map_err(|why| OperationError::invalid("page_urls", why.to_string()))?;
    }
    Ok(())
}

fn new_token() -> String {
    BASE64URL_NOPAD.encode(&rand::random::<[u8; 32]>())
}

fn hash_of(token: &str) -> Hash {
    digest(token.as_bytes())
}

fn now() -> u64 {
    millis(WallClock::default().now())
}
