//! From a text to TOML's tables, or to the causes why it is none.
//!
//! A parser reports where it got lost, and that may be many lines after the mistake. This module names the mistake.

use std::ops::Range;

use toml::Spanned;
use toml::de::DeTable;
use toml_parser::Source;
use toml_parser::lexer::{Token, TokenKind};
use toml_parser::parser::{Event, EventKind, RecursionGuard, parse_document};

use quorate_rules::is_unprintable;

/// The largest text, in bytes.
pub const MAX_BYTES: usize = 256 * 1024;
/// How deep tables and lists may be nested. Whatever walks them uses the stack.
const MAX_DEPTH: u32 = 32;
/// With more tokens, the parser reports only its first error. Each token can cause an error, which takes hundreds of bytes.
const MAX_RECOVERED_TOKENS: usize = 20_000;

/// Why a text is not TOML. It quotes nothing of the text.
#[derive(Debug)]
pub(super) struct Mistake {
    pub span: Range<usize>,
    pub message: String,
    pub hint: Option<&'static str>,
}

impl Mistake {
    fn new(span: Range<usize>, message: impl Into<String>, hint: Option<&'static str>) -> Self {
        Self {
            span,
            message: message.into(),
            hint,
        }
    }
}

/// The top table, or at most one mistake for each line.
pub(super) fn parse(text: &str) -> Result<Spanned<DeTable<'_>>, Vec<Mistake>> {
    if text.len() > MAX_BYTES {
        let message = format!("the text is longer than {MAX_BYTES} bytes");
        return Err(vec![Mistake::new(0..0, message, None)]);
    }
    let tokens = Source::new(text).lex().into_vec();
    if let Some(place) = too_deep(&tokens) {
        let message = format!("tables and lists are nested more than {MAX_DEPTH} deep");
        let line_start = text[..place.start].rfind('\n').unwrap_or(0);
        let deep = Mistake::new(place, message, None);
        // A lost quote or bracket makes levels of what follows.
        let cause = unclosed(text, &tokens).filter(|mistake| mistake.span.end <= line_start);
        return Err(cause.into_iter().chain([deep]).collect());
    }
    let errors = match DeTable::parse(text) {
        Ok(root) => return Ok(root),
        Err(first) if tokens.len() > MAX_RECOVERED_TOKENS => vec![first],
        Err(_) => DeTable::parse_recoverable(text).1,
    };
    if let Some(mistake) = other_format(text) {
        return Err(vec![mistake]);
    }

    // Of the mistakes in one line the first one stays, so the better explanations come first.
    let mut mistakes: Vec<_> = tokens
        .iter()
        .filter_map(|token| foreign_character(text, token))
        .collect();
    let unclosed = unclosed(text, &tokens);
    let lost_at = unclosed
        .as_ref()
        .map_or(text.len(), |mistake| mistake.span.start);
    mistakes.extend(unclosed);
    mistakes.extend(errors.iter().map(|error| {
        let message = error.message().replace('\n', "; ");
        let span = error.span().unwrap_or(0..0);
        let is_header = text.get(..span.start).is_some_and(|it| it.ends_with("\n["));
        let hint = (is_header && message == "duplicate key")
            .then_some("the file has this table already: move these keys there");
        Mistake::new(span, message, hint)
    }));
    let line_ends: Vec<usize> = text.match_indices('\n').map(|(at, _)| at).collect();
    let line = |offset: usize| line_ends.partition_point(|end| *end < offset);
    mistakes.retain(|mistake| line(mistake.span.start) <= line(lost_at));
    mistakes.sort_by_key(|mistake| line(mistake.span.start));
    mistakes.dedup_by_key(|mistake| line(mistake.span.start));
    Err(mistakes)
}

fn span(token: &Token) -> Range<usize> {
    token.span().start()..token.span().end()
}

/// The first place beyond [`MAX_DEPTH`]. Each bracket of a value is a level, and so is each dot of a key.
///
/// It follows the parser's events: in a malformed text, the tokens do not tell which bracket closes a level.
fn too_deep(tokens: &[Token]) -> Option<Range<usize>> {
    // The depth inside each bracket that is still open.
    let mut outer: Vec<u32> = vec![];
    let mut depth = 0;
    let mut first = None;
    let mut count = |event: Event| {
        match event.kind() {
            EventKind::KeySep => depth += 1,
            EventKind::InlineTableOpen | EventKind::ArrayOpen => {
                depth += 1;
                outer.push(depth);
            }
            EventKind::InlineTableClose | EventKind::ArrayClose => {
                outer.pop();
                depth = outer.last().copied().unwrap_or(0);
            }
            EventKind::Scalar => depth = outer.last().copied().unwrap_or(0),
            EventKind::Newline if outer.is_empty() => depth = 0,
            _ => {}
        }
        if depth > MAX_DEPTH {
            first.get_or_insert(event.span().start()..event.span().end());
        }
    };
    // The guard hides what lies beyond its own limit.
    let mut guard = RecursionGuard::new(&mut count, MAX_DEPTH + 1);
    parse_document(tokens, &mut guard, &mut ());
    first
}

/// A text that was meant as something else.
fn other_format(text: &str) -> Option<Mistake> {
    let (sign, message, hint) = [
        (
            "```",
            "this is a fence of Markdown",
            "remove it, and the one at the end",
        ),
        (
            "{",
            "this is JSON, not TOML",
            "write `key = value`, one in each line",
        ),
        (
            "---\n",
            "this is YAML, not TOML",
            "write `key = value`, one in each line",
        ),
        (
            "key \"",
            "this is a key file of BIND, not TOML",
            "give another file",
        ),
        (
            "-----BEGIN",
            "this is a certificate or a key, not TOML",
            "give another file",
        ),
    ]
    .into_iter()
    .find(|(sign, ..)| text.trim_start().starts_with(sign))?;
    let start = text.len() - text.trim_start().len();
    Some(Mistake::new(start..start + sign.len(), message, Some(hint)))
}

/// What word processors, chats and other keyboards put in place of TOML's own signs.
fn foreign_character(text: &str, token: &Token) -> Option<Mistake> {
    let (start, written) = (token.span().start(), text.get(span(token))?);
    // A text may have any character, unless that stands for its closing quote.
    if token.kind() != TokenKind::Atom && !lacks_closing_quote(token, written) {
        return None;
    }
    written.char_indices().find_map(|(at, c)| {
        let (what, hint) = match c {
            '“' | '”' | '„' | '‘' | '’' | '‚' | '«' | '»' => {
                ("a typographic quote", "write straight quotes: \"")
            }
            '\u{ff01}'..='\u{ff5e}' => ("a full-width character", "type it again, in ASCII"),
            '–' | '—' | '−' => ("a dash", "write a plain minus: -"),
            ' ' | '\t' | '\r' => return None,
            _ if c.is_whitespace() => ("a special space", "replace it with an ordinary space"),
            _ if is_unprintable(c) => ("an invisible character", "remove it"),
            _ => return None,
        };
        let message = format!("this is {what} (U+{:04X})", u32::from(c));
        Some(Mistake::new(
            start + at..start + at + c.len_utf8(),
            message,
            Some(hint),
        ))
    })
}

fn lacks_closing_quote(token: &Token, written: &str) -> bool {
    let bytes = written.trim_end_matches('\r').as_bytes();
    matches!(
        token.kind(),
        TokenKind::BasicString | TokenKind::LiteralString
    ) && (bytes.len() < 2 || bytes.first() != bytes.last())
}

/// The bracket or quote of a value that is never closed. Everything after it is read as a part of that value.
fn unclosed(text: &str, tokens: &[Token]) -> Option<Mistake> {
    let missing = |opening: &Token| {
        let (message, hint) = match opening.kind() {
            TokenKind::LeftCurlyBracket => ("this `{` is never closed", "a `}` is missing"),
            _ => ("this `[` is never closed", "a `]` is missing"),
        };
        Mistake::new(span(opening), message, Some(hint))
    };
    let mut open: Vec<&Token> = vec![];
    // The brackets of a table's header end with its line, so the parser finds its way again.
    let mut is_in_value = false;
    for token in tokens {
        match token.kind() {
            TokenKind::Equals => is_in_value = true,
            TokenKind::Newline => is_in_value = !open.is_empty(),
            TokenKind::LeftCurlyBracket | TokenKind::LeftSquareBracket if is_in_value => {
                open.push(token)
            }
            kind @ (TokenKind::RightCurlyBracket | TokenKind::RightSquareBracket) => {
                let wanted = match kind {
                    TokenKind::RightCurlyBracket => TokenKind::LeftCurlyBracket,
                    _ => TokenKind::LeftSquareBracket,
                };
                match open.pop() {
                    Some(opening) if opening.kind() == wanted => {}
                    Some(opening) if open.iter().any(|it| it.kind() == wanted) => {
                        return Some(missing(opening));
                    }
                    Some(_) => {
                        return Some(Mistake::new(
                            span(token),
                            "this bracket closes nothing",
                            None,
                        ));
                    }
                    None => {}
                }
            }
            _ if !open.is_empty() && lacks_closing_quote(token, text.get(span(token))?) => {
                return Some(Mistake::new(
                    span(token),
                    "a quote is missing in this line",
                    None,
                ));
            }
            _ => {}
        }
    }
    open.last().map(|opening| missing(opening))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn mistakes(text: &str) -> Vec<(usize, String)> {
        let line = |mistake: &Mistake| text[..mistake.span.start].matches('\n').count() + 1;
        let found = parse(text).unwrap_err();
        found
            .iter()
            .map(|it| (line(it), it.message.clone()))
            .collect()
    }

    #[test]
    fn a_second_table_of_one_name_has_a_hint() {
        let has_hint = |text| parse(text).unwrap_err()[0].hint.is_some();
        assert!(has_hint("[policy]\nfall = 3\n[policy]\nrise = 3\n"));
        assert!(!has_hint("[policy]\nfall = 3\nfall = 4\n"));
    }

    #[test]
    fn one_lost_sign_is_one_mistake_in_its_line() {
        let file = include_str!("../../../tests/fixtures/services/design.toml");
        let mut tried = 0;
        for (at, sign) in file.match_indices(['{', '}', '[', ']', '"']) {
            let text = format!("{}{}", &file[..at], &file[at + 1..]);
            let line = file[..at].matches('\n').count() + 1;
            let written = file.lines().nth(line - 1).unwrap();
            // Without its header a table's keys are duplicates, which are mistakes of their own.
            if written.starts_with(['#', '[']) {
                continue;
            }
            let found = mistakes(&text);
            let lines: Vec<_> = found.iter().map(|(line, _)| *line).collect();
            assert_eq!(lines, [line], "without the {sign} at {at}: {found:?}");
            tried += 1;
        }
        assert!(tried > 50, "{tried}");
    }

    #[test]
    fn foreign_signs_and_formats_are_named() {
        for (text, cause) in [
            ("a = 1\nname = “my app”\n", "a typographic quote (U+201C)"),
            ("a = 1\nname = \"my app”\n", "a typographic quote (U+201D)"),
            ("a = 1\nname\u{a0}= 'app'\n", "a special space"),
            ("a = 1\nname ＝ 'app'\n", "full-width"),
            ("a = 1\n\u{200b}name = 'app'\n", "invisible"),
            ("\n```toml\na = 1\n```\n", "Markdown"),
            ("\n{\n\"a\": 1\n}\n", "JSON"),
        ] {
            let found = mistakes(text);
            assert!(
                matches!(&found[..], [(2, message)] if message.contains(cause)),
                "{found:?}"
            );
        }
        assert!(parse("a = '“quoted”'  # \u{a0}–").is_ok());
    }

    #[test]
    fn a_long_text_shows_only_its_first_mistake() {
        assert_eq!(mistakes(&"\"\n".repeat(100)).len(), 100);
        let found = mistakes(&format!("a = 1\n{}", "\"\n".repeat(50_000)));
        assert!(matches!(&found[..], [(2, _)]), "{} mistakes", found.len());
        assert!(parse(&format!("a = [{}]", "'b',".repeat(50_000))).is_ok());
    }

    #[test]
    fn every_way_to_nest_has_the_same_limit() {
        let dotted = format!("{{{}a=", "a.".repeat(20));
        for text in [
            format!("a = {}", "[".repeat(5_000)),
            format!("a = {}", "{a=".repeat(5_000)),
            format!("[{}a]", "a.".repeat(5_000)),
            format!("a = {}1{}", dotted.repeat(70), "}".repeat(70)),
        ] {
            assert!(mistakes(&text)[0].1.contains("more than 32 deep"));
        }
        assert!(parse(&format!("a = [{}]", "1.5, ".repeat(100))).is_ok());
    }

    #[test]
    fn no_stray_sign_hides_a_level() {
        let key = ["a"; 20].join(".");
        for before in ["", "]", "[b]", "[b]]", "{}", ",", "\n", "b = 1 ]"] {
            for after in ["", "]", ",", "\n", "# b\n"] {
                let level = format!("{{{before} {key} {after}= ");
                for levels in [2, 1_000] {
                    let found = mistakes(&format!("a = {}1", level.repeat(levels)));
                    let (_, last) = found.last().unwrap();
                    assert!(last.contains("32 deep"), "{level:?}: {found:?}");
                }
            }
        }
    }

    #[test]
    fn a_lost_quote_is_named_before_the_levels_that_it_causes() {
        let found = mistakes(&"a = { b = 'c }\n".repeat(100));
        assert_eq!(found[0], (1, "a quote is missing in this line".to_owned()));
        assert!(found[1].1.contains("32 deep"), "{found:?}");
    }

    #[test]
    fn mistakes_side_by_side_are_no_levels() {
        for line in ["[a.b\n", "app.example.com\n", "a.b = [1]]\n"] {
            assert_eq!(mistakes(&line.repeat(50)).len(), 50, "{line}");
        }
    }
}
