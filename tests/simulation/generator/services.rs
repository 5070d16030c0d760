//! Chooses the settings of a service. The product's own reader says which of them go together.

use quorate::service_file;

use super::pick_word;
use crate::simulation::random::Random;
use crate::simulation::script::settings::{Key, POLICY_KEYS, SERVICE_KEYS};
use crate::simulation::script::{App, ServiceFile, Settings};

/// Most trouble needs the first ones. The last ones hide most other features.
fn odds_of(key: &Key, usual: u64) -> u64 {
    match key.name {
        "regions" | "servers" | "providers" | "steady" | "reconcile" => 2,
        "min_up" | "fall" | "forwarding" => 3,
        "fence" => 7,
        "mode" | "dns" | "need" | "lease_last" | "unwatched" | "database_probe" => 12,
        _ => usual,
    }
}

pub fn keys() -> impl Iterator<Item = &'static Key> {
    SERVICE_KEYS.iter().chain(POLICY_KEYS)
}

pub fn choose(random: &mut Random, app: App) -> ServiceFile {
    let odds = *random.pick(&[4, 10, 30]);
    let mut chosen: Vec<_> = keys()
        .filter(|key| random.one_in(odds_of(key, odds)))
        .collect();
    // Of two that exclude each other, either must get its turn.
    chosen.sort_by_cached_key(|_| random.next());

    let mut settings = Settings::default();
    for key in chosen {
        let extended = extend(&settings, key, pick_word(random, key.values));
        if is_legal(&extended) {
            settings = extended;
        }
    }
    // Most faults are shorter than the usual lease.
    for extra in ["lease=6s", "lease_last=yes"] {
        let extended = extra.parse::<Settings>().unwrap().with(&settings);
        if settings.has("fence") && random.one_in(2) && is_legal(&extended) {
            settings = extended;
        }
    }
    ServiceFile::new(app, settings)
}

/// Only an address that some service has can be drained, and services with AAAA records have the same ones.
pub fn share_addresses(files: &mut [ServiceFile]) {
    if files.iter().skip(1).any(|file| file.has("later")) {
        for file in files {
            let shared = file.with(&"type=AAAA servers=2".parse().unwrap());
            if is_legal(&shared.settings) {
                *file = shared;
            }
        }
    }
}

fn extend(settings: &Settings, key: &Key, value: &str) -> Settings {
    let mut extended = key.needs.parse::<Settings>().unwrap().with(settings);
    extended.0.insert(key.name.to_owned(), value.to_owned());
    extended
}

pub fn is_legal(settings: &Settings) -> bool {
    let file = ServiceFile::new(App(0), settings.clone());
    // The first writable database is in eu.
    let is_misplaced = file.has_database() && settings.get("existing") == Some("us");
    let needs_database = ["fence", "lease_last", "unwatched", "database_probe"]
        .iter()
        .any(|key| file.has(key));
    let begins_in_time = !file.has("later") || !file.has_database() && !file.has("jobs");
    // The world has only IPv4.
    let can_forward = file.record_type() == "A" && file.has_addresses();
    !is_misplaced
        && (can_forward || !file.has("forwarding"))
        && begins_in_time
        && (file.has_database() || !needs_database)
        && service_file::parse(&file.text()).is_ok()
}

/// Whether a service can have both keys.
pub fn go_together(one: &Key, other: &Key) -> bool {
    let mut firsts = one
        .values
        .split(' ')
        .map(|value| extend(&Settings::default(), one, value));
    firsts.any(|first| {
        other
            .values
            .split(' ')
            .any(|value| is_legal(&extend(&first, other, value)))
    })
}
