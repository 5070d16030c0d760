//! Texts for people: durations, and a bounded part of what others wrote.

use std::collections::BTreeMap;
use std::error::Error;
use std::time::Duration;

/// How much of a text from outside is shown, in characters.
const EXCERPT_LIMIT: usize = 300;

/// The beginning of a text that came from outside, fit for one line of a message: without line breaks and control characters.
pub fn excerpt(text: &str) -> String {
    let words = text
        .split(|c: char| c.is_whitespace() || c.is_control())
        .filter(|word| !word.is_empty());
    words
        .collect::<Vec<_>>()
        .join(" ")
        .chars()
        .take(EXCERPT_LIMIT)
        .collect()
}

/// The cause at the end of an error's chain: the outer ones often only say that there was an error.
pub fn innermost(error: &dyn Error) -> String {
    let mut cause = error;
    while let Some(inner) = cause.source() {
        cause = inner;
    }
    excerpt(&cause.to_string())
}

/// Whether a text is `HOST:PORT`.
pub fn is_host_and_port(text: &str) -> bool {
    text.rsplit_once(':')
        .is_some_and(|(host, port)| !host.is_empty() && matches!(port.parse::<u16>(), Ok(1..)))
}

/// How far the clock of `server` is from this node's: `AWS's clock is 400 s behind`.
pub fn clock_difference(server: &str, seconds_ahead: i64) -> String {
    let seconds = seconds_ahead.unsigned_abs();
    match seconds_ahead {
        // Servers tell whole seconds, and their answer takes a while to arrive.
        -2..=2 => format!("{server}'s clock and this node's agree to about a second"),
        3.. => format!("{server}'s clock is {seconds} s ahead"),
        _ => format!("{server}'s clock is {seconds} s behind"),
    }
}

/// A duration as a person says it: `850 ms`, `4.2 s`, `4 m 12 s`, `2 h 5 m`.
pub fn human_duration(span: Duration) -> String {
    let ms = span.as_millis();
    let (s, m, h) = (ms / 1000, ms / 60_000, ms / 3_600_000);
    if ms < 1000 {
        format!("{ms} ms")
    } else if s < 60 && ms % 1000 < 50 {
        format!("{s} s")
    } else if s < 60 {
        format!("{s}.{} s", ms % 1000 / 100)
    } else if m < 60 && s % 60 == 0 {
        format!("{m} m")
    } else if m < 60 {
        format!("{m} m {} s", s % 60)
    } else if m % 60 == 0 {
        format!("{h} h")
    } else {
        format!("{h} h {} m", m % 60)
    }
}

/// When something can happen: `in 3 s at the earliest`, `at any moment`.
pub fn earliest(left: Duration) -> String {
    if left.is_zero() {
        "at any moment".to_owned()
    } else {
        format!("in {} at the earliest", human_duration(left))
    }
}

/// A duration as service files write it: `1m 30s`, `500ms`.
pub fn file_duration(span: Duration) -> String {
    const UNITS: [(u64, &str); 4] = [(86_400, "d"), (3_600, "h"), (60, "m"), (1, "s")];
    let mut rest = span.as_secs();
    let mut parts = Vec::new();
    for (unit, name) in UNITS {
        if rest / unit > 0 {
            parts.push(format!("{}{name}", rest / unit));
            rest %= unit;
        }
    }
    match span.subsec_nanos() {
        0 => {}
        nanos if nanos % 1_000_000 == 0 => parts.push(format!("{}ms", nanos / 1_000_000)),
        nanos => parts.push(format!("{nanos}ns")),
    }
    if parts.is_empty() {
        "0s".to_owned()
    } else {
        parts.join(" ")
    }
}

/// The first `length` characters of a text that others wrote, so that an error message stays readable.
pub fn clip(text: &str, length: usize) -> String {
    text.chars().take(length).collect()
}

/// At most `length` characters, of which the last shows that the rest is left out.
pub fn abbreviate(text: &str, length: usize) -> String {
    if text.chars().count() > length {
        clip(text, length.saturating_sub(1)) + "…"
    } else {
        text.to_owned()
    }
}

/// The lines that a file lost and got: `-fall = 3, +fall = 2`. It does not mention lines that only moved.
pub fn changed_lines(old: &str, new: &str) -> String {
    let lost = missing_lines(old, new)
        .into_iter()
        .map(|line| format!("-{line}"));
    let got = missing_lines(new, old)
        .into_iter()
        .map(|line| format!("+{line}"));
    clip(
        &lost.chain(got).collect::<Vec<_>>().join(", "),
        EXCERPT_LIMIT,
    )
}

/// The lines of `text` that `other` lacks.
fn missing_lines(text: &str, other: &str) -> Vec<String> {
    let mut others: BTreeMap<&str, usize> = BTreeMap::new();
    for line in other.lines() {
        *others.entry(line.trim()).or_default() += 1;
    }
    let mut missing = vec![];
    for line in text.lines().map(str::trim) {
        match others.get_mut(line) {
            Some(count) if *count > 0 => *count -= 1,
            _ if line.is_empty() => {}
            _ => missing.push(excerpt(line)),
        }
    }
    missing
}

/// The items with a separator between them.
pub fn join(items: impl IntoIterator<Item: ToString>, separator: &str) -> String {
    let texts: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    texts.join(separator)
}

/// `a, b and c`
pub fn name_all(items: impl IntoIterator<Item: ToString>) -> String {
    let names: Vec<_> = items.into_iter().map(|item| item.to_string()).collect();
    match names.split_last() {
        Some((last, others @ [_, ..])) => format!("{} and {last}", others.join(", ")),
        _ => names.concat(),
    }
}

/// The first `named` items, and how many follow: `api, shop and 38 more`.
pub fn name_some(items: impl IntoIterator<Item: ToString>, named: usize) -> String {
    let mut items = items.into_iter();
    let first = join(items.by_ref().take(named), ", ");
    match items.count() {
        0 => first,
        more => format!("{first} and {more} more"),
    }
}

/// The text without control characters, within so many bytes.
pub(crate) fn cut(text: &str, bytes: usize) -> String {
    let mut kept: String = text
        .chars()
        .filter(|c| !c.is_control())
        .take(bytes)
        .collect();
    kept.truncate(kept.floor_char_boundary(bytes));
    kept
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn changed_lines_are_those_that_are_lost_and_got() {
        let old = "name = 'app'\n[policy]\nfall = 3\nrise = 2\n";
        assert_eq!(
            changed_lines(old, "name = 'app'\n\n[policy]\n  rise = 2\nfall = 2\n"),
            "-fall = 3, +fall = 2"
        );
        assert_eq!(changed_lines(old, old), "");
        assert_eq!(changed_lines("a\na", "a"), "-a");
    }

    #[test]
    fn no_time_left_means_at_any_moment() {
        assert_eq!(
            [0, 3].map(Duration::from_secs).map(earliest),
            ["at any moment", "in 3 s at the earliest"]
        );
    }

    #[test]
    fn durations_read_as_people_write_them() {
        for (millis, text) in [
            (0, "0s"),
            (1, "1ms"),
            (1_500, "1s 500ms"),
            (90_000, "1m 30s"),
            (90_000_000, "1d 1h"),
        ] {
            assert_eq!(file_duration(Duration::from_millis(millis)), text);
        }
        assert_eq!(file_duration(Duration::from_nanos(1_000_000_001)), "1s 1ns");
    }
}
