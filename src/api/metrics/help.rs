//! Every metric of a node. `/metrics` and the manual take their words from here.

/// The name, the labels, and what it means.
pub const METRICS: &[(&str, &str, &str)] = &[
    (
        "quorate_applied_index",
        "",
        "The last log entry in this node's state",
    ),
    (
        "quorate_certificate_expires_timestamp_seconds",
        "",
        "When this node's certificate expires (Unix time)",
    ),
    (
        "quorate_disk_free_bytes",
        "",
        "The free space on the disk of this node's data",
    ),
    (
        "quorate_finding",
        "service, kind, subject, severity, planned",
        "1 for each finding of a service or of the cluster; else absent",
    ),
    (
        "quorate_history_bytes_total",
        "",
        "Bytes written to this node's history",
    ),
    (
        "quorate_history_missed_total",
        "",
        "Entries missing from this node's history",
    ),
    (
        "quorate_history_recording",
        "",
        "1 while this node records its history",
    ),
    (
        "quorate_leaderships_total",
        "",
        "How often this node became the leader",
    ),
    (
        "quorate_log_sync_seconds",
        "",
        "Histogram: how long the disk took to store log entries",
    ),
    (
        "quorate_log_time_seconds",
        "",
        "The cluster's clock, which stops without a leader",
    ),
    (
        "quorate_member_applied_index",
        "member, site",
        "The last log entry in the member's state",
    ),
    (
        "quorate_member_refused",
        "member, site",
        "1 while the member takes no part and must be replaced",
    ),
    (
        "quorate_member_silent_seconds",
        "member, site",
        "How long ago this node last heard from the member",
    ),
    (
        "quorate_member_write_errors",
        "member, site",
        "Zones and tables in which the member cannot write",
    ),
    (
        "quorate_node_retired",
        "",
        "1 once this node knows that it was removed or superseded",
    ),
    (
        "quorate_notifications_total",
        "channel, result",
        "Messages to people that were delivered, failed or refused",
    ),
    (
        "quorate_outage_seconds",
        "service, until",
        "Histogram: from the first failed probe until the verdict, and until DNS was written",
    ),
    (
        "quorate_probe_seconds",
        "service, region",
        "Histogram: the duration of the probes from this site",
    ),
    (
        "quorate_provider_call_seconds",
        "provider, call, result",
        "Histogram: the duration of the calls to DNS providers",
    ),
    (
        "quorate_region_active",
        "service, region",
        "1 for each region that the record answers, or will answer after the open switch",
    ),
    (
        "quorate_region_degraded",
        "service, region",
        "1 while the region is not down, but its probes fail or are slow again and again",
    ),
    (
        "quorate_region_drained",
        "region",
        "1 while an operator wants no traffic in the region",
    ),
    (
        "quorate_region_dropped_addresses",
        "service, region",
        "How many addresses of the region the records leave out; else absent",
    ),
    (
        "quorate_region_primary",
        "service, region",
        "1 for the active region that runs the jobs; else absent",
    ),
    (
        "quorate_region_sites",
        "service, region, opinion",
        "Sites of the electorate by their opinion",
    ),
    (
        "quorate_region_verdict",
        "service, region",
        "1 up, 0 undecided, -1 down",
    ),
    (
        "quorate_region_warning",
        "service, region, kind",
        "1 while the region's probes pass with a warning of this kind; else absent",
    ),
    (
        "quorate_replication_lag_limit_seconds",
        "service, region",
        "The policy's max_replication_lag, or its default",
    ),
    (
        "quorate_replication_lag_seconds",
        "service, region",
        "How far a region's table is behind the active region at most; absent while that is not known",
    ),
    (
        "quorate_server_drain_remaining",
        "address",
        "How many services may still send traffic to a drained address; else absent",
    ),
    (
        "quorate_server_drained",
        "address",
        "1 while an operator wants no traffic at the address; else absent",
    ),
    (
        "quorate_service_at_risk",
        "service",
        "1 if the service would fail over now, but not if one more node died with the region",
    ),
    (
        "quorate_service_away_seconds",
        "service",
        "How long traffic has been elsewhere although the preferred region is up; 0 if it is there",
    ),
    (
        "quorate_service_blocked",
        "service",
        "1 while a rule keeps traffic on a dead region or server",
    ),
    (
        "quorate_service_drift",
        "service",
        "1 while the record was changed outside Quorate",
    ),
    (
        "quorate_service_epoch",
        "service",
        "The number of the service's last switch",
    ),
    (
        "quorate_service_flapping",
        "service",
        "1 after three automatic switches within an hour, and while a server flaps",
    ),
    (
        "quorate_service_deploying",
        "service",
        "1 while failures are the planned work of a deploy",
    ),
    (
        "quorate_service_frozen",
        "service",
        "1 while automatic switches are frozen",
    ),
    (
        "quorate_service_in_window",
        "service",
        "1 while a maintenance window holds automatic switches",
    ),
    (
        "quorate_service_no_writes",
        "service",
        "1 while no test commit of the service's database has succeeded for 10 s",
    ),
    (
        "quorate_service_observe_only",
        "service",
        "1 while Quorate writes nothing for the service: `mode = \"observe\"`",
    ),
    (
        "quorate_service_overload",
        "service",
        "1 while regions or servers die in turn as they get traffic",
    ),
    (
        "quorate_service_protected",
        "service",
        "1 if traffic would move if the active region died now",
    ),
    (
        "quorate_service_stalled",
        "service",
        "1 while something keeps the open switch or the adoption from finishing",
    ),
    (
        "quorate_service_switch_held",
        "service, by",
        "1 while an approval, a rule or a failed step holds a switch; else absent",
    ),
    (
        "quorate_service_switch_open",
        "service",
        "1 while a switch is pending or open",
    ),
    (
        "quorate_service_watchdog_warning",
        "service",
        "1 while a watchdog is silent, has a fault, would get no promises, or has a certificate that expires soon",
    ),
    (
        "quorate_state_age_seconds",
        "",
        "How long ago this node last heard from a leader",
    ),
    (
        "quorate_step_seconds",
        "service, phase, step",
        "How long a step of the service's last switch with steps took, or has run so far",
    ),
    (
        "quorate_switches_total",
        "service, cause",
        "Switches that this node wrote as the leader",
    ),
    ("quorate_term", "", "The term of that entry"),
];

pub(super) fn of(metric: &str) -> Option<&'static str> {
    let declared = METRICS.iter().find(|(name, ..)| *name == metric);
    declared.map(|(.., help)| *help)
}
