//! Why the records differ from the decision.

use quorate_rules::{
    LeftToPerson, Obstacle, RecordDelivery, Stalled, abbreviate, human_duration, join,
};

use crate::wording::Describe;

/// The longest text for all obstacles together.
const STALLED_LIMIT: usize = 1_000;

/// The names of these records. `None` without any.
pub fn describe_records<'r>(records: impl Iterator<Item = &'r RecordDelivery>) -> Option<String> {
    let names = join(records.map(RecordDelivery::record), ", ");
    (!names.is_empty()).then(|| abbreviate(&names, STALLED_LIMIT))
}

impl Describe for Stalled {
    fn describe(&self) -> String {
        let obstacles: Vec<_> = self.obstacles().iter().map(Describe::describe).collect();
        abbreviate(&obstacles.join("; "), STALLED_LIMIT)
    }
}

/// The words have no running time, so they change only when the reason does.
impl Describe for Obstacle {
    fn describe(&self) -> String {
        match self {
            Self::Error(why) => why.clone(),
            Self::Steps(hold) => hold.describe(),
            Self::SlowProvider { record, limit } => {
                let limit = human_duration(*limit);
                format!("{record}: the provider has not accepted the new values within {limit}")
            }
            Self::LateNameservers {
                record,
                limit,
                servers,
            } => {
                let limit = human_duration(*limit);
                let mut text =
                    format!("{record}: not every nameserver answers the new values after {limit}");
                for (server, answer) in servers {
                    text += &format!(", {server}: {answer}");
                }
                text
            }
        }
    }
}

impl Describe for LeftToPerson {
    fn describe(&self) -> String {
        match self {
            Self::ResetAgain(region) => format!(
                "{region} is down, and the record was changed to it again after Quorate had corrected that: find out what changes it"
            ),
            Self::ServerAgain(region) => format!(
                "the record was given a dead or drained server of {region} again after Quorate had corrected that: find out what changes it"
            ),
            Self::BackOff => {
                "Quorate has just corrected the same change, and does so again after a pause"
                    .to_owned()
            }
            Self::Blocked { rule, detail } => format!("rule `{rule}` blocks it: {detail}"),
            Self::Partial => "only a part of the service's records was changed".to_owned(),
            Self::Undecided(region) => format!("it is not known whether {region} is up"),
            Self::HasSteps { .. } => {
                "Quorate does not follow that, because a switch of this service has steps"
                    .to_owned()
            }
            Self::Pending => "a switch runs its steps, and writes the record after them".to_owned(),
        }
    }
}
