//! Checks without changing anything what a token may do, and prints the permissions that it needs.
//!
//! Cloudflare shows nobody a token's permissions, but it checks them first. So the check sends a batch that deletes an
//! impossible id. Cloudflare refuses it either way, and its error says whether a permission or the record is missing.

use reqwest::Method;
use serde_json::json;
use time::{OffsetDateTime, format_description::well_known::Rfc3339};

use super::client::{Refusal, UserToken};
use super::entry::Entry;
use super::{CallError, CallKind, Client, Cloudflare};
use crate::{Finding, Grant, inspect, subject};
use quorate_rules::{Record, excerpt};

/// No object has this id, because ids are random.
pub(super) const IMPOSSIBLE_ID: &str = "00000000000000000000000000000000";

impl Cloudflare {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let found = match self.find(record).await {
            Ok(found) => found,
            Err(error) => return vec![Finding::from_error(subject::ZONE, &error)],
        };
        let mut findings = vec![
            token_finding(&self.client).await,
            Finding::pass(
                subject::ZONE,
                format!("Cloudflare serves {} to this token", record.zone),
            ),
            self.may_edit(record, &found.zone).await,
        ];
        if found.entries.iter().any(Entry::is_read_only) {
            findings.push(Finding::fail(
                subject::RECORD,
                format!("Cloudflare marks {record} as `read_only`, so no token can change it"),
                "remove the name from the product that manages it, such as Workers or R2",
            ));
        }
        findings
    }

    async fn may_edit(&self, record: &Record, zone: &str) -> Finding {
        let path = format!("/zones/{zone}/dns_records/batch");
        let impossible = json!({ "deletes": [{ "id": IMPOSSIBLE_ID }] });
        match self
            .client
            .try_write(Method::POST, &path, &impossible)
            .await
        {
            Err(CallError::Refused(refusal)) if refusal.is_gone() => Finding::pass(
                subject::PERMISSIONS,
                format!(
                    "the token may edit {}, with the record and its marker",
                    record.zone
                ),
            ),
            Err(CallError::Refused(refusal)) if refusal.is_about_the_token() => Finding::fail(
                subject::PERMISSIONS,
                format!("the token may not edit {}: {refusal}", record.zone),
                "give it Zone / DNS / Edit for this zone: `quoratectl provider policy cloudflare --zone ZONE --record NAME:TYPE`",
            ),
            Err(CallError::Refused(refusal)) if refusal.is_missing() => unproven(&refusal),
            Err(error) => Finding::from_error(
                subject::PERMISSIONS,
                &error.into_provider_error(CallKind::Read),
            ),
            Ok(()) => Finding::bug(
                subject::PERMISSIONS,
                "Cloudflare accepted the deletion of a record that does not exist",
            ),
        }
    }
}

/// A refusal that may be about the impossible id, and may have come before Cloudflare looked at the permissions.
pub(super) fn unproven(refusal: &Refusal) -> Finding {
    Finding::unknown(
        subject::PERMISSIONS,
        format!("only a write can show whether the token may edit: {refusal}"),
        "compare the token with `quoratectl provider policy cloudflare --zone ZONE --record NAME:TYPE`",
    )
}

/// The finding on a token with which a read has just succeeded.
pub(super) async fn token_finding(client: &Client) -> Finding {
    match client.user_token().await {
        Ok(Some(token)) => token_status(&token),
        Ok(None) => Finding::pass(
            subject::CREDENTIALS,
            "Cloudflare accepts the token, which is no user's; the dashboard shows when it ends",
        ),
        Err(error) => Finding::from_error(
            subject::CREDENTIALS,
            &error.into_provider_error(CallKind::Read),
        ),
    }
}

/// When a user's token ends.
pub(super) async fn token_end(client: &Client) -> Option<OffsetDateTime> {
    let end = client.user_token().await.ok()??.expires_on?;
    OffsetDateTime::parse(&end, &Rfc3339).ok()
}

fn token_status(token: &UserToken) -> Finding {
    let until = token
        .expires_on
        .as_deref()
        .map_or("without an end".to_owned(), |at| {
            format!("until {}", excerpt(at))
        });
    if token.status == "active" {
        return Finding::pass(
            subject::CREDENTIALS,
            format!("the token is active, {until}"),
        );
    }
    Finding::fail(
        subject::CREDENTIALS,
        format!("the token is {}", excerpt(&token.status)),
        "roll it in the dashboard, or create another",
    )
}

/// What to choose in the dashboard.
pub fn policy(records: &[Record]) -> Vec<Grant> {
    token_policy(
        &[
            "Zone / DNS / Edit",
            "Zone / Zone / Read    (not with zone_ids in node.toml)",
        ],
        None,
        records,
    )
}

/// The form for a custom token, filled in. `account` is the line about account resources, for tokens that need one.
pub(super) fn token_policy(
    permissions: &[&str],
    account: Option<&str>,
    records: &[Record],
) -> Vec<Grant> {
    let zones = inspect::zones(records)
        .into_iter()
        .map(|zone| format!("Include / Specific zone / {zone}"))
        .collect::<Vec<_>>();
    let mut rows: Vec<(&str, Vec<String>)> = vec![(
        "Permissions",
        permissions
            .iter()
            .map(|&permission| permission.to_owned())
            .collect(),
    )];
    rows.extend(account.map(|account| ("Account Resources", vec![account.to_owned()])));
    rows.push(("Zone Resources", zones));
    rows.push((
        "Client IP",
        vec!["Is in / the addresses of the nodes".to_owned()],
    ));
    let mut text = String::new();
    for (title, lines) in rows {
        for (i, line) in lines.iter().enumerate() {
            let title = if i == 0 { title } else { "" };
            text += &format!("{title:<19}{line}\n");
        }
    }
    vec![Grant {
        place: "Cloudflare: dashboard, My Profile, API Tokens, Create Custom Token".to_owned(),
        text,
    }]
}
