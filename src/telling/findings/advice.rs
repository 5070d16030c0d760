//! What to type next. A command is a value, so it has all its arguments, and only Quorate's own words and validated names.

use std::fmt;

use crate::wording::steps::risk_of_overriding;
use quorate_rules::{RegionName, Rule, ServiceName};

/// `Display` gives the whole command line.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Advice {
    Status,
    MemberList,
    RegionList,
    ServerList,
    NotifyTest,
    ClusterVersion,
    CheckProviders,
    CheckRecords(ServiceName),
    DynamodbLag(ServiceName),
    Explain(ServiceName),
    Drill(ServiceName),
    SwitchList(ServiceName),
    SwitchShow(ServiceName),
    RolloutStatus(ServiceName),
    WatchdogList(ServiceName),

    // The others change something.
    UnfreezeCluster,
    Unfreeze(ServiceName),
    AbortRollout(ServiceName),
    /// Never without names: that would also bring back what people have moved on purpose.
    Home(Vec<ServiceName>),
    Switch {
        service: ServiceName,
        to: RegionName,
        is_outage: bool,
        overrides: Vec<Rule>,
    },
}

impl Advice {
    /// The command between backticks, with the harm that it may do.
    pub fn with_risk(&self) -> String {
        format!("`{self}`{}", self.risk())
    }

    /// A clause that names the harm, such as `, which may lose writes`. Empty if there is none.
    pub fn risk(&self) -> String {
        let Self::Switch { overrides, .. } = self else {
            return String::new();
        };
        risk_of_overriding(overrides).map_or_else(String::new, |risk| format!(", which {risk}"))
    }
}

impl fmt::Display for Advice {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("quoratectl ")?;
        match self {
            Self::Status => f.write_str("status"),
            Self::MemberList => f.write_str("member list"),
            Self::RegionList => f.write_str("region list"),
            Self::ServerList => f.write_str("server list"),
            Self::NotifyTest => f.write_str("notify test"),
            Self::ClusterVersion => f.write_str("cluster version"),
            Self::CheckProviders => f.write_str("provider check"),
            Self::CheckRecords(service) => write!(f, "provider check --service {service}"),
            Self::DynamodbLag(service) => write!(f, "dynamodb lag {service}"),
            Self::Explain(service) => write!(f, "explain {service}"),
            Self::Drill(service) => write!(f, "switch drill {service}"),
            Self::SwitchList(service) => write!(f, "switch list {service}"),
            Self::SwitchShow(service) => write!(f, "switch show {service}"),
            Self::RolloutStatus(service) => write!(f, "rollout status {service}"),
            Self::WatchdogList(service) => write!(f, "watchdog list {service}"),
            Self::UnfreezeCluster => f.write_str("unfreeze"),
            Self::Unfreeze(service) => write!(f, "unfreeze {service}"),
            Self::AbortRollout(service) => write!(f, "rollout abort {service}"),
            Self::Home(services) => {
                f.write_str("switch home")?;
                services
                    .iter()
                    .try_for_each(|service| write!(f, " {service}"))
            }
            Self::Switch {
                service,
                to,
                is_outage,
                overrides,
            } => {
                write!(f, "switch start {service} --to {to}")?;
                if *is_outage {
                    f.write_str(" --outage")?;
                }
                overrides
                    .iter()
                    .try_for_each(|rule| write!(f, " --override {rule}"))
            }
        }
    }
}
