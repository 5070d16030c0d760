//! Web servers forward their visitors as the decision in effect says, and the status counts those as served.

use super::case::Case;
use super::court::{Court, Excuse, unless};
use crate::simulation::script::{Fault, Servers};

/// A node that is cut off answers for 3 s, and a web server follows that for 5 s.
const OLD_ANSWER: u64 = 8_000;
/// A web server gives a silent node 4 s, and asks again after one more.
const RETRY_TIME: u64 = 5_000;
/// The leader checks every 2 s, and a check can take 3 s.
const CHECK_TIME: u64 = 5_000;

pub fn look(case: &Case<'_>, court: &mut Court) {
    let Some(decided) = case.decided().filter(|_| case.file.has("forwarding")) else {
        return;
    };
    let decided = decided.servers;
    let forwarding = case.world.forwarding(case.app);
    let subject = (case.era(), forwarding.from.0, forwarding.to.0);

    if forwarding.from.meets(decided) || !decided.contains(forwarding.to) {
        let limit = case.time_to_log().map(|time| time + OLD_ANSWER);
        court.owe("forwarding/decided", subject, limit, || {
            format!(
                "{} forwards to {}, and the decision has {decided}",
                forwarding.from, forwarding.to
            )
        });
    }

    let left = (case.answered() & case.file.servers) - decided;
    let kept = left - forwarding.from - case.world.silent_web_servers(case.app);
    if !kept.is_empty() {
        court.owe(
            "forwarding/follows",
            subject,
            time_to_forward(case, decided),
            || format!("{kept} keeps its visitors, and the decision has {decided}"),
        );
    }

    let mut findings = case.service.verdict.findings.iter();
    let is_all_forwarded = !left.is_empty() && forwarding.from.contains(left);
    if is_all_forwarded && findings.all(|finding| finding.kind != "forwarded") {
        court.owe(
            "forwarding/seen",
            subject,
            time_to_see_it(case, decided),
            || format!("{left} forwards its visitors, and the status does not say so"),
        );
    }
}

fn time_to_forward(case: &Case<'_>, decided: Servers) -> Result<u64, Excuse> {
    let is_cut = |fault: &Fault| matches!(*fault, Fault::ProxiesCut(app, _) | Fault::RegionsApart(app) if app == case.app);
    unless(case.world.faults.any(is_cut), "the web servers are cut off")?;
    unless(
        case.file.is_observed() || case.is_reborn(),
        "Quorate may not write",
    )?;
    unless(
        case.world.cluster.has("release"),
        "the cluster version may be too old",
    )?;
    unless(case.had_edit(0), "somebody else wrote a record")?;
    unless(!case.sound().contains(decided), "the new region fails too")?;
    Ok(case.time_to_see(Servers::NONE)? + RETRY_TIME)
}

fn time_to_see_it(case: &Case<'_>, decided: Servers) -> Result<u64, Excuse> {
    let hinders = |fault: &Fault| {
        matches!(
            fault,
            Fault::Blind(_) | Fault::ShutOut(..) | Fault::Lossy(..)
        ) || case.hides_dns(fault)
    };
    unless(case.world.faults.any(hinders), "the leader may not see it")?;
    unless(
        !case.file.asks_nameservers(),
        "Quorate cannot know what DNS answers",
    )?;
    let reading = case
        .routes()
        .into_iter()
        .map(|route| case.time_to_read(route));
    Ok(time_to_forward(case, decided)? + CHECK_TIME + reading.max().unwrap_or(0))
}
