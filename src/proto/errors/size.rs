//! A status travels in HTTP/2 headers. If those exceed the client's limit, it sees a broken call instead of the refusal.

use tonic::{Code, Status};
use tonic_types::{ErrorDetails, StatusExt};

use super::Violation;

/// What `quoratectl` of every release accepts, less room for `:status`, `date` and `content-length`.
const MAX_HEADER_BYTES: usize = 16 * 1024 - 256;
/// What each header counts beyond its name and value: RFC 9113 §6.5.2.
const HEADER_OVERHEAD: usize = 32;
/// With texts of this length, the message and one violation always fit.
const MAX_TEXT_BYTES: usize = 1_000;

/// The whole status if it fits. Otherwise long texts are shortened, and the last violations are left out.
pub(super) fn fitted(
    code: Code,
    message: &str,
    mut violations: Vec<Violation>,
    details: impl Fn(&[Violation]) -> ErrorDetails,
) -> Status {
    let whole = Status::with_error_details(code, message, details(&violations));
    if fits(&whole) {
        return whole;
    }

    let message = without_middle(message);
    for violation in &mut violations {
        violation.field = without_middle(&violation.field);
        violation.description = without_middle(&violation.description);
    }
    let with_first = |count: usize| {
        let message = if count < violations.len() {
            format!("{message}; only the first {count} are listed")
        } else {
            message.clone()
        };
        Status::with_error_details(code, message, details(&violations[..count]))
    };
    (1..=violations.len())
        .map(with_first)
        .take_while(fits)
        .last()
        .unwrap_or_else(|| with_first(0))
}

fn fits(status: &Status) -> bool {
    let response = status.clone().into_http::<()>();
    let sizes = response
        .headers()
        .iter()
        .map(|(name, value)| name.as_str().len() + value.len() + HEADER_OVERHEAD);
    sizes.sum::<usize>() <= MAX_HEADER_BYTES
}

/// The end stays, because it often says what to do.
fn without_middle(text: &str) -> String {
    if text.len() <= MAX_TEXT_BYTES {
        return text.to_owned();
    }
    let start = &text[..text.floor_char_boundary(MAX_TEXT_BYTES / 2)];
    let end = &text[text.ceil_char_boundary(text.len() - MAX_TEXT_BYTES / 2)..];
    format!("{start}…{end}")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::errors::{forbidden, invalid, invalid_field, status, violations};

    fn numbered(count: usize) -> Vec<Violation> {
        let violation = |line| Violation {
            field: format!("line {line}"),
            description: "wrong ".repeat(50),
        };
        (0..count).map(violation).collect()
    }

    #[test]
    fn a_status_that_fits_stays_whole() {
        let message = "a".repeat(2_000);
        let status = invalid(&message, numbered(20));
        assert_eq!(status.message(), message);
        assert_eq!(violations(&status), numbered(20));
    }

    #[test]
    fn a_long_list_keeps_its_beginning_and_says_so() {
        for status in [
            invalid("no", numbered(500)),
            forbidden("WHY", "no", numbered(500)),
        ] {
            let count = violations(&status).len();
            assert!(fits(&status) && count > 30, "{count}");
            assert_eq!(violations(&status), numbered(count));
            assert_eq!(
                status.message(),
                format!("no; only the first {count} are listed")
            );
        }
    }

    #[test]
    fn a_long_text_keeps_its_ends_and_the_reason() {
        let text = format!("`{}` is unknown", "語".repeat(9_000));
        for (status, reason, listed) in [
            (status(Code::NotFound, "WHY", &text, []), "WHY", 0),
            (invalid_field(&text, &text), "INVALID", 1),
        ] {
            assert!(fits(&status));
            assert!(
                status.message().starts_with("`語") && status.message().ends_with("is unknown")
            );
            assert_eq!(status.get_details_error_info().unwrap().reason, reason);
            assert_eq!(violations(&status).len(), listed);
        }
    }
}
