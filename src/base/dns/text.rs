//! TXT values in the quotes of zone files.

/// Quotes a text for a zone file (RFC 1035 §5.1). Providers' APIs use the same format.
pub fn quote(text: &str) -> String {
    format!("\"{}\"", text.replace('\\', "\\\\").replace('"', "\\\""))
}

/// Reverses [`quote`], and joins several strings. A text without quotes stays as it is.
pub fn unquote(target: &str) -> String {
    if !target.starts_with('"') {
        return target.to_owned();
    }
    let mut text = String::with_capacity(target.len());
    let mut quoted = false;
    let mut characters = target.chars();
    while let Some(character) = characters.next() {
        match character {
            '"' => quoted = !quoted,
            '\\' => text.extend(characters.next()),
            other if quoted => text.push(other),
            _ => {}
        }
    }
    text
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn texts_survive_their_quotes() {
        for text in ["v=1 cluster=prod epoch=42", r#"a "b" \c"#, ""] {
            assert_eq!(unquote(&quote(text)), text);
        }
        assert_eq!(
            unquote("v=1 cluster=prod epoch=42"),
            "v=1 cluster=prod epoch=42"
        );
        assert_eq!(
            unquote(r#""v=1 cluster=" "prod epoch=42""#),
            "v=1 cluster=prod epoch=42"
        );
        assert_eq!(unquote("\"unfinished\\"), "unfinished");
    }
}
