//! `[notify.NAME]`: channels on which people get notices.

use quorate_base::secret::Environment;
use quorate_base::settings::absolute;
use quorate_base::settings::secret::{is_written, secret};
use quorate_base::settings::{Table, Value};
use quorate_notify::{Channel, ChannelConfig, SecretUrl, ServicePattern, Target};
use quorate_telling::NoticeTopic;

const TYPES: &str = "the types are slack, pagerduty, ntfy, email, webhook, exec and heartbeat";

/// All valid channels.
pub(super) fn all(table: &Table<'_, '_>, environment: Environment<'_>) -> Vec<Channel> {
    let channel = |(name, value): (String, Value<'_, '_>)| {
        let config = value.table(|table| one(table, environment)).flatten()?;
        Channel::new(&name, config)
            .map_err(|why| value.refuse(why, None))
            .ok()
    };
    table.entries().into_iter().filter_map(channel).collect()
}

/// # Node file: `notify.NAME`
///
/// Each table is a channel for [alerts](alerts.md). Use the same NAME on every node.
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `type` | `"slack"`, `"pagerduty"`, `"ntfy"`, `"email"`, `"webhook"`, `"exec"` or `"heartbeat"` | required | see each type's keys below |
/// | `topics` | list of [topics](findings.md) | all | the only topics that the channel gets |
/// | `services` | list of [patterns](alerts.md#alerts-by-service) | all | the only services whose alerts the channel gets |
///
/// # Node file: `notify.NAME` of type `slack`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url_file`, `url_env` | secret | required | a Slack, Mattermost or Rocket.Chat webhook (an API URL). For Discord, append `/slack` |
///
/// # Node file: `notify.NAME` of type `pagerduty`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `routing_key_file`, `routing_key_env` | secret | required | the integration key for the Events API v2 |
/// | `base_url` | API URL | `"https://events.pagerduty.com"` | the API |
///
/// # Node file: `notify.NAME` of type `ntfy`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url_file`, `url_env` | secret | required | the API URL of a topic at ntfy |
/// | `token_file`, `token_env` | secret | none | an access token, if the topic needs one |
///
/// # Node file: `notify.NAME` of type `webhook`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url` | API URL | required | your endpoint, which gets [each alert as JSON](alerts.md#your-own-endpoint) |
/// | `secret_file`, `secret_env` | secret | required | signs each call; 16 or more bytes |
///
/// # Node file: `notify.NAME` of type `exec`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `program` | path | required | a [program](security.md#programs-that-a-node-runs) that gets the text on standard input, and exits with 0 |
/// | `arguments` | list of strings | none | the same for every call |
/// | `for_chat` | boolean | `false` | `true` gives the program [short posts without markup](alerts.md#telegram-teams-and-others) |
///
/// # Node file: `notify.NAME` of type `heartbeat`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `url_file`, `url_env` | secret | required | the API URL of a dead man's switch. It gets a GET every minute, and no alerts |
fn one(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<ChannelConfig> {
    let kind = table.need("type");
    let url = || secret_url(table, environment);
    let target = match kind.as_ref().and_then(Value::word).as_deref() {
        Some("slack") => url().map(Target::Slack),
        Some("heartbeat") => url().map(Target::Heartbeat),
        Some("ntfy") => {
            let token = is_written(table, "token")
                .then(|| secret(table, "token", environment))
                .flatten();
            url().map(|url| Target::Ntfy { url, token })
        }
        Some("pagerduty") => {
            let default = || "https://events.pagerduty.com".parse().ok();
            let base_url = table
                .get("base_url")
                .map_or_else(default, |value| value.parse());
            let routing_key = secret(table, "routing_key", environment);
            routing_key
                .zip(base_url)
                .map(|(routing_key, base_url)| Target::PagerDuty {
                    routing_key,
                    base_url,
                })
        }
        Some("email") => super::email::mailer(table, environment).map(Target::Email),
        Some("webhook") => {
            let url = table.need("url").and_then(|value| {
                // The paths of many services' webhooks are secrets.
                value.conceal();
                value.parse()
            });
            url.zip(secret(table, "secret", environment))
                .map(|(url, secret)| Target::Webhook { url, secret })
        }
        Some("exec") => {
            let program = table.need("program").and_then(|value| absolute(&value));
            let arguments = table.texts("arguments");
            let is_for_chat = table.boolean("for_chat").unwrap_or(false);
            program.map(|program| Target::Exec {
                program,
                arguments,
                is_for_chat,
            })
        }
        text => {
            // Without a type, any key may be right.
            table.ignore_rest();
            if let (Some(kind), Some(_)) = (kind, text) {
                kind.refuse("there is no channel of this type", Some(TYPES));
            }
            None
        }
    };
    let topics = table.get("topics").map(|value| {
        let items = value.items("a list of topics");
        let topic = |item: &Value<'_, '_>| {
            item.read(|text| {
                let is_known = NoticeTopic::words().contains(&text);
                is_known
                    .then(|| text.to_owned())
                    .ok_or_else(|| format!("the topics are {}", NoticeTopic::words().join(", ")))
            })
        };
        items.iter().filter_map(topic).collect()
    });
    let services = table.get("services").map(|value| service_patterns(&value));
    Some(ChannelConfig {
        target: target?,
        topics,
        services: services.unwrap_or_default(),
    })
}

fn service_patterns(value: &Value<'_, '_>) -> Vec<ServicePattern> {
    let items = value.items("a list of services");
    if items.is_empty() {
        value.refuse(
            "name a service",
            Some("without this key, the channel gets all"),
        );
    }
    items.iter().filter_map(Value::parse).collect()
}

/// The URL of a chat, a topic or a dead man's switch. Everybody who knows it can write there, so it is a secret.
fn secret_url(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<SecretUrl> {
    SecretUrl::new(secret(table, "url", environment)?)
        .map_err(|why| table.refuse(format!("`url`: {why}"), None))
        .ok()
}
