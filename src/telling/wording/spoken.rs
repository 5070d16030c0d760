//! Words for a reader who has just woken up.

use std::fmt;
use std::time::Duration;

use quorate_rules::{ServiceName, abbreviate, name_all};

/// How many characters of a title the names of services may take.
const NAMES_LIMIT: usize = 24;

/// Some services, as the subject of a sentence: `shop`, `api and shop`, or `13 services`.
pub(crate) struct Subject {
    words: String,
    pub count: usize,
}

impl Subject {
    pub fn of<'n>(names: impl IntoIterator<Item = &'n ServiceName>) -> Self {
        let names: Vec<_> = names.into_iter().collect();
        let listed = name_all(names.iter().take(2));
        let words = match names.len() {
            1 => abbreviate(&listed, NAMES_LIMIT),
            2 if listed.len() <= NAMES_LIMIT => listed,
            count => format!("{count} services"),
        };
        Self {
            words,
            count: names.len(),
        }
    }

    /// With the form of a verb that fits: `shop is`, or `13 services are`.
    pub fn with(&self, one: &str, several: &str) -> String {
        format!("{self} {}", self.choose(one, several))
    }

    pub fn choose<'w>(&self, one: &'w str, several: &'w str) -> &'w str {
        if self.count == 1 { one } else { several }
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(&self.words)
    }
}

/// In whole seconds, and without a lone `m`: `45 s`, `3 min 8 s`, `2 h 5 min`.
pub(crate) fn spoken_duration(span: Duration) -> String {
    let seconds = span.as_secs().max((!span.is_zero()).into());
    let (hours, minutes) = (seconds / 3_600, seconds / 60 % 60);
    match (hours, minutes, seconds % 60) {
        (0, 0, seconds) => format!("{seconds} s"),
        (0, minutes, 0) => format!("{minutes} min"),
        (0, minutes, seconds) => format!("{minutes} min {seconds} s"),
        (hours, 0, _) => format!("{hours} h"),
        (hours, minutes, _) => format!("{hours} h {minutes} min"),
    }
}

/// With a capital and a full stop. The text must not begin with a name.
pub fn sentence(text: &str) -> String {
    let mut sentence = format!("{}.", text.trim_end_matches('.'));
    if let Some(first) = sentence.get_mut(..1) {
        first.make_ascii_uppercase();
    }
    sentence
}
