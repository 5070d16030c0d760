//! A watchdog's report and its briefing as messages: the watchdog's side.

use std::time::Duration;

use quorate_lease::reporting::bounded;
use quorate_proto::v1::{self, watchdog_report::Stoppage as Message};
use quorate_rules::{
    Briefing, Epoch, RosterRevision, Stoppage, Voucher, WatchdogId, WatchdogReport, WatchdogRole,
    millis,
};

pub fn write_report(report: WatchdogReport) -> v1::WatchdogReport {
    let RosterRevision { term, index } = report.obeys;
    v1::WatchdogReport {
        guards_port: report.guards_port,
        address: report.address,
        obeys: Some(v1::RosterRevision { term, index }),
        settled: report.settled.0,
        commit_epoch: report.commit.map(|commit| commit.epoch.0),
        commit_age_ms: report.commit.map_or(0, |commit| millis(commit.age)),
        fault: report.fault.as_deref().map(bounded),
        warning: report.warning.as_deref().map(bounded),
        is_promising: report.is_promising,
        stoppage: report.stoppage.map(|stoppage| match stoppage {
            Stoppage::InForce => Message::IsStopped(true),
            Stoppage::Failed => Message::IsStopped(false),
            Stoppage::Ended(age) => Message::StoppageEndedMsAgo(millis(age)),
        }),
    }
}

/// `None` below cluster version 1.
pub fn read_briefing(answer: &v1::GetLeaseResponse) -> Option<Briefing> {
    let briefing = answer.briefing.as_ref()?;
    let v1::RosterRevision { term, index } = briefing.revision?;
    let voucher = |voucher: &v1::Voucher| {
        Some(Voucher {
            id: WatchdogId {
                region: voucher.region.parse().ok()?,
                name: voucher.name.parse().ok()?,
            },
            address: voucher.address.clone(),
        })
    };
    Some(Briefing {
        role: match briefing.role() {
            v1::WatchdogRole::Writer => WatchdogRole::Writer,
            v1::WatchdogRole::Paused => WatchdogRole::Paused,
            v1::WatchdogRole::Waiting => WatchdogRole::Waiting,
            v1::WatchdogRole::Standby => WatchdogRole::Standby,
            v1::WatchdogRole::Successor => WatchdogRole::Successor,
            v1::WatchdogRole::Fenced | v1::WatchdogRole::Unspecified => WatchdogRole::Fenced,
        },
        epoch: Epoch(briefing.epoch),
        floor: Epoch(briefing.floor),
        length: Duration::from_millis(answer.length_ms),
        revision: RosterRevision { term, index },
        is_listed: briefing.is_listed,
        vouchers: briefing
            .vouchers
            .iter()
            .map(voucher)
            .collect::<Option<_>>()?,
        is_provisional: briefing.is_provisional,
    })
}
