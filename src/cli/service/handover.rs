//! Files that take records over from other services in the same run of `service apply`.

use serde::Serialize;

use super::present::Present;
use super::sources::Source;
use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_proto::v1;
use quorate_service_file::parse_stored;

/// A file that has a record of another service. The cluster takes it only once that service has lost the record.
#[derive(Serialize)]
pub(super) struct Successor {
    pub file: String,
    pub service: String,
    pub applied: bool,
    /// The services that are pruned, as after a new name.
    pub replaces: Vec<String>,
    /// The services that stay, and whose new files lack the record.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub takes_from: Vec<String>,
    /// Why it would not be protected.
    #[serde(skip_serializing_if = "Vec::is_empty")]
    pub unprotected: Vec<String>,
}

impl Successor {
    pub fn predecessors(&self) -> Vec<String> {
        [&self.replaces[..], &self.takes_from].concat()
    }

    /// The preview of the file as if its predecessors were gone. So its refusal comes before they have lost anything.
    ///
    /// `None` from a leader of the last release, which cannot leave services out.
    pub async fn preview(
        &self,
        source: &Source,
        present: &Present,
        session: &Session,
    ) -> Result<Option<v1::PreviewServiceResponse>, Failure> {
        let request = v1::PreviewServiceRequest {
            toml: source.text.clone(),
            without: self.predecessors(),
            ..Default::default()
        };
        match session
            .call(Kind::Read, request, Admin::preview_service)
            .await
        {
            Ok(preview) => Ok(Some(preview)),
            Err(failure)
                if failure.more.reason.as_deref() == Some("RECORD_CONFLICT")
                    && !self.conflicts_with_others(source, present) =>
            {
                Ok(None)
            }
            Err(failure) => Err(failure),
        }
    }

    fn conflicts_with_others(&self, source: &Source, present: &Present) -> bool {
        let Ok(new) = parse_stored(&source.text) else {
            return false;
        };
        let predecessors = self.predecessors();
        let others = present.0.values();
        others
            .filter(|other| other.name != self.service && !predecessors.contains(&other.name))
            .filter_map(|other| parse_stored(&other.toml).ok())
            .any(|other| new.conflicts(&other).next().is_some())
    }
}

/// Puts each file after those that give it a record.
pub(super) fn in_order_of_handover(
    mut waiting: Vec<(&Source, Successor)>,
) -> Result<Vec<(&Source, Successor)>, Failure> {
    let mut ordered = vec![];
    while !waiting.is_empty() {
        let names: Vec<_> = waiting
            .iter()
            .map(|(_, file)| file.service.clone())
            .collect();
        let is_free = |file: &Successor| !file.takes_from.iter().any(|giver| names.contains(giver));
        ordered.extend(waiting.extract_if(.., |(_, file)| is_free(file)));
        if waiting.len() == names.len() {
            let why = format!(
                "nothing was changed: {} wait for each other's records",
                names.join(" and ")
            );
            return Err(
                Failure::new(Exit::Refused, why).hint("move one record in each run of the command")
            );
        }
    }
    Ok(ordered)
}
