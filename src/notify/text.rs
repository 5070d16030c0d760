//! Fits the text of messages to a channel: its markup, and its limit.
//!
//! Limits count bytes. No text has more characters than bytes, however a service counts them.

/// Makes a text inert in Slack, Mattermost, Rocket.Chat and Discord: it mentions nobody, and no words hide an address.
pub(super) fn without_markup(text: &str) -> String {
    // Slack's mentions and links stand in angle brackets. Our own arrow opens none, and stays readable in every chat.
    let text = text
        .replace('&', "&amp;")
        .replace('<', "&lt;")
        .replace('>', "&gt;")
        .replace("-&gt;", "->");

    // The other chats read Markdown and `@name`, and share no escape with Slack.
    without_markdown(&text)
}

/// As [`without_markup`], for an unknown chat. That may show an escape as it is, so this uses similar characters.
pub(super) fn without_any_markup(text: &str) -> String {
    // Some chats decode `&lt;` and `&#64;` before they look for markup.
    without_markdown(&text.replace('<', "＜").replace('&', "＆"))
}

fn without_markdown(text: &str) -> String {
    text.replace('@', "＠")
        .replace("](", "] (")
        .replace("://", "[:]//")
}

/// The text, or its beginning and `…`, in at most `limit` bytes.
pub(super) fn shorten(text: &str, limit: usize) -> String {
    if text.len() <= limit {
        return text.to_owned();
    }
    let end = text.floor_char_boundary(limit - '…'.len_utf8());
    format!("{}…", &text[..end])
}

/// Joins lines to posts of at most `limit` bytes. Only a line above the limit is divided.
pub(super) fn pack(lines: impl Iterator<Item = String>, limit: usize) -> Vec<String> {
    let mut posts: Vec<String> = vec![];
    for line in lines {
        match posts.last_mut() {
            Some(post) if post.len() + 1 + line.len() <= limit => {
                post.push('\n');
                post.push_str(&line);
            }
            _ => posts.extend(divide(&line, limit)),
        }
    }
    posts
}

/// Divides a line after a space, or within a word that is longer than half of the limit.
fn divide(mut line: &str, limit: usize) -> Vec<String> {
    let mut pieces = vec![];
    while line.len() > limit {
        let longest = line.floor_char_boundary(limit);
        let end = match line[..longest].rfind(' ') {
            Some(space) if space > limit / 2 => space + 1,
            _ => before_escape(&line[..longest]),
        };
        let (piece, rest) = line.split_at(end);
        pieces.push(piece.to_owned());
        line = rest;
    }
    pieces.push(line.to_owned());
    pieces
}

/// The length of the text without an unfinished escape of [`without_markup`] at its end.
fn before_escape(text: &str) -> usize {
    let is_unfinished = |start: &usize| *start > 0 && text.len() - start < "&amp;".len();
    text.rfind('&').filter(is_unfinished).unwrap_or(text.len())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_word_is_divided_between_escapes() {
        let line = without_markup(&"a<&>".repeat(40));
        for limit in 20..40 {
            let pieces = divide(&line, limit);
            assert_eq!(pieces.concat(), line);
            for piece in pieces {
                assert_eq!(piece.matches('&').count(), piece.matches(';').count());
            }
        }
    }
}
