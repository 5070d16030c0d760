//! The table of the keys of `[policy]`. The reader, validation, the schema, the reference and replay's differences come from it.
//!
//! A new key is a field of [`Policy`] and a row here. `QUORATE_BLESS=1 tests/run.sh config::policy_keys readme::generated` then writes the
//! schema and the reference. Those tests fail while a field has no row that reads and shows it.

use std::fmt::Debug;
use std::time::Duration;

use super::key::{Fallback, Need, PolicyKey, Values};
use super::rules::{self, DAY, MAX_FALL, MAX_SITES};
use quorate_rules::{
    DriftPolicy, Failback, GateUnknown, LEASE, PUBLICATION_LIMIT, Policy, Promotion, Quorum,
    Safeguard, SetupCheck, human_duration, join,
};

/// The keys are read in this order, so a row may use what the rows above it have stored.
pub const POLICY_KEYS: &[PolicyKey] = &[
    PolicyKey {
        name: "fall",
        values: Values::Fall { most: MAX_FALL },
        default: Fallback::Word("3 of 5"),
        needs: &[],
        meaning: r#"a site reports a region as down after N failures in a row. With `"N of M"`, traffic also leaves a region that [fails N of its last M checks](probes.md#grey-failure)"#,
        read: rules::fall,
        show: |service| match service.policy.fall_among {
            Some(among) => format!("{} of {among}", service.policy.fall),
            None => service.policy.fall.to_string(),
        },
    },
    PolicyKey {
        name: "confirm",
        values: Values::DependentDuration(
            "a duration from (`fall` − 1) × 100 ms to (`fall` − 1) × the longest `interval`",
        ),
        default: Fallback::Unset("probes keep their interval"),
        needs: &[],
        meaning: "after a first failure, all sites [probe faster](switching.md#how-long-an-outage-must-last), and confirm the outage within this time. With 1 s and three failures, they probe every 500 ms. Refused with `fall = 1`",
        read: |reader, policy| policy.confirm = rules::confirm(reader, policy.fall),
        show: |service| duration_or(service.policy.confirm, "from the probes"),
    },
    PolicyKey {
        name: "rise",
        values: Values::Count { most: 100 },
        default: Fallback::Count(3),
        needs: &[],
        meaning: "the passes in a row after which a site reports a region as up",
        read: |reader, policy| policy.rise = reader.count(),
        show: |service| service.policy.rise.to_string(),
    },
    PolicyKey {
        name: "quorum",
        values: Values::Quorum { most: MAX_SITES },
        default: Fallback::Word("majority"),
        needs: &[],
        meaning: "how many sites must agree. It is never less than a majority or more than all sites: with five sites, 2 means 3, and 7 means 5",
        read: |reader, policy| policy.quorum = rules::quorum(reader),
        show: |service| match service.policy.quorum {
            Quorum::AtLeast(sites) => sites.to_string(),
            word => variant_name(word),
        },
    },
    PolicyKey {
        name: "steady",
        values: Values::Duration(Duration::ZERO, Duration::from_mins(10)),
        default: Fallback::Duration(Duration::from_secs(15)),
        needs: &[],
        meaning: "how long a region that came back must be up [before it takes over](switching.md#flapping)",
        read: |reader, policy| policy.steady = reader.duration(),
        show: |service| human_duration(service.policy.steady),
    },
    PolicyKey {
        name: "failback",
        values: Values::Words(&["manual", "automatic"]),
        default: Fallback::Word("manual"),
        needs: &[],
        meaning: r#"`"automatic"` returns traffic to a preferred region that has been up for at least 40 times `steady`"#,
        read: |reader, policy| {
            policy.failback = reader.choice([Failback::Manual, Failback::Automatic])
        },
        show: |service| variant_name(service.policy.failback),
    },
    PolicyKey {
        name: "active",
        values: Values::Words(&["one", "all"]),
        default: Fallback::Word("one"),
        needs: &[],
        meaning: r#"with `"all"`, the records hold [every region that is up](regions.md)"#,
        read: |reader, policy| policy.min_active = reader.choice([None, Some(1)]),
        show: |service| {
            service
                .policy
                .min_active
                .map_or("one", |_| "all")
                .to_owned()
        },
    },
    PolicyKey {
        name: "min_active",
        values: Values::RegionCount,
        default: Fallback::Count(1),
        needs: &[],
        meaning: r#"with `active = "all"`: so many regions stay in the records, even if they are down"#,
        read: rules::min_active,
        show: |service| list_or_none(service.policy.min_active),
    },
    PolicyKey {
        name: "overload",
        values: Values::Words(&["alarm", "spread"]),
        default: Fallback::Word("alarm"),
        needs: &[],
        meaning: r#"what to do in a [cascading overload](regions.md#overload), where each region or server fails once it gets the traffic. `"alarm"` only alerts you. `"spread"` also puts all of them into DNS for a while; this needs `active = "all"`, or a region with two probed addresses in one record, and is refused with steps"#,
        read: rules::overload,
        show: |service| {
            let spreads = service.policy.spreads_overload;
            if spreads { "spread" } else { "alarm" }.to_owned()
        },
    },
    PolicyKey {
        name: "opinion_ttl",
        values: Values::DependentDuration(
            "from the slowest probe's `interval` plus `timeout` to 24 h",
        ),
        default: Fallback::Unset("three intervals and a timeout"),
        needs: &[],
        meaning: "how long a site's last result counts",
        read: |reader, policy| policy.opinion_ttl = rules::opinion_ttl(reader),
        show: |service| duration_or(service.policy.opinion_ttl, "from the probes"),
    },
    PolicyKey {
        name: "max_replication_lag",
        values: Values::Duration(Duration::from_millis(1), Duration::from_hours(1)),
        default: Fallback::Unset("10 s and two heartbeats, only for planned switches"),
        needs: &[Need::Table],
        meaning: "how far the new region's [replica](dynamodb.md) may be behind. A written limit also holds a failover",
        read: |reader, policy| policy.max_replication_lag = reader.written_duration(),
        show: |service| duration_or(service.policy.max_replication_lag, "none"),
    },
    PolicyKey {
        name: "gate_unknown",
        values: Values::Words(&["hold", "pass"]),
        default: Fallback::Word("hold"),
        needs: &[],
        meaning: "what a gate without a result does",
        read: |reader, policy| {
            policy.gate_unknown = reader.choice([GateUnknown::Hold, GateUnknown::Pass])
        },
        show: |service| variant_name(service.policy.gate_unknown),
    },
    PolicyKey {
        name: "max_gate_hold",
        values: Values::Duration(Duration::from_secs(1), DAY),
        default: Fallback::Unset("no limit"),
        needs: &[Need::Gate],
        meaning: "how long a [gate](dynamodb.md#when-a-gate-holds-a-failover) may hold a failover",
        read: |reader, policy| policy.max_gate_hold = reader.written_duration(),
        show: |service| duration_or(service.policy.max_gate_hold, "none"),
    },
    PolicyKey {
        name: "max_publication",
        values: Values::Duration(Duration::from_secs(1), DAY),
        default: Fallback::Duration(PUBLICATION_LIMIT),
        needs: &[Need::Records],
        meaning: "how long the nameservers may take to answer a switch before the service is [stuck](outage.md#it-has-switched-and-users-still-get-errors). At a slow provider such as OVH, the default is higher",
        read: |reader, policy| policy.max_publication = reader.written_duration(),
        show: |service| human_duration(service.policy.publication_limit(None)),
    },
    PolicyKey {
        name: "ask_nameservers",
        values: Values::Boolean,
        default: Fallback::Boolean(true),
        needs: &[Need::Records],
        meaning: "`false` for a private zone, or any other record that no nameserver shows to the nodes",
        read: |reader, policy| policy.skips_nameservers = !reader.boolean(),
        show: |service| (!service.policy.skips_nameservers).to_string(),
    },
    PolicyKey {
        name: "drift",
        values: Values::Words(&["alarm", "correct"]),
        default: Fallback::Word("alarm"),
        needs: &[Need::Records],
        meaning: r#"`"alarm"` [follows or reports](switching.md#records-that-somebody-else-changes) a change made outside Quorate, and `"correct"` undoes it"#,
        read: |reader, policy| {
            policy.drift = reader.choice([DriftPolicy::Alarm, DriftPolicy::Correct])
        },
        show: |service| variant_name(service.policy.drift),
    },
    PolicyKey {
        name: "reconcile",
        values: Values::Duration(Duration::from_secs(5), Duration::from_mins(10)),
        default: Fallback::Duration(Duration::from_secs(30)),
        needs: &[Need::Records],
        meaning: "how often the leader reads each record",
        read: |reader, policy| policy.reconcile = reader.duration(),
        show: |service| human_duration(service.policy.reconcile),
    },
    PolicyKey {
        name: "lease",
        // A holder needs time to renew a lease, and to stop before it ends.
        values: Values::Duration(Duration::from_secs(3), Duration::from_mins(10)),
        default: Fallback::Duration(LEASE),
        needs: &[],
        meaning: "how long a [lease](lease.md) lasts. Below 10 s, `service check` warns",
        read: |reader, policy| policy.lease = reader.written_duration(),
        show: |service| human_duration(service.policy.lease_length()),
    },
    PolicyKey {
        name: "promotion",
        values: Values::Words(&["ask", "always-ask", "automatic"]),
        default: Fallback::Word("ask"),
        needs: &[],
        meaning: "[who lets the fence phase begin](steps.md#approval). It needs a step of the phase fence or promote",
        read: |reader, policy| {
            let at_once = Promotion::Automatic {
                after: Duration::ZERO,
            };
            policy.promotion = reader.choice([Promotion::Ask, Promotion::AlwaysAsk, at_once]);
        },
        show: |service| match service.policy.promotion {
            Promotion::Ask => "ask".to_owned(),
            Promotion::AlwaysAsk => "always-ask".to_owned(),
            Promotion::Automatic { .. } => "automatic".to_owned(),
        },
    },
    PolicyKey {
        name: "promote_after",
        values: Values::Duration(Duration::ZERO, DAY),
        default: Fallback::Unset("at once"),
        needs: &[],
        meaning: r#"with `promotion = "automatic"`: how long the region must have been down before the fence phase"#,
        read: rules::promote_after,
        show: |service| match service.policy.promotion {
            Promotion::Automatic { after } => human_duration(after),
            Promotion::Ask | Promotion::AlwaysAsk => "none".to_owned(),
        },
    },
    PolicyKey {
        name: "waive",
        values: Values::WordList(&[
            Safeguard::Gate.word(),
            Safeguard::LeaseWait.word(),
            SetupCheck::Delegation.word(),
            SetupCheck::Records.word(),
            SetupCheck::Standby.word(),
            SetupCheck::Probes.word(),
            SetupCheck::Write.word(),
            SetupCheck::Expiry.word(),
        ]),
        default: Fallback::EmptyList,
        needs: &[],
        meaning: "the [safeguards](steps.md#safeguards) and [checks of the set-up](protect.md#checks-of-the-set-up) that the service does without",
        // The steps show which safeguards are waived, see `validate/safeguards.rs`.
        read: |reader, policy| {
            let words = reader.words();
            let is_waived = |check: &SetupCheck| words.contains(&check.word());
            policy.waived_checks = SetupCheck::ALL.into_iter().filter(is_waived).collect();
        },
        show: |service| {
            let checks = service.policy.waived_checks.iter().map(|it| it.word());
            list_or_none(
                service
                    .missing_safeguards()
                    .map(Safeguard::word)
                    .chain(checks),
            )
        },
    },
    PolicyKey {
        name: "database_probe",
        values: Values::Action,
        default: Fallback::Unset("none"),
        needs: &[],
        meaning: "an action of the node files whose check asks a region's database. [A dead database](databases.md#set-up-the-nodes-and-the-service) is then an outage of its region",
        // It is stored in the regions, see `validate/database_probe.rs`.
        read: |_, _| {},
        show: |service| list_or_none(service.database_probe()),
    },
    PolicyKey {
        name: "practice",
        values: Values::Practice,
        default: Fallback::Unset("none"),
        needs: &[],
        meaning: "a real failover and the way back, [on a schedule](rollouts.md#practice)",
        read: |reader, policy| policy.practice = rules::practice(reader),
        show: |service| {
            let practice = service.policy.practice.as_ref();
            list_or_none(practice.map(|practice| &practice.window))
        },
    },
    PolicyKey {
        name: "windows",
        values: Values::Windows,
        default: Fallback::EmptyList,
        needs: &[],
        meaning: r#"[maintenance windows](switching.md#maintenance-windows) in UTC, in which nothing switches automatically: `"Sat 02:00-04:00"` or `"2026-12-24T22:00Z/PT4H"`"#,
        read: |reader, policy| policy.windows = rules::windows(reader),
        show: |service| list_or_none(&service.policy.windows),
    },
];

/// What the rows fill in. These values are not the defaults: a new field also needs a row above.
pub(super) fn unread_policy() -> Policy {
    Policy {
        fall: 0,
        fall_among: None,
        confirm: None,
        rise: 0,
        quorum: Quorum::Majority,
        steady: Duration::ZERO,
        failback: Failback::Manual,
        opinion_ttl: None,
        max_replication_lag: None,
        gate_unknown: GateUnknown::Hold,
        max_gate_hold: None,
        drift: DriftPolicy::Alarm,
        max_publication: None,
        skips_nameservers: false,
        reconcile: Duration::ZERO,
        windows: vec![],
        practice: None,
        min_active: None,
        lease: None,
        promotion: Promotion::Ask,
        spreads_overload: false,
        waived_checks: [].into(),
    }
}

fn duration_or(span: Option<Duration>, otherwise: &str) -> String {
    span.map_or_else(|| otherwise.to_owned(), human_duration)
}

fn list_or_none(items: impl IntoIterator<Item: ToString>) -> String {
    let list = join(items, "; ");
    if list.is_empty() {
        "none".to_owned()
    } else {
        list
    }
}

fn variant_name(variant: impl Debug) -> String {
    format!("{variant:?}").to_lowercase()
}
