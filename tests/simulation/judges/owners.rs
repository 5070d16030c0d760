//! With `owner=app`, a second pager has `services = ["app"]`. It rings for that service, and for no other.

use super::court::Court;
use super::notices::{SUMMARY_DELAY, time_for_lost};
use super::scene::Scene;
use crate::simulation::script::App;

/// A summary gathers notices for 10 s, and that of an alarm may wait 30 s for the one before it.
const PAGE_DELAY: u64 = 45_000;
const PAGING_TOPICS: [&str; 3] = ["region-down", "blocked", "stuck"];

#[derive(Default)]
pub struct Owners {
    /// How many of the owner's pages are judged.
    judged: usize,
}

impl Owners {
    pub fn look(&mut self, scene: &Scene<'_>, court: &mut Court) {
        let Some(own) = scene.world.cluster.value::<App>("owner") else {
            return;
        };
        let (common, owner) = (&scene.world.inbox, &scene.world.owner_inbox);

        for page in super::new_in(&owner.all, &mut self.judged) {
            let words = page.text.split([' ', ',', ':', ';', '"', '`']);
            let mut named = words.flat_map(str::parse::<App>).chain(page.app);
            court.require("notices/owner-only", named.all(|app| app == own), || {
                format!("the owner of {own} is paged with: {}", page.text)
            });
        }

        let trouble = common.open().find(|notice| {
            let pages = PAGING_TOPICS.contains(&notice.topic.as_str()) && !notice.is_planned;
            pages && !notice.is_page && notice.app == Some(own)
        });
        // After a restore, the webhook keeps what the backup lacks.
        let trouble = trouble.filter(|notice| Some(notice.at) > scene.world.restored_at);
        if let Some(notice) = trouble
            && owner.open().next().is_none()
        {
            let limit = scene.time_to_log().map(|time| time + PAGE_DELAY);
            court.owe("notices/owner-paged", &notice.subject, limit, || {
                format!("the owner's pager is silent: {}", notice.text)
            });
        }

        let is_calm = common
            .open()
            .all(|notice| !notice.is_page && notice.app != Some(own));
        for page in owner.open().filter(|_| is_calm) {
            let limit = scene.time_to_log().map(|time| time + SUMMARY_DELAY);
            let limit = limit.and_then(|time| Ok(time + time_for_lost(scene, page)?));
            court.owe("notices/owner-ends", &page.subject, limit, || {
                format!("only the owner's pager still has: {}", page.text)
            });
        }
    }
}
