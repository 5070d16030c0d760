//! How the entries of the log change the notices.

use quorate_rules::{Action, NoticeChange, Response, Shared, Stamp, State, Switch, Topic};

use crate::notices::book::{Grouping, Notices, Route, Words};

/// `None` if the action is not about notices. Any other would copy them, because they are shared.
pub(crate) fn apply_to_notices(
    notices: &mut Shared<Notices>,
    rules: &State,
    stamp: Stamp,
    action: &Action,
) -> Option<Response> {
    let has_changed = match action {
        Action::NoticeBegins { topic, text } => {
            notices.begin(stamp, topic, Words::new(text, None), None, None)
        }
        Action::NoticeEnds { topic, text } => {
            notices.end(stamp, topic, Words::new(text, None), None)
        }
        Action::Notices(changes) => change_notices(notices, rules, stamp, changes),
        Action::NoticesDelivered { channel, up_to } => {
            notices.deliver(channel, *up_to);
            true
        }
        _ => return None,
    };
    Some(Response::done_if(has_changed))
}

fn change_notices(
    notices: &mut Notices,
    rules: &State,
    stamp: Stamp,
    changes: &[NoticeChange],
) -> bool {
    let version = rules.version().number;
    if version.has_keyed_notices() {
        notices.use_keys();
    }
    if version.shares_pager_keys() {
        notices.share_pager_keys(rules.incarnation());
    }
    let route = |topic| switch_of(rules, topic).map(Route::of);
    let mut has_changed = false;
    for change in changes {
        has_changed |= match change {
            NoticeChange::Begins {
                topic,
                text,
                group,
                channels,
                brief,
            } => {
                let grouping = group.as_ref().map(|kind| Grouping {
                    kind,
                    channels,
                    version,
                });
                let words = Words::new(text, brief.as_deref());
                notices.begin(stamp, topic, words, grouping, route(topic))
            }
            NoticeChange::Ends { topic, text, brief } => notices.end(
                stamp,
                topic,
                Words::new(text, brief.as_deref()),
                route(topic),
            ),
            NoticeChange::Summary {
                group,
                occasion,
                text,
                brief,
            } => {
                let words = Words::new(text, brief.as_deref());
                notices.summarise(stamp, *group, *occasion, words, version)
            }
            NoticeChange::Swept { channel } => notices.note_swept(channel),
        };
    }
    has_changed
}

/// The switch that a notice is about.
pub(crate) fn switch_of<'s>(rules: &'s State, topic: &Topic) -> Option<&'s Switch> {
    let Topic::Switch { service, epoch } = topic.plain() else {
        return None;
    };
    let mut switches = rules.services().get(service)?.switches();
    switches.find(|switch| switch.epoch == *epoch)
}
