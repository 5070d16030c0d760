//! The fences that a service or a whole cluster leaves in DNS: names them, and has the leader delete them.

use std::collections::BTreeMap;

use crate::connect::{Admin, Session};
use crate::failure::{Exit, Failure};
use crate::output::{Screen, printable};
use quorate_proto::v1::{self, Fence, FenceStatus};
use quorate_rules::{FENCE_ABSENCE, human_duration};

/// After so many fences, a person sees how far the deletion is.
const PROGRESS_STEP: usize = 100;

/// Deletes the fences of one service, or of all. Fails if one stays that Quorate should have been able to delete.
pub async fn delete(
    service: Option<&str>,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<Vec<Fence>, Failure> {
    let request = v1::DeleteFencesRequest {
        service: service.unwrap_or_default().to_owned(),
    };
    screen.progress("deleting the markers")?;
    let mut messages = session.stream(request, Admin::delete_fences).await
        .map_err(|failure| failure.hint("nothing was removed; without --delete-fences, the command goes on and leaves the markers"))?;
    let mut fences = vec![];
    loop {
        match messages.message().await {
            Ok(Some(message)) => fences.extend(message.fence),
            Ok(None) => break,
            Err(status) => {
                let why = Failure::from_status(&status).message;
                return Err(unfinished(Exit::OutcomeUnknown, &why));
            }
        }
        if fences.len() % PROGRESS_STEP == 0 {
            screen.progress(&format!("{} so far", count(fences.len())))?;
        }
    }

    let failed: Vec<_> = with_status(&fences, FenceStatus::Failed).collect();
    if let [first, others @ ..] = failed.as_slice() {
        let mut why = format!("{} at {}: {}", first.place, first.provider, first.why());
        if !others.is_empty() {
            why += &format!(", and {} more", others.len());
        }
        return Err(unfinished(Exit::Unexpected, &why));
    }
    Ok(fences)
}

fn unfinished(exit: Exit, why: &str) -> Failure {
    let message = format!(
        "not every marker was deleted, so nothing else was removed: {why}. Failover goes on, and the deleted markers return after {}",
        human_duration(FENCE_ABSENCE)
    );
    Failure::new(exit, message)
        .hint("run the same command again; without --delete-fences, it leaves the others")
}

pub fn with_status(fences: &[Fence], status: FenceStatus) -> impl Iterator<Item = &Fence> {
    fences.iter().filter(move |fence| fence.status() == status)
}

pub fn count(fences: usize) -> String {
    format!("{fences} marker{}", if fences == 1 { "" } else { "s" })
}

/// A line for each fence, below one for each provider and reason.
pub fn list<'f>(fences: impl Iterator<Item = &'f Fence>) -> String {
    let mut groups: BTreeMap<_, Vec<&str>> = BTreeMap::new();
    for fence in fences {
        groups
            .entry((&fence.why, &fence.provider))
            .or_default()
            .push(&fence.place);
    }
    let mut text = String::new();
    for ((why, provider), places) in groups {
        let why = why.as_ref().map(|why| format!(" ({})", printable(why)));
        text += &format!("  at {provider}{}:\n", why.unwrap_or_default());
        text.extend(
            places
                .iter()
                .map(|place| format!("    {}\n", printable(place))),
        );
    }
    text
}

/// What a command has deleted, and what it leaves to a person.
pub fn describe_result(fences: &[Fence]) -> String {
    let deleted = with_status(fences, FenceStatus::Deleted).count();
    let mut text = String::new();
    if deleted > 0 {
        text += &format!("Deleted in DNS: {}.\n", count(deleted));
    }
    if deleted < fences.len() {
        let left = fences
            .iter()
            .filter(|fence| fence.status() != FenceStatus::Deleted);
        text += &format!(
            "Left for you to delete: {}.\n{}",
            count(fences.len() - deleted),
            list(left)
        );
    }
    text
}
