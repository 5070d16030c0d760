//! DNS failover that takes a quorum.
//!
//! Three or five nodes, each at another site, probe every region of a service, and Raft replicates what they see. A region is
//! down only when a quorum of sites reports it. Only the elected leader changes DNS.
//!
//! ```text
//!   regions ◀── probe ──report──▶ leader ──conditional write──▶ providers ──▶ DNS
//!           (on every node)       │    ▲
//!                         propose ▼    │ what is due?
//!                               raft ──▶ rules ──▶ telling ──▶ api ──▶ quoratectl, the page, programs
//!                            (the log)  (the state)  (status)    └───▶ notify: chats and pagers
//! ```
//!
//! Each folder of `src` with a `Cargo.toml` is a crate. No crate uses one of a higher row.
//!
//! | layer | crates |
//! |---|---|
//! | programs | this one ([`node`], [`trial`], [`demo`]); [`cli`] with [`installer`], [`lease`], [`watchdog`] and [`client`] |
//! | services | [`api`]: operations, gRPC and HTTP; [`config`]: the node file; [`inspect`]: drills; [`setup_checks`]; [`leader`]; [`history`]: evidence and replay |
//! | adapters | [`raft`], [`probe`], [`providers`], [`actions`], [`notify`], [`aws`] |
//! | formats | [`service_file`], [`proto`] with `previews`, `stored` ([`upgrade`], [`recording`]), `legacy_formats`; `base` ([`runtime`], [`settings`], [`tls`], [`dns`], [`secret`]) |
//! | core | [`rules`] decides, and [`telling`] words the result. Neither has I/O, a clock or randomness |
//!
//! **One failover in five files:**
//!
//! 1. `probe/report_tracker.rs`: each node counts failed probes, and reports them to the leader, which logs them.
//! 2. `rules/reports/verdict.rs`: each node applies the log. A quorum of sites makes the region down.
//! 3. `rules/plan/due.rs`: the state says that a switch is due.
//! 4. `leader/proposals.rs`: the leader proposes the switch, and a majority commits it.
//! 5. `leader/delivery.rs`: the leader writes each record with a fencing token, and watches the nameservers follow.
//!
//! The Rust items are internal, and any release may change them. Other programs use gRPC: see `proto/quorate/v1`.
//!
//! # Where to find what
//!
//! | question | file |
//! |---|---|
//! | Where are votes counted? | `rules/reports/verdict.rs`; whose opinion counts: `rules/health/counting.rs` and `validation.rs` |
//! | What allows or blocks a switch? | the table of causes in `rules/decision/cause.rs`; the rules: `rules/checks/switch.rs` |
//! | What does the leader do next? | `rules/plan/due.rs` decides, `leader/delivery.rs` delivers |
//! | Where is traffic, and when is a switch over? | `rules/delivery` |
//! | Where does an abort or a withdrawal lead? | `rules/service/way_back.rs` |
//! | Which regions and addresses do the records hold? | `rules/placement/wanted.rs`, `choice.rs`; their verdicts: `rules/health/addresses.rs` |
//! | When does a server flap, and when is traffic spread? | `rules/service/falls.rs`, `rules/placement/overload.rs` |
//! | What does a drain do? | `rules/state/maintenance.rs`; its progress: `telling/status/drain.rs` |
//! | When does a deploy end, and which failures are its planned work? | `rules/state/deploys.rs`, `probe/deploy.rs`; `telling/status/deploy.rs` |
//! | How long were users affected? | `telling/incident`; over thirteen months: `telling/incident/downtime.rs` |
//! | Which notices become one message? | `telling/notices/grouping.rs`, `notify/audience.rs`; for a channel of some services: `telling/notices/book.rs` |
//! | What is wrong, and how badly? | `telling/findings/kinds`: how each begins and ends; their order: `telling/findings/condition.rs` |
//! | What comes first on the page and in `status`? | `api/summary`; what a node without a quorum says: `api/node_findings.rs` |
//! | What do users get, until when, and must a person act? | `telling/status/answered.rs`, `users.rs` and `prospect.rs`; in words: `situation.rs` |
//! | What does an alert say? | `telling/notices/brief.rs`, `outage_brief.rs` |
//! | What happens behind a button of the page? | `api/page/errands.rs`, `api/operations/deeds`; who may: `api/operations/sign_in.rs` |
//! | Which command does a finding advise? | `telling/findings/advice.rs` |
//! | Where does the status come from? | `telling/status/service.rs` |
//! | When is a service protected? | `telling/status/readiness.rs`; `node/record_checks` checks each node's rights, and [`setup_checks`] what a visitor would meet |
//! | When may the leader send a write, and when does it withdraw a switch? | `leader/lease.rs`, `leader/proposals.rs` |
//! | Where is a late write refused? | by the DNS service itself (grades A and B): read `update` in `providers/rfc2136/mod.rs` first. Grade C cannot refuse: `rules/delivery/unanswered.rs` expects the write, and `leader/reconcile.rs` corrects the record |
//! | What may a node say to its peers? | `raft/guard.rs`: votes and leaders; `raft/server.rs`: the rest |
//! | Who notices a store that was restored or created again, or a state that differs? | `raft/peer_status.rs` |
//! | How do nodes of two releases get the same state? | `rules/model/version.rs`: how to change a rule; `rules/state/version.rs`: when the new one begins; `rules/decision/sentence.rs`: changed words |
//! | How does a new default reach a stored service? | `service_file/defaults.rs` decides and names it, `node/defaults.rs` logs it |
//! | How does what an earlier release stored still open? | [`upgrade`]; when a running cluster converts its state: `raft/version.rs` |
//! | What proves that a leader still leads? | `raft/read_index.rs` |
//! | Who leads when the leader is lost, and how soon? | `raft/election.rs` |
//! | Why is a slow disk or link not taken for a dead one? | `raft/pace.rs`; why opinions stay fresh: `leader/reports.rs` |
//! | What if a link works only in part, or a clock is wrong? | `raft/links.rs`, `raft/large_packets.rs`; `base/runtime/wall_clock.rs` |
//! | Why does a calm cluster write so little? | `node/reporter.rs` aligns the reports, and `leader/reports.rs` logs them together |
//! | Which program runs first when many are slow? | `base/process/queue.rs` |
//! | What keeps a change of members from losing the quorum? | `raft/quorum_check.rs` |
//! | What is in a backup, and how does a cluster return from one? | `raft/backup.rs`, `rules/state/restore.rs` |
//! | What does a rollout wait for, and when does traffic return? | `rules/plan/rollout.rs`; `leader/guards.rs` asks the guards |
//! | How does only one region get the lease? | `rules/writer/lease.rs`, `rules/service/grants.rs`; what stops its holder in time: `lease/keeper.rs` |
//! | Which step runs next, and what holds it? | `rules/plan/steps/next.rs` decides, `leader/steps.rs` runs it |
//! | What lets a database write, and what proves that it has stopped? | `rules/writer`; the kernel's part: `watchdog/firewall.rs` |
//! | What is checked before a healthy primary is fenced? | `rules/plan/steps/before_fence.rs` |
//! | What may a promotion lose? | `rules/reports/gate.rs`, `rules/checks/loss.rs` |
//! | When is a node stale, removed or superseded, and what does it answer then? | `node/standing.rs` and `node/supersession.rs` find out; `api/standing.rs` |
//! | What does the cluster tell people, and how does nothing get lost? | `telling/notices/news.rs`, `node/notices.rs`; who sends: `node/sending.rs`; a refused message: `notify/queue.rs` |
//! | How does others' text stay text? | `rules/model/printable.rs` at each place of output; chats: `notify/text.rs` |
//! | What keeps thousands of switches from crowding out reports and commands? | `leader/admission.rs`; their writes: `leader/bursts.rs` |
//! | What keeps clients from exhausting a node? | `api/connections.rs`, `api/grpc/open_calls.rs` and `api/reads.rs` |
//! | When does a leader hand over? | `rules/plan/handover.rs` decides, `node/record_checks` and `node/table_checks.rs` check, `node/handover.rs` executes |
//! | How far is a replica behind, also after an election? | `aws/dynamodb/lag_monitor.rs` measures, `rules/reports/heartbeat_trail.rs` dates a predecessor's heartbeats, `rules/checks/tables.rs` decides |
//! | What does a reload replace? | `node/reload.rs` |
//! | What keeps reads from using up a provider's calls? | `providers/budget`; `leader/turns.rs` and `inspect/allowance.rs` use it |
//! | How are files that people write read? | `base/text_file.rs`: encodings; `base/settings`: keys and values; what a service file means: `service_file/validate` |
//! | What makes `cluster create` safe to repeat? | `installer/lib.rs`; what runs on the machines: `installer/host.sh` |
//! | Who has a certificate, and how does a person get one? | `base/tls/pki/ledger.rs`, `client/certificate_holders.rs`; `client/access_file.rs`, `cli/login.rs` |
//! | How is `cluster.toml` checked without secrets, and what keeps them out of Git? | `installer/offline_check.rs`; `base/git.rs`, `installer/secret_files.rs` |
//! | How do many names share their servers? | `service_file/shared` turns them into ordinary files; `cli/service/init/many` writes them |
//! | Why does a record that somebody has pointed elsewhere hold no other? | `rules/checks/drift.rs`, `leader/foreign.rs` |
//! | Who deletes a fence? | `api/operations/leaving.rs` logs it, `leader/fences.rs` does it |
//! | Where does a new provider go? | [`providers`] explains it |
//!
//! # Words
//!
//! | word | meaning |
//! |---|---|
//! | service | what fails over as one: records, regions in order of preference, a policy |
//! | region | one deployment of the service: the values of its records, and the endpoints to probe |
//! | site | where a node runs. Votes are counted by site, over the sites of Raft's voting members |
//! | run | equal probe results in a row, with their count |
//! | streak | the time in which one probe fails at one site, as incidents date it |
//! | lapse, degraded | a slow answer or a run of failures; a region with many of them that is not down |
//! | opinion | what one site reports of a region: up, down or unknown |
//! | blind | a site that cannot reach its controls. It has opinions only on regions that it has reached since |
//! | readiness | whether traffic would move if the active region died now: *protected*, *at risk* or *not protected* |
//! | verdict | what a quorum of sites reports of a region: up, down or undecided |
//! | decision | where a service's traffic should be. It is complete when it is committed, and only the newest one counts |
//! | target | a region, or one of its servers |
//! | placement | the regions that a decision gives traffic. It may leave out servers. Its *primary* holds the lease for jobs |
//! | delivery | bringing one record to the decision in effect, and what is known of that |
//! | switch | a decision as people see it, with its evidence. It is *open* until every nameserver answers it |
//! | epoch | the number of a switch; each service counts its own |
//! | incarnation | one life of the cluster. It ends when a person restores the cluster; terms and epochs then begin with a higher number |
//! | intent | the committed log entry that authorises a switch |
//! | fencing token | the cluster and epoch that wrote a record. The record's *fence* holds it: a TXT record, tag, metadata or comment. Users read *marker* |
//! | fence, of a database | stopping the writes of an old primary |
//! | provider | a DNS service or load balancer, and the code here that speaks to it |
//! | late write | a write of a superseded switch that arrives after a newer one |
//! | grade | whether a provider refuses a late write. A and B do; with C it is found and corrected |
//! | rollout | traffic moves to another region in steps. Each step is a switch |
//! | guard | what a rollout checks besides the verdicts, such as a rate of errors |
//! | gate | a condition on the target region, such as the lag of its database |
//! | action | a program or HTTP call of the node file. (`Action` in `rules` is what a log entry does) |
//! | step, procedure | work around a switch, in a phase; the steps of one switch |
//! | pending | a decision that waits for its steps, and is not in effect yet |
//! | writer, watchdog | the region whose database has the newest data; the process that ties its writes to the lease |
//! | roster, promise | the watchdogs of a service; a standby's word that it is not promoted for a while, which lets the primary write without the nodes |
//! | drift | the provider answers something other than the committed state |
//! | finding, notice | something that is wrong, with its cause and the next command; its beginning and end, sent to people. Users read *alert* |
//! | evidence | everything that a switch was based on |
//! | log time | the cluster's clock, see below |
//!
//! # Time
//!
//! Wall clocks decide only maintenance windows, practice windows, the end of a sign-in and the number of a new incarnation, and measure the time without a leader
//! in an incident and in the lag of a gate.
//! Each command carries *log time*: milliseconds of the leader's monotonic
//! clock, added to the log time at the start of its term. Between two terms it stands still. An opinion counts only if
//! its node has reported in the current term, and recently enough. So an election makes all opinions unknown: it can delay a failover and never
//! cause one.
//!
//! # Invariants
//!
//! Tests, the demo and comments quote them by number.
//!
//! 1. The epochs of a service rise by exactly one, and only the newest decision in effect is delivered. Only an adoption or a person
//!    continues above a fence that is further on.
//! 2. Every provider write belongs to a committed intent. A quorum confirmed its sender as leader after that commit. A service with
//!    `mode = "observe"` has no writes. Where only an edit shows the right to write, the confirmed leader also edits a scratch record
//!    in each zone that it writes. It publishes nothing for that, and begins no such edit during a switch in the zone.
//!    A fence is deleted only after a committed `ReleaseFences`, and only if it is this cluster's.
//! 3. An automatic switch needs a quorum of distinct sites that report `from` as down and `to` as up, all logged in the current term
//!    and fresh. Where the policy has a tolerance, the quorum may instead see `from` exceed it, and `to` clean. A `from`
//!    that has too few live servers counts as down. Each region or address that
//!    leaves or joins a set needs such a quorum too, but a region that takes over in part also leaves out its undecided addresses.
//!    A server that has never passed leaves if a quorum sees it fail, and a neighbour has passed. It makes no region down.
//!    The exception is a *spread*: with `overload = "spread"`, targets that have died in turn get traffic for a while without a quorum's "up".
//! 4. Silent or expired is never down. Nor is blind, unless the site has reached the region since its controls began to fail.
//! 5. A record is never emptied, and never gets a value that belongs to no region. The shares of a rollout add up to all traffic.
//!    The exception is lexicon: some of its providers empty a record during a write.
//! 6. A write of a superseded epoch never lasts: the provider refuses it (grades A and B), or the leader finds and corrects it (grade C).
//!    At grade C, the state remembers unanswered writes for an hour. A later one that leaves the fence alone can count as drift.
//! 7. What was acknowledged survives `kill -9` of any minority and the power loss of all nodes.
//! 8. Equal logs give equal states: the state hash at an index is the same on every node. From cluster version 2 on, it leaves out
//!    notices and incidents.
//! 9. While a majority is connected, `from` is dead for a majority of sites and another region is up, DNS switches within the time
//!    that the policy implies, and that the steps take, unless a hold of invariant 12 applies.
//! 10. A leader lost at any moment of a switch costs time. It never causes a second epoch, a half-written record or a stuck service.
//! 11. One outage causes one switch. A region that came back takes over only after it was up for a while, longer after recent switches.
//! 12. Live traffic: while the active region is down for a quorum and another one is up, traffic moves. Only a freeze, a maintenance
//!     window, `min_active` or a configured gate holds a switch without a time limit. So does a tolerance, while the other region is unreliable and
//!     the active one still passes once in each window. So do, with an alarm, an approval, a failed step, a paused fence, and a
//!     watchdog that has not confirmed the switch or the end of a pause. So does a record that may be somebody else's: it has only
//!     unknown values, or its fence is foreign or ahead. A record that others reset to a dead region is corrected each time, with a back-off.
//! 13. No surprise: a configuration change moves no traffic unless a person confirmed that change.
//! 14. Fresh decisions: an automatic decision whose reason is gone, or that a freeze has overtaken, is withdrawn before anything is
//!     sent. A later leader cannot know what was sent, so it delivers it, unless that would lead from a live region to a dead one.
//!     A decision with steps is withdrawn only until it is released, and by any leader.
//! 15. No decision moves traffic from a live region to one that is down, drained or absent from the file, unless a person named that region and
//!     overrode the rule. What counts is where traffic is, not the decision before. A spread may add what is down, but nothing drained.
//! 16. Each record converges to the decision in effect while its own provider works, whatever other records and providers do. What
//!     people changed, observe mode and a restore that nobody has confirmed are the exceptions.
//! 17. Nothing reports success that did not happen. While a nameserver answers something dead or degraded, the status says so,
//!     and after the time that the policy allows, an alarm is on. A notice ends only when its condition is known to be over.
//!     A deploy delays the alarm by up to five minutes, unless all regions are down.
//! 18. No two regions hold the lease for jobs at once. Outside a change of the primary, that region can get it from any majority.
//! 19. If a service is protected, no fault is younger than a period of the checks, and its active region dies, traffic moves within the
//!     time of invariant 9. Unless the service is at risk, that also holds if one node dies with the region. No check of its
//!     set-up has found that visitors would not follow, or would not be served.
//! 20. One writer: with a step that waits for the lease, no two regions accept writes at once, unless a person skipped that step, or
//!     forgot or disarmed a watchdog. No more is lost than the evidence says. Writes that bypass the watchdog's firewall are not covered.
//! 21. Steps run in their order, each after its start is committed. Traffic moves only when each step before it is done, was allowed to
//!     fail, or was skipped. The fence phase begins only with the consent that the policy asks for.
//! 22. Once the fence phase has begun, nothing is withdrawn automatically. Once promotion has begun, the only way back is a new switch
//!     with all gates and steps.
//! 23. Order does not matter. Once nothing is undecided, all waits are over, and a placement without dead addresses is allowed, the
//!     addresses depend only on the file, the health, the holds and the primary. A degraded target waits until it is clean, and a
//!     drain waits until its target can be spared.
//! 24. No record keeps a dead address while a placement with live ones is allowed. If a rule holds it, the same alarm is on as for a
//!     dead region. A spread keeps dead addresses, with an alarm of its own.
//! 25. With vouching, no loss of nodes stops writes while all watchdogs reach each other, unless a fence phase has begun. Neither
//!     does a restore. No region is left only because the nodes have withheld its lease.
//! 26. While a majority is connected and the active region takes no writes, an alarm is on.
//! 27. While a majority is connected and each of its syncs ends within S, there is a leader, and invariant 9 holds with 10 S added, and
//!     as much again for an election. A slow disk causes no election.
//! 28. No accepted change of members leaves fewer voters that answer and can store than the new majority needs.
//!
//! # Absent on purpose
//!
//! * **Trust in leadership.** A check before a write is no fence, because the write can arrive late. So the provider checks a condition, and
//!   `apply` checks every proposal again.
//! * **Verdicts that only the leader has.** Every node computes them when it applies the log.
//! * **Hidden retries.** Nobody repeats a provider write blindly. The leader reads the record first.
//! * **Regions that report their own health.** Nodes ask, so silence is unknown and never up.
//! * **Steering by geography or latency.** Every client gets the same regions. Only a rollout gives them weights, for a while.
//! * **A nameserver.** Quorate is not in the path of queries or traffic.
//! * **Invented lag.** What AWS does not report during an outage is unknown, never zero.

// Nodes run only on Linux. For other systems only `quoratectl` is built, and it does not use this crate.
#![cfg(target_os = "linux")]

pub mod demo;
pub mod node;
pub mod trial;

pub use quorate_actions as actions;
pub use quorate_api as api;
pub use quorate_aws as aws;
pub use quorate_base::{dns, problem, runtime, secret, settings, text_file, tls};
pub use quorate_cli as cli;
pub use quorate_client as client;
pub use quorate_config as config;
pub use quorate_history as history;
pub use quorate_inspect as inspect;
pub use quorate_installer as installer;
pub use quorate_leader as leader;
pub use quorate_lease as lease;
pub use quorate_notify as notify;
pub use quorate_probe as probe;
pub use quorate_proto as proto;
pub use quorate_providers as providers;
pub use quorate_raft as raft;
pub use quorate_rules as rules;
pub use quorate_service_file as service_file;
pub use quorate_setup_checks as setup_checks;
pub use quorate_stored::{recording, upgrade};
pub use quorate_telling as telling;
pub use quorate_watchdog as watchdog;
