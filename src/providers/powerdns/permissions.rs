//! Checks with one read whether the zone can be switched here, and prints the server's settings.
//!
//! A read does not prove the right to write: a front end can give a key less, and some backends only read.

use super::PowerDns;
use crate::conditional_write::require_dns;
use crate::{Finding, Grant, inspect, subject};
use quorate_rules::{DomainName, Record, excerpt};

impl PowerDns {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        if let Err(error) = require_dns(record) {
            return vec![Finding::from_error(subject::RECORD, &error)];
        }
        match self.look_up(&record.zone, &record.zone, "SOA").await {
            Ok(found) => vec![
                Finding::pass(subject::CREDENTIALS, "the server accepts the API key"),
                self.zone_finding(&record.zone, &found.zone_kind),
                Finding::unknown(
                    subject::PERMISSIONS,
                    "only a write shows whether the server accepts changes: a front end or the backend may allow only reads",
                    "run `quoratectl provider test NAME --zone ZONE`",
                ),
                serial(&record.zone, &found.soa_edit_api),
            ],
            Err(error) if error.to_string().starts_with("PowerDNS answered 404") => {
                vec![Finding::from_error(subject::ZONE, &error)]
            }
            Err(error) => vec![Finding::from_error(subject::CREDENTIALS, &error)],
        }
    }

    fn zone_finding(&self, zone: &DomainName, kind: &str) -> Finding {
        let server = &self.config.base_url;
        let answer = format!("{server} has {zone} with the kind `{}`", excerpt(kind));
        let hint = "`base_url` must name the zone's primary server";
        match kind.to_ascii_lowercase().as_str() {
            "native" | "master" | "primary" => {
                Finding::pass(subject::ZONE, format!("{server} serves {zone}"))
            }
            "slave" | "secondary" | "consumer" => Finding::fail(
                subject::ZONE,
                format!("{answer}: the next transfer would undo a switch"),
                hint,
            ),
            _ => Finding::unknown(subject::ZONE, answer, hint),
        }
    }
}

/// Whether secondaries notice a switch.
fn serial(zone: &DomainName, soa_edit_api: &str) -> Finding {
    const SERIAL: &str = "serial";
    if soa_edit_api.is_empty() {
        let detail = "the zone has no SOA-EDIT-API: its serial stays the same, so secondaries do not transfer the new values";
        return Finding::unknown(
            SERIAL,
            detail,
            format!("if it has secondaries: `pdnsutil set-meta {zone} SOA-EDIT-API DEFAULT`"),
        );
    }
    Finding::pass(
        SERIAL,
        format!(
            "a switch increases the zone's serial (SOA-EDIT-API is {})",
            excerpt(soa_edit_api)
        ),
    )
}

/// The server's configuration, and a warning that an API key is no least privilege.
pub fn policy(records: &[Record]) -> Vec<Grant> {
    let zones: Vec<_> = inspect::zones(records)
        .into_iter()
        .map(ToString::to_string)
        .collect();
    vec![Grant {
        place: "pdns.conf, if the API must be used".to_owned(),
        text: format!(
            "# An API key may do anything to any zone of the server. To limit a node to {}, use the\n\
                 # type rfc2136 with TSIG-ALLOW-DNSUPDATE, which also has grade A.\n\
                 api=yes\nwebserver=yes\nwebserver-address=127.0.0.1\n\
                 webserver-allow-from=127.0.0.1        # TLS ends in a proxy on this machine\n",
            zones.join(", ")
        ),
    }]
}
