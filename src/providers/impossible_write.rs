//! The contents of a write that a provider must refuse. Its refusal shows whether a real write would be allowed.
//!
//! Such a write deletes a fence that nobody has written. It never adds the same fence again: a provider may skip a pair that modifies
//! nothing, and would then apply the rest.

use quorate_rules::RecordType;

/// A text that no fence has, whatever is written at the same time. Each call returns another one.
pub(super) fn unwritten_text() -> String {
    format!("quorate-check-{:032x}", rand::random::<u128>())
}

/// A value for a record that does not exist yet. It is reserved for documentation.
pub(super) fn example_value(rtype: RecordType) -> &'static str {
    match rtype {
        RecordType::Aaaa => "2001:db8::1",
        RecordType::Cname => "example.invalid.",
        RecordType::A | RecordType::Pool => "192.0.2.1",
    }
}
