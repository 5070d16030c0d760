//! `type = "webhook"` and `type = "exec"`: your own program, behind HTTP or on this node.

use super::secret::secret;
use crate::config::absolute;
use crate::config::reader::Table;
use crate::providers::config::ProviderSettings;
use crate::providers::custom::exec::ExecConfig;
use crate::providers::custom::webhook::WebhookConfig;
use crate::providers::{CALL_TIMEOUT, Grade};
use crate::secret::Environment;

pub(super) fn webhook(
    table: &Table<'_, '_>,
    environment: Environment<'_>,
) -> Option<ProviderSettings> {
    let url = table.need("url").and_then(|value| value.parse());
    let secret = secret(table, "secret", environment);
    let grade = grade(table);
    let timeout = timeout(table);
    let supports_weights = table.boolean("rollouts").unwrap_or_default();
    let (url, secret, grade, timeout) = (url?, secret?, grade?, timeout?);
    Some(ProviderSettings::Webhook(WebhookConfig {
        url,
        secret,
        grade,
        timeout,
        supports_weights,
    }))
}

pub(super) fn exec(table: &Table<'_, '_>, _: Environment<'_>) -> Option<ProviderSettings> {
    let program = table.need("program").and_then(|value| absolute(&value));
    let arguments = table.texts("arguments");
    let grade = grade(table);
    let timeout = timeout(table);
    let supports_weights = table.boolean("rollouts").unwrap_or_default();
    let (program, grade, timeout) = (program?, grade?, timeout?);
    Some(ProviderSettings::Exec(ExecConfig {
        program,
        arguments,
        grade,
        timeout,
        supports_weights,
    }))
}

/// The grade that the author of the program claims.
fn grade(table: &Table<'_, '_>) -> Option<Grade> {
    table.get("grade").map_or(Some(Grade::C), |value| {
        value.read(|text| match text {
            "B" => Ok(Grade::B),
            "C" => Ok(Grade::C),
            _ => Err(
                "the grades are B, if it compares `expected` and writes in one transaction, and C"
                    .to_owned(),
            ),
        })
    })
}

fn timeout(table: &Table<'_, '_>) -> Option<std::time::Duration> {
    let (low, high) = (
        std::time::Duration::from_secs(1),
        std::time::Duration::from_mins(1),
    );
    table
        .get("timeout")
        .map_or(Some(CALL_TIMEOUT), |value| value.duration_within(low, high))
}
