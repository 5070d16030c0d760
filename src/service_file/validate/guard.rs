//! The rules for guards.

use std::{collections::BTreeSet, time::Duration};

use super::fields::GuardDraft;
use super::findings::{Findings, word};
use quorate_base::problem::Path;
use quorate_rules::{Guard, GuardSource, Limit, Number};

/// The guards in the order of the draft; `None` if one is refused.
pub(super) fn validate(drafts: &[GuardDraft], findings: &mut Findings) -> Option<Vec<Guard>> {
    let list = Path::default().key("guard");
    let mut names = BTreeSet::new();
    let guards: Vec<_> = drafts
        .iter()
        .enumerate()
        .map(|(i, draft)| one(&list.index(i), draft, findings))
        .collect();
    for (i, guard) in guards
        .iter()
        .enumerate()
        .filter_map(|(i, guard)| Some((i, guard.as_ref()?)))
    {
        if !names.insert(&guard.name) {
            findings.problem(
                &list.index(i).key("name"),
                format!("there is a guard `{}` already", guard.name),
            );
        }
    }
    guards.into_iter().collect()
}

fn one(at: &Path, draft: &GuardDraft, findings: &mut Findings) -> Option<Guard> {
    let name = findings.required(
        &at.key("name"),
        draft.name.as_deref().or(draft.action.as_deref()),
    );
    let (second, hour) = (Duration::from_secs(1), Duration::from_hours(1));
    let interval = findings.span(
        &at.key("interval"),
        draft.interval,
        Duration::from_secs(10),
        second,
        hour,
    );
    let words = [("hold", false), ("return", true)];
    let unknown_returns = word(
        &at.key("unknown"),
        draft.unknown.as_deref(),
        &words,
        findings,
    );
    let is_number = draft.path.is_some()
        || draft.value.is_some()
        || draft.min.is_some()
        || draft.max.is_some()
        || draft.max_ratio.is_some();
    let source = if let Some(action) = &draft.action {
        if is_number {
            findings
                .problem(
                    &at.key("action"),
                    "a guard either checks an action or reads a number",
                )
                .hint = Some("remove `action`, or `path`, `value` and the limits".to_owned());
        }
        GuardSource::Action(findings.parsed(&at.key("action"), action)?)
    } else if is_number {
        number(at, draft, findings)?
    } else {
        GuardSource::Program
    };
    Some(Guard {
        name: name?,
        source,
        interval,
        unknown_returns,
    })
}

fn number(at: &Path, draft: &GuardDraft, findings: &mut Findings) -> Option<GuardSource> {
    let mut place = |key: &str, text: Option<&str>| {
        let text = findings.written(&at.key(key), text)?.to_owned();
        let is_place = text.starts_with('/')
            && text.len() <= 500
            && text.bytes().all(|c| c.is_ascii_graphic());
        if !is_place {
            findings.problem(
                &at.key(key),
                "this must begin with '/', and contain no spaces",
            );
        }
        is_place.then_some(text)
    };
    let (path, pointer) = (
        place("path", draft.path.as_deref()),
        place("value", draft.value.as_deref()),
    );
    let is_number = draft.max.is_none_or(f64::is_finite)
        && draft.min.is_none_or(f64::is_finite)
        && draft.max_ratio.is_none_or(|it| it.is_finite() && it > 0.0);
    if !is_number || draft.min.is_none() && draft.max.is_none() && draft.max_ratio.is_none() {
        let problem = findings.problem(&at.key("max"), "the guard needs a limit");
        problem.hint = Some(
            "write max = 1, or max_ratio = 1.5 to compare with the old region, or both".to_owned(),
        );
        return None;
    }
    if draft.min.zip(draft.max).is_some_and(|(min, max)| min > max) {
        findings.problem(&at.key("min"), "`min` is above `max`: no value would pass");
    }
    if draft.max.is_none() && draft.max_ratio.is_some() {
        let message = "after the last step the old region has no traffic to compare with: write `max` too, for what is always \
                       good enough";
        findings.warn(&at.key("max_ratio"), message);
    }
    let limit = Limit {
        least: draft.min.map(Number),
        most: draft.max.map(Number),
        times: draft.max_ratio.map(Number),
    };
    Some(GuardSource::Json {
        path: path?,
        pointer: pointer?,
        limit,
    })
}
