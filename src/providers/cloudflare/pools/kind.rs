//! `type = "cloudflare-pools"`: Cloudflare's load balancers.

use std::{collections::BTreeMap, sync::Arc};

use super::{CloudflarePools, CloudflarePoolsConfig};
use crate::budget::{Api, Budget};
use crate::cloudflare::kind::{access, ids};
use crate::kind::{PolicyOptions, require_pools};
use crate::{Grant, Kind, Provider, Settings};
use quorate_base::secret::Environment;
use quorate_base::settings::Table;
use quorate_rules::Record;

pub const KIND: Kind = Kind {
    name: "cloudflare-pools",
    read,
    setup: None,
    policy: Some(policy),
    api_region: None,
};

impl Settings for CloudflarePoolsConfig {
    fn api(&self) -> Option<Api> {
        self.access.api()
    }

    fn build(&self, budget: Budget) -> Result<Arc<dyn Provider>, String> {
        Ok(Arc::new(CloudflarePools::new(self)?.with_budget(budget)))
    }
}

fn policy(_: &PolicyOptions, records: &[Record]) -> Result<Vec<Grant>, String> {
    require_pools(KIND.name, records)?;
    Ok(super::policy(records))
}

/// # Node file: `provider.NAME` of type `cloudflare-pools`
///
/// | key | value | default | meaning |
/// |---|---|---|---|
/// | `token_file`, `token_env`, `zone_ids`, `base_url` | | | as for [`cloudflare`](#providername-of-type-cloudflare) |
/// | `pool_ids` | table of pools and their ids | found by name | `{ eu = "17b5962d775c646f3f9725cbc7a53df4" }` |
fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Arc<dyn Settings>> {
    let access = access(table, environment);
    let pool_ids = table
        .get("pool_ids")
        .map_or(Some(BTreeMap::new()), |value| ids(value, "pool"))?;
    Some(Arc::new(CloudflarePoolsConfig {
        access: access?,
        pool_ids,
    }))
}
