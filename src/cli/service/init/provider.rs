//! Asks the cluster which of its providers has a zone.

use quorate_client::connect::{Admin, Kind, Session};
use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_client::reports::check_providers;
use quorate_proto::v1;
use quorate_rules::{ProviderName, Record, join};

/// Without a cluster that answers, the provider stays that of `record`.
pub(super) async fn find(
    session: Option<&Session>,
    record: &Record,
    screen: &mut Screen<'_>,
) -> Result<ProviderName, Failure> {
    let (usual, zone) = (&record.provider, &record.zone);
    let Some(session) = session else {
        return Ok(usual.clone());
    };
    let request = v1::ListProvidersRequest {};
    let Ok(listed) = session
        .call(Kind::Read, request, Admin::list_providers)
        .await
    else {
        screen.warn(format!(
            "the cluster does not name its providers, so the file has `{usual}`"
        ));
        return Ok(usual.clone());
    };
    let configured = listed.providers.iter().filter(|it| it.kind.is_some());
    let mut names: Vec<ProviderName> = configured
        .filter_map(|it| it.provider.parse().ok())
        .collect();
    // The preview of the file checks a single provider.
    if names.len() < 2 {
        return Ok(names.pop().unwrap_or_else(|| usual.clone()));
    }

    let mut able = vec![];
    for name in &names {
        screen.progress(&format!("asking whether `{name}` has {zone}"))?;
        if can_write(session, name, record, screen).await? {
            able.push(name);
        }
    }
    match able.as_slice() {
        [only] => Ok((*only).clone()),
        _ if able.contains(&usual) => {
            let all = join(&able, ", ");
            screen.warn(format!("the providers {all} all have {zone}, and the file has `{usual}`: the preview checks whom the world asks"));
            Ok(usual.clone())
        }
        [] => Err(undecided(&format!(
            "none of the providers {} can write {}",
            join(&names, ", "),
            record.name
        ))),
        _ => Err(undecided(&format!(
            "the providers {} all have {zone}",
            join(&able, ", ")
        ))),
    }
}

async fn can_write(
    session: &Session,
    provider: &ProviderName,
    record: &Record,
    screen: &mut Screen<'_>,
) -> Result<bool, Failure> {
    let request = v1::CheckProvidersRequest {
        provider: provider.to_string(),
        zone: record.zone.to_string(),
        name: record.name.to_string(),
        r#type: record.rtype.to_string(),
        ..Default::default()
    };
    let report = check_providers(request, session, screen).await?;
    let mut findings = report.providers.iter().flat_map(|it| &it.findings);
    Ok(!findings.any(|finding| finding.stops))
}

fn undecided(why: &str) -> Failure {
    Failure::new(Exit::Refused, format!("{why}, so nothing was written"))
        .hint("give --provider the one whose nameservers the world asks")
}
