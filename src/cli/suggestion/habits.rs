//! What people type who know Route 53, kubectl, Patroni or etcd, and what Quorate calls it.

/// The beginnings of command lines, and the command for them. `|` separates the choices for one word, and a word may have a
/// plural `s`. The first row that fits counts.
const COMMANDS: &[(&str, &str)] = &[
    ("failover|switchover|switch status", "switch show"),
    ("failover|switchover list|history", "switch list"),
    (
        "failover|switchover|switch abort|cancel|stop",
        "switch abort",
    ),
    ("failover|switchover|switch test|drill", "switch drill"),
    ("failover|switchover|switch back", "switch home"),
    ("failover|switchover start", "switch start"),
    ("service failover|switchover|switch", "switch start"),
    ("failover|switchover|promote|move", "switch start"),
    (
        "change-resource-record-set|update-routing-control-state",
        "switch start",
    ),
    ("failback|switchback|home", "switch home"),
    ("abort|cancel|flush", "switch abort"),
    ("approve", "switch approve"),
    ("test|test-failover|test-dns-answer", "switch drill"),
    ("rollout undo|cancel|stop", "rollout abort"),
    ("rollout history", "switch list"),
    ("maintenance off", "unfreeze"),
    ("maintenance on", "freeze"),
    ("pause|maintenance", "freeze"),
    ("resume|unpause", "unfreeze"),
    ("drain|cordon region|server", "region drain"),
    ("undrain|uncordon region|server", "region undrain"),
    ("drain|cordon", "region drain"),
    ("undrain|uncordon", "region undrain"),
    ("get|list|ls|show|describe node|member", "member list"),
    ("get|list|ls|show|describe region", "region list"),
    ("get|list|ls|show|describe server|endpoint", "server list"),
    ("get|list|ls|show|describe provider|zone", "provider list"),
    ("get|list|ls|show switches|failover", "switch list"),
    ("get|list|ls|show event|incident", "history incidents"),
    ("get|list|ls|show|describe service|svc|all|pod", "explain"),
    ("service status|describe", "explain"),
    (
        "get|show|describe|status|get-health-check-status",
        "explain",
    ),
    (
        "list|ls|list-health-check|list-resource-record-set",
        "verdict list",
    ),
    ("cluster|endpoint status|health|info", "status"),
    ("health|info|cluster-info|topology", "status"),
    ("node add", "member add"),
    ("node|member remove|delete|rm", "member remove"),
    ("remove|delete|rm node|member", "member remove"),
    ("node|member|cluster list|ls|status", "member list"),
    ("node|members", "member list"),
    ("move-leader", "member lead"),
    ("regions", "region list"),
    ("servers", "server list"),
    ("providers|list-hosted-zone", "provider list"),
    ("service ls", "service list"),
    ("services", "service list"),
    ("service get", "service show"),
    ("show-config|get-health-check", "service show"),
    ("create|add service", "service init"),
    ("service create|add|new", "service init"),
    ("init|create-health-check", "service init"),
    ("service edit|update", "service apply"),
    (
        "apply|create|edit|edit-config|update-health-check",
        "service apply",
    ),
    ("service diff|plan", "service apply --dry-run"),
    ("diff|plan", "service apply --dry-run"),
    ("service validate|lint", "service check"),
    ("check|validate|lint", "service check"),
    ("remove|delete|rm service|svc", "service remove"),
    ("service delete|rm", "service remove"),
    ("remove|delete|rm|delete-health-check", "service remove"),
    ("log", "history audit"),
    ("event|incident", "history incidents"),
    ("watch", "verdict watch"),
    ("why|get-health-check-last-failure-reason", "explain"),
    ("snapshot save", "backup"),
    ("snapshot restore", "restore"),
    ("upgrade", "cluster upgrade"),
    ("version", "--version"),
];

/// A group, and its command for a line that names a service in the command's place.
pub const USUAL_COMMANDS: [(&str, &str); 4] = [
    ("switch", "switch start"),
    ("rollout", "rollout start"),
    ("verdict", "verdict get"),
    ("history", "switch list"),
];

/// Flags for the region that gets the traffic.
pub const TARGET_FLAGS: [&str; 4] = ["--candidate", "--target", "--region", "--to-region"];
/// Flags whose value is an argument here.
pub const ARGUMENT_FLAGS: [&str; 5] = ["-f", "--file", "--filename", "--service", "--name"];
/// Other flags that take a value.
pub const FLAGS_WITH_VALUE: [&str; 12] = [
    "-c",
    "-n",
    "--namespace",
    "--context",
    "--leader",
    "--master",
    "--from",
    "--scheduled",
    "--group",
    "--hosted-zone-id",
    "--health-check-id",
    "--change-batch",
];

/// The command for these words, and how many of them it replaces.
pub fn find(words: &[String]) -> Option<(&'static str, usize)> {
    let fits = |(choices, word): (&str, &String)| {
        choices
            .split('|')
            .any(|choice| matches!(word.strip_prefix(choice), Some("" | "s")))
    };
    COMMANDS.iter().find_map(|(habit, command)| {
        let length = habit.split(' ').count();
        let typed = words.get(..length)?;
        habit
            .split(' ')
            .zip(typed)
            .all(fits)
            .then_some((*command, length))
    })
}

#[cfg(test)]
mod tests {
    use clap::CommandFactory as _;

    use super::*;

    #[test]
    fn every_habit_is_reached_and_leads_to_a_command() {
        for (habit, command) in COMMANDS {
            let first_choice = |choices: &str| choices.split('|').next().unwrap().to_owned();
            let words: Vec<_> = habit.split(' ').map(first_choice).collect();
            assert_eq!(find(&words), Some((*command, words.len())));
            assert!(
                super::super::hint(&words, crate::Cli::command()).is_some(),
                "{habit}"
            );
        }
    }
}
