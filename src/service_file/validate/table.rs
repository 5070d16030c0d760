//! The rules for `DynamoDB` tables.

use super::fields::TableDraft;
use super::findings::Findings;
use quorate_base::problem::Path;
use quorate_rules::Table;

/// Names and character sets as in Amazon DynamoDB's "Supported data types and naming rules".
pub(super) fn validate(at: &Path, draft: &TableDraft, findings: &mut Findings) -> Option<Table> {
    let table = findings
        .written(&at.key("table"), draft.table.as_deref())
        .map(str::to_owned);
    let region = findings
        .written(&at.key("region"), draft.region.as_deref())
        .map(str::to_owned);
    let word = |c: u8| c.is_ascii_alphanumeric() || b"_.-".contains(&c);
    let table_ok = table
        .as_ref()
        .is_none_or(|t| (3..=255).contains(&t.len()) && t.bytes().all(word));
    if !table_ok {
        findings.problem(
            &at.key("table"),
            "a table's name has 3 to 255 letters, digits, '_', '-' or '.'",
        );
    }
    let place = |c: u8| c.is_ascii_lowercase() || c.is_ascii_digit() || c == b'-';
    let region_ok = region
        .as_ref()
        .is_none_or(|r| (1..=63).contains(&r.len()) && r.bytes().all(place));
    if !region_ok {
        findings.problem(
            &at.key("region"),
            "this is not the name of an AWS region such as eu-west-3",
        );
    }
    let table = Table {
        table: table?,
        region: region?,
    };
    (table_ok && region_ok).then_some(table)
}
