//! The databases that write only with a lease, and the warnings of commands that could end it.

use std::time::Duration;

use futures::future::join_all;
use tokio::time::timeout;

use super::connect::{Admin, Kind, Session, Watchdogs};
use quorate_proto::v1;
use quorate_rules::{ServiceState, State};
use quorate_service_file as service_file;

/// These commands also serve in emergencies, so a question for a warning must not hold them for long.
pub const LOOKUP_TIMEOUT: Duration = Duration::from_secs(5);

/// The services with watchdogs.
pub enum Databases {
    Known(Vec<v1::AppliedService>),
    Unknown,
}

/// What the revocation of a name does to watchdogs.
#[derive(Default)]
pub struct RevocationRisk {
    pub warnings: Vec<String>,
    /// Whether a watchdog is known to use that name.
    pub is_certain: bool,
}

impl Databases {
    pub async fn ask(session: &Session) -> Self {
        let request = v1::ListServicesRequest {
            consistency: v1::Consistency::Stale.into(),
            service: String::new(),
        };
        let call = session.call(Kind::Read, request, Admin::list_services);
        let Ok(Ok(mut list)) = timeout(LOOKUP_TIMEOUT, call).await else {
            return Self::Unknown;
        };
        // A watchdog may run that the nodes have not seen, so the file counts too.
        list.services.retain(|service| {
            !service.watched_regions.is_empty()
                || service_file::parse_stored(&service.toml).is_ok_and(|file| file.needs_watchdog())
        });
        Self::Known(list.services)
    }

    /// `app and shop`; `None` if there are none.
    fn names(&self) -> Option<String> {
        let Self::Known(services) = self else {
            return Some("any service with a database".to_owned());
        };
        let names: Vec<_> = services
            .iter()
            .map(|service| service.name.as_str())
            .collect();
        (!names.is_empty()).then(|| names.join(" and "))
    }

    /// No member has this address any more.
    pub fn warning_of_lost_address(&self, address: &str) -> Option<String> {
        Some(format!(
            "the watchdogs of {} may have {address} in their lists of nodes. Writes stop where a watchdog knows no member that works, and \
             so do jobs: put the present members into QUORATE_NODES or the context file on each such machine. A new node must also be \
             in the watchdogs' --exempt",
            self.names()?
        ))
    }

    /// With fewer than three voters, each of them is needed for a lease.
    pub fn warning_of_few_voters(&self, members: &[v1::MemberStatus]) -> Option<String> {
        let voters = members
            .iter()
            .filter(|member| member.role() == v1::MemberRole::Voter)
            .count();
        let names = self.names().filter(|_| voters < 3)?;
        Some(format!(
            "with {voters} of 3 voters, no lease is renewed while a node is away. Writes of {names} then stop, unless the standbys \
             vouch: add nodes, or run `quoratectl watchdog pause SERVICE --reason TEXT` before a node stops"
        ))
    }

    pub fn warning_of_restarts(&self, members: &[v1::MemberStatus]) -> Option<String> {
        let names = self.names()?;
        Some(self.warning_of_few_voters(members).unwrap_or_else(|| {
            format!("the watchdogs of {names} must reach every node: writes can stop where one reaches only the node that restarts")
        }))
    }

    pub async fn risk_of_revoking(&self, person: &str, session: &Session) -> RevocationRisk {
        let doubt = |service: &str| {
            format!(
                "it is not known which certificates the watchdogs of {service} use. If one has that of {person}, its writes stop: \
                 give it a certificate of another name"
            )
        };
        let mut risk = RevocationRisk::default();
        let Self::Known(services) = self else {
            risk.warnings.extend(self.names().as_deref().map(doubt));
            return risk;
        };

        let rosters = join_all(
            services
                .iter()
                .map(|service| watchdogs_of(&service.name, session)),
        )
        .await;
        for (service, roster) in services.iter().zip(rosters) {
            let users: Vec<_> = roster
                .iter()
                .filter(|watchdog| watchdog.certificate_holder.eq_ignore_ascii_case(person))
                .map(|watchdog| format!("{} in {}", watchdog.name, watchdog.region))
                .collect();
            let is_listed =
                |region: &String| roster.iter().any(|watchdog| watchdog.region == *region);
            if !users.is_empty() {
                risk.is_certain = true;
                risk.warnings.push(format!(
                    "WRITES CAN STOP: these watchdogs of {} use a certificate of {person}, and get no lease without it: {}. Give them one \
                     of another name, from `quoratectl pki issue DIR --role watchdog --person NAME`; they need no restart",
                    service.name,
                    users.join(", ")
                ));
            } else if roster.is_empty() || !service.watched_regions.iter().all(is_listed) {
                risk.warnings.push(doubt(&service.name));
            }
        }
        risk
    }
}

/// Empty if the cluster cannot list them.
async fn watchdogs_of(service: &str, session: &Session) -> Vec<v1::WatchdogStatus> {
    let request = v1::ListWatchdogsRequest {
        service: service.to_owned(),
    };
    let call = session.call(Kind::Read, request, Watchdogs::list_watchdogs);
    match timeout(LOOKUP_TIMEOUT, call).await {
        Ok(Ok(list)) => list.watchdogs,
        _ => vec![],
    }
}

/// For a node at this address that is restored to this state.
pub fn warning_of_restore(state: &State, address: &str) -> Option<String> {
    let is_watched = |service: &&ServiceState| {
        service.config().needs_watchdog() || !service.watched_regions(state.log_time()).is_empty()
    };
    let watched = state.services().values().filter(is_watched);
    let names: Vec<_> = watched
        .map(|service| service.config().name.as_str())
        .collect();
    (!names.is_empty()).then(|| {
        format!(
            "WRITES STOP for {} until 30 s or more after `quoratectl unfreeze`, unless all standbys vouch for the primary. \
             A pause of the fence ends. Each watchdog needs {address} in its list of nodes",
            names.join(" and ")
        )
    })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn restarts_need_a_pause_only_with_a_database_and_fewer_than_three_voters() {
        let voter = v1::MemberStatus {
            role: v1::MemberRole::Voter.into(),
            ..Default::default()
        };
        let warning = |services, voters| {
            Databases::Known(vec![v1::AppliedService::default(); services])
                .warning_of_restarts(&vec![voter.clone(); voters])
        };
        assert_eq!(warning(0, 2), None);
        assert!(warning(1, 2).unwrap().contains("watchdog pause"));
        assert!(warning(1, 3).unwrap().contains("must reach every node"));
    }
}
