//! Markdown with the text of others in it.

use quorate_rules::printable;

pub(super) fn table<const N: usize>(
    header: [&str; N],
    rows: impl Iterator<Item = [String; N]>,
) -> String {
    let head = format!("| {} |\n{}|\n", header.join(" | "), "|---".repeat(N));
    let lines = rows.map(|row| format!("| {} |\n", row.map(|cell| escape(&cell)).join(" | ")));
    std::iter::once(head).chain(lines).collect()
}

/// Others' text stays text: it ends no cell, and becomes no markup, link or mention. A URL is set as code, which nobody links.
pub(super) fn escape(text: &str) -> String {
    let words: Vec<_> = printable(text).split(' ').map(escape_word).collect();
    words.join(" ")
}

fn escape_word(word: &str) -> String {
    let (before, rest) =
        word.split_at(word.len() - word.trim_start_matches(['(', '"', '\'']).len());
    let (url, after) = rest.split_at(
        rest.trim_end_matches([')', '"', '\'', ',', '.', ':', ';'])
            .len(),
    );
    if (url.contains("://") || url.contains("www.")) && !url.contains(['`', '|', '\\', '<', '>']) {
        return format!("{before}`{url}`{after}");
    }

    let mut escaped = String::new();
    for c in word.chars() {
        if "\\`*_[]<>|&~$".contains(c) {
            escaped.push('\\');
        }
        escaped.push(c);
    }
    // Issue trackers find these after they have removed the escapes.
    escaped.replace('@', "＠").replace("://", "\\[:\\]//")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_text_of_others_stays_in_its_cell() {
        assert_eq!(
            escape("a|b\n<img> ![x](https://example.com) @all \\ http://a`|<b>"),
            r"a\|b�\<img\> `![x](https://example.com`) ＠all \\ http\[:\]//a\`\|\<b\>"
        );
    }

    #[test]
    fn a_url_can_be_read_and_copied() {
        assert_eq!(
            escape("status 503 (http://[::1]:80/a_b?c=1&d=2), twice"),
            "status 503 (`http://[::1]:80/a_b?c=1&d=2`), twice"
        );
    }
}
