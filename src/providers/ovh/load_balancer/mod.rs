//! OVH's IP load balancers. Records have the type POOL, and their values are the servers of a farm that get traffic.
//! Grade C.
//!
//! Edits are staged, and `refresh` starts a task that publishes them. A write goes
//!
//! ```text
//! no task running ─▶ read ── as expected? ──▶ nothing staged by others? ──▶ note in the name ─▶ read back ─▶ new servers on ─▶
//!                      │ no                     │ something
//!                      ▼                        ▼
//!                    Stale                   refused
//!
//! ─▶ old servers off ─▶ read back ─▶ refresh ─▶ its task is done ─▶ fence instead of the note ─▶ read back ─▶ refresh
//! ```
//!
//! * One refresh moves all traffic: each instance of the load balancer loads the whole new configuration at once. But
//!   somebody else may publish in between. So new servers are switched on before old ones are switched off, and the
//!   farm always has a server, whatever part is published (invariant 5).
//! * The fence is in the farm's name (see [`farm_name`]), after people's own name.
//! * Before the first edit of a server, the farm's name gets a note with the planned changes. A writer that finds the
//!   note knows that nobody else had staged anything when it was written, and can complete the switch. Until then the
//!   farm reads as the result of the switch, under the old fence. So a writer that is lost at any step only costs time.
//! * `refresh` publishes everything that anybody has staged at the load balancer, for every farm. Unlike DNS zones,
//!   load balancers report how much that is (`pendingChanges`). If others have staged something, nothing is written.
//!   What others stage during a write, which takes seconds, is published with it: OVH has no partial refresh.
//! * The steps of a rollout set the servers' weights, which add up to 100. Otherwise people choose them.
//! * Two farms of one load balancer are written one after the other.
//!
//! If the refresh of the fence alone is lost, its edit stays staged until the next write. That write recognises it: it
//! is the only change, and no task has published anything since the task in the name.

pub(crate) mod farm;
pub(crate) mod farm_name;
mod permissions;

use std::{sync::Arc, time::Duration};

use futures::future::{join, try_join_all};
use reqwest::Method;
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use tokio::sync::{Mutex, OwnedMutexGuard};
use tokio::time::Instant;

use super::{Ovh, after_publication, client::CallError, interim_fence};
use crate::http::CallKind;
use crate::{ConditionalWrite, FenceReading, ProviderError, Reading, Receipt, Result};
use farm::{Farm, FarmDetails, FarmPath, PendingChanges, Server, Task, TaskStatus};
use farm_name::{FarmName, FenceNote, Ids, StartedSwitch, Weights};
pub(super) use permissions::{calls, iam_actions};
use quorate_base::dns::backoff::Backoff;
use quorate_rules::{
    ClusterId, DomainName, Epoch, FencingToken, Record, RecordValue, Sabotage, excerpt,
};

/// The most servers that are read: more than any farm that fails over has.
const SERVERS_LIMIT: usize = 100;
/// How long to wait for a deployment. OVH's own Terraform provider waits ten minutes. The next attempt continues with a
/// task that takes longer than this.
pub(super) const DEPLOY_WITHIN: Duration = Duration::from_mins(2);
/// The first and the longest pause between two questions for a task's status.
const FIRST_PAUSE: Duration = Duration::from_millis(250);
const LONGEST_PAUSE: Duration = Duration::from_secs(4);

/// Refuses a record that names no farm.
pub(super) fn check(record: &Record) -> Result<(), String> {
    FarmPath::parse(record)
        .map(drop)
        .map_err(|error| error.to_string())
}

/// Everything that a write needs before its first edit.
struct PreparedWrite {
    place: FarmPath,
    before: Farm,
    /// The servers that will get traffic.
    wanted: Ids,
    /// Their weights, if a rollout divides the traffic.
    weights: Weights,
    /// The newest task that published the load balancer. It has ended.
    latest: Option<Task>,
    /// An earlier attempt of Quorate's has staged something.
    staged: bool,
}

impl PreparedWrite {
    /// The servers to switch on, and those to switch off.
    fn server_changes(&self) -> (Ids, Ids) {
        let active = self.before.active_servers();
        (&self.wanted - &active, &active - &self.wanted)
    }

    /// Whether the right servers already get traffic, and that was deployed.
    fn is_deployed(&self) -> bool {
        let deployed = !self.staged
            && self
                .latest
                .as_ref()
                .is_some_and(|task| task.status == TaskStatus::Done);
        self.before.has(&self.wanted, &self.weights)
            && (self.before.name.started_switch().is_none() || deployed)
    }
}

impl Ovh {
    pub(super) async fn read_farm(&self, record: &Record) -> Result<Reading> {
        let place = FarmPath::parse(record)?;
        let farm = self.farm(&place).await?;
        let size = u32::try_from(farm.servers.len()).unwrap_or(u32::MAX);
        self.notes().farm_sizes.insert(record.clone(), size);
        Ok(self.published(record, farm.reading(&place)?))
    }

    pub(super) async fn write_farm(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change
            .check_values(|value| matches!(value, RecordValue::Member(_) | RecordValue::Part(_)))?;
        let _lock = self.lock_balancer(&change.record.zone).await;
        let prepared = self.prepare(change).await?;
        let PreparedWrite {
            place,
            before,
            wanted,
            weights,
            latest,
            ..
        } = &prepared;
        // If this fails, edits were only staged, and traffic still goes to the old servers.
        let deployed = if prepared.is_deployed() {
            None
        } else {
            Some(self.switch_servers(change, &prepared).await?)
        };
        let task = deployed.as_ref().or(latest.as_ref()).map(|task| task.id);
        let name = before.name.with(FenceNote {
            fence: change.fence.clone(),
            started: None,
            parts: weights.clone(),
            task,
        });
        let fence_result = self
            .publish_fence(change, self.write_fence(place, &name, wanted))
            .await?;
        let servers_result = deployed.map_or_else(
            || "no server changed".to_owned(),
            |task| format!("task {} is done", task.id),
        );
        Ok(Receipt(format!(
            "{} switched the {place}: {servers_result}, {fence_result}",
            self.client.endpoint()
        )))
    }

    /// Waits for other writes to the same load balancer.
    async fn lock_balancer(&self, balancer: &DomainName) -> OwnedMutexGuard<()> {
        let lock = {
            let mut locks = self
                .balancer_locks
                .lock()
                .expect("nobody panics with the lock");
            Arc::clone(
                locks
                    .entry(balancer.clone())
                    .or_insert_with(|| Arc::new(Mutex::new(()))),
            )
        };
        lock.lock_owned().await
    }

    /// Reads the farm, and refuses what must not be written, before anything is edited.
    async fn prepare(&self, change: &ConditionalWrite) -> Result<PreparedWrite> {
        let record = &change.record;
        let place = FarmPath::parse(record)?;
        let latest = self.wait_for_running_task(&place).await?;
        let before = self.farm(&place).await?;
        change.require_condition(&self.published(record, before.reading(&place)?))?;
        if let Some(switch) = before.name.started_switch()
            && switch.next > change.fence.epoch
            && change.condition().is_some()
        {
            let (started, ours) = (switch.next, change.fence.epoch);
            return Err(ProviderError::Stale(format!(
                "{record}: epoch {started} is being written, this is epoch {ours}"
            )));
        }
        let wanted = before.servers_of(&place, &change.rrset)?;
        let weights = before.weights_of(&place, &change.rrset)?;
        let pending = self.pending(&place).await?;
        let staged = !pending.is_empty();
        if staged
            && !is_ours(
                &before.name,
                &change.fence.cluster,
                &pending,
                latest.as_ref(),
            )
        {
            return Err(ProviderError::permanent(
                format!(
                    "somebody staged changes at load balancer {} and did not publish them ({}): a refresh would",
                    place.balancer,
                    describe_pending(&pending)
                ),
                "apply the configuration at OVH, or undo them; Quorate then tries again",
            ));
        }
        Ok(PreparedWrite {
            place,
            before,
            wanted,
            weights,
            latest,
            staged,
        })
    }

    /// Stages the note and the servers, publishes them, and waits until they are deployed.
    async fn switch_servers(
        &self,
        change: &ConditionalWrite,
        prepared: &PreparedWrite,
    ) -> Result<Task> {
        let PreparedWrite {
            place,
            before,
            wanted,
            weights,
            latest,
            ..
        } = prepared;
        let (on, off) = prepared.server_changes();
        let fence = match interim_fence(change) {
            FenceReading::Present(fence) if fence.cluster == change.fence.cluster => fence,
            _ => FencingToken {
                cluster: change.fence.cluster.clone(),
                epoch: Epoch(0),
            },
        };
        let started = StartedSwitch {
            next: change.fence.epoch,
            on: on.clone(),
            off: off.clone(),
        };
        let task = latest.as_ref().map(|task| task.id);
        let name = before.name.with(FenceNote {
            fence,
            started: Some(started),
            parts: weights.clone(),
            task,
        });
        self.rename(place, &name).await?;
        let now = self.farm(place).await?;
        if now.name != name {
            return Err(self
                .name_not_kept(place, &before.name, &name, &now.name)
                .await);
        }
        if now.servers != before.servers && !Sabotage::NoFence.active() {
            return Err(edited_by_others(place, &now));
        }
        for server in wanted.iter().filter_map(|id| now.servers.get(id)) {
            let weight = weights.get(&server.id);
            if !server.is_on(weight) {
                self.edit(&place.server(server.id), &server.switch_on(weight.copied()))
                    .await?;
            }
        }
        for id in off.iter().filter(|id| now.servers.contains_key(id)) {
            self.edit(&place.server(*id), &json!({ "status": "inactive" }))
                .await?;
        }
        self.confirm_farm(place, &name, wanted).await?;
        let task = self.refresh_balancer(place).await?;
        self.wait_for_task(place, task)
            .await
            .map_err(|error| after_publication(&change.fence, error))
    }

    /// Replaces the note by the fence and publishes it. Returns the result in words.
    async fn write_fence(&self, place: &FarmPath, name: &FarmName, wanted: &Ids) -> Result<String> {
        self.rename(place, name).await?;
        self.confirm_farm(place, name, wanted).await?;
        if self.pending(place).await?.is_empty() {
            return Ok("the marker needs no publication".to_owned());
        }
        let task = self.refresh_balancer(place).await?;
        Ok(format!("task {} publishes the marker", task.id))
    }

    /// Checks, just before a refresh, that it will publish the right servers and note.
    async fn confirm_farm(&self, place: &FarmPath, name: &FarmName, wanted: &Ids) -> Result<()> {
        let now = self.farm(place).await?;
        if Sabotage::NoFence.active() || now.name == *name && now.has(wanted, &name.parts()) {
            return Ok(());
        }
        Err(edited_by_others(place, &now))
    }

    /// The error when the new name does not read back. If OVH truncated it, this restores the old name.
    async fn name_not_kept(
        &self,
        place: &FarmPath,
        old: &FarmName,
        new: &FarmName,
        found: &FarmName,
    ) -> ProviderError {
        let (new, found) = (new.to_string(), found.to_string());
        if !new.starts_with(&found) {
            return ProviderError::Indeterminate(format!("somebody else is renaming the {place}"));
        }
        let restored = self.rename(place, old).await;
        let failure = restored
            .err()
            .map(|error| format!("; restoring the old name failed: {error}"));
        ProviderError::permanent(
            format!(
                "OVH keeps {} of {} characters of the name of the {place}, which must contain the marker{}",
                found.chars().count(),
                new.chars().count(),
                failure.unwrap_or_default()
            ),
            "give the farm a shorter name at OVH, and apply the configuration",
        )
    }

    /// Reads something of the farm or its load balancer.
    async fn get_at<T: DeserializeOwned>(
        &self,
        place: &FarmPath,
        path: &str,
        query: &[(&str, &str)],
    ) -> Result<T> {
        self.get(path, query).await.map_err(|error| match error {
            CallError::Refused(refusal) if refusal.status == 404 && path.contains("/server/") => {
                ProviderError::transient(format!("a server was deleted during the read: {refusal}"))
            }
            CallError::Refused(refusal) if refusal.status == 404 => ProviderError::permanent(
                format!("there is no {place}: {refusal}"),
                "the record's zone must be the load balancer's service name, and its name the farm's kind and id",
            ),
            other => other.into_provider_error(CallKind::Read),
        })
    }

    /// Reads the farm as it is staged.
    async fn farm(&self, place: &FarmPath) -> Result<Farm> {
        let (path, list) = (place.farm_path(), format!("{}/server", place.farm_path()));
        let (details, ids) = join(
            self.get_at::<FarmDetails>(place, &path, &[]),
            self.get_at::<Vec<u64>>(place, &list, &[]),
        )
        .await;
        let (details, ids) = (details?, ids?);
        if ids.len() > SERVERS_LIMIT {
            return Err(ProviderError::permanent(
                format!("the {place} has {} servers", ids.len()),
                format!("remove all but a few; more than {SERVERS_LIMIT} are not read"),
            ));
        }
        let paths: Vec<_> = ids.iter().map(|id| place.server(*id)).collect();
        let servers = try_join_all(
            paths
                .iter()
                .map(|path| self.get_at::<Server>(place, path, &[])),
        )
        .await?;
        Ok(Farm::new(&details, servers))
    }

    /// The changes that are staged at the load balancer and not published.
    async fn pending(&self, place: &FarmPath) -> Result<Vec<PendingChanges>> {
        let pending: Vec<PendingChanges> = self
            .get_at(place, &place.at_balancer("pendingChanges"), &[])
            .await?;
        Ok(pending.into_iter().filter(|zone| zone.number > 0).collect())
    }

    /// The newest task that publishes the load balancer, running or ended.
    async fn latest(&self, place: &FarmPath) -> Result<Option<Task>> {
        let ids: Vec<u64> = self
            .get_at(
                place,
                &place.at_balancer("task"),
                &[("action", "refreshIplb")],
            )
            .await?;
        match ids.into_iter().max() {
            Some(id) => self
                .get_at(place, &place.at_balancer(&format!("task/{id}")), &[])
                .await
                .map(Some),
            None => Ok(None),
        }
    }

    /// Waits until that task has ended, because two deployments must not overlap.
    async fn wait_for_running_task(&self, place: &FarmPath) -> Result<Option<Task>> {
        let mut backoff = Backoff::new(
            FIRST_PAUSE,
            LONGEST_PAUSE,
            Instant::now() + self.deploy_within,
        );
        loop {
            match self.latest(place).await? {
                Some(task) if !task.status.has_ended() => {
                    if !backoff.wait().await {
                        let message = format!(
                            "load balancer {} is being deployed (task {}: {})",
                            place.balancer, task.id, task.status
                        );
                        return Err(ProviderError::transient(message));
                    }
                }
                latest => return Ok(latest),
            }
        }
    }

    /// Waits until a deployment has ended.
    async fn wait_for_task(&self, place: &FarmPath, mut task: Task) -> Result<Task> {
        let path = place.at_balancer(&format!("task/{}", task.id));
        let begin = Instant::now();
        let mut backoff = Backoff::new(FIRST_PAUSE, LONGEST_PAUSE, begin + self.deploy_within);
        while !task.status.has_ended() {
            if !backoff.wait().await {
                let waited = begin.elapsed().as_secs();
                let message = format!("task {} is {} after {waited} s", task.id, task.status);
                return Err(ProviderError::Indeterminate(message));
            }
            match self.get_at::<Task>(place, &path, &[]).await {
                Ok(found) => task = found,
                Err(error) if error.retryable() => {
                    tracing::warn!(task = task.id, %error, "OVH does not answer whether the deployment has ended");
                }
                Err(error) => return Err(error),
            }
        }
        if task.status == TaskStatus::Done {
            return Ok(task);
        }
        Err(ProviderError::permanent(
            format!(
                "OVH did not deploy load balancer {}: task {} is {}",
                place.balancer, task.id, task.status
            ),
            "check the load balancer's tasks and configuration at OVH",
        ))
    }

    async fn rename(&self, place: &FarmPath, name: &FarmName) -> Result<()> {
        self.edit(
            &place.farm_path(),
            &json!({ "displayName": name.to_string() }),
        )
        .await
    }

    /// Stages a change. If the farm or server no longer exists, somebody deleted it after the read.
    async fn edit(&self, path: &str, body: &Value) -> Result<()> {
        match self
            .client
            .call(Method::PUT, path, &[], Some(&body.to_string()))
            .await
        {
            Ok(_) => Ok(()),
            Err(CallError::Refused(refusal)) if refusal.is_missing() => Err(ProviderError::Stale(
                format!("a farm or server was deleted after the read: {refusal}"),
            )),
            Err(error) => Err(error.into_provider_error(CallKind::Write)),
        }
    }

    /// Publishes the load balancer. An error, or an answer without a task, makes the write fail.
    async fn refresh_balancer(&self, place: &FarmPath) -> Result<Task> {
        let path = place.at_balancer("refresh");
        let body = self.client.call(Method::POST, &path, &[], None).await;
        let body = body.map_err(|error| error.into_provider_error(CallKind::Write))?;
        crate::json::decode(&body).map_err(|error| {
            ProviderError::Indeterminate(format!(
                "POST {path}: the answer is not what OVH documents: {error}"
            ))
        })
    }
}

/// Where the fence of a farm is, in words.
pub(super) fn fence_place(record: &Record) -> Option<String> {
    FarmPath::parse(record)
        .ok()
        .map(|place| format!("the text after `_quorate` in the name of the {place}"))
}

/// Whether the staged changes can only come from an earlier attempt of this cluster.
fn is_ours(
    name: &FarmName,
    cluster: &ClusterId,
    pending: &[PendingChanges],
    latest: Option<&Task>,
) -> bool {
    let Some(note) = name
        .fence_note()
        .filter(|note| note.fence.cluster == *cluster)
    else {
        return false;
    };
    if note.started.is_some() {
        return true;
    }
    // Only the fence is staged, if nothing was deployed since.
    let published =
        latest.is_some_and(|task| task.status == TaskStatus::Done && Some(task.id) > note.task);
    !published && pending.iter().all(|zone| zone.number == 1)
}

fn describe_pending(pending: &[PendingChanges]) -> String {
    let zones: Vec<_> = pending
        .iter()
        .map(|changes| format!("{} in {}", changes.number, excerpt(&changes.zone)))
        .collect();
    zones.join(", ")
}

fn edited_by_others(place: &FarmPath, now: &Farm) -> ProviderError {
    let names: Vec<_> = now
        .servers
        .values()
        .filter(|server| server.gets_traffic())
        .map(Server::name)
        .collect();
    ProviderError::Indeterminate(format!(
        "somebody else is editing the {place}: staged is `{}` with {}; this write did not publish it",
        excerpt(&now.name.to_string()),
        excerpt(&names.join(", "))
    ))
}
