//! Notices arrive although the leader cannot send them, or a channel refuses one. Others' text in them stays text.

use std::io::{BufRead, BufReader};

use crate::common::cluster::{Cluster, Place, SOON, until};
use crate::common::fake_channels::{CHAT, DEAD_MAN, FORBIDDEN_WORD, FakeChannels, PAGER};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn another_node_delivers_what_the_leader_cannot() {
    let fake = FakeChannels::start().await;
    let working = [
        fake.settings("chat", "slack", CHAT),
        fake.settings("pager", "pagerduty", PAGER) + "topics = ['frozen']\n",
        fake.settings("dead-man", "heartbeat", DEAD_MAN),
    ];
    // Node 1 has a wrong URL of the chat, and lacks the other channels. Node 3 has only the dead man's switch.
    let mut cluster = Cluster::start(vec![
        Place::local(fake.settings("chat", "slack", "/nowhere")),
        Place::local(format!("{}[log]\nformat = 'json'\n", working.concat())),
        Place::local(&working[2]),
    ]);
    let mut earlier_calls = 0;
    while cluster.leader() != 1 {
        fake.wait_for(DEAD_MAN, "");
        earlier_calls = fake.texts(DEAD_MAN).len();
        cluster.ctl(&["member", "lead", "1"]);
    }
    until("the dead man's switch is called", SOON, || {
        (fake.texts(DEAD_MAN).len() > earlier_calls).then_some(())
    });

    let reason = "<!channel> \u{202e}olleh";
    cluster.ctl(&["freeze", "--reason", reason]).ok();
    fake.wait_for(CHAT, "&lt;!channel&gt; \u{fffd}olleh");
    fake.wait_for(PAGER, "<!channel> \u{fffd}olleh");
    let events = BufReader::new(cluster.node(1).get("/overview", "")).lines();
    let mut events = events.map(Result::unwrap);
    let event = events.find(|line| line.contains("olleh")).unwrap();
    assert!(!event.contains('\u{202e}'), "{event}");
    cluster.ctl(&["unfreeze"]).ok();
    fake.wait_for(CHAT, "Automatic switches are allowed again");

    cluster.ctl(&["freeze", "--reason", FORBIDDEN_WORD]).ok();
    fake.wait_for(CHAT, "an alert `frozen` began");
    fake.wait_for(PAGER, "trigger [e2e] ℹ an alert `frozen` began");

    for (node, expected) in [(1, "\u{fffd}backwards"), (2, "\\u202ebackwards")] {
        until("the log has the answer as text", SOON, || {
            cluster.node(node).log().contains(expected).then_some(())
        });
    }

    cluster.node(1).kill();
    cluster.leader();
    let tested = cluster.ctl(&["notify", "test"]);
    assert_eq!(tested.exit, 5, "node 1 is silent: {}", tested.json);
    fake.wait_for(PAGER, "trigger [e2e] ✔ A test message from node 2");
    fake.wait_for(PAGER, "resolve [e2e] ✔ A test message from node 2");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn a_failing_channel_is_reported_on_the_others() {
    let fake = FakeChannels::start().await;
    fake.take_down(CHAT);
    let chat = fake.settings("chat", "slack", CHAT);
    let pager = fake.settings("pager", "pagerduty", PAGER);
    let cluster = Cluster::single(Place::local(format!("{chat}{pager}topics = ['frozen']\n")));
    cluster.ctl(&["freeze", "--reason", "a move"]).ok();
    fake.wait_for(PAGER, "a move");

    fake.wait_for(
        PAGER,
        "trigger [e2e] ⚠ No node can send to the channel `chat`",
    );
    cluster.ctl(&["unfreeze"]).ok();
    fake.wait_for(
        PAGER,
        "resolve [e2e] ✔ Automatic switches are allowed again",
    );

    fake.bring_up(CHAT);
    fake.wait_for(CHAT, "a move");
    fake.wait_for(PAGER, "resolve [e2e] ✔ The channel `chat`");
    let log = cluster.nodes[0].log();
    assert!(!log.contains("a-secret-of-the-url"), "{log}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "tier: changed"]
async fn the_heartbeat_stops_while_the_only_chat_is_gone() {
    let fake = FakeChannels::start().await;
    fake.remove(CHAT);
    let chat = fake.settings("chat", "slack", CHAT) + "topics = ['frozen']\n";
    let cluster = Cluster::single(Place::local(
        chat + &fake.settings("dead-man", "heartbeat", DEAD_MAN),
    ));
    until("the status names the chat", SOON * 4, || {
        let status = cluster.ctl(&["status"]).json.to_string();
        status.contains("the channel `chat`").then_some(())
    });
    until("the heartbeat stops", SOON * 8, || {
        cluster.nodes[0]
            .log()
            .contains("the heartbeat stops")
            .then_some(())
    });
    let calls = fake.texts(DEAD_MAN).len();
    assert!((1..=2).contains(&calls), "{calls}");

    fake.bring_up(CHAT);
    until("the heartbeat goes on", SOON * 3, || {
        (fake.texts(DEAD_MAN).len() > calls).then_some(())
    });
    // People hear of the channel's trouble, and nothing of its checks.
    let texts = fake.texts(CHAT);
    assert!(texts.iter().all(|it| it.contains("`chat`")), "{texts:?}");
}
