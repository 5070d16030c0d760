//! What a change of services would do, in words, and the question whether to go on.

use std::fmt::Write as _;

use quorate_client::consequences;
use quorate_client::failure::Failure;
use quorate_client::output::{Screen, printable};
use quorate_client::terminal::confirm;
use quorate_proto::v1::{ApplyResult, PreviewServiceResponse, ServiceChange};
use quorate_service_file::difference::SettingChange;

/// Fails unless the person at the terminal agrees. A script has none and needs `--yes`.
pub(super) fn ask(screen: &mut Screen<'_>) -> Result<(), Failure> {
    confirm(
        screen,
        "Go on, also with what is marked with `!`?",
        "what is marked with `!` needs a confirmation",
    )
}

/// Whether a person must read it even among hundreds. A new service that only takes over its records does not count.
pub(super) fn needs_attention(preview: &PreviewServiceResponse) -> bool {
    let is_notable =
        |change: &ServiceChange| change.confirm || change.hint.is_some() || change.unread;
    preview.consequences.is_some() || preview.changes.iter().any(is_notable)
}

/// What a file would change.
pub(super) fn describe(
    preview: &PreviewServiceResponse,
    settings: &[SettingChange],
    warnings: &[String],
) -> String {
    let service = printable(&preview.service);
    let mut follows = preview.consequences.clone().unwrap_or_default();
    let mut text = match preview.result() {
        ApplyResult::Unchanged => format!("{service} would stay as it is\n"),
        result if preview.changes.is_empty() && follows.moves.is_empty() => {
            format!("{service} would be {result}, and DNS would stay as it is\n")
        }
        result => format!("{service} would be {result}\n"),
    };
    for setting in settings {
        let _ = writeln!(text, "~ {}", printable(&setting.to_string()));
    }
    text += &describe_changes(&preview.changes);
    // The only move needs no second line.
    if follows.moves.len() == 1
        && preview
            .changes
            .iter()
            .any(|change| change.subject == "switch")
    {
        follows.moves.clear();
    }
    text += &consequences::describe(&follows);
    if let Some(time) = &preview.failover_time {
        let _ = writeln!(text, "  {}", printable(&time.detail));
    }
    for warning in warnings {
        let _ = writeln!(text, "  warning: {}", printable(warning));
    }
    text
}

/// One change after the other. A `!` marks what needs a confirmation.
pub(super) fn describe_changes(changes: &[ServiceChange]) -> String {
    let mut text = String::new();
    for change in changes {
        let mark = if change.confirm { '!' } else { ' ' };
        let _ = writeln!(text, "{mark} {}", printable(&change.detail));
        if let Some(hint) = &change.hint {
            let _ = writeln!(text, "    hint: {}", printable(hint));
        }
    }
    text
}
