//! What the page offers: a command to copy, and a button for those who may act. They have only Quorate's own words and validated names.

use std::collections::BTreeSet;

use serde::Serialize;

use crate::operations::deeds::Deed;
use crate::summary::row::Row;
use quorate_rules::{DrainTarget, NextMove, ServiceState, StepHold, StepWait, Verdict};
use quorate_telling::{Advice, ClusterState, Homecoming};

/// A command names no more services than this. The page offers the next ones after it.
const NAMED_SERVICES: usize = 100;
/// How many remedies stand on the first screen, and for how many regions the page offers a drain.
const REMEDIES: usize = 3;
const DRAINABLE_REGIONS: usize = 8;

#[derive(Serialize)]
pub(super) struct Command {
    purpose: String,
    command: String,
    /// It ends a hold or an outage, so the page shows it without a click.
    is_remedy: bool,
    /// What its button does.
    #[serde(skip_serializing_if = "Option::is_none")]
    deed: Option<Deed>,
}

impl Command {
    fn remedy_if(self, is_remedy: bool) -> Self {
        Self { is_remedy, ..self }
    }

    fn doing(mut self, deed: Deed) -> Self {
        self.deed = Some(deed);
        self
    }
}

fn command(purpose: &str, command: impl Into<String>) -> Command {
    Command {
        purpose: purpose.to_owned(),
        command: command.into(),
        is_remedy: false,
        deed: None,
    }
}

/// What lets the steps go on. Each command names its epoch, because it may be pasted much later.
fn step_commands(state: &ClusterState, service: &ServiceState) -> Vec<Command> {
    let name = &service.config().name;
    let options = format!("--expected-epoch {} --wait", service.newest_epoch());
    match state.sequencer(service).next_move() {
        Some(
            NextMove::Hold(StepHold::Approval { .. })
            | NextMove::Wait(StepWait::LongerOutage { .. }),
        ) => {
            vec![
                command(
                    "Approve the switch",
                    format!("quoratectl switch approve {name} {options}"),
                )
                .doing(Deed::Approve(name.clone())),
            ]
        }
        Some(NextMove::Hold(StepHold::Check { step, .. })) => vec![
            command(
                &format!("Check {step} again"),
                format!("quoratectl switch retry {name} {options}"),
            )
            .doing(Deed::Retry(name.clone())),
        ],
        Some(NextMove::Hold(StepHold::Failed { step, .. })) => vec![
            command(
                &format!("Run {step} again"),
                format!("quoratectl switch retry {name} {options}"),
            )
            .doing(Deed::Retry(name.clone())),
            command(
                &format!("Go on without {step}, once you have done its work"),
                format!("quoratectl switch skip {name} {step} --reason 'WHY' {options}"),
            ),
        ],
        _ => vec![],
    }
}

/// What an operator may want to type for this service now.
pub(super) fn of_service(state: &ClusterState, service: &ServiceState) -> Vec<Command> {
    let name = &service.config().name;
    let steps = step_commands(state, service).into_iter();
    let mut commands: Vec<_> = steps.map(|step| step.remedy_if(true)).collect();
    if let Ok(back) = service.abort_target() {
        let abort = format!("quoratectl switch abort {name} --reason 'WHY' --wait");
        commands.push(
            command(&format!("Abort the switch, and return to {back}"), abort)
                .doing(Deed::Abort(name.clone())),
        );
    }

    let is_stranded = service
        .primary()
        .is_some_and(|target| !service.is_live(target))
        && service.pending().is_none()
        && !service.is_only_observed();
    for region in service
        .config()
        .regions
        .iter()
        .filter(|region| Some(&region.name) != service.writer())
    {
        if let Some(switch) = state.switch_command(service, &region.name) {
            let moved = if service.config().is_active_active() {
                "the lease for jobs"
            } else {
                "traffic"
            };
            commands.push(
                command(
                    &format!("Move {moved} to {}{}", region.name, switch.risk()),
                    format!("{switch} --reason 'WHY' --wait"),
                )
                .doing(Deed::Switch(name.clone(), region.name.clone()))
                .remedy_if(is_stranded && service.verdict(&region.name) == Verdict::Up),
            );
        }
    }
    if matches!(state.homecoming(service), Homecoming::Ready(_)) {
        let home = command("Go home", Advice::Home(vec![name.clone()]).to_string());
        commands.push(home.doing(Deed::Home([name.clone()].into())));
    }
    commands.push(match service.frozen() {
        None => command(
            "Stop automatic switches",
            format!("quoratectl freeze {name} --reason 'WHY'"),
        )
        .doing(Deed::Freeze(Some(name.clone()))),
        Some(_) => command(
            "Allow automatic switches again",
            format!("quoratectl unfreeze {name}"),
        )
        .doing(Deed::Unfreeze(Some(name.clone())))
        .remedy_if(is_blocked_by_freeze(state, service)),
    });
    commands.push(command(
        "Check a failover, without a change",
        format!("quoratectl switch drill {name}"),
    ));
    commands
}

fn is_blocked_by_freeze(state: &ClusterState, service: &ServiceState) -> bool {
    quorate_telling::failover_status(state, service).blocked_by()
        == Some(quorate_rules::Rule::Frozen)
}

pub(super) fn of_cluster(state: &ClusterState) -> Vec<Command> {
    let regions = state
        .drains()
        .keys()
        .map(|it| ("region", DrainTarget::Region(it.clone())));
    let servers = state
        .server_drains()
        .keys()
        .map(|it| ("server", DrainTarget::Server(*it)));
    let undrain = regions.chain(servers).map(|(noun, target)| {
        let purpose = format!("Let traffic return to {target}");
        command(&purpose, format!("quoratectl {noun} undrain {target}"))
            .doing(Deed::Undrain(target))
    });
    let mut commands: Vec<_> = undrain.chain(way_home(state)).collect();
    commands.push(match state.freeze() {
        None => command(
            "Stop all automatic switches",
            "quoratectl freeze --reason 'WHY'",
        )
        .doing(Deed::Freeze(None)),
        Some(_) => unfreeze_cluster(),
    });

    let files = state.services().values().map(ServiceState::config);
    let regions: BTreeSet<_> = files
        .flat_map(|file| &file.regions)
        .map(|it| &it.name)
        .collect();
    let undrained = regions
        .into_iter()
        .filter(|it| !state.drains().contains_key(*it));
    commands.extend(undrained.take(DRAINABLE_REGIONS).map(|region| {
        let drain = format!("quoratectl region drain {region} --reason 'WHY'");
        command(&format!("Drain region {region}"), drain).doing(Deed::Drain(region.clone()))
    }));
    commands
}

fn unfreeze_cluster() -> Command {
    command("Allow all automatic switches again", "quoratectl unfreeze").doing(Deed::Unfreeze(None))
}

fn way_home(state: &ClusterState) -> Option<Command> {
    let services = state.services().iter();
    let away = services.filter(|(_, service)| state.should_go_home(service));
    let away: Vec<_> = away
        .map(|(name, _)| name.clone())
        .take(NAMED_SERVICES)
        .collect();
    let deed = Deed::Home(away.iter().cloned().collect());
    (!away.is_empty()).then(|| {
        command(
            "Bring services back to their first regions",
            Advice::Home(away).to_string(),
        )
        .doing(deed)
    })
}

/// The buttons of the first screen: one for each of the first services that need a person, or else the way home.
pub(super) fn remedies(state: &ClusterState, rows: &[Row]) -> Vec<Command> {
    let held = rows.iter().filter(|row| row.prospect.needs_person());
    let held: Vec<_> = held
        .filter_map(|row| state.services().get(&row.name))
        .collect();
    let is_frozen_out = || {
        held.iter()
            .any(|service| is_blocked_by_freeze(state, service))
    };
    let needs_unfreeze =
        state.freeze().is_some() && (state.is_restore_unconfirmed() || is_frozen_out());
    let of_service = |service: &&ServiceState| {
        let mut commands = of_service(state, service).into_iter();
        let mut remedy = commands.rfind(|it| it.is_remedy && it.deed.is_some())?;
        remedy.purpose = format!("{}: {}", service.config().name, remedy.purpose);
        Some(remedy)
    };
    let of_services = held.iter().take(REMEDIES).filter_map(of_service);
    let mut remedies: Vec<_> = needs_unfreeze
        .then(unfreeze_cluster)
        .into_iter()
        .chain(of_services)
        .collect();
    if held.is_empty() {
        remedies.extend(way_home(state));
    }
    remedies
}
