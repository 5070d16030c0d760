//! What the leader checks before it proposes a service file, whichever client sent it.
//!
//! The state refuses an effect on DNS that was not confirmed (invariant 13). It cannot read a record or run a probe, and it does
//! not know the nodes' providers. So the other findings of a preview are checked here.

use std::collections::BTreeSet;
use std::fmt;
use std::sync::Arc;
use std::time::Duration;

use tokio::time::{Instant, timeout_at};

use super::plan::Plan;
use super::revision;
use crate::cluster::Cluster;
use crate::operations::error::{OperationError, Problem};
use crate::operations::inspection::inspect_all;
use quorate_inspect::InspectionRequest;
use quorate_rules::{Hash, ProviderName, Record, Refusal, Service};

/// How long the other nodes may take to name their providers.
const PROVIDERS_TIMEOUT: Duration = Duration::from_secs(3);
/// No effect has this digest, so the state refuses a file that is proposed with it.
const NO_DIGEST: &str = "unconfirmed";

/// What a caller confirms. Its text is `EFFECT+PLAN+REVISION`, or a beginning of that.
pub(super) struct Confirmation {
    /// The digest of the effect on DNS.
    effect: Hash,
    /// The fingerprint of the plan whose findings the caller saw.
    plan: Hash,
    /// The file that the service had in the preview.
    revision: String,
}

impl Confirmation {
    /// Confirms all that the preview of this plan shows.
    pub fn of(plan: &Plan) -> Self {
        Self {
            effect: plan.effect.digest(),
            plan: plan.fingerprint(),
            revision: revision::name_of(plan.old_revision),
        }
    }

    pub fn parse(text: &str) -> Self {
        let (effect, plan) = text.split_once('+').unwrap_or((text, ""));
        let (plan, revision) = plan.split_once('+').unwrap_or((plan, ""));
        Self {
            effect: effect.to_owned(),
            plan: plan.to_owned(),
            revision: revision.to_owned(),
        }
    }
}

impl fmt::Display for Confirmation {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}+{}+{}", self.effect, self.plan, self.revision)
    }
}

/// Refuses an unknown provider, and findings that the caller did not confirm. Returns the digest to propose the file with.
pub(super) async fn check(
    cluster: &Arc<dyn Cluster>,
    plan: Result<Plan, Refusal>,
    given: &Confirmation,
) -> Result<Hash, OperationError> {
    // What the state refuses is still proposed, so that the audit log has it. It was not checked here, so it must not pass even
    // if the state changes meanwhile.
    let Ok(plan) = plan else {
        return Ok(NO_DIGEST.to_owned());
    };
    check_providers(cluster, &plan.records).await?;
    if given.effect != plan.effect.digest() {
        return Ok(NO_DIGEST.to_owned());
    }

    if given.plan != plan.fingerprint() {
        check_findings(cluster, &plan).await?;
    }
    Ok(given.effect.clone())
}

/// Refuses a file whose service has changed since the preview that the caller confirms. `digest` is the result of [`check`].
pub(super) async fn require_previewed(
    cluster: &dyn Cluster,
    service: &Service,
    given: &Confirmation,
    digest: &str,
) -> Result<(), OperationError> {
    let previewed = &given.revision;
    // The state itself refuses a file without a digest, and says what it would change now.
    if previewed.is_empty() || digest == NO_DIGEST {
        return Ok(());
    }
    revision::require(cluster, &service.name, previewed, Some(service)).await
}

/// Refuses records whose provider no node has. No confirmation helps, because no leader could ever write them.
pub(super) async fn check_providers(
    cluster: &Arc<dyn Cluster>,
    records: &[Record],
) -> Result<(), OperationError> {
    let providers = records.iter().map(|record| &record.provider);
    let mut missing: BTreeSet<&ProviderName> = providers
        .filter(|name| !cluster.has_provider(name))
        .collect();
    if missing.is_empty() {
        return Ok(());
    }

    // One node with the provider is enough: the leader hands over to a node that can write.
    cluster.redirect_to_leader()?;
    let deadline = Instant::now() + PROVIDERS_TIMEOUT;
    let mut answers = inspect_all(cluster.clone(), InspectionRequest::default());
    while let Ok(Some(answer)) = timeout_at(deadline, answers.recv()).await {
        for provider in answer.found.iter().flat_map(|found| &found.providers) {
            if provider.access.is_some() {
                missing.remove(&provider.name);
            }
        }
        if missing.is_empty() {
            return Ok(());
        }
    }

    let problem = |record: &Record| Problem {
        place: record.to_string(),
        description: format!(
            "correct `provider`, or add [provider.{}] to the node files first",
            record.provider
        ),
    };
    let records = records
        .iter()
        .filter(|record| missing.contains(&record.provider))
        .map(problem)
        .collect();
    let names: Vec<_> = missing.iter().map(|name| format!("`{name}`")).collect();
    let message = format!(
        "no node that answers has the provider {}: nothing was changed",
        names.join(" or ")
    );
    Err(OperationError::UnknownProvider { message, records })
}

/// Makes the preview that the caller did not confirm, and refuses the file if a person must see it first.
async fn check_findings(cluster: &Arc<dyn Cluster>, plan: &Plan) -> Result<(), OperationError> {
    cluster.redirect_to_leader()?;
    let (answers, setup) = tokio::join!(
        plan.ask_nodes(cluster.clone()),
        plan.setup_changes(cluster.as_ref())
    );
    let mut risks = plan.findings(cluster.as_ref(), &answers).await;
    risks.extend(setup?);
    risks.retain(|finding| finding.needs_confirmation);
    if risks.is_empty() {
        return Ok(());
    }

    let risks = risks.into_iter().map(|risk| Problem {
        place: risk.subject.word().to_owned(),
        description: risk.detail,
    });
    let message = "this file needs a confirmation, and nothing was changed: preview it, then confirm that preview";
    Err(OperationError::Unconfirmed {
        message: message.to_owned(),
        risks: risks.collect(),
    })
}
