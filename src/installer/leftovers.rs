//! What a destroyed cluster leaves in DNS: the traffic where it is, and its fences.

use std::collections::BTreeMap;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::Failure;
use quorate_client::fences;
use quorate_client::output::{Screen, printable};
use quorate_client::terminal::confirm;
use quorate_proto::v1::{self, FenceStatus, FinalTraffic, PreviewDestroyResponse};

/// What a node says of that, or why none does.
pub(super) struct Leftovers(Result<PreviewDestroyResponse, Failure>);

impl Leftovers {
    pub async fn ask(session: &Session) -> Self {
        let request = v1::PreviewDestroyRequest {};
        Self(
            session
                .call(Kind::Read, request, Admin::preview_destroy)
                .await,
        )
    }

    /// Empty if the cluster could not be asked.
    pub fn into_known(self) -> PreviewDestroyResponse {
        self.0.unwrap_or_default()
    }

    /// Warns of all that a person would not expect. Programs get no plan, but they get these.
    pub fn warn(&self, screen: &mut Screen<'_>) {
        match &self.0 {
            Ok(known) => {
                if let Some(warning) = describe_standbys(&known.traffic) {
                    screen.warn(warning);
                }
            }
            Err(failure) => screen.warn(format!(
                "the cluster cannot say where traffic is, so it may stay in a standby. Its `_quorate` TXT records stay too: {}",
                failure.message
            )),
        }
    }

    /// The part of the plan about DNS.
    pub fn describe(&self, deletes_fences: bool) -> String {
        match &self.0 {
            Ok(known) => {
                describe_traffic(&known.traffic) + &describe_fences(&known.fences, deletes_fences)
            }
            Err(_) => String::new(),
        }
    }

    /// Asks the person at the terminal whether to delete the fences, if there are any that Quorate can delete.
    pub fn offer_deletion(&self, screen: &mut Screen<'_>) -> bool {
        let known = self
            .0
            .iter()
            .flat_map(|known| fences::with_status(&known.fences, FenceStatus::Deletable));
        let deletable = known.count();
        let question = format!("Also delete {} in DNS?", fences::count(deletable));
        deletable > 0 && confirm(screen, &question, "nobody has asked for that").is_ok()
    }
}

fn describe_standbys(traffic: &[FinalTraffic]) -> Option<String> {
    let away = traffic.iter().filter(|service| service.away_from.is_some());
    let names: Vec<_> = away.map(|service| service.service.as_str()).collect();
    (!names.is_empty()).then(|| {
        format!(
            "TRAFFIC STAYS IN A STANDBY for {}, and nobody moves it back. To bring it home first: `quoratectl switch home {}`",
            names.join(", "),
            names.join(" ")
        )
    })
}

/// Services that fare alike share a line. Those in a standby come first.
fn describe_traffic(traffic: &[FinalTraffic]) -> String {
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for service in traffic {
        let place = match (&service.placement, &service.away_from) {
            (Some(placement), Some(home)) => format!("in {placement}, AWAY FROM {home}"),
            (Some(placement), None) => format!("in {placement}"),
            (None, _) => "where the records have it".to_owned(),
        };
        let key = (service.away_from.is_none(), place, &service.remarks);
        groups.entry(key).or_default().push(&service.service);
    }
    if groups.is_empty() {
        return String::new();
    }

    let mut text = "\nThe records keep their values, so traffic stays\n".to_owned();
    for ((_, place, remarks), services) in groups {
        text += &format!("  {place}: {}\n", services.join(", "));
        text.extend(
            remarks
                .iter()
                .map(|remark| format!("    {}\n", printable(remark))),
        );
    }
    text
}

fn describe_fences(all: &[v1::Fence], deletes: bool) -> String {
    let heading = if deletes {
        "These markers of Quorate are deleted:"
    } else {
        "These markers of Quorate stay, unless you have them deleted (--delete-fences). They keep another cluster from the records:"
    };
    let sections = [
        (FenceStatus::Deletable, heading),
        (
            FenceStatus::Stays,
            "These markers of Quorate stay, and only you can delete them:",
        ),
    ];
    let mut text = String::new();
    for (status, heading) in sections {
        let list = fences::list(fences::with_status(all, status));
        if !list.is_empty() {
            text += &format!("\n{heading}\n{list}");
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    fn traffic(service: &str, placement: &str, can_go_home: bool) -> FinalTraffic {
        FinalTraffic {
            service: service.to_owned(),
            placement: Some(placement.to_owned()),
            away_from: (placement != "eu").then(|| "eu".to_owned()),
            can_go_home,
            remarks: vec![],
        }
    }

    #[test]
    fn traffic_in_a_standby_comes_first_and_has_its_way_home() {
        let all = [
            traffic("app", "eu", false),
            traffic("blog", "us", true),
            traffic("shop", "us", true),
            FinalTraffic {
                remarks: vec!["frozen".to_owned()],
                ..traffic("wiki", "us", false)
            },
        ];
        assert_eq!(
            describe_traffic(&all).lines().skip(2).collect::<Vec<_>>(),
            [
                "  in us, AWAY FROM eu: blog, shop",
                "  in us, AWAY FROM eu: wiki",
                "    frozen",
                "  in eu: app"
            ]
        );
        let warning = describe_standbys(&all).unwrap();
        assert!(warning.contains("for blog, shop, wiki,"), "{warning}");
        assert!(
            warning.ends_with("`quoratectl switch home blog shop wiki`"),
            "{warning}"
        );
        assert_eq!(describe_standbys(&all[..1]), None);
    }
}
