//! Texts with placeholders: `${epoch}` for a field of the question, `${to.NAME}` and `${from.NAME}` for a value of a region.

use std::collections::BTreeMap;

use quorate_rules::clip;

/// What each placeholder stands for.
pub(super) type Values = BTreeMap<String, String>;

/// How a value is written, so that it stays one value in its place.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(crate) enum Escape {
    Plain,
    /// As between the quotes of a string.
    Json,
    Url,
}

impl Escape {
    pub fn apply(self, value: &str) -> String {
        match self {
            Self::Plain => value.to_owned(),
            Self::Json => {
                let quoted = serde_json::Value::from(value).to_string();
                quoted[1..quoted.len() - 1].to_owned()
            }
            Self::Url => value.bytes().map(percent_encode).collect(),
        }
    }
}

fn percent_encode(byte: u8) -> String {
    if byte.is_ascii_alphanumeric() || b"-._~".contains(&byte) {
        char::from(byte).to_string()
    } else {
        format!("%{byte:02X}")
    }
}

#[derive(Debug)]
pub(super) struct Template {
    text: String,
    escape: Escape,
}

impl Template {
    /// Fills the text with each of the examples, and has `check` judge the results.
    pub fn new(
        text: &str,
        escape: Escape,
        examples: &[Values],
        check: impl Fn(&str) -> Result<(), String>,
    ) -> Result<Self, String> {
        let template = Self {
            text: text.to_owned(),
            escape,
        };
        for values in examples {
            check(&template.fill(values)?)?;
        }
        Ok(template)
    }

    pub fn fill(&self, values: &Values) -> Result<String, String> {
        let mut filled = String::new();
        let mut rest = self.text.as_str();
        while let Some((before, after)) = rest.split_once("${") {
            filled += before;
            // `$${` stands for `${` itself.
            if before.ends_with('$') {
                filled.push('{');
                rest = after;
                continue;
            }
            let (name, after) = after.split_once('}').ok_or("a `${` has no `}`")?;
            filled += &self.escape.apply(look_up(values, name)?);
            rest = after;
        }
        Ok(filled + rest)
    }
}

pub(super) fn look_up<'v>(values: &'v Values, name: &str) -> Result<&'v str, String> {
    if let Some(value) = values.get(name) {
        return Ok(value);
    }
    let name = clip(name, 40);
    Err(match name.split_once('.') {
        Some((side @ ("to" | "from"), key)) => {
            format!("the action has no `{key}` under region.{}", values[side])
        }
        _ => {
            let known: Vec<_> = values.keys().map(String::as_str).collect();
            format!("`{name}` is no placeholder: there are {}", known.join(", "))
        }
    })
}
