//! Loads the secrets of an action, and removes them from what it answers.
//!
//! This catches accidents, such as `set -x` or a server that repeats a header. A program that wants to reveal a secret can.

use std::collections::BTreeSet;

use data_encoding::{BASE64, BASE64_NOPAD};

use super::http::template::Escape;
use quorate_base::secret::{Environment, Secret};
use quorate_base::settings::Table;
use quorate_base::settings::secret::secret;

const MARK: &str = "[secret]";

/// Every spelling of an action's secrets.
#[derive(Debug, Default)]
pub(super) struct Redaction(Vec<Secret>);

impl Redaction {
    /// Loads `secrets = { NAME_file = …, NAME_env = … }` of this table, and remembers each.
    pub fn load<N>(
        &mut self,
        parent: &Table<'_, '_>,
        environment: Environment<'_>,
        parse_name: fn(&str) -> Result<N, String>,
    ) -> Vec<(N, Secret)> {
        let Some(written) = parent.get("secrets") else {
            return vec![];
        };
        written.conceal();

        let mut loaded = vec![];
        written.table(|table| {
            let mut seen = BTreeSet::new();
            for (key, value) in table.entries() {
                value.conceal();
                let name = key
                    .strip_suffix("_file")
                    .or_else(|| key.strip_suffix("_env"))
                    .unwrap_or(&key);
                if seen.insert(name.to_owned()) {
                    let parsed = parse_name(name).map_err(|why| value.refuse(why, None));
                    loaded.extend(parsed.ok().zip(secret(table, name, environment)));
                }
            }
        });
        for (_, secret) in &loaded {
            self.remember(secret.expose());
        }
        loaded
    }

    fn remember(&mut self, secret: &str) {
        let mut spellings = BTreeSet::new();
        for part in parts(secret).into_iter().filter(|part| !part.is_empty()) {
            let in_json = Escape::Json.apply(&part);
            spellings.extend([
                in_json.replace('/', "\\/"),
                in_json,
                Escape::Url.apply(&part),
                BASE64_NOPAD.encode(part.as_bytes()),
                part.replace('\'', "'\\''"),
                part,
            ]);
        }
        self.0.extend(spellings.into_iter().map(Secret::from));
    }

    pub fn apply(&self, text: &str) -> String {
        // All places are found first, because secrets may overlap.
        let mut places: Vec<_> = self
            .0
            .iter()
            .flat_map(|secret| text.match_indices(secret.expose()))
            .collect();
        places.sort_unstable();

        let mut kept = String::new();
        let mut read_to = 0;
        for (start, secret) in places {
            if start >= read_to {
                kept += &text[read_to..start];
                kept += MARK;
            }
            read_to = read_to.max(start + secret.len());
        }
        kept + &text[read_to..]
    }
}

/// The secret, and what is secret within it: the token of `Bearer TOKEN`, the password of `Basic …` or of a URL.
fn parts(secret: &str) -> Vec<String> {
    let password = |pair: &str| Some(pair.split_once(':')?.1.to_owned());
    let mut parts = vec![secret.to_owned()];
    if let [_, token] = secret.split_whitespace().collect::<Vec<_>>()[..] {
        parts.push(token.to_owned());
        if let Ok(Ok(pair)) = BASE64.decode(token.as_bytes()).map(String::from_utf8) {
            parts.extend(password(&pair));
        }
    }
    if let Some((_, rest)) = secret.split_once("://")
        && let Some((pair, _)) = rest.rsplit_once('@')
    {
        parts.extend(password(pair));
    }
    parts
}
