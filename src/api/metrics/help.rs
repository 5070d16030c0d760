//! What each gauge of the state means.

use quorate_stored::upgrade::names::metrics::deprecation;

pub(super) fn of_gauge(name: &str) -> Option<String> {
    let help = match name {
        "quorate_node_retired" => "1 once this node knows that it was removed or superseded",
        "quorate_finding" => "1 for each finding of a service or of the cluster; else absent",
        "quorate_applied_index" => "The last log entry in this node's state",
        "quorate_term" => "The term of that entry",
        "quorate_log_time_seconds" => "The cluster's clock, which stops without a leader",
        "quorate_state_age_seconds" => "How long ago this node last heard from a leader",
        "quorate_region_verdict" => "1 up, 0 undecided, -1 down",
        "quorate_region_sites" => "Sites of the electorate by their opinion",
        "quorate_region_active" => {
            "1 for each region that the record answers, or will answer after the open switch"
        }
        "quorate_service_epoch" => "The number of the service's last switch",
        "quorate_service_switch_open" => "1 while a switch is pending or open",
        "quorate_service_frozen" => "1 while automatic switches are frozen",
        "quorate_service_blocked" => "1 while a rule keeps traffic on a dead region or server",
        "quorate_service_drift" => "1 while the record was changed outside Quorate",
        "quorate_service_protected" => "1 if traffic would move if the active region died now",
        "quorate_service_at_risk" => {
            "1 if the service would fail over now, but not if one more node died with the region"
        }
        "quorate_region_degraded" => {
            "1 while the region is not down, but its probes fail or are slow again and again"
        }
        "quorate_region_warning" => {
            "1 while the region's probes pass with a warning of this kind; else absent"
        }
        "quorate_service_in_window" => "1 while a maintenance window holds automatic switches",
        "quorate_service_away_seconds" => {
            "How long traffic has been elsewhere although the preferred region is up; 0 if it is there"
        }
        "quorate_service_flapping" => {
            "1 after three automatic switches within an hour, and while a server flaps"
        }
        "quorate_service_stalled" => {
            "1 while something keeps the open switch or the adoption from finishing"
        }
        "quorate_service_no_writes" => {
            "1 while no test commit of the service's database has succeeded for 10 s"
        }
        "quorate_service_watchdog_warning" => {
            "1 while a watchdog is silent, has a fault, would get no promises, or has a certificate that expires soon"
        }
        "quorate_service_observe_only" => {
            "1 while Quorate writes nothing for the service: `mode = \"observe\"`"
        }
        "quorate_replication_lag_seconds" => {
            "How far a region's table is behind the active region at most; absent while that is not known"
        }
        "quorate_replication_lag_limit_seconds" => "The policy's max_replication_lag",
        "quorate_service_switch_held" => {
            "1 while an approval, a rule or a failed step holds a switch; else absent"
        }
        "quorate_step_seconds" => {
            "How long a step of the service's last switch with steps took, or has run so far"
        }
        "quorate_region_primary" => "1 for the active region that runs the jobs; else absent",
        "quorate_region_drained" => "1 while an operator wants no traffic in the region",
        "quorate_region_dropped_addresses" => {
            "How many addresses of the region the records leave out; else absent"
        }
        "quorate_server_drained" => {
            "1 while an operator wants no traffic at the address; else absent"
        }
        "quorate_server_drain_remaining" => {
            "How many services may still send traffic to a drained address; else absent"
        }
        "quorate_service_overload" => "1 while regions or servers die in turn as they get traffic",
        "quorate_member_refused" => "1 while the member takes no part and must be replaced",
        "quorate_member_silent_seconds" => "How long ago this node last heard from the member",
        "quorate_member_write_errors" => "Zones and tables in which the member cannot write",
        "quorate_member_applied_index" => "The last log entry in the member's state",
        _ => return deprecation(name),
    };
    Some(help.to_owned())
}
