//! Which answers to a request count as yes: `status` and `json`.

use std::ops::RangeInclusive;

use super::server::scalar;
use super::template::{Escape, Template, Values};
use crate::question::unquoted;
use quorate_base::settings::{Table, Value};

#[derive(Debug)]
pub(super) struct Expectation {
    statuses: Option<Vec<RangeInclusive<u16>>>,
    conditions: Vec<Condition>,
}

#[derive(Debug)]
struct Condition {
    pointer: String,
    relation: Relation,
    wanted: Template,
}

#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum Relation {
    Equal,
    /// Also met by an object that lacks the value.
    Unequal,
    AtLeast,
    AtMost,
}

impl Expectation {
    pub fn read(table: &Table<'_, '_>, examples: &[Values]) -> Self {
        let statuses = table.get("status").map(|list| {
            if list.raw().as_array().is_some_and(|it| it.is_empty()) {
                list.refuse("no status would ever pass", None);
            }
            list.items("a list of status codes")
                .iter()
                .filter_map(status_range)
                .collect()
        });

        let mut conditions = vec![];
        for (pointer, value) in table.table("json", Table::entries).unwrap_or_default() {
            if !pointer.is_empty() && !pointer.starts_with('/') {
                value.refuse(
                    "this key is no JSON pointer",
                    Some("write it like \"/status/ready\""),
                );
                continue;
            }
            let read = |relation, value: &Value<'_, '_>| {
                Condition::read(&pointer, relation, value, examples)
            };
            if !value.raw().is_table() {
                conditions.extend(read(Relation::Equal, &value));
                continue;
            }
            value.table(|limits| {
                limits.need_one_of(&["min", "max", "not"], "give `min`, `max` or `not`", None);
                for (key, relation) in [
                    ("min", Relation::AtLeast),
                    ("max", Relation::AtMost),
                    ("not", Relation::Unequal),
                ] {
                    conditions.extend(limits.get(key).and_then(|limit| read(relation, &limit)));
                }
            });
        }
        Self {
            statuses,
            conditions,
        }
    }

    /// 202 says that the work has only begun, so it passes only where the file lists it.
    pub fn accepts(&self, status: u16) -> bool {
        match &self.statuses {
            Some(ranges) => ranges.iter().any(|range| range.contains(&status)),
            None => (200..300).contains(&status) && status != 202,
        }
    }

    /// Fails if the node file lacks a value that the conditions need.
    pub fn check_values(&self, values: &Values) -> Result<(), String> {
        self.conditions
            .iter()
            .try_for_each(|it| it.wanted.fill(values).map(drop))
    }

    /// Names the first condition that the answer does not meet.
    pub fn compare(&self, json: &serde_json::Value, values: &Values) -> Result<(), String> {
        for Condition {
            pointer,
            relation,
            wanted,
        } in &self.conditions
        {
            let wanted = wanted.fill(values)?;
            let found = match json.pointer(pointer) {
                Some(found) => unquoted(found),
                None if *relation == Relation::Unequal && has_parent(json, pointer) => continue,
                None if json.is_null() => {
                    return Err(format!("{pointer} is missing: the answer is no JSON"));
                }
                None => return Err(format!("{pointer} is missing")),
            };
            let numbers = number(&found).zip(number(&wanted));
            let (is_met, words) = match relation {
                Relation::Equal => (found == wanted, ""),
                Relation::Unequal if found == wanted => {
                    return Err(format!("{pointer} is {found}"));
                }
                Relation::Unequal => continue,
                Relation::AtLeast => (numbers.is_some_and(|(it, min)| it >= min), "at least "),
                Relation::AtMost => (numbers.is_some_and(|(it, max)| it <= max), "at most "),
            };
            if !is_met {
                return Err(format!("{pointer} is {found}, not {words}{wanted}"));
            }
        }
        Ok(())
    }
}

impl Condition {
    fn read(
        pointer: &str,
        relation: Relation,
        value: &Value<'_, '_>,
        examples: &[Values],
    ) -> Option<Self> {
        let is_limit = matches!(relation, Relation::AtLeast | Relation::AtMost);
        let text = if is_limit && value.raw().is_float() {
            value.number()?.to_string()
        } else {
            scalar(value)?
        };
        let wanted = Template::new(&text, Escape::Plain, examples, |filled| {
            if is_limit && number(filled).is_none() {
                return Err("this is not a number".to_owned());
            }
            Ok(())
        });
        Some(Self {
            pointer: pointer.to_owned(),
            relation,
            wanted: wanted.map_err(|why| value.refuse(why, None)).ok()?,
        })
    }
}

/// Only the object that would hold a value can prove its absence.
fn has_parent(json: &serde_json::Value, pointer: &str) -> bool {
    pointer
        .rsplit_once('/')
        .and_then(|(parent, _)| json.pointer(parent))
        .is_some_and(serde_json::Value::is_object)
}

fn number(text: &str) -> Option<f64> {
    text.parse().ok().filter(|number: &f64| number.is_finite())
}

fn status_range(value: &Value<'_, '_>) -> Option<RangeInclusive<u16>> {
    let text = scalar(value)?;
    let (low, high) = text.split_once('-').unwrap_or((&text, &text));
    match (
        low.replace("xx", "00").parse(),
        high.replace("xx", "99").parse(),
    ) {
        (Ok(low @ 100_u16..), Ok(high @ ..=599_u16)) if low <= high => Some(low..=high),
        _ => {
            value.refuse(
                "this is no status: write 204, \"2xx\" or \"200-204\" (100 to 599)",
                None,
            );
            None
        }
    }
}
