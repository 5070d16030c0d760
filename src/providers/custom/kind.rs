//! `type = "webhook"` and `type = "exec"`: your own program, behind HTTP or on this node.

use std::sync::Arc;
use std::time::Duration;

use super::exec::{Exec, ExecConfig};
use super::webhook::{Webhook, WebhookConfig};
use crate::budget::{Api, Budget};
use crate::{CALL_TIMEOUT, Grade, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::{Table, absolute, secret::secret};

pub const WEBHOOK: Kind = Kind {
    name: "webhook",
    read: webhook,
    setup: None,
    policy: None,
    api_region: None,
};

pub const EXEC: Kind = Kind {
    name: "exec",
    read: exec,
    setup: None,
    policy: None,
    api_region: None,
};

impl Settings for WebhookConfig {
    fn api(&self) -> Option<Api> {
        Some(Api::unlimited(&self.url))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Webhook::new(self)?.with_budget(budget)))
    }
}

impl Settings for ExecConfig {
    fn api(&self) -> Option<Api> {
        let Self {
            program, arguments, ..
        } = self;
        Some(Api::unlimited(format!(
            "{} {arguments:?}",
            program.display()
        )))
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(Exec::new(self)?.with_budget(budget)))
    }
}

/// # Node file: `provider.NAME` of type `webhook`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url` | API URL | required | your endpoint, which speaks the [provider protocol](provider-protocol.md) |
/// | `secret_file`, `secret_env` | secret | required | signs each call; 16 or more bytes |
/// | `grade` | `"B"` or `"C"` | `"C"` | [`"B"`](providers.md#grades) if your code compares `expected` and writes in one transaction |
/// | `timeout` | 1 s to 1 min | `"10s"` | for each call |
/// | `rollouts` | boolean | `false` | `true` if your code understands [shares of the traffic](provider-protocol.md#shares-of-the-traffic) |
fn webhook(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let url = table.need("url").and_then(|value| value.parse());
    let secret = secret(table, "secret", environment);
    let grade = grade(table);
    let timeout = timeout(table);
    let supports_weights = table.boolean("rollouts").unwrap_or_default();
    let (url, secret, grade, timeout) = (url?, secret?, grade?, timeout?);
    Some(Arc::new(WebhookConfig {
        url,
        secret,
        grade,
        timeout,
        supports_weights,
    }))
}

/// # Node file: `provider.NAME` of type `exec`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `program` | path | required | your [program](security.md#programs-that-a-node-runs), which speaks the [provider protocol](provider-protocol.md) |
/// | `arguments` | list of strings | none | the same for every call |
/// | `atomic` | boolean | `true` | `false` if it [writes in steps](provider-protocol.md#programs-that-write-in-steps) |
/// | `testable` | boolean | `false` | `true` if the program handles the [requests](provider-protocol.md#programs-that-can-be-tested) of `provider test` |
/// | `min_ttl` | 1 s to a day | none | Quorate raises a lower TTL to this |
/// | `max_runs` | 1 to 1,000 | only the [node's limit](limits.md) | concurrent runs per node |
/// | `grade`, `timeout`, `rollouts` | | | as for [`webhook`](#providername-of-type-webhook) |
fn exec(table: &Table<'_, '_>, _: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let program = table.need("program").and_then(|value| absolute(&value));
    let arguments = table.texts("arguments");
    let grade = grade(table);
    let timeout = timeout(table);
    let supports_weights = table.boolean("rollouts").unwrap_or_default();
    let is_atomic = table.boolean("atomic").unwrap_or(true);
    let is_testable = table.boolean("testable").unwrap_or_default();
    let min_ttl = min_ttl(table);
    let max_runs = max_runs(table);
    let (program, grade, timeout, min_ttl) = (program?, grade?, timeout?, min_ttl?);
    Some(Arc::new(ExecConfig {
        program,
        arguments,
        grade,
        timeout,
        supports_weights,
        is_atomic,
        is_testable,
        min_ttl,
        max_runs,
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

fn min_ttl(table: &Table<'_, '_>) -> Option<u32> {
    table.get("min_ttl").map_or(Some(0), |value| {
        let ttl = value.duration_within(Duration::from_secs(1), Duration::from_hours(24))?;
        ttl.as_secs().try_into().ok()
    })
}

fn max_runs(table: &Table<'_, '_>) -> Option<usize> {
    let value = table.get("max_runs")?;
    let runs = usize::try_from(value.integer()?)
        .ok()
        .filter(|runs| (1..=1000).contains(runs));
    if runs.is_none() {
        value.refuse("must be 1 to 1,000", None);
    }
    runs
}

fn timeout(table: &Table<'_, '_>) -> Option<Duration> {
    let (low, high) = (Duration::from_secs(1), Duration::from_mins(1));
    table
        .get("timeout")
        .map_or(Some(CALL_TIMEOUT), |value| value.duration_within(low, high))
}
