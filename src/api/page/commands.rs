//! The commands that the page offers to copy. They have only Quorate's own words and validated names.

use serde::Serialize;

use quorate_rules::{NextMove, ServiceState, StepHold, StepWait, Verdict};
use quorate_telling::{Advice, ClusterState};

/// A command names no more services than this. The page offers the next ones after it.
const NAMED_SERVICES: usize = 100;

#[derive(Serialize)]
pub(super) struct Command {
    purpose: String,
    command: String,
    /// It ends a hold or an outage, so the page shows it without a click.
    is_remedy: bool,
}

impl Command {
    fn remedy_if(self, is_remedy: bool) -> Self {
        Self { is_remedy, ..self }
    }
}

fn command(purpose: &str, command: impl Into<String>) -> Command {
    Command {
        purpose: purpose.to_owned(),
        command: command.into(),
        is_remedy: false,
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
            vec![command(
                "Approve the switch",
                format!("quoratectl switch approve {name} {options}"),
            )]
        }
        Some(NextMove::Hold(StepHold::Check { step, .. })) => vec![command(
            &format!("Check {step} again"),
            format!("quoratectl switch retry {name} {options}"),
        )],
        Some(NextMove::Hold(StepHold::Failed { step, .. })) => vec![
            command(
                &format!("Run {step} again"),
                format!("quoratectl switch retry {name} {options}"),
            ),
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
        commands.push(command(
            &format!("Abort the switch, and return to {back}"),
            abort,
        ));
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
                .remedy_if(is_stranded && service.verdict(&region.name) == Verdict::Up),
            );
        }
    }
    commands.push(match service.frozen() {
        None => command(
            "Stop automatic switches",
            format!("quoratectl freeze {name} --reason 'WHY'"),
        ),
        Some(_) => command(
            "Allow automatic switches again",
            format!("quoratectl unfreeze {name}"),
        ),
    });
    commands.push(command(
        "Rehearse a failover, without a change",
        format!("quoratectl switch drill {name}"),
    ));
    commands
}

pub(super) fn of_cluster(state: &ClusterState) -> Vec<Command> {
    let regions = state
        .drains()
        .keys()
        .map(|region| ("region", region.to_string()));
    let servers = state
        .server_drains()
        .keys()
        .map(|address| ("server", address.to_string()));
    let undrain = regions.chain(servers).map(|(noun, name)| {
        command(
            &format!("Let traffic return to {name}"),
            format!("quoratectl {noun} undrain {name}"),
        )
    });
    let freeze = match state.freeze() {
        None => command(
            "Stop all automatic switches",
            "quoratectl freeze --reason 'WHY'",
        ),
        Some(_) => command("Allow automatic switches again", "quoratectl unfreeze"),
    };
    let services = state.services().iter();
    let away = services.filter(|(_, service)| state.should_go_home(service));
    let away: Vec<_> = away
        .map(|(name, _)| name.clone())
        .take(NAMED_SERVICES)
        .collect();
    let home = (!away.is_empty()).then(|| {
        command(
            "Bring services back to their first regions",
            Advice::Home(away).to_string(),
        )
    });
    undrain.chain(home).chain([freeze]).collect()
}
