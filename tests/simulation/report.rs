//! What a number of worlds has shown, as tables.

use std::collections::{BTreeMap, BTreeSet};
use std::fmt;
use std::time::Duration;

use super::coverage::Pairs;
use super::judges::Tally;
use super::judges::known::KNOWN_FAULTS;
use super::library;
use super::play::Outcome;
use super::script::Script;

pub struct Played {
    pub script: Script,
    pub outcome: Outcome,
}

pub struct Report {
    pub worlds: Vec<Played>,
    pub pairs: Pairs,
    tallies: BTreeMap<String, Tally>,
}

/// The invariants, and what else is judged.
pub fn subjects() -> impl Iterator<Item = String> {
    (1..=28).map(|number| number.to_string()).chain(
        [
            "advice",
            "agreement",
            "alerts",
            "incidents",
            "names",
            "notices",
            "previews",
            "ttl",
        ]
        .map(str::to_owned),
    )
}

fn subject_of(check: &str) -> &str {
    check.split('/').next().unwrap_or(check)
}

/// The broken rules that the checks of a subject must notice.
pub fn controls_of(subject: &str) -> BTreeSet<String> {
    let scripts = library::read("controls")
        .into_iter()
        .map(|entry| entry.script);
    scripts
        .filter(|script| script.fails.as_deref().map(subject_of) == Some(subject))
        .filter_map(|script| Some(script.broken?.as_str().to_owned()))
        .collect()
}

impl Report {
    pub fn new(worlds: Vec<Played>) -> Self {
        let mut tallies: BTreeMap<String, Tally> = BTreeMap::new();
        for (check, tally) in worlds.iter().flat_map(|world| &world.outcome.court.tallies) {
            let sum = tallies.entry(check.clone()).or_default();
            sum.judged += tally.judged;
            sum.looks += tally.looks;
            sum.excused_looks += tally.excused_looks;
            for (excuse, count) in &tally.excused {
                *sum.excused.entry(excuse.clone()).or_default() += count;
            }
        }
        Self {
            pairs: Pairs::count(worlds.iter().map(|world| &world.script)),
            worlds,
            tallies,
        }
    }

    pub fn checks_of(&self, subject: &str) -> Vec<&str> {
        let judging = self
            .tallies
            .iter()
            .filter(|(check, tally)| subject_of(check) == subject && tally.judged > 0);
        judging.map(|(check, _)| check.as_str()).collect()
    }

    fn seeds_with(&self, fault: &str) -> Vec<u64> {
        let has_it = |world: &&Played| {
            world
                .outcome
                .court
                .violations
                .iter()
                .any(|violation| violation.name() == fault)
        };
        self.worlds
            .iter()
            .filter(has_it)
            .map(|world| world.script.seed)
            .collect()
    }

    /// How often each check was judged and excused, as a table.
    pub fn checks(&self) -> String {
        let mut lines = vec![
            "| check | judged | excused | of a deadline's time | why |".to_owned(),
            "|---|---|---|---|---|".to_owned(),
        ];
        for (check, tally) in &self.tallies {
            let excused: u64 = tally.excused.values().sum();
            let share = |count: u64| (count * 100).div_ceil((excused + tally.judged).max(1));
            let mut reasons = Vec::from_iter(&tally.excused);
            reasons.sort_by_key(|(_, count)| std::cmp::Reverse(**count));
            let why: Vec<_> = reasons
                .into_iter()
                .map(|(excuse, count)| format!("{} % {excuse}", share(*count)))
                .collect();
            let of_time = (tally.excused_looks * 100).checked_div(tally.looks);
            lines.push(format!(
                "| {check} | {} | {} % | {} | {} |",
                tally.judged,
                share(excused),
                of_time
                    .map(|share| format!("{share} %"))
                    .unwrap_or_default(),
                why.join("; ")
            ));
        }
        let excuses = self.tallies.values().flat_map(|tally| tally.excused.keys());
        lines.push(format!(
            "\n{} checks had an occasion, and {} different excuses were used",
            self.tallies.len(),
            excuses.collect::<BTreeSet<_>>().len()
        ));
        lines.join("\n")
    }

    /// Of all checks together.
    pub fn excused(&self) -> String {
        let tallies = || self.tallies.values();
        let excused: u64 = tallies().flat_map(|tally| tally.excused.values()).sum();
        let all = excused + tallies().map(|tally| tally.judged).sum::<u64>();
        format!(
            "{} % of {all} occasions",
            (excused * 100).div_ceil(all.max(1))
        )
    }

    pub fn summary(&self) -> String {
        let sum = |time: fn(&Outcome) -> u64| {
            Duration::from_millis(self.worlds.iter().map(|world| time(&world.outcome)).sum())
                .as_secs_f64()
        };
        let with_voters = |count| {
            let worlds = self.worlds.iter();
            worlds
                .filter(|world| world.script.voters() == count)
                .count()
        };
        let hours = sum(|outcome| outcome.simulated) / 3_600.0;
        format!(
            "{} worlds, {} with three voters and {} with five; {hours:.1} simulated hours, {:.2} for a minute of processor time; {} of {} known faults; {} of {} pairs",
            self.worlds.len(),
            with_voters(3),
            with_voters(5),
            hours * 60.0 / sum(|outcome| outcome.processor_time),
            KNOWN_FAULTS
                .iter()
                .filter(|fault| !self.seeds_with(fault.name).is_empty())
                .count(),
            KNOWN_FAULTS.len(),
            self.pairs.len() - self.pairs.missing().len(),
            self.pairs.len(),
        )
    }
}

/// As Markdown.
impl fmt::Display for Report {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(
            f,
            "# Simulated worlds\n\n{}.\n\n| invariant | checks that have judged | broken rules that they catch |\n|---|---|---|",
            self.summary()
        )?;
        for subject in subjects() {
            writeln!(
                f,
                "| {subject} | {} | {} |",
                self.checks_of(&subject).join(", "),
                Vec::from_iter(controls_of(&subject)).join(", ")
            )?;
        }

        writeln!(f, "\n{}", self.checks())?;

        writeln!(f, "\n| known fault | worlds | first seeds |\n|---|---|---|")?;
        for fault in KNOWN_FAULTS {
            let seeds = self.seeds_with(fault.name);
            writeln!(
                f,
                "| {} | {} | {:?} |",
                fault.name,
                seeds.len(),
                &seeds[..seeds.len().min(3)]
            )?;
        }

        writeln!(
            f,
            "\n| accepted command, notice or switch | worlds |\n|---|---|"
        )?;
        let mut happened: BTreeMap<_, u64> = BTreeMap::new();
        for what in self.worlds.iter().flat_map(|world| &world.outcome.happened) {
            *happened.entry(what).or_default() += 1;
        }
        happened
            .iter()
            .try_for_each(|(what, count)| writeln!(f, "| {what} | {count} |"))
    }
}
