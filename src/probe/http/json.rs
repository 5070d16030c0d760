//! Checks of an HTTP body in JSON: the expected values, and the region that answers.

use serde_json::Value;

use super::body::Body;
use crate::answer::Failure;
use quorate_rules::{Bounds, HttpCheck, RegionName, Scalar};

/// The deepest nesting that `serde_json` reads.
const DEPTH_LIMIT: usize = 127;

/// As in a browser, bytes that are not UTF-8 are replaced.
pub(super) fn parse(body: &Body) -> Result<Value, Failure> {
    if body.is_cut {
        return Err(Failure::JsonTooLong {
            was_compressed: body.was_compressed,
        });
    }
    let text = String::from_utf8_lossy(&body.bytes);
    let parsed = serde_json::from_str(&text)
        .or_else(|_| serde_json::from_str(&without_lone_surrogates(&text)));
    parsed.map_err(|error| {
        let cause = match text.trim_start().chars().next() {
            None => "it is empty".to_owned(),
            Some('<') => "it is HTML or XML".to_owned(),
            _ if body.bytes.starts_with(&[0x1f, 0x8b]) => {
                "it is gzip, packed twice or without a Content-Encoding".to_owned()
            }
            _ if depth(&text) > DEPTH_LIMIT => return Failure::JsonTooDeep(DEPTH_LIMIT),
            _ if error.is_eof() => "it ends early".to_owned(),
            _ => format!("see line {}, column {}", error.line(), error.column()),
        };
        Failure::NotJson(cause)
    })
}

/// Replaces half of a pair such as `\ud83d\ude00`, which remains where a program has cut a text. JavaScript accepts it.
fn without_lone_surrogates(text: &str) -> String {
    let unit = |text: &str| u16::from_str_radix(text.strip_prefix("\\u")?.get(..4)?, 16).ok();
    let mut mended = String::with_capacity(text.len());
    let mut rest = text;
    while let Some(backslash) = rest.find('\\') {
        mended.push_str(&rest[..backslash]);
        rest = &rest[backslash..];
        let length = match (unit(rest), rest.get(6..).and_then(unit)) {
            (Some(0xd800..=0xdbff), Some(0xdc00..=0xdfff)) => 12,
            (Some(0xd800..=0xdfff), _) => {
                mended.push_str("\\ufffd");
                rest = &rest[6..];
                continue;
            }
            _ => rest.ceil_char_boundary(2),
        };
        mended.push_str(&rest[..length]);
        rest = &rest[length..];
    }
    mended + rest
}

/// The deepest nesting of brackets outside strings.
fn depth(text: &str) -> usize {
    let (mut open, mut deepest, mut is_in_string) = (0_usize, 0, false);
    let mut bytes = text.bytes();
    while let Some(byte) = bytes.next() {
        match (byte, is_in_string) {
            (b'"', _) => is_in_string = !is_in_string,
            (b'\\', true) => drop(bytes.next()),
            (b'[' | b'{', false) => open += 1,
            (b']' | b'}', false) => open = open.saturating_sub(1),
            _ => {}
        }
        deepest = deepest.max(open);
    }
    deepest
}

/// The number at a pointer. It may stand in a string, as Prometheus writes it.
pub fn number_at(json: &Value, pointer: &str) -> Result<f64, Failure> {
    let found = json
        .pointer(pointer)
        .ok_or_else(|| Failure::JsonMissing(pointer.to_owned()))?;
    let number = found
        .as_f64()
        .or_else(|| found.as_str()?.trim().parse().ok());
    number
        .filter(|number| !number.is_nan())
        .ok_or_else(|| Failure::Json {
            pointer: pointer.to_owned(),
            wanted: "a number".to_owned(),
        })
}

fn limit_mismatch(json: &Value, pointer: &str, bounds: Bounds) -> Option<Failure> {
    match number_at(json, pointer) {
        Ok(number) if bounds.contain(number) => None,
        Ok(number) => Some(Failure::JsonLimit {
            pointer: pointer.to_owned(),
            comparison: bounds.compare(number),
        }),
        Err(failure) => Some(failure),
    }
}

/// The first mismatch: the body names another region of the service, or a value is not as configured.
pub(super) fn mismatch(
    json: &Value,
    check: &HttpCheck,
    other_regions: &[RegionName],
) -> Option<Failure> {
    let (mut values, mut limits) = (check.json.iter(), check.limits.iter());
    wrong_region(json, other_regions)
        .or_else(|| values.find_map(|(pointer, wanted)| value_mismatch(json, pointer, wanted)))
        .or_else(|| limits.find_map(|(pointer, bounds)| limit_mismatch(json, pointer, *bounds)))
}

fn value_mismatch(json: &Value, pointer: &str, wanted: &Scalar) -> Option<Failure> {
    let Some(found) = json.pointer(pointer) else {
        return Some(Failure::JsonMissing(pointer.to_owned()));
    };
    let wanted = match wanted {
        Scalar::Bool(wanted) if found != wanted => wanted.to_string(),
        Scalar::Integer(wanted) if found != wanted => wanted.to_string(),
        Scalar::Text(wanted) if found != wanted => format!("{wanted:?}"),
        _ => return None,
    };
    Some(Failure::Json {
        pointer: pointer.to_owned(),
        wanted,
    })
}

/// Applications put all kinds of names into `region`, such as their cloud's. Only that of another region proves a wrong address.
fn wrong_region(json: &Value, other_regions: &[RegionName]) -> Option<Failure> {
    let named = json.get("region")?.as_str()?;
    let other = other_regions
        .iter()
        .find(|region| named.eq_ignore_ascii_case(region.as_str()))?;
    Some(Failure::WrongRegion(other.to_string()))
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn only_the_name_of_another_region_is_a_wrong_backend() {
        let others: [RegionName; 2] = ["rbx".parse().unwrap(), "bhs".parse().unwrap()];
        let wrong = |region: Value| {
            wrong_region(&json!({ "region": region }), &others).map(|why| why.to_string())
        };
        for right in [
            json!("gra"),
            json!("unknown"),
            json!("eu-west-3"),
            json!(""),
            json!("<script>"),
            json!(3),
        ] {
            assert_eq!(wrong(right.clone()), None, "{right}");
        }
        assert!(wrong_region(&json!([]), &others).is_none());
        assert_eq!(
            wrong(json!("rbx")).as_deref(),
            Some("answers for region rbx (wrong backend)")
        );
        assert_eq!(
            wrong(json!("BHS")).as_deref(),
            Some("answers for region bhs (wrong backend)")
        );
    }
}
