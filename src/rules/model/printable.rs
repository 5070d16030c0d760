//! Others' text stays text: characters that steer a display, or that nobody sees, never reach people.
//!
//! Only places of output use this. The state and the evidence keep a text as it arrived, so they are equal in every release.

/// Whether a character controls a terminal, breaks a line, turns the direction of writing, or is invisible.
pub fn is_unprintable(c: char) -> bool {
    // Unicode's "default ignorable" characters and its separators of lines. The selectors of emoji are harmless.
    c.is_control()
        || matches!(c,
            '\u{ad}'
            | '\u{34f}'
            | '\u{61c}'
            | '\u{115f}'..='\u{1160}'
            | '\u{17b4}'..='\u{17b5}'
            | '\u{180b}'..='\u{180f}'
            | '\u{200b}'..='\u{200f}'
            | '\u{2028}'..='\u{202e}'
            | '\u{2060}'..='\u{206f}'
            | '\u{3164}'
            | '\u{feff}'
            | '\u{ffa0}'
            | '\u{fff0}'..='\u{fffb}'
            | '\u{1bca0}'..='\u{1bca3}'
            | '\u{1d173}'..='\u{1d17a}'
            | '\u{e0000}'..='\u{e0fff}'
        )
}

/// One line, with U+FFFD in place of each unprintable character.
pub fn printable(text: &str) -> String {
    text.replace(is_unprintable, "\u{fffd}")
}

/// As [`printable`], but line breaks and tabs stay.
pub fn printable_lines(text: &str) -> String {
    let is_replaced = |c| is_unprintable(c) && !matches!(c, '\n' | '\t');
    text.replace(is_replaced, "\u{fffd}")
}

/// The same JSON value, with an escape for each unprintable character in its strings.
pub fn printable_json(json: &str) -> String {
    let mut escaped = String::with_capacity(json.len());
    for c in json.chars() {
        // A string of JSON cannot contain the characters before the space, so they are layout.
        if c < ' ' || !is_unprintable(c) {
            escaped.push(c);
            continue;
        }
        for unit in c.encode_utf16(&mut [0; 2]) {
            escaped.push_str(&format!("\\u{unit:04x}"));
        }
    }
    escaped
}
