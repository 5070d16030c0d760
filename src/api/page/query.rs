//! What a viewer asks `/overview` for.

use std::net::IpAddr;

/// The longest filter, in bytes: a domain name fits. Each word is searched in every service.
const FILTER_LIMIT: usize = 1_000;
const WORDS_LIMIT: usize = 16;

#[derive(Default)]
pub(super) struct Query {
    /// A service must have all of these, in lower case.
    pub words: Vec<String>,
    /// How many of the services that match are left out at the top.
    pub skip: usize,
    /// The service whose details are open.
    pub service: Option<String>,
    /// A service, for all that are in the same state.
    pub like: Option<String>,
    /// Services in the same state share a row, unless the viewer searches.
    pub is_grouped: bool,
    pub has_all_incidents: bool,
}

impl Query {
    /// Reads a query such as `filter=…&skip=…`. Returns why it cannot.
    pub fn parse(text: &str) -> Result<Self, &'static str> {
        let mut query = Self::default();
        for (key, value) in text.split('&').filter_map(|pair| pair.split_once('=')) {
            let value = decode(value).ok_or("The query has a wrong % escape.\n")?;
            match key {
                "filter" if value.len() > FILTER_LIMIT => return Err("The filter is too long.\n"),
                "filter" => {
                    let words = value.split_whitespace().take(WORDS_LIMIT);
                    query.words = words.map(str::to_lowercase).collect();
                }
                "skip" => {
                    query.skip = value
                        .parse()
                        .map_err(|_| "skip must be a number from 0.\n")?
                }
                "service" => query.service = Some(value),
                "like" => query.like = Some(value),
                "grouped" => query.is_grouped = true,
                "incidents" => query.has_all_incidents = true,
                _ => {}
            }
        }
        Ok(query)
    }

    pub fn is_for_all(&self) -> bool {
        self.words.is_empty() && self.service.is_none() && self.like.is_none()
    }

    /// Whether a service with these keywords has all words. An address counts only as a whole: 192.0.2.1 is not 192.0.2.10.
    pub fn is_found_in(&self, keywords: &str) -> bool {
        self.words.iter().all(|word| match word.parse::<IpAddr>() {
            Ok(address) => keywords.split(' ').any(|own| own.parse() == Ok(address)),
            Err(_) => keywords.contains(word),
        })
    }
}

fn decode(value: &str) -> Option<String> {
    let value = value.replace('+', " ");
    let mut pieces = value.split('%');
    let mut bytes = pieces.next()?.as_bytes().to_vec();
    for piece in pieces {
        let (escape, rest) = piece.split_at_checked(2)?;
        bytes.push(u8::from_str_radix(escape, 16).ok()?);
        bytes.extend(rest.bytes());
    }
    String::from_utf8(bytes).ok()
}
