//! The rows on a fleet's processor time, memory and disk.

use std::time::{Duration, Instant};

use quorate::proto::v1::Consistency;

use super::Fleet;
use super::stores::{Watcher, bytes_in};
use crate::answers::{MAX_WAIT, QUESTION_PAUSE};
use crate::block_on;
use crate::common::cluster::Node;
use crate::haproxy::HAPROXY;
use crate::leaders::verdict;
use crate::nodes::{self, QUORATE};
use crate::process::{Program, busy, memory, own_memory, peak_memory};
use crate::table::figure;

const REST: Duration = Duration::from_secs(10);

impl Fleet<'_> {
    /// The nodes, and then HAProxy.
    pub fn programs(&self) -> Vec<Program> {
        let leader = self.leader();
        let pid = |node: &Node| node.pid().expect("it runs");
        let followers = self
            .cluster
            .nodes
            .iter()
            .filter(|node| node.id != leader.id);
        let mut programs = vec![("Quorate, leader", pid(leader))];
        programs.extend(followers.map(|node| ("Quorate, follower", pid(node))));
        programs.extend(self.haproxy.iter().map(|it| (HAPROXY, it.process.pid())));
        programs
    }

    fn compare(&mut self, what: &str, unit: &str, programs: &[Program], figures: &[f64]) {
        let peer = self.haproxy.as_ref().and(figures.last());
        for ((name, _), figure) in programs.iter().zip(figures) {
            self.add(&format!("{what}, {unit}"), name, *figure);
            if let Some(peer) = peer
                && *name != HAPROXY
            {
                self.add(
                    &format!("{what}, as a multiple of HAProxy's"),
                    name,
                    figure / peer,
                );
            }
        }
    }

    /// Measures all programs during the same seconds, in which nothing happens.
    pub fn add_calm(&mut self, when: &str, window: Duration) {
        self.announce(&format!("calm {when}"));
        let programs = self.programs();
        let (before, began) = (self.endpoints.requests(), Instant::now());
        let percents: Vec<_> = busy(&programs, window)
            .iter()
            .map(|share| share * 100.0)
            .collect();
        // A program that left out probes would look cheap.
        let due = figure(2 * self.services.len() * programs.len())
            * began.elapsed().div_duration_f64(self.interval);
        let made = figure(self.endpoints.requests() - before);
        self.add(
            "probes made, percent of those due",
            "all programs",
            made / due * 100.0,
        );
        self.compare(
            &format!("calm processor time {when}"),
            "percent of a core",
            &programs,
            &percents,
        );
        self.add_memory(when);
    }

    pub fn add_memory(&mut self, when: &str) {
        let programs = self.programs();
        let resident: Vec<_> = programs.iter().map(|(_, pid)| memory(*pid)).collect();
        self.compare(&format!("memory {when}"), "MB", &programs, &resident);
        for (name, pid) in programs {
            self.add(
                &format!("memory {when} without the program, MB"),
                name,
                own_memory(pid),
            );
        }
    }

    /// As [`Self::add_memory`], once the work of the last outage is done.
    pub fn add_memory_at_rest(&mut self, when: &str) {
        std::thread::sleep(REST);
        self.add_memory(when);
    }

    pub fn add_peaks(&mut self, outages: u32) {
        let programs = self.programs();
        let peaks: Vec<_> = programs.iter().map(|(_, pid)| peak_memory(*pid)).collect();
        self.compare(
            &format!("peak memory by outage {outages}"),
            "MB",
            &programs,
            &peaks,
        );
    }

    pub fn add_disk(&mut self, outages: u32) {
        let row = format!("a node's disk after outage {outages}, MB");
        let stores: Vec<_> = self.cluster.nodes.iter().map(Node::data).collect();
        for data in stores {
            let [history, all] =
                [data.join("history"), data].map(|dir| figure(bytes_in(&dir) / 1_000) / 1e3);
            self.add(&row, "log and snapshot", all - history);
            self.add(&row, "recording", history);
        }
    }

    /// Restarts one node after the other.
    pub fn add_restarts(&mut self) {
        let tls = self.cluster.admin_tls();
        for id in 1..=3 {
            let node = self.cluster.node(id);
            node.terminate();
            let began = Instant::now();
            node.start();
            let channel = nodes::channel(node.grpc, &tls);
            while block_on(verdict(channel.clone(), "s0", Consistency::Linearizable)).is_none() {
                assert!(began.elapsed() < MAX_WAIT, "node {id} does not answer");
                std::thread::sleep(QUESTION_PAUSE);
            }
            let (took, peak) = (began.elapsed(), peak_memory(node.pid().expect("it runs")));
            self.add(
                "a node's start to its first linearizable read, s",
                QUORATE,
                took.as_secs_f64(),
            );
            self.add("peak memory of that start, MB", QUORATE, peak);
        }
        self.add_memory_at_rest("after a restart");
    }

    /// How many snapshots all nodes have written.
    pub fn snapshots(&self) -> usize {
        self.stores
            .iter()
            .map(|it| it.written().snapshots.len())
            .sum()
    }

    /// What the nodes have met since they started.
    pub fn add_events(&mut self) {
        let elections = self.newest().term - self.first_term;
        self.add(
            "elections that nobody asked for",
            QUORATE,
            figure(elections),
        );
        let stores: Vec<_> = self.stores.iter().map(Watcher::written).collect();
        for written in stores {
            self.add(
                "files that a node wrote",
                "snapshots",
                figure(written.snapshots.len()),
            );
            self.add(
                "files that a node wrote",
                "segments of the recording",
                figure(written.segments.len()),
            );
        }
    }
}
