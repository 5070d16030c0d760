//! Enough of an answer to recognise it at another path, or in another region.

use std::collections::BTreeSet;
use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};

use http::{HeaderMap, StatusCode, header};

/// Words of a title that do not tell one site from another.
const COMMON_WORDS: [&str; 7] = ["and", "for", "home", "index", "page", "the", "welcome"];

/// Tokens in a page change its bytes, but seldom its length.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Page {
    pub is_html: bool,
    pub length: usize,
    /// The hash of a body that is no web page. Such bodies are short, so their length says little.
    pub digest: Option<u64>,
    /// The telling words of its title, in small letters.
    pub title: BTreeSet<String>,
    /// Where it redirects.
    pub location: Option<String>,
}

impl Page {
    pub(crate) fn read(
        status: StatusCode,
        headers: &HeaderMap,
        is_declared_html: bool,
        body: &[u8],
    ) -> Self {
        let location = headers
            .get(header::LOCATION)
            .filter(|_| status.is_redirection());
        let text = String::from_utf8_lossy(body).to_lowercase();
        let is_html = is_declared_html || begins_as_html(&text);
        let title = title(&text).filter(|_| is_html && status.is_success());
        let words = title
            .unwrap_or_default()
            .split(|it: char| !it.is_alphanumeric());
        let telling = words.filter(|word| word.chars().count() > 2 && !COMMON_WORDS.contains(word));
        Self {
            is_html,
            length: body.len(),
            digest: (!is_html).then(|| BuildHasherDefault::<DefaultHasher>::new().hash_one(body)),
            title: telling.map(str::to_owned).collect(),
            location: location.and_then(|it| it.to_str().ok()).map(str::to_owned),
        }
    }
}

fn begins_as_html(lowercase: &str) -> bool {
    let text = lowercase.trim_start();
    text.starts_with("<!doctype html") || text.starts_with("<html")
}

fn title(html: &str) -> Option<&str> {
    let (_, tag) = html.split_once("<title")?;
    let (_, rest) = tag.split_once('>')?;
    Some(rest.split_once("</title")?.0)
}
