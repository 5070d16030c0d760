//! A recording of a cluster that never was: three sites report each second what made-up endpoints do, and a leader
//! switches as the product's own core says. Everything but time, network and provider is the product's.
#![allow(dead_code)]

use std::{collections::BTreeMap, fmt::Write as _};

use quorate::recording::{Record, SegmentHeader, encode};
use quorate::rules::{
    Action, Cause, Command, EndpointId, Epoch, Intent, LogTime, NodeId, Outcome, Position, Report,
    Response, Run, State,
};

/// 2026-11-23 00:00:00 UTC.
pub const WALL: u64 = 1_795_392_000_000;

/// From `from` to `to` (ms) the endpoints of this region fail, as far as these nodes see.
#[derive(Debug, Clone)]
pub struct Fault {
    pub service: String,
    pub region: String,
    pub from: u64,
    pub to: u64,
    pub nodes: Vec<NodeId>,
}

/// A service file with regions `west` and `east`.
pub fn service(name: &str, probes: usize, interval: &str, policy: &str) -> String {
    let mut text = format!(
        "name = '{name}'\n[[record]]\nprovider = 'main'\nzone = 'example.com'\nname = '{name}'\ntype = 'A'\nttl = 60\n"
    );
    for (region, value) in [("west", "192.0.2.1"), ("east", "192.0.2.2")] {
        let _ = writeln!(
            text,
            "[[region]]\nname = '{region}'\nvalues = {{ A = ['{value}'] }}"
        );
        for i in 0..probes {
            let probe =
                format!("http = 'http://{value}/{i}'\ninterval = '{interval}'\ntimeout = '300ms'");
            let _ = writeln!(text, "[[region.probe]]\n{probe}");
        }
    }
    text + "[policy]\n" + policy
}

/// One node's endpoint.
#[derive(Debug, Clone)]
struct Track {
    outcome: Outcome,
    number: u32,
    count: u32,
    /// The final count of the run before.
    before: Option<u32>,
    reported: (u32, u32),
}

/// The cluster that is recorded.
pub struct World {
    pub state: State,
    pub bytes: Vec<u8>,
    /// What was applied, in order.
    pub commands: Vec<Command>,
    pub now: u64,
    pub term: u64,
    index: u64,
    tracks: BTreeMap<(NodeId, EndpointId), Track>,
    seqs: BTreeMap<NodeId, (u64, u64)>,
    /// When each open switch is written, and when it is observed.
    settling: Vec<(u64, Action)>,
    /// From due to authorised, to written, to observed, in ms.
    pub pace: [u64; 3],
    waiting: Vec<(u64, Intent)>,
    pub faults: Vec<Fault>,
    /// These endpoints fail for all nodes.
    pub broken: Vec<EndpointId>,
    pub interval: u64,
    pub silent: Vec<NodeId>,
}

impl World {
    /// Three sites; services adopted in `west`, everything up a few seconds later.
    pub fn new(services: &[String], interval: u64) -> Self {
        let mut world = Self {
            state: State::default(),
            bytes: encode(&Record::Header(SegmentHeader::new(
                "test".parse().unwrap(),
                1,
                WALL,
            ))),
            commands: vec![],
            now: 0,
            term: 1,
            index: 0,
            tracks: BTreeMap::new(),
            seqs: BTreeMap::new(),
            settling: vec![],
            pace: [7, 180, 420],
            waiting: vec![],
            faults: vec![],
            broken: vec![],
            interval,
            silent: vec![],
        };
        world.snapshot();
        let voters: BTreeMap<_, _> = (1..=3)
            .zip(["a", "b", "c"].map(|site| site.parse().unwrap()))
            .collect();
        world.index += 1;
        let position = Position {
            term: 1,
            index: world.index,
        };
        world.state.set_voters(position, voters.clone());
        world
            .bytes
            .extend(encode(&Record::Voters { position, voters }));
        for source in services {
            let (service, _) = quorate::service_file::parse(source).unwrap();
            let name = service.name.clone();
            world.apply(Action::ApplyService {
                service: Box::new(service),
                source: source.clone(),
                by: "ada".into(),
                confirmed: String::new(),
            });
            let intent = Intent {
                service: name.clone(),
                epoch: Epoch(1),
                to: "west".parse().unwrap(),
                cause: Cause::Adopt,
                found: None,
            };
            world.apply(Action::Authorise(intent));
            world.settle(&name, Epoch(1));
        }
        world
    }

    fn settle(&mut self, service: &quorate::rules::ServiceName, epoch: Epoch) {
        let (written, observed) = (
            self.now + self.pace[1],
            self.now + self.pace[1] + self.pace[2],
        );
        let service = service.clone();
        self.settling.push((
            written,
            Action::Written {
                service: service.clone(),
                epoch,
                receipts: BTreeMap::new(),
            },
        ));
        self.settling.push((
            observed,
            Action::Observed {
                service,
                epoch,
                answers: vec![],
            },
        ));
    }

    /// A new segment.
    pub fn snapshot(&mut self) {
        let wall = WALL + self.now;
        self.bytes.extend(encode(&Record::Header(SegmentHeader::new(
            "test".parse().unwrap(),
            1,
            wall,
        ))));
        self.bytes.extend(encode(&Record::State {
            wall,
            state: Box::new(self.state.clone()),
        }));
    }

    pub fn elect(&mut self) {
        self.term += 1;
        self.index += 1;
        let position = Position {
            term: self.term,
            index: self.index,
        };
        self.state.enter_term(position);
        self.bytes.extend(encode(&Record::Term { position }));
    }

    pub fn apply(&mut self, action: Action) -> Response {
        self.index += 1;
        let position = Position {
            term: self.term,
            index: self.index,
        };
        let command = Command {
            at: LogTime(self.now),
            wall: WALL + self.now,
            action,
        };
        let response = self.state.apply(position, &command);
        self.commands.push(command.clone());
        self.bytes
            .extend(encode(&Record::Entry { position, command }));
        response
    }

    /// Lets the world go on until `until`, a report of each node a second.
    pub fn run(&mut self, until: u64) {
        let endpoints = self.state.catalogue().endpoints;
        let settles = endpoints
            .iter()
            .map(|of| (of.id, of.report_threshold))
            .collect();
        let mut judged = None;
        while self.now < until {
            self.now += 100;
            let (now, interval) = (self.now, self.interval);
            let due: Vec<_> = self
                .settling
                .extract_if(.., |(at, _)| *at <= now)
                .map(|(_, action)| action)
                .collect();
            for action in due {
                self.apply(action);
            }
            let mut urgent = vec![];
            // Sites interleave; all ends of a probe lie on a tick.
            for node in
                (1..=3).filter(|node| (now + node * interval / 3 / 100 * 100) % interval == 0)
            {
                let is_seen = |fault: &&Fault| {
                    fault.nodes.contains(&node) && (fault.from..fault.to).contains(&now)
                };
                let faults: Vec<_> = self.faults.iter().filter(is_seen).collect();
                for endpoint in &endpoints {
                    let fails = faults.iter().any(|fault| {
                        fault.service == endpoint.service.as_str()
                            && fault.region == endpoint.region.as_str()
                    });
                    let outcome = if fails || self.broken.contains(&endpoint.id) {
                        Outcome::Fail
                    } else {
                        Outcome::Pass
                    };
                    let fresh = || Track {
                        outcome,
                        number: 1,
                        count: 0,
                        before: None,
                        reported: (0, 0),
                    };
                    let track = self.tracks.entry((node, endpoint.id)).or_insert_with(fresh);
                    if track.outcome != outcome {
                        let before = Some(track.count);
                        *track = Track {
                            outcome,
                            number: track.number + 1,
                            count: 0,
                            before,
                            reported: track.reported,
                        };
                        urgent.push(node);
                    }
                    track.count += 1;
                    if outcome == Outcome::Fail && track.count <= endpoint.report_threshold {
                        urgent.push(node);
                    }
                }
            }
            let nodes: Vec<NodeId> = (1..=3).filter(|node| !self.silent.contains(node)).collect();
            for node in nodes {
                if urgent.contains(&node) || (now + node * 300) % 1000 == 0 {
                    self.report(node, &settles);
                }
            }
            // Only an entry can make something due.
            if judged.replace(self.index) != Some(self.index) {
                self.lead();
            }
        }
    }

    fn report(&mut self, node: NodeId, settles: &BTreeMap<EndpointId, u32>) {
        let (seq, term) = self.seqs.get(&node).copied().unwrap_or((0, 0));
        let full = term != self.term;
        let (mut runs, mut unchanged) = (vec![], 0);
        for ((_, id), track) in self
            .tracks
            .range_mut((node, EndpointId(0))..=(node, EndpointId(u32::MAX)))
        {
            let news =
                track.reported.0 != track.number || track.reported.1 < track.count.min(settles[id]);
            if !(full || news) {
                unchanged += 1;
                continue;
            }
            track.reported = (track.number, track.count);
            let reason = if track.outcome == Outcome::Fail {
                "no whole answer within 300ms"
            } else {
                ""
            };
            runs.push(Run {
                endpoint: *id,
                outcome: track.outcome,
                number: track.number,
                count: track.count,
                before: track.before,
                reason: reason.into(),
                dependencies: vec![],
                recent: quorate::rules::Recent::default(),
                warnings: quorate::rules::Warnings::default(),
            });
        }
        let base = (!full).then_some(seq);
        self.seqs.insert(node, (seq + 1, self.term));
        let report = Report {
            node,
            seq: seq + 1,
            base,
            runs,
            unchanged,
            ..Report::default()
        };
        let taken = self.apply(Action::Reports(vec![report]));
        assert_eq!(taken, Response::Reports { needs_full: vec![] });
    }

    /// Proposes what is due, a little later, as a leader does.
    fn lead(&mut self) {
        let now = self.now;
        for intent in self.state.due() {
            if !self.waiting.iter().any(|(_, waiting)| *waiting == intent) {
                self.waiting.push((now + self.pace[0], intent));
            }
        }
        let ready: Vec<_> = self.waiting.extract_if(.., |_| true).collect();
        for (at, intent) in ready {
            self.now = at;
            let service = intent.service.clone();
            if let Response::Authorised(epoch) = self.apply(Action::Authorise(intent)) {
                self.settle(&service, epoch);
            }
        }
        self.now = now;
    }
}
