//! Makes a script from a seed. Each setting and each kind of event is off, or has a weight of its own for that seed (swarm testing).
//!
//! ```text
//!  chaos ─▶ a healthy majority, and the other faults stay ─▶ each primary region dies ─▶ all is repaired
//! ```

mod events;
pub mod services;

use self::events::{
    AFTER_CHAOS, BEGINNINGS, LASTING, OF_DATABASES, OF_SETUPS, RELATED, STORIES, TEMPLATES,
};
use super::random::Random;
use super::script::settings::{CLUSTER_KEYS, EDIT_KEYS, POLICY_KEYS, SERVICE_KEYS, find};
use super::script::{App, Event, Line, Script, Seat, Seconds, Servers, ServiceFile, Settings};

/// Longer than a period of the nodes' checks, so that readiness must be true at its end.
const CALM: u64 = 82_000;
const FIRST_COMMAND: u64 = 8_000;
const REPAIRED: u64 = 25_000;

/// From this seed on, the chaos has several times as many events.
const FIRST_DENSE_SEED: u64 = 1_000_000_000_000;

/// The settings that an operator changes later. Others would need new databases, workers or records.
const EDITED_KEYS: &str = "ttl ttl servers interval min_up need fall steady failback active lease quorum windows mode without without typo";

struct Generator {
    random: Random,
    script: Script,
    voters: usize,
}

pub fn generate(seed: u64) -> Script {
    let mut random = Random::new(seed);
    // Most rules need no second node, and a world with one takes a fifth of the time.
    let voters = match seed % 5 {
        0 => 5,
        1 => 1,
        _ => *random.pick(&[2, 3, 3, 3, 3, 3, 3, 4]),
    };
    let mut cluster = Settings::default();
    for key in CLUSTER_KEYS {
        // Heartbeats take much of the time too, so most worlds have distant sites.
        if random.one_in(4) != (key.name == "round_trip") {
            cluster.0.insert(
                key.name.to_owned(),
                pick_word(&mut random, key.values).to_owned(),
            );
        }
    }
    cluster.0.insert("voters".to_owned(), voters.to_string());
    let mut services: Vec<_> = (0..=random.below(App::NAMES.len()))
        .map(|app| services::choose(&mut random, App(app)))
        .collect();
    services::share_addresses(&mut services);

    let mut generator = Generator {
        random,
        voters,
        script: Script {
            seed,
            cluster,
            services,
            ..Script::default()
        },
    };
    generator.add_phases();
    generator.add_first_command();
    generator.script.lines.sort_by_key(|line| line.at);
    generator.script.drop_idle_lines();
    generator.script
}

fn pick_word(random: &mut Random, words: &'static str) -> &'static str {
    random.pick::<&str>(&words.split(' ').collect::<Vec<_>>())
}

impl Generator {
    fn add_phases(&mut self) {
        let chaos = self.random.between(30, 80) * 1_000;
        self.add_chaos(chaos);
        self.add_lasting_faults(chaos);

        let files = self.script.services.clone();
        let death = chaos + CALM;
        if !self.random.one_in(4) {
            self.add(chaos, "unfreeze all");
            for file in &files {
                self.add(chaos, &format!("unfreeze {}", file.app));
            }
        }
        for file in &files {
            for (_, template) in AFTER_CHAOS.iter().filter(|(key, _)| file.has(key)) {
                if self.random.one_in(2) {
                    self.add_parts(chaos, template, file, u64::MAX);
                }
            }
            self.add(death - 5_000, &format!("drill {}", file.app));
            self.add(death, &format!("primary-down {}", file.app));
        }
        if self.voters > 2 && self.random.one_in(2) {
            self.add_template(death, "power-off NODE", u64::MAX);
        }

        let repair = death + *self.random.pick(&[30_000, 30_000, 60_000]);
        self.add(repair, "heal");
        for file in &files {
            for at in [repair - 4_000, repair + 12_000] {
                self.add(at, &format!("follow-advice {}", file.app));
            }
        }
        self.add(repair + REPAIRED, "wait 0");
    }

    /// In the chaos, nobody can tell a command's effect from that of the faults. So some worlds begin with one command alone.
    fn add_first_command(&mut self) {
        if self.random.one_in(2) {
            for at in self
                .script
                .lines
                .iter_mut()
                .filter_map(|line| line.at.as_mut())
            {
                at.0 += FIRST_COMMAND;
            }
            let template = *self.random.pick(&[
                "apply APP CHANGE",
                "apply-unconfirmed APP CHANGE",
                "drain REGION",
                "rollout APP us 20,100 300",
            ]);
            self.add_template(0, template, FIRST_COMMAND);
        }
    }

    fn add_chaos(&mut self, end: u64) {
        let mut weighted = vec![];
        let usual = *self.random.pick(&[1, 1, 3, 8]);
        let (rarity, fewest, most) = match self.script.seed {
            seed @ FIRST_DENSE_SEED.. => (1 + seed / 5 % 2, 35, 75),
            _ => (usual, 1, 48 / usual),
        };
        for (odds, template) in TEMPLATES
            .iter()
            .copied()
            .chain(STORIES.iter().map(|story| (10, *story)))
        {
            // A smaller cluster would be without a majority for good.
            let is_fatal = self.voters < 3 && template.starts_with("replace-member");
            if self.random.one_in(odds * rarity) && !is_fatal {
                weighted.extend(vec![template; 1 + self.random.below(3)]);
            }
        }
        for file in self.script.services.clone() {
            if file.has("later") {
                let template = *self.random.pick(BEGINNINGS);
                let at = self.random.between(0, 100) * 100;
                self.add_parts(at, template, &file, u64::MAX);
            }
            if file.has_database() {
                let odds = *self.random.pick(&[2, 5, 10]);
                for template in OF_DATABASES {
                    if self.random.one_in(odds) {
                        let at = self.random.between(0, end / 100) * 100;
                        self.add_parts(at, template, &file, end);
                    }
                }
            }
            for (_, template) in RELATED.iter().filter(|(key, _)| file.has(key)) {
                if self.random.one_in(3) {
                    let at = self.random.between(0, end / 100) * 100;
                    self.add_parts(at, template, &file, end);
                }
            }
        }
        if self.script.cluster.has("release") {
            let upgrades: Vec<_> = (1..=self.voters)
                .map(|seat| format!("upgrade {seat}; "))
                .collect();
            let count = if self.random.one_in(2) {
                self.voters
            } else {
                self.random.below(self.voters)
            };
            self.add_template(0, &(upgrades[..count].concat() + "take-version"), end);
        }
        weighted.push("down SCOPE SERVERS for LONG");

        for _ in 0..self.random.between(fewest, most) {
            let at = self.random.between(0, end / 100) * 100;
            let template = *self.random.pick(&weighted);
            self.add_template(at, template, end);
        }
    }

    /// Faults of nodes hit only a minority.
    fn add_lasting_faults(&mut self, from: u64) {
        let first = self.random.below(self.voters);
        let minority: Vec<_> = (0..(self.voters - 1) / 2)
            .map(|place| Seat((first + place) % self.voters))
            .collect();
        let count = self.random.below(4);
        if count == 0 && self.random.one_in(2) {
            let template = *self.random.pick(OF_SETUPS);
            self.add_template(from, template, u64::MAX);
            for file in self.script.services.clone() {
                self.add(from + CALM / 2, &format!("drill {}", file.app));
            }
        }
        for _ in 0..count {
            let at = self.random.between(from / 300, from / 100) * 100;
            let template = *self.random.pick(LASTING);
            if !minority.is_empty() {
                let template = template.replace("MINORITY", self.random.pick(&minority).name());
                self.add_template(at, &template, u64::MAX);
            } else if !template.contains("MINORITY") {
                self.add_template(at, template, u64::MAX);
            }
        }
    }

    fn add(&mut self, at: u64, event: &str) -> &mut Event {
        let event = event
            .parse()
            .unwrap_or_else(|error| panic!("{event}: {error}"));
        &mut self
            .script
            .lines
            .push_mut(Line {
                at: Some(Seconds(at)),
                event,
            })
            .event
    }

    fn add_template(&mut self, at: u64, template: &str, end: u64) {
        let file = self.random.pick(&self.script.services).clone();
        self.add_parts(at, template, &file, end);
    }

    /// The parts follow each other within seconds. None begins after `end`, and a fault with a time ends by then.
    fn add_parts(&mut self, mut at: u64, template: &str, file: &ServiceFile, end: u64) {
        let same = self.fill("REGION", file);
        for part in template.split("; ") {
            let words: Vec<_> = part
                .split(' ')
                .map(|word| {
                    if word == "SAME" {
                        same.clone()
                    } else {
                        self.fill(word, file)
                    }
                })
                .collect();
            if let Event::Fault(_, Some(lasts)) = self.add(at, &words.join(" ")) {
                lasts.0 = lasts.0.min(end - at);
            }
            at += self.random.between(2, 90) * 100;
            if at >= end {
                return;
            }
        }
    }

    fn fill(&mut self, word: &str, file: &ServiceFile) -> String {
        let random = &mut self.random;
        // The first regions have most of the traffic.
        let regions: Vec<_> = file
            .servers
            .regions()
            .chain(file.servers.regions().take(2))
            .collect();
        let region = *random.pick(&regions);
        match word {
            "SCOPE" if random.one_in(2) => "all".to_owned(),
            "APP" | "SCOPE" => file.app.to_string(),
            "REGION" => region.to_string(),
            "SERVERS" => {
                let some: Servers = file
                    .of(region)
                    .each()
                    .filter(|_| random.one_in(2))
                    .collect();
                file.describe(if some.is_empty() {
                    file.of(region)
                } else {
                    some
                })
            }
            "NODE" if random.one_in(3) => "leader".to_owned(),
            "NODE" => Seat(random.below(self.voters)).to_string(),
            "PROVIDER" if file.providers.is_empty() => "a".to_owned(),
            "PROVIDER" => random.pick(&file.providers).to_string(),
            "SHORT" => Seconds(random.between(3, 140) * 100).to_string(),
            "LONG" => random.between(8, 60).to_string(),
            "CHANGE" => {
                let name = pick_word(random, EDITED_KEYS);
                let key = find(&[SERVICE_KEYS, POLICY_KEYS, EDIT_KEYS], name).expect("a key");
                let value = match name {
                    "mode" if file.providers.is_empty() => "answer",
                    _ if file.has(name) => "",
                    "mode" => "observe",
                    _ => pick_word(random, key.values),
                };
                format!("{name}={value}")
            }
            choices => (*random.pick(&choices.split('|').collect::<Vec<_>>())).to_owned(),
        }
    }
}
