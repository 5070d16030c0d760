//! Each type of channel has its own fields for an alert's title, link and priority. Programs get the long text.

use std::sync::{Arc, Mutex};

use quorate::notify::Message;
use quorate::rules::{Brief, Priority};
use serde_json::json;

use super::{channels, message};
use crate::common::fake_channels::title_of_ntfy;
use crate::common::fake_http::{Call, FakeHttp, Reply};

const TITLE: &str = "[prod] ⚠ Region west is down: app is moving to east";
const LINES: &str = "Users of app get errors.\nNothing to do now.";
pub const LINK: &str = "https://rome.example.com/#service=app";

const SLACK: &str = "type = 'slack'\nurl_env = 'URL'";
const NTFY: &str = "type = 'ntfy'\nurl_env = 'URL'";
const PAGERDUTY: &str = "type = 'pagerduty'\nrouting_key_env = 'KEY'\nbase_url = 'ADDRESS'";
const WEBHOOK: &str = "type = 'webhook'\nsecret_env = 'KEY'\nurl = 'ADDRESS'";

pub fn alert(priority: Priority) -> Message {
    let title = "Region west is down: app is moving to east".to_owned();
    let alert = Message {
        brief: Some(Brief::new(
            title,
            LINES.lines().map(str::to_owned),
            priority,
        )),
        ..message(false)
    };
    alert.linked_to(Some("https://rome.example.com"))
}

/// The only call with which a channel of this cluster sends the messages.
async fn call_of(cluster: &str, settings: &str, messages: &[Message]) -> Call {
    let calls = Arc::new(Mutex::new(vec![]));
    let shared = calls.clone();
    let fake = FakeHttp::start(move |call| {
        shared.lock().unwrap().push(call.clone());
        Reply::json(200, &json!({}))
    })
    .await;
    let url = format!("http://{}", fake.address);
    let settings = format!("[notify.it]\n{}\n", settings.replace("ADDRESS", &url));
    let channel = channels(&settings, &url).remove(0);
    channel
        .send(&cluster.parse().unwrap(), messages)
        .await
        .unwrap();

    let mut calls = calls.lock().unwrap();
    assert_eq!(calls.len(), 1);
    calls.remove(0)
}

async fn call(settings: &str, message: Message) -> Call {
    call_of("prod", settings, &[message]).await
}

#[tokio::test]
async fn slack_gets_a_header_and_a_link_in_the_colour_of_the_most_urgent_alert() {
    let plain = |text| json!({ "type": "plain_text", "text": text, "emoji": false });
    assert_eq!(
        call(SLACK, alert(Priority::Watch)).await.json(),
        json!({
            "text": format!("{TITLE}\n{LINES}"),
            "blocks": [
                { "type": "header", "text": plain(TITLE) },
                { "type": "section", "text": plain(LINES) },
            ],
            "attachments": [
                { "color": "#bf7600", "title": "Open the status page", "title_link": LINK, "fallback": TITLE },
            ],
        })
    );

    let both = [alert(Priority::Good), alert(Priority::Act)];
    let post = call_of("prod", SLACK, &both).await.json();
    assert_eq!(post["blocks"].as_array().unwrap().len(), 4);
    assert_eq!(post["attachments"][0]["color"], "#cf222e");
}

#[tokio::test]
async fn no_field_of_slack_has_a_mention_or_a_foreign_link() {
    let words = "<!here> @all [x](https://a.test)".to_owned();
    let hostile = Message {
        brief: Some(Brief::new(words.clone(), [words], Priority::Act)),
        ..alert(Priority::Act)
    };
    let post = call(SLACK, hostile).await.json().to_string();
    assert_eq!(post.matches("&lt;!here&gt; ＠all").count(), 5, "{post}");
    for markup in ["<!", "@", "](", "https://a.test"] {
        assert!(!post.contains(markup), "{post}");
    }
}

#[tokio::test]
async fn ntfy_rings_for_long_only_if_users_suffer_or_a_person_must_act() {
    let first = call(NTFY, alert(Priority::Act)).await;
    assert_eq!(title_of_ntfy(&first).unwrap(), TITLE);
    assert_eq!(first.header("click"), LINK);
    assert_eq!(first.body, LINES.as_bytes());

    for (priority, word) in [
        (Priority::Act, "urgent"),
        (Priority::Watch, "high"),
        (Priority::Later, "default"),
        (Priority::Good, "default"),
        (Priority::Info, "low"),
    ] {
        let call = call(NTFY, alert(priority)).await;
        assert_eq!(call.header("priority"), word, "{priority:?}");
    }
}

#[tokio::test]
async fn pagerduty_gets_the_title_as_summary_and_the_rest_as_details() {
    let of_finding = Message {
        finding: Some("app/region-down/west".into()),
        ..alert(Priority::Act)
    };
    let event = call(PAGERDUTY, of_finding).await.json();
    assert_eq!(
        event["payload"],
        json!({
            "summary": TITLE,
            "source": "quorate prod",
            "severity": "critical",
            "component": "app",
            "class": "region-down",
            "custom_details": { "alert": LINES, "finding": "app/region-down/west", "text": "app: region west is down" },
        })
    );
    assert_eq!(
        event["links"],
        json!([{ "href": LINK, "text": "Open the status page" }])
    );

    for (priority, severity) in [(Priority::Later, "warning"), (Priority::Act, "critical")] {
        let switch = Message {
            topic: "switch",
            ..alert(priority)
        };
        let event = call(PAGERDUTY, switch).await.json();
        assert_eq!(event["payload"]["severity"], severity);
    }
}

#[tokio::test]
async fn without_a_page_no_channel_gets_an_empty_link() {
    let unlinked = || alert(Priority::Act).linked_to(None);
    assert_eq!(
        call(SLACK, unlinked()).await.json().get("attachments"),
        None
    );
    assert_eq!(call(PAGERDUTY, unlinked()).await.json().get("links"), None);
    assert!(!call(NTFY, unlinked()).await.headers.contains_key("click"));
}

#[tokio::test]
async fn a_long_name_of_the_cluster_gives_way_to_the_title() {
    let title = "é".repeat(68);
    let longest = Message {
        brief: Some(Brief::new(title.clone(), [], Priority::Act)),
        ..message(false)
    };
    let sent = call_of("production-of-the-shop", NTFY, &[longest]).await;
    let shown = title_of_ntfy(&sent).unwrap();
    assert_eq!(shown, format!("[produc…] ⚠ {title}"));
    assert_eq!(shown.chars().count(), 80);
}

#[tokio::test]
async fn a_webhook_gets_the_same_keys_and_the_long_text() {
    assert_eq!(
        call(WEBHOOK, alert(Priority::Act)).await.json(),
        json!({
            "cluster": "prod",
            "notice": {
                "key": "prod-0-7",
                "subject": "prod-0-7",
                "is_over": false,
                "topic": "region-down",
                "service": "app",
                "text": "app: region west is down",
                "at_ms": 1,
                "from": null,
                "to": null,
                "regions": null,
                "epoch": null,
                "finding": null,
                "is_planned": false,
            },
        })
    );
}
