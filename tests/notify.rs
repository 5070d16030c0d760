//! What each type of channel sends, and what it says when that fails.

mod alerts;
mod apprise;
mod email;
mod mail_servers;
mod recipes;

use std::os::unix::fs::PermissionsExt;
use std::sync::{Arc, Mutex};

use quorate::config;
use quorate::notify::{Channel, Message, Progress};
use quorate::rules::{Occasion, Priority, Topic};
use quorate::telling::{Audience, Notice, Summary};
use serde_json::json;

use crate::common::fake_channels::{CHAT, FakeChannels, PAGER, PHONE, title_of_ntfy};
use crate::common::fake_http::{Call, FakeHttp, Fault, Reply};

const NODE: &str = "[node]\ncluster = 'prod'\nid = 1\nsite = 'rome'\ndata = '/d'\nlisten = '127.0.0.1:7700'\n\
                    [tls]\nca = '/a'\ncertificate = '/b'\nkey = '/c'\n";

fn channels(text: &str, url: &str) -> Vec<Channel> {
    let environment = |name: &str| match name {
        "URL" => Some(url.to_owned()),
        "KEY" => Some("0123456789abcdef".to_owned()),
        _ => None,
    };
    config::parse(&format!("{NODE}{text}"), &environment)
        .expect("a correct configuration")
        .0
        .channels
}

fn message(is_over: bool) -> Message {
    Message {
        key: format!("prod-0-{}", if is_over { 9 } else { 7 }),
        subject: "prod-0-7".into(),
        is_over,
        topic: "region-down",
        service: Some("app".into()),
        text: "app: region west is down".into(),
        at_ms: 1,
        ..Message::default()
    }
}

#[tokio::test]
async fn each_type_says_it_as_its_receiver_expects() {
    let calls = Arc::new(Mutex::new(Vec::<Call>::new()));
    let shared = calls.clone();
    let fake = FakeHttp::start(move |call| {
        shared.lock().unwrap().push(call.clone());
        Reply::json(200, &json!({}))
    })
    .await;
    let url = format!("http://{}/hook", fake.address);
    let text = format!(
        "[notify.chat]\ntype = 'slack'\nurl_env = 'URL'\n\
         [notify.pager]\ntype = 'pagerduty'\nrouting_key_env = 'KEY'\nbase_url = 'http://{0}'\n\
         [notify.phone]\ntype = 'ntfy'\nurl_env = 'URL'\ntoken_env = 'KEY'\n\
         [notify.dead-man]\ntype = 'heartbeat'\nurl_env = 'URL'\n",
        fake.address
    );
    let cluster = "prod".parse().unwrap();
    for channel in channels(&text, &url) {
        let messages = [message(false), message(true)];
        channel
            .send(&cluster, &messages[..channel.batch_size().min(2)])
            .await
            .unwrap();
        let call = calls.lock().unwrap().pop().unwrap();
        let title = "[prod] ⚠ app: region west is down";
        match channel.name.as_str() {
            "chat" => assert_eq!(
                call.json()["text"],
                format!("{title}\n[prod] ✔ app: region west is down")
            ),
            "pager" => {
                let event = call.json();
                assert_eq!(
                    (&*call.path, &event["event_action"]),
                    ("/v2/enqueue", &json!("trigger"))
                );
                assert_eq!(
                    (&event["dedup_key"], &event["routing_key"]),
                    (&json!("prod-0-7"), &json!("0123456789abcdef"))
                );
                assert_eq!(event["payload"]["summary"], title);
                channel.send(&cluster, &messages[1..]).await.unwrap();
                let resolved = calls.lock().unwrap().pop().unwrap().json();
                assert_eq!(
                    (&resolved["event_action"], &resolved["dedup_key"]),
                    (&json!("resolve"), &json!("prod-0-7"))
                );
            }
            "phone" => {
                assert_eq!(String::from_utf8(call.body.clone()).unwrap(), title);
                assert_eq!(
                    (title_of_ntfy(&call).as_deref(), call.header("priority")),
                    (Some(title), "high")
                );
                assert_eq!(call.header("authorization"), "Bearer 0123456789abcdef");
            }
            "dead-man" => assert_eq!((&*call.method, &*call.path), ("GET", "/hook")),
            other => panic!("{other}"),
        }
        fake.fail_next(
            "*",
            "/",
            Fault::Refuse(Reply::json(403, &json!({ "message": "no such topic" }))),
        );
        let refused = channel.send(&cluster, &messages[..1]).await.unwrap_err();
        assert_eq!(
            refused.to_string(),
            "it answered 403: {\"message\":\"no such topic\"}",
            "{}",
            channel.name
        );
    }
}

#[tokio::test]
async fn long_texts_arrive_within_each_limit() {
    let fake = FakeChannels::start().await;
    let long = Message {
        text: format!("{} the end", "é<".repeat(1_000)),
        ..message(false)
    };
    let cluster = "prod".parse().unwrap();
    for (kind, path) in [("slack", CHAT), ("ntfy", PHONE), ("pagerduty", PAGER)] {
        let channel = channels(&fake.settings("it", kind, path), "").remove(0);
        let batch = vec![long.clone(); channel.batch_size().min(2)];

        channel.send(&cluster, &batch).await.unwrap();

        let taken = fake.texts(path).concat();
        let whole = taken.replace("&lt;", "<").matches(&long.text).count();
        assert_eq!(whole, batch.len(), "{kind}: {taken}");
    }
}

#[tokio::test]
async fn a_chat_gets_no_mention_and_no_link() {
    let fake = FakeChannels::start().await;
    let chat = channels(&fake.settings("chat", "slack", CHAT), "").remove(0);
    let hostile = Message {
        text: "a -> b: <!here> &lt; @everyone [mend](https://a.test) \u{2066}x\n✔ fine".into(),
        ..message(false)
    };

    chat.send(&"prod".parse().unwrap(), &[hostile])
        .await
        .unwrap();

    assert_eq!(
        fake.texts(CHAT),
        [
            "[prod] ⚠ a -> b: &lt;!here&gt; &amp;lt; ＠everyone [mend] (https[:]//a.test) \u{fffd}x\u{fffd}✔ fine"
        ]
    );
}

#[tokio::test]
async fn a_message_is_given_up_only_if_the_channel_takes_another() {
    let endpoint = FakeHttp::start(|call| {
        let is_known = call.json()["notice"]["topic"] == "test";
        Reply::json(if is_known { 200 } else { 400 }, &json!({}))
    })
    .await;
    let settings = format!(
        "[notify.own]\ntype = 'webhook'\nurl = 'http://{}/'\nsecret_env = 'KEY'\n",
        endpoint.address
    );
    let channel = channels(&settings, "").remove(0);
    let cluster = "prod".parse().unwrap();
    let queue = [message(false), message(true)];

    let progress = channel.send_next(&cluster, &queue).await;
    assert_eq!(
        progress,
        Ok(Progress::Refused("it answered 400: {}".into()))
    );

    // A wrong key gets the same answer, for every message.
    for _ in 0..3 {
        endpoint.fail_next("*", "/", Fault::Refuse(Reply::json(400, &json!({}))));
    }
    channel.send_next(&cluster, &queue).await.unwrap_err();

    // An outage says nothing about the message, so there is no second call.
    endpoint.take_log();
    endpoint.fail_next("*", "/", Fault::Refuse(Reply::json(503, &json!({}))));
    channel.send_next(&cluster, &queue).await.unwrap_err();
    assert_eq!(endpoint.take_log().len(), 1);
}

#[tokio::test]
async fn a_program_gets_the_text() {
    let dir = tempfile::tempdir_in("/root")
        .or_else(|_| tempfile::tempdir())
        .unwrap();
    let (program, out) = (dir.path().join("tell"), dir.path().join("out"));
    std::fs::write(
        &program,
        "#!/bin/sh\ncat > \"$1\"\n[ -z \"$2\" ] || { echo no phone >&2; exit 3; }\n",
    )
    .unwrap();
    std::fs::set_permissions(&program, PermissionsExt::from_mode(0o755)).unwrap();
    let config = |more: &str| {
        let arguments = format!("['{}'{more}]", out.display());
        format!(
            "[notify.program]\ntype = 'exec'\nprogram = '{}'\narguments = {arguments}\n",
            program.display()
        )
    };
    let cluster = "prod".parse().unwrap();
    channels(&config(""), "")[0]
        .send(&cluster, &[message(false)])
        .await
        .unwrap();
    assert_eq!(
        std::fs::read_to_string(&out).unwrap(),
        "[prod] ⚠ app: region west is down\n"
    );
    let alert = alerts::alert(Priority::Watch);
    channels(&config(""), "")[0]
        .send(&cluster, &[alert])
        .await
        .unwrap();
    assert_eq!(
        std::fs::read_to_string(&out).unwrap(),
        "[prod] ⚠ Region west is down: app is moving to east\nUsers of app get errors.\nNothing to do now.\n\
         https://rome.example.com/#service=app\nDetails: app: region west is down\n"
    );
    let failed = channels(&config(", 'fail'"), "")[0]
        .send(&cluster, &[message(false)])
        .await
        .unwrap_err()
        .to_string();
    assert!(failed.ends_with("tell ended with 3: no phone"), "{failed}");
}

#[test]
fn mistakes_in_the_configuration_are_explained_without_the_url() {
    let problems = |text: &str| {
        let environment =
            |name: &str| (name == "URL").then(|| "http://chat.example.com/secret".to_owned());
        config::parse(&format!("{NODE}{text}"), &environment)
            .unwrap_err()
            .to_string()
    };
    let clear = problems("[notify.chat]\ntype = 'slack'\nurl_env = 'URL'\n");
    assert!(
        clear.contains("use https") && !clear.contains("secret"),
        "{clear}"
    );
    assert!(
        problems("[notify.chat]\ntype = 'icq'\n")
            .contains("the types are slack, pagerduty, ntfy, email, webhook")
    );
    let topic =
        problems("[notify.chat]\ntype = 'exec'\nprogram = '/bin/true'\ntopics = ['down']\n");
    assert!(
        topic.contains("the topics are region-down, switch"),
        "{topic}"
    );
    for (services, cause) in [
        ("[]", "name a service"),
        ("['Shop']", "no service can have this name"),
        ("'shop'", "put it in brackets"),
    ] {
        let file =
            format!("[notify.chat]\ntype = 'exec'\nprogram = '/bin/true'\nservices = {services}\n");
        assert!(problems(&file).contains(cause), "{}", problems(&file));
    }
}

#[test]
fn a_channel_of_some_services_gets_each_of_their_notices_once() {
    let file = "[notify.own]\ntype = 'slack'\nurl_env = 'URL'\nservices = ['shop*']\n";
    let channel = &channels(file, "http://127.0.0.1:1/")[0];
    let gets = |notice: &Notice| channel.message("prod-0", notice).is_some();
    let common = summary(Occasion::News, &["stuck"], &[]);
    let notice = |topic, audience, summarised_for: &[&str]| Notice {
        topic,
        audience,
        summarised_for: summarised_for.iter().map(ToString::to_string).collect(),
        ..common.clone()
    };
    let stuck = |name: &str| Topic::Stuck(name.parse().unwrap());
    assert!(gets(&notice(stuck("shop"), Audience::All, &[])));
    assert!(!gets(&notice(stuck("blog"), Audience::All, &[])));
    assert!(gets(&notice(Topic::Node(2), Audience::All, &[])));

    // Its own summary stands for a grouped notice, if the leader has begun one.
    assert!(!gets(&common));
    assert!(!gets(&notice(stuck("shop"), Audience::Programs, &["own"])));
    assert!(gets(&notice(stuck("shop"), Audience::Programs, &["other"])));
    assert!(!gets(&notice(stuck("blog"), Audience::Programs, &[])));
}

fn summary(occasion: Occasion, topics: &[&str], earlier: &[&str]) -> Notice {
    let words = |words: &[&str]| words.iter().map(ToString::to_string).collect();
    Notice {
        index: 9,
        topic: Topic::Frozen(None),
        ends: (occasion == Occasion::End).then_some(7),
        text: "many services".into(),
        wall: 1,
        audience: Audience::People(Box::new(Summary {
            group: 7,
            occasion,
            topics: words(topics),
            earlier_topics: words(earlier),
            is_routine: occasion == Occasion::Progress,
            channel: None,
        })),
        route: None,
        key: None,
        repeats: None,
        summarised_for: vec![],
        brief: None,
    }
}

#[test]
fn a_summary_reaches_each_channel_that_wants_one_of_its_notices() {
    let outage = ["region-down", "switch"];
    let summaries = [
        summary(Occasion::News, &outage, &[]),
        summary(Occasion::Progress, &["switch"], &outage),
        summary(Occasion::Consequence, &["not-protected"], &outage),
        summary(Occasion::News, &["blocked", "stuck"], &[]),
    ];
    let pager = "type = 'pagerduty'\nrouting_key_env = 'KEY'\nbase_url = 'http://127.0.0.1:1'";
    let chat = "type = 'slack'\nurl_env = 'URL'";
    let webhook = "type = 'webhook'\nurl = 'http://127.0.0.1:1'\nsecret_env = 'KEY'";
    for (kind, filter, expected) in [
        (chat, "", ["region-down", "region-down", "", "stuck"]),
        (pager, "", ["region-down", "", "", "stuck"]),
        (pager, "topics = ['switch']", ["switch", "switch", "", ""]),
        (pager, "topics = ['blocked']", ["", "", "", "blocked"]),
        (
            chat,
            "topics = ['not-protected']",
            ["", "", "not-protected", ""],
        ),
        (webhook, "", [""; 4]),
    ] {
        let channel = &channels(
            &format!("[notify.it]\n{kind}\n{filter}\n"),
            "http://127.0.0.1:1/",
        )[0];
        let topic = |notice| channel.message("prod-0", notice).map_or("", |it| it.topic);
        assert_eq!(summaries.each_ref().map(topic), expected, "{kind} {filter}");
    }
}

#[tokio::test]
async fn a_pager_rings_for_what_was_over_before_its_first_summary() {
    let fake = FakeChannels::start().await;
    let pager = &channels(&fake.settings("pager", "pagerduty", PAGER), "")[0];
    let end = pager.message("prod-0", &summary(Occasion::End, &["stuck"], &[]));
    pager
        .send(&"prod".parse().unwrap(), &[end.unwrap()])
        .await
        .unwrap();
    assert_eq!(
        fake.texts(PAGER),
        [
            "trigger [prod] ℹ many services",
            "resolve [prod] ✔ many services"
        ]
    );
}

#[test]
fn a_channel_for_stuck_switches_also_hears_of_a_database_without_writes() {
    for (topic, hears) in [("stuck", true), ("no-writes", true), ("drift", false)] {
        let file = format!("[notify.it]\ntype = 'slack'\nurl_env = 'URL'\ntopics = ['{topic}']\n");
        let channel = &channels(&file, "http://127.0.0.1:1/")[0];
        let alarm = Topic::NoWrites("app".parse().unwrap());
        assert_eq!(channel.wants(&alarm), hears, "{topic}");
    }
}

#[test]
fn a_channel_for_blocked_failovers_also_hears_of_an_overload() {
    for (topic, hears) in [("blocked", true), ("overload", true), ("stuck", false)] {
        let file = format!("[notify.it]\ntype = 'slack'\nurl_env = 'URL'\ntopics = ['{topic}']\n");
        let channel = &channels(&file, "http://127.0.0.1:1/")[0];
        assert_eq!(
            channel.wants(&Topic::Overload("app".parse().unwrap())),
            hears,
            "{topic}"
        );
    }
}
