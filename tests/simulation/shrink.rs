//! Takes from a failing script all that its failure does not need.

use super::generator::services::is_legal;
use super::play::BEGIN;
use super::process;
use super::script::{Event, Line, Script, Seconds, ServiceFile};

/// A smaller world may need this much longer for the same failure.
const MARGIN: u64 = 10_000;

/// `name` is the check or the known fault with which the script fails.
pub fn shrink(script: &Script, name: &str) -> Script {
    let script = Script {
        fails: Some(name.to_owned()),
        ..script.clone()
    };
    reduce(script, |script| {
        let violations = process::run(script).court.violations;
        violations
            .iter()
            .find(|violation| violation.name() == name)
            .map(|violation| violation.at)
    })
}

/// `fails` says when a script fails.
fn reduce(mut script: Script, fails: impl Fn(&Script) -> Option<u64>) -> Script {
    let attempt = |script: &mut Script, change: &dyn Fn(&mut Script)| {
        let mut smaller = script.clone();
        change(&mut smaller);
        smaller.drop_idle_lines();
        let is_playable = !smaller.services.is_empty()
            && smaller.services.iter().all(|file| is_legal(&file.settings));
        if smaller != *script && is_playable && fails(&smaller).is_some() {
            *script = smaller;
        }
    };

    let failed_at = fails(&script).unwrap_or(u64::MAX).saturating_sub(BEGIN);
    if script
        .lines
        .iter()
        .any(|line| line.at > Some(Seconds(failed_at)))
    {
        attempt(&mut script, &|script| {
            script
                .lines
                .retain(|line| line.at <= Some(Seconds(failed_at)));
            script.lines.push(Line {
                at: Some(Seconds(failed_at / 1_000 * 1_000 + MARGIN)),
                event: Event::Wait(Seconds(0)),
            });
        });
    }

    // These come first, because they make each later attempt quicker.
    for place in (0..script.services.len()).rev() {
        attempt(&mut script, &|script| drop(script.services.remove(place)));
    }
    attempt(&mut script, &|script| {
        drop(script.cluster.0.insert("voters".to_owned(), "1".to_owned()))
    });

    // The last line says how long the script lasts.
    for length in [8, 3, 1] {
        for start in (0..script.lines.len().saturating_sub(1))
            .step_by(length)
            .rev()
        {
            attempt(&mut script, &|script| {
                let end = (start + length).min(script.lines.len() - 1);
                script.lines.drain(start.min(end)..end);
            });
        }
    }

    for (key, _) in script
        .cluster
        .0
        .clone()
        .into_iter()
        .filter(|(key, value)| key != "voters" || value != "1")
    {
        attempt(&mut script, &|script| drop(script.cluster.0.remove(&key)));
    }
    for (place, file) in script.services.clone().into_iter().enumerate() {
        for key in file.settings.0.keys() {
            attempt(&mut script, &|script| {
                let mut settings = script.services[place].settings.clone();
                settings.0.remove(key);
                script.services[place] = ServiceFile::new(file.app, settings);
            });
        }
    }
    script
}

#[test]
fn only_what_a_failure_needs_is_left() {
    let large = "cluster voters=5 snapshots=12\nservice app servers=2 ttl=5\nservice shop\n1 latency\n2 freeze app\n3 drain eu\n4 blackout\n50 heal";
    let needs = |script: &Script| {
        ["freeze app", "blackout", "servers=2"]
            .iter()
            .all(|word| script.to_string().contains(word))
    };
    let small = reduce(large.parse().unwrap(), |script| {
        needs(script).then_some(BEGIN + 5_000)
    });
    assert_eq!(
        small,
        "cluster voters=1\nservice app servers=2\n2 freeze app\n4 blackout\n15 wait 0"
            .parse()
            .unwrap()
    );
}
