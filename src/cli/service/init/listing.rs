//! Asks the cluster for the names of a zone. Only the nodes have the provider's credentials.

use std::collections::BTreeMap;

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Failure, usage};
use quorate_proto::v1;
use quorate_rules::{DomainName, ProviderName, RecordType, RecordValue};
use quorate_service_file::starter::Values;

/// Each name that has addresses or an alias.
pub(super) async fn list(
    session: Option<&Session>,
    provider: &ProviderName,
    zone: &DomainName,
) -> Result<BTreeMap<DomainName, Values>, Failure> {
    let session = session.ok_or_else(|| usage("there is no cluster to ask"))?;
    let request = v1::ListZoneRequest {
        provider: provider.to_string(),
        zone: zone.to_string(),
    };
    let listed = session.call(Kind::Read, request, Admin::list_zone).await?;

    let mut names: BTreeMap<DomainName, Values> = BTreeMap::new();
    for record in listed.records {
        if let (Ok(name), Ok(rtype)) = (record.name.parse(), record.r#type.parse::<RecordType>()) {
            let values = record
                .values
                .iter()
                .filter_map(|text| RecordValue::parse(rtype, text).ok());
            names
                .entry(name)
                .or_default()
                .insert(rtype, values.collect());
        }
    }
    Ok(names)
}

/// Whether each record of a name has the values of this region. The name may lack a type.
pub(super) fn runs_in(name: &Values, region: &Values) -> bool {
    let mut records = name.iter();
    !name.is_empty() && records.all(|(rtype, values)| region.get(rtype) == Some(values))
}

pub(super) fn shares_a_value(name: &Values, region: &Values) -> bool {
    name.iter().any(|(rtype, values)| {
        region
            .get(rtype)
            .is_some_and(|theirs| !theirs.is_disjoint(values))
    })
}
