//! What `cluster apply` must do to a machine, and whether the majority survives it. Nothing here does I/O.

use serde::Serialize;

use super::host::{ETC, Found};
use super::settings::{Key, Settings};
use super::sums;
use super::wanted::Wanted;
use quorate_client::failure::{Exit, Failure};
use quorate_rules::{Service, join};

/// What happens to a node.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "snake_case")]
pub(super) enum Effect {
    #[default]
    Keep,
    Reload,
    Restart,
    Add,
    Remove,
}

impl Effect {
    pub fn word(self) -> &'static str {
        match self {
            Self::Keep => "keep running",
            Self::Reload => "reload",
            Self::Restart => "restart",
            Self::Add => "add to the cluster",
            Self::Remove => "remove from the cluster",
        }
    }
}

#[derive(Debug, Default, Clone, PartialEq, Serialize)]
pub(super) struct Change {
    pub effect: Effect,
    /// For people, without secrets.
    pub diff: Vec<String>,
    /// The files that would lose an edit by hand.
    pub overwrites: Vec<String>,
    #[serde(skip)]
    pub touches_provider: bool,
}

impl Change {
    /// What a member lacks of its settings and files.
    pub fn between(found: &Found, wanted: &Wanted) -> Self {
        let mut change = Self::default();
        let present = found.settings.filter(|key| !key.is_identity());
        let keys = present.differences(&wanted.settings);
        for key in &keys {
            let (old, new) = (present.0.get(key), wanted.settings.0.get(key));
            for (sign, value) in [('-', old), ('+', new)] {
                if let Some(value) = value {
                    change.note(
                        effect_of(key, old.is_some() && new.is_some()),
                        format!("{sign} {} = {}", key.path(), key.show(value)),
                    );
                }
            }
            change.touches_provider |= key.is_in(&["provider"]);
        }
        change.note_edit(found, "node.toml", !keys.is_empty(), Effect::Restart);

        for file in &wanted.files {
            let effect = effect_of(&file.key, true);
            let differs = found.sum_of(&file.name) != Some(&sums::of(&file.content));
            if differs {
                change.note(effect, format!("~ {}: new content", file.key.path()));
                change.touches_provider |= file.key.is_in(&["provider"]);
            }
            change.note_edit(found, &file.name, differs, effect);
        }
        if found.is_unconfirmed {
            change.note(
                Effect::Restart,
                "~ an earlier run was interrupted here".to_owned(),
            );
            change.touches_provider = true;
        }
        change
    }

    pub fn note(&mut self, effect: Effect, line: String) {
        self.effect = self.effect.max(effect);
        self.diff.push(line);
    }

    fn note_edit(&mut self, found: &Found, name: &str, differs: bool, effect: Effect) {
        if !found.was_edited(name) {
            return;
        }
        if differs {
            self.overwrites.push(format!("{ETC}/{name}"));
            self.note(
                effect,
                format!("! {ETC}/{name} was edited by hand, and would be overwritten"),
            );
        } else {
            // Nobody knows whether the node has read the edit.
            self.note(
                effect,
                format!("~ {ETC}/{name} was edited by hand, and agrees with the cluster file"),
            );
        }
    }
}

/// A reload reads all actions again, and the secrets that are in use.
fn effect_of(key: &Key, is_in_use: bool) -> Effect {
    if key.is_in(&["action"]) || is_in_use && key.last().ends_with("_file") {
        Effect::Reload
    } else {
        Effect::Restart
    }
}

/// A node, as far as the majority depends on it.
pub(super) struct Vote<'a> {
    pub site: &'a str,
    pub is_working: bool,
    pub is_running: bool,
    pub effect: Effect,
}

/// Why the plan could cost the cluster its majority.
///
/// Nodes that are down are changed first, and must come back. Then nodes are added, then removed, and the others restart last.
pub(super) fn risk(votes: &[Vote<'_>]) -> Option<String> {
    let staying: Vec<_> = votes
        .iter()
        .filter(|it| it.effect != Effect::Remove)
        .collect();
    let down = staying
        .iter()
        .filter(|it| !it.is_working && it.effect != Effect::Add);
    // A node that runs and does not work may be cut off, and then a restart does not help.
    let doubtful: Vec<_> = down
        .clone()
        .filter(|it| it.is_running || it.effect != Effect::Restart)
        .map(|it| it.site)
        .collect();
    let (names, all) = (doubtful.join(", "), staying.len());
    let working = all - down.filter(|it| it.effect != Effect::Restart).count();
    if working * 2 <= all {
        return Some(format!(
            "only {working} of {all} nodes would work, which is no majority (down: {names})"
        ));
    }
    let restarted = staying
        .iter()
        .find(|it| it.is_working && it.effect == Effect::Restart && !doubtful.is_empty())?;
    Some(format!(
        "a restart of {} could cost the cluster its majority (down: {names})",
        restarted.site
    ))
}

/// The providers and actions that a service uses: the table, the name, and what a node without it does.
fn needs(service: &Service) -> impl Iterator<Item = (&'static str, &str, &'static str)> {
    let providers = service.records.iter().map(|record| {
        (
            "provider",
            record.provider.as_str(),
            "cannot change its records",
        )
    });
    let actions = service.actions().into_iter().map(|action| {
        (
            "action",
            action.as_str(),
            "fails the steps and gates that name it",
        )
    });
    providers.chain(actions)
}

/// Refuses to take from all nodes what the service uses. `changes` has each node's present and wanted settings.
pub(super) fn refusal_of_loss(
    service: &Service,
    changes: &[(&Settings, &Settings)],
) -> Option<Failure> {
    let (kind, name, _) = needs(service).find(|(kind, name, _)| {
        changes
            .iter()
            .any(|(present, _)| present.has(&[kind, name]))
            && changes.iter().all(|(_, wanted)| !wanted.has(&[kind, name]))
    })?;
    let why = format!(
        "nothing was changed: service {} uses the {kind} {name}, and no node would have it",
        service.name
    );
    Some(
        Failure::new(Exit::Refused, why)
            .hint("keep it in the cluster file until you have changed or removed that service"),
    )
}

/// A warning for each provider or action that the service uses, and that a node loses.
pub(super) fn losses(service: &Service, present: &Settings, wanted: &Settings) -> Vec<String> {
    needs(service)
        .filter(|(kind, name, _)| present.has(&[kind, name]) && !wanted.has(&[kind, name]))
        .map(|(kind, name, result)| {
            format!(
                "FAILOVER CAN STOP: service {} uses the {kind} {name}. A node without it {result}",
                service.name
            )
        })
        .chain(closed_networks(present, wanted))
        .collect()
}

fn closed_networks(present: &Settings, wanted: &Settings) -> Option<String> {
    let list = |settings: &Settings, key| -> Vec<String> {
        let Some(list) = settings.0.get(&Key::new(&["probes", key])) else {
            return Vec::from_iter((key == "allow").then(|| "public".to_owned()));
        };
        list.clone().try_into().unwrap_or_default()
    };
    let only_in = |first, second, key| {
        let second = list(second, key);
        list(first, key)
            .into_iter()
            .filter(move |it| !second.contains(it))
    };
    let closed = only_in(present, wanted, "allow").chain(only_in(wanted, present, "deny"));
    let closed = join(closed, ", ");
    (!closed.is_empty() && !present.0.is_empty()).then(|| {
        format!("FAILOVER CAN STOP: [probes] closes these networks: {closed}. A region that is probed there has no verdict")
    })
}

#[cfg(test)]
mod tests {
    use super::super::wanted::CopiedFile;
    use super::Effect::{Add, Keep, Reload, Remove, Restart};
    use super::*;

    const MAIN: &str = "provider.main.token_file = '/etc/quorate/token'\n";

    fn found(more: &str) -> Found {
        let mut found = Found {
            settings: Settings::parse(&format!("node.id = 1\n{MAIN}{more}")).unwrap(),
            ..Found::default()
        };
        for name in ["node.toml", "token"] {
            found.sums.insert(format!("{ETC}/{name}"), sums::of(b"old"));
            found.written.insert(name.to_owned(), sums::of(b"old"));
        }
        found
    }

    fn wanted(more: &str, token: &str) -> Wanted {
        Wanted {
            settings: Settings::parse(&format!("{MAIN}{more}")).unwrap(),
            files: vec![CopiedFile {
                key: Key::new(&["provider", "main", "token_file"]),
                name: "token".to_owned(),
                content: token.into(),
            }],
            secret_files: vec![],
        }
    }

    #[test]
    fn a_node_restarts_only_if_a_reload_is_not_enough() {
        for (more, token, effect) in [
            ("", "old", Keep),
            ("", "new", Reload),
            ("action.a.program = '/a'", "old", Reload),
            ("node.http_password_file = '/p'", "old", Restart),
            ("notify.chat.type = 'slack'", "new", Restart),
        ] {
            assert_eq!(
                Change::between(&found(""), &wanted(more, token)).effect,
                effect,
                "{more} {token}"
            );
        }
        let interrupted = Found {
            is_unconfirmed: true,
            ..found("")
        };
        assert_eq!(
            Change::between(&interrupted, &wanted("", "old")).effect,
            Restart
        );
    }

    #[test]
    fn an_edit_by_hand_is_in_the_way_until_the_file_has_it() {
        let edit = "log.level = 'debug'";
        let mut found = found(edit);
        assert!(
            Change::between(&found, &wanted("", "new"))
                .overwrites
                .is_empty()
        );
        found.written.clear();
        let change = Change::between(&found, &wanted("", "new"));
        assert_eq!(change.diff[0], "- log.level = \"debug\"");
        assert_eq!(
            change.overwrites,
            ["/etc/quorate/node.toml", "/etc/quorate/token"]
        );
        assert!(
            Change::between(&found, &wanted(edit, "old"))
                .overwrites
                .is_empty()
        );
    }

    #[test]
    fn a_diff_has_no_secret() {
        let edit = "notify.a.url = 'https://a/hunter2'\nprovider.b.token = 'hunter2'\nprovider.c.token_file = '/hunter2'\n\
                    action.d.environment.A = 'hunter2'\naction.e.check = [{ body = 'hunter2' }]\nnode.http_password = 'hunter2'";
        let diff = Change::between(&found(edit), &wanted("", "hunter2")).diff;
        assert_eq!(diff.len(), 7);
        assert!(!diff.concat().contains("hunter2"), "{diff:?}");
    }

    #[test]
    fn no_plan_risks_the_majority() {
        let is_safe = |working: &[Effect], down: &[Effect]| {
            let vote = |is_working| {
                move |effect: &Effect| Vote {
                    site: "a",
                    is_working,
                    is_running: is_working,
                    effect: *effect,
                }
            };
            let votes: Vec<_> = working
                .iter()
                .map(vote(true))
                .chain(down.iter().map(vote(false)))
                .collect();
            risk(&votes).is_none()
        };
        assert!(is_safe(&[Restart, Restart, Restart], &[]));
        assert!(is_safe(&[Reload, Reload], &[Keep]));
        assert!(is_safe(&[Restart, Restart], &[Restart]));
        assert!(is_safe(&[Restart, Restart], &[Remove, Add]));
        assert!(!is_safe(&[Restart, Keep], &[Keep]));
        assert!(!is_safe(&[Keep, Keep, Remove], &[Keep, Keep]));
        let one_cut_off = [true, true, false].map(|is_working| Vote {
            site: "a",
            is_working,
            is_running: true,
            effect: Restart,
        });
        assert!(risk(&one_cut_off).is_some());
    }

    #[test]
    fn dropping_a_provider_in_use_is_warned_of() {
        let service =
            quorate_service_file::parse_stored(include_str!("../../deploy/service.toml.example"))
                .unwrap();
        let [used, unused] = ["ovh-main", "other"]
            .map(|name| Settings::parse(&format!("provider.{name}.type = 'ovh'")).unwrap());
        assert!(losses(&service, &used, &unused)[0].contains("the provider ovh-main"));
        assert!(losses(&service, &unused, &used).is_empty());
    }
}
