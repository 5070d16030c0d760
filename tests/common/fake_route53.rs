//! A fake of one hosted zone of Route 53, with what AWS documents and ministack lacks: protections, IAM, and a list of all faults.
//!
//! AWS says that a change which modifies nothing is not refused. The fake takes that in its widest sense, and skips such a pair unchecked.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::{Arc, Mutex, MutexGuard};

use crate::common::fake_http::{Call, FakeHttp, Reply};
use crate::common::route53::{between, set};

pub const HOSTED_ZONE: &str = "Z1";
const PAGE: usize = 300;
/// Has characters that a query must encode.
const TOKEN_PREFIX: &str = "a+/rrset=";

/// A name and a type, in Route 53's order: by the last label first.
#[derive(Debug, Clone, PartialEq, Eq, PartialOrd, Ord)]
struct Key {
    labels: Vec<String>,
    name: String,
    rtype: String,
}

impl Key {
    fn new(name: &str, rtype: &str) -> Self {
        let name = name.trim_end_matches('.').replace('*', "\\052");
        Self {
            labels: name.rsplit('.').map(str::to_owned).collect(),
            name,
            rtype: rtype.to_owned(),
        }
    }

    /// The key of a set, and the XML that follows its type.
    fn split(set: &str) -> (Self, String) {
        let (_, rest) = set.split_once("</Type>").expect("a type");
        (
            Self::new(text(set, "Name"), text(set, "Type")),
            rest.replace("&quot;", "\""),
        )
    }
}

#[derive(Default)]
struct State {
    sets: BTreeMap<Key, String>,
    /// With their comments.
    protections: BTreeMap<Key, String>,
    /// Without one, everything is allowed.
    policy: Option<String>,
    accepted_batches: usize,
}

impl State {
    fn answer(&mut self, call: &Call) -> Result<Reply, Reply> {
        if !call
            .header("authorization")
            .contains("/route53/aws4_request")
        {
            return Err(error(
                403,
                "MissingAuthenticationToken",
                "Request is missing Authentication Token",
            ));
        }
        let path = call
            .path
            .trim_start_matches("/2013-04-01/")
            .trim_end_matches('/');
        match (
            call.method.as_str(),
            &path.split('/').collect::<Vec<_>>()[..],
        ) {
            ("GET", ["hostedzone", HOSTED_ZONE, "rrset"]) => self.list_sets(call),
            ("GET", ["hostedzone", HOSTED_ZONE, "rrsetprotection"]) => self.list_protections(call),
            ("POST", ["hostedzone", HOSTED_ZONE, "rrset"]) => {
                self.change(&String::from_utf8_lossy(&call.body))
            }
            ("GET", ["change", _]) => Ok(change_info("GetChangeResponse")),
            _ => Err(error(404, "NoSuchHostedZone", "No hosted zone found")),
        }
    }

    /// The policy must have this action or name.
    fn authorise(&self, word: &str) -> Result<(), Reply> {
        if self
            .policy
            .as_ref()
            .is_some_and(|policy| !policy.contains(&format!("{word:?}")))
        {
            return Err(error(
                403,
                "AccessDenied",
                &format!("User is not authorized: {word}"),
            ));
        }
        Ok(())
    }

    fn list_sets(&self, call: &Call) -> Result<Reply, Reply> {
        self.authorise("route53:ListResourceRecordSets")?;
        let [name, rtype] = ["name", "type"].map(|key| call.query(key).unwrap_or_default());
        let mut sets = self.sets.range(Key::new(&name, &rtype)..).map(|(Key { name, rtype, .. }, rest)| {
            format!("<ResourceRecordSet><Name>{name}.</Name><Type>{rtype}</Type>{rest}</ResourceRecordSet>")
        });
        let page: String = sets.by_ref().take(PAGE).collect();
        let has_more = sets.next().is_some();
        let inner = format!(
            "<ResourceRecordSets>{page}</ResourceRecordSets><IsTruncated>{has_more}</IsTruncated><MaxItems>{PAGE}</MaxItems>"
        );
        Ok(xml(200, "ListResourceRecordSetsResponse", &inner))
    }

    fn list_protections(&self, call: &Call) -> Result<Reply, Reply> {
        self.authorise("route53:ListResourceRecordSetProtections")?;
        let start: usize = call
            .query("nexttoken")
            .map_or(Some(0), |token| {
                token.strip_prefix(TOKEN_PREFIX)?.parse().ok()
            })
            .ok_or_else(|| error(400, "InvalidPaginationToken", "The token is invalid"))?;
        let mut protections = self.protections.iter().skip(start).map(|(Key { name, rtype, .. }, comment)| {
            format!(
                "<ResourceRecordSetProtection><RecordName>{name}.</RecordName><RecordType>{rtype}</RecordType>\
                 <Comment>{comment}</Comment></ResourceRecordSetProtection>"
            )
        });
        let page: String = protections.by_ref().take(PAGE).collect();
        let mut inner = if page.is_empty() {
            "<ResourceRecordSetProtections/>".to_owned()
        } else {
            format!("<ResourceRecordSetProtections>{page}</ResourceRecordSetProtections>")
        };
        inner.extend(
            protections
                .next()
                .map(|_| format!("<NextToken>{TOKEN_PREFIX}{}</NextToken>", start + PAGE)),
        );
        Ok(xml(200, "ListResourceRecordSetProtectionsResponse", &inner))
    }

    fn change(&mut self, body: &str) -> Result<Reply, Reply> {
        self.authorise("route53:ChangeResourceRecordSets")?;
        let [deletions, creations] = ["DELETE", "CREATE"].map(|action| {
            let changes = between(body, "<Change>", "</Change>").into_iter();
            changes
                .filter(|change| text(change, "Action") == action)
                .map(|change| Key::split(text(change, "ResourceRecordSet")))
                .collect::<BTreeSet<_>>()
        });
        deletions
            .union(&creations)
            .try_for_each(|(key, _)| self.authorise(&key.name))?;

        let mut sets = self.sets.clone();
        let mut faults = vec![];
        let named = |key: &Key| {
            format!(
                "resource record set [name='{}.', type='{}']",
                key.name, key.rtype
            )
        };
        for (key, rest) in deletions.difference(&creations) {
            let reason = match sets.get(key) {
                None => "it was not found",
                Some(stored) if stored != rest => {
                    "the values provided do not match the current values"
                }
                Some(_) => {
                    sets.remove(key);
                    continue;
                }
            };
            faults.push(format!("Tried to delete {} but {reason}", named(key)));
        }
        for (key, rest) in creations.difference(&deletions) {
            if sets.insert(key.clone(), rest.clone()).is_some() {
                faults.push(format!(
                    "Tried to create {} but it already exists",
                    named(key)
                ));
            }
        }
        for (key, comment) in &self.protections {
            if sets.get(key) != self.sets.get(key) {
                faults.push(format!(
                    "The {} is protected and cannot be changed: {comment}",
                    named(key)
                ));
            }
        }
        if !faults.is_empty() {
            return Err(error(
                400,
                "InvalidChangeBatch",
                &format!("[{}]", faults.join(", ")),
            ));
        }

        self.sets = sets;
        self.accepted_batches += 1;
        Ok(change_info("ChangeResourceRecordSetsResponse"))
    }
}

/// The running fake; it stops when dropped.
pub struct FakeRoute53 {
    pub http: FakeHttp,
    state: Arc<Mutex<State>>,
}

impl FakeRoute53 {
    pub async fn start() -> Self {
        let state = Arc::new(Mutex::new(State::default()));
        let shared = Arc::clone(&state);
        let http = FakeHttp::start(move |call| {
            let (Ok(reply) | Err(reply)) =
                shared.lock().expect("no panic under the lock").answer(call);
            reply
        })
        .await;
        Self { http, state }
    }

    fn state(&self) -> MutexGuard<'_, State> {
        self.state.lock().expect("no panic under the lock")
    }

    /// Replaces a record set. Its TTL is 60.
    pub fn put(&self, name: &str, rtype: &str, values: &[&str]) {
        self.state()
            .sets
            .extend([Key::split(&set(name, rtype, 60, values, ""))]);
    }

    pub fn protect(&self, name: &str, rtype: &str, comment: &str) {
        self.state()
            .protections
            .insert(Key::new(name, rtype), comment.replace('&', "&amp;"));
    }

    /// Allows only the actions and names that this IAM policy has.
    pub fn follow(&self, policy: &str) {
        self.state().policy = Some(policy.to_owned());
    }

    pub fn accepted_batches(&self) -> usize {
        self.state().accepted_batches
    }
}

fn text<'x>(xml: &'x str, tag: &str) -> &'x str {
    between(xml, &format!("<{tag}>"), &format!("</{tag}>"))[0]
}

pub fn xml(status: u16, root: &str, inner: &str) -> Reply {
    Reply {
        status,
        headers: vec![("content-type", "text/xml".to_owned())],
        body: format!(
            "<?xml version=\"1.0\"?>\n<{root} xmlns=\"https://route53.amazonaws.com/doc/2013-04-01/\">{inner}</{root}>"
        ),
    }
}

pub fn error(status: u16, code: &str, message: &str) -> Reply {
    let inner = format!(
        "<Error><Type>Sender</Type><Code>{code}</Code><Message>{message}</Message></Error>"
    );
    xml(status, "ErrorResponse", &inner)
}

pub fn change_info(root: &str) -> Reply {
    let inner = "<ChangeInfo><Id>/change/C1</Id><Status>INSYNC</Status><SubmittedAt>2026-01-01T00:00:00Z</SubmittedAt></ChangeInfo>";
    xml(200, root, inner)
}
