//! The rows of one screen: a group for all services in the same state, or each service that a search finds.

use std::collections::HashMap;

use serde::Serialize;

use super::json;
use super::query::Query;
use crate::summary::row::Row;
use quorate_rules::ServiceName;

/// How many rows a viewer gets at most, and how many bytes of them.
const ROWS: usize = 50;
const ROWS_BYTES: usize = 26_000;
/// How many services of a group are named.
const NAMED_SERVICES: usize = 16;

#[derive(Serialize)]
pub(super) struct Grid<'r> {
    /// How many rows the query finds.
    matches: usize,
    skipped: usize,
    rows: Vec<Entry<'r>>,
}

#[derive(Serialize)]
struct Entry<'r> {
    /// Of a group, that of its first service.
    #[serde(flatten)]
    row: &'r Row,
    #[serde(skip_serializing_if = "Option::is_none")]
    group: Option<Group<'r>>,
}

#[derive(Serialize)]
struct Group<'r> {
    size: usize,
    names: Vec<&'r ServiceName>,
}

/// The places of the rows that are in the same state, in the order of their first ones.
pub(super) fn groups(rows: &[Row]) -> Vec<Vec<usize>> {
    let mut groups: Vec<Vec<usize>> = vec![];
    let mut numbers = HashMap::new();
    for (place, row) in rows.iter().enumerate() {
        let number = *numbers.entry(row.likeness()).or_insert(groups.len());
        groups.resize_with(groups.len().max(number + 1), Vec::new);
        groups[number].push(place);
    }
    groups
}

impl<'r> Grid<'r> {
    pub fn new(rows: &'r [Row], groups: &[Vec<usize>], query: &Query) -> Self {
        let found = if query.is_grouped && query.is_for_all() {
            groups
                .iter()
                .map(|places| Entry::of(rows, places))
                .collect()
        } else {
            let found = search(rows, groups, query).into_iter();
            found
                .map(|row| Entry { row, group: None })
                .collect::<Vec<_>>()
        };
        let matches = found.len();
        // The list may have shrunk since the viewer turned the page.
        let skipped = if query.skip < matches { query.skip } else { 0 };
        let mut shown = vec![];
        let mut bytes = 0;
        for entry in found.into_iter().skip(skipped).take(ROWS) {
            bytes += json(&entry).len();
            if bytes > ROWS_BYTES && !shown.is_empty() {
                break;
            }
            shown.push(entry);
        }
        Self {
            matches,
            skipped,
            rows: shown,
        }
    }
}

impl<'r> Entry<'r> {
    fn of(rows: &'r [Row], places: &[usize]) -> Self {
        let names = places
            .iter()
            .take(NAMED_SERVICES)
            .map(|place| &rows[*place].name);
        Self {
            row: &rows[places[0]],
            group: (places.len() > 1).then(|| Group {
                size: places.len(),
                names: names.collect(),
            }),
        }
    }
}

fn search<'r>(rows: &'r [Row], groups: &[Vec<usize>], query: &Query) -> Vec<&'r Row> {
    if let Some(name) = &query.like {
        let has_it = |places: &&Vec<usize>| places.iter().any(|it| rows[*it].name.as_str() == name);
        let places = groups.iter().find(has_it).into_iter().flatten();
        return places.map(|place| &rows[*place]).collect();
    }
    let is_match = |row: &&Row| match &query.service {
        Some(name) => row.name.as_str() == name,
        None => query.is_found_in(&row.keywords),
    };
    let mut found: Vec<_> = rows.iter().filter(is_match).collect();
    // A name such as `api` may be a part of hundreds of others.
    if let [word] = query.words.as_slice() {
        found.sort_by_key(|row| row.name.as_str() != word);
    }
    found
}
