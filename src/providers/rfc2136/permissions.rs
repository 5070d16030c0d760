//! Checks without changing anything what the key may do at the server, and prints the least that it must be allowed.
//!
//! The check sends an UPDATE that cannot change anything, for two independent reasons. Its prerequisite names an RRset
//! that does not exist (a random name), and it only deletes values that do not exist. BIND 9.18 and Knot 3.2 check the
//! permissions first (measured): then `NXRRSET` means that the key has them, and `REFUSED` or `NOTAUTH` that it does
//! not.
//!
//! RFC 2136 §3.2 and §3.3 put the prerequisites first. With such a server `NXRRSET` means nothing. So the check also
//! tries a random name that no key needs to change. If the server lets that through, it follows the standard's order,
//! or the key may change the whole zone. Only a write could tell which.
//!
//! BIND logs each of these updates as failed. So record and fence share one, as in a switch, and the answer for the
//! random name (the control) serves the whole zone for a while.

use std::collections::BTreeMap;
use std::net::{Ipv4Addr, Ipv6Addr};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use hickory_proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::tsig::TsigError;
use hickory_proto::rr::{DNSClass, RData, Record as WireRecord, RecordType as WireType, rdata};
use tokio::time::Instant;

use super::{Rfc2136, SET_BOTH_CLOCKS};
use crate::{Finding, Grant, ProviderError, inspect, subject};
use quorate_base::dns::tsig::{FUDGE, Reply};
use quorate_base::dns::wire::{self, Connection, LookupResult};
use quorate_rules::{DomainName, Record};

/// The server's answer for a name that no key needs to change.
#[derive(Debug, Clone, Copy)]
enum Control {
    /// So it checks the permissions first.
    Refused,
    LetThrough,
}

impl Control {
    fn lifetime(self) -> Duration {
        match self {
            // Only other software at the server changes the order.
            Self::Refused => Duration::from_hours(24),
            // The finding asks the operator to allow the key less.
            Self::LetThrough => Duration::from_hours(1),
        }
    }
}

/// The last control of each zone.
#[derive(Debug, Default)]
pub(super) struct Controls(Mutex<BTreeMap<DomainName, (Instant, Control)>>);

impl Controls {
    fn recent(&self) -> MutexGuard<'_, BTreeMap<DomainName, (Instant, Control)>> {
        let mut controls = self.0.lock().unwrap_or_else(PoisonError::into_inner);
        controls.retain(|_, (at, control)| at.elapsed() < control.lifetime());
        controls
    }
}

/// The name and the type of an RRset.
type Place = (DomainName, WireType);

/// The server's answer to an UPDATE whose prerequisite cannot hold.
enum ProbeResult {
    /// The prerequisite stopped it: the permissions did not.
    Permitted,
    /// The permissions stopped it.
    Refused(ProviderError),
    Other(Finding),
}

impl Rfc2136 {
    /// The findings of [`Provider::check_permissions`](crate::Provider::check_permissions).
    pub(super) async fn permission_findings(&self, record: &Record) -> Vec<Finding> {
        let (_permit, mut connection) = match self.connect().await {
            Ok(connection) => connection,
            Err(error) => return vec![Finding::from_error(subject::ZONE, &error)],
        };
        let zone = self.zone_findings(&mut connection, record).await;
        let (mut findings, known) =
            zone.unwrap_or_else(|error| (vec![self.unanswered(subject::ZONE, &error)], false));
        if known {
            findings.extend(self.update_findings(&mut connection, record).await);
        }
        findings
    }

    /// Findings on key, clock and zone from one signed question, and whether more questions make sense.
    async fn zone_findings(
        &self,
        connection: &mut Connection,
        record: &Record,
    ) -> Result<(Vec<Finding>, bool), String> {
        let mut question = wire::question(wire::wire_name(&record.zone)?, WireType::SOA, false);
        let reply = self.exchange(connection, &mut question).await?;
        if let Some(error) = reply.error {
            let subject = if error == TsigError::BadTime {
                subject::CLOCK
            } else {
                subject::CREDENTIALS
            };
            let error = self.signature_error(error, reply.seconds_ahead, record);
            return Ok((vec![Finding::from_error(subject, &error)], false));
        }
        let mut findings = vec![];
        if reply.authentic {
            let key = self.key.name();
            findings.push(Finding::pass(
                subject::CREDENTIALS,
                format!("{} knows the key `{key}` and signs with it", self.server),
            ));
            findings.extend(reply.seconds_ahead.map(clock_finding));
        }
        let hint = format!(
            "name the primary server of zone {} as `server`",
            record.zone
        );
        findings.push(match wire::read_answer(&question, &reply.message, true) {
            Ok(_) if !reply.authentic => self.unanswered(
                subject::ZONE,
                "the answer is not signed although the question was",
            ),
            Ok(LookupResult::Records { data, .. }) if matches!(data[..], [RData::SOA(_)]) => {
                let serial = data.iter().find_map(|data| {
                    if let RData::SOA(soa) = data {
                        Some(soa.serial)
                    } else {
                        None
                    }
                });
                Finding::pass(
                    subject::ZONE,
                    format!(
                        "{} serves {}, serial {}",
                        self.server,
                        record.zone,
                        serial.unwrap_or(0)
                    ),
                )
            }
            Ok(_) => Finding::fail(
                subject::ZONE,
                format!(
                    "{} is not the apex of a zone at {}",
                    record.zone, self.server
                ),
                hint,
            ),
            Err(unusable) => {
                let problem = quorate_base::dns::nameservers::describe(&unusable);
                Finding::fail(
                    subject::ZONE,
                    format!("{} for {}: {problem}", self.server, record.zone),
                    hint,
                )
            }
        });
        let serves = findings
            .last()
            .is_some_and(|finding| finding.hint.is_empty());
        Ok((findings, serves && reply.authentic))
    }

    fn unanswered(&self, subject: &'static str, error: &str) -> Finding {
        Finding::inconclusive(subject, format!("{}: {error}", self.server))
    }

    async fn update_findings(&self, connection: &mut Connection, record: &Record) -> Vec<Finding> {
        let rtype = match wire::wire_type(record.rtype) {
            Ok(rtype) => rtype,
            Err(error) => {
                return vec![Finding::from_error(
                    subject::RECORD,
                    &super::not_in_dns(error),
                )];
            }
        };
        let places = [
            (record.name.clone(), rtype),
            (record.fence_name(), WireType::TXT),
        ];
        let results = match self.probe(connection, record, &places).await {
            ProbeResult::Permitted => [ProbeResult::Permitted, ProbeResult::Permitted],
            ProbeResult::Other(finding) => return vec![finding],
            // The refusal does not say which of the two the key lacks.
            ProbeResult::Refused(error) => match [
                self.probe(connection, record, &places[..1]).await,
                self.probe(connection, record, &places[1..]).await,
            ] {
                // Knot wants a single rule to allow the whole update.
                [ProbeResult::Permitted, ProbeResult::Permitted] => {
                    return vec![
                        self.refused(&format!("{record} and its marker in one update"), &error),
                    ];
                }
                results => results,
            },
        };

        let mut findings = vec![];
        for (result, (name, rtype)) in results.into_iter().zip(&places) {
            let what = format!("{name} {rtype}");
            findings.push(match result {
                ProbeResult::Permitted => match self.control(connection, record).await {
                    Ok(control) => self.permitted(&what, control),
                    Err(finding) => finding,
                },
                ProbeResult::Refused(error) => self.refused(&what, &error),
                ProbeResult::Other(finding) => finding,
            });
        }
        findings.dedup();
        findings
    }

    fn permitted(&self, what: &str, control: Control) -> Finding {
        match control {
            Control::Refused => Finding::pass(
                subject::PERMISSIONS,
                format!("the key `{}` may change {what}", self.key.name()),
            ),
            Control::LetThrough => Finding::unknown(
                subject::PERMISSIONS,
                format!(
                    "{what}: only a write can show it, because {} checks the prerequisites first or allows every name",
                    self.server
                ),
                "if the key may change the whole zone, allow it less: `quoratectl provider policy rfc2136 --zone ZONE --record NAME:TYPE`",
            ),
        }
    }

    fn refused(&self, what: &str, error: &ProviderError) -> Finding {
        let finding = Finding::from_error(subject::PERMISSIONS, error);
        let key = self.key.name();
        Finding {
            detail: format!("the key `{key}` may not change {what}: {}", finding.detail),
            ..finding
        }
    }

    /// The zone's control. The error is an answer that shows neither order.
    async fn control(
        &self,
        connection: &mut Connection,
        record: &Record,
    ) -> Result<Control, Finding> {
        if let Some((_, control)) = self.controls.recent().get(&record.zone) {
            return Ok(*control);
        }
        let name = random_name(&record.zone)
            .map_err(|error| self.unanswered(subject::PERMISSIONS, &error))?;
        let control = match self
            .probe(connection, record, &[(name, WireType::TXT)])
            .await
        {
            ProbeResult::Refused(_) => Control::Refused,
            ProbeResult::Permitted => Control::LetThrough,
            ProbeResult::Other(finding) => return Err(finding),
        };
        self.controls
            .recent()
            .insert(record.zone.clone(), (Instant::now(), control));
        Ok(control)
    }

    /// Sends an UPDATE of these RRsets whose prerequisite cannot hold.
    async fn probe(
        &self,
        connection: &mut Connection,
        record: &Record,
        places: &[Place],
    ) -> ProbeResult {
        let answer = self.try_probe(connection, record, places).await;
        answer.unwrap_or_else(|error| {
            ProbeResult::Other(self.unanswered(subject::PERMISSIONS, &error))
        })
    }

    async fn try_probe(
        &self,
        connection: &mut Connection,
        record: &Record,
        places: &[Place],
    ) -> Result<ProbeResult, String> {
        let mut message = impossible(record, places)?;
        let reply = self.exchange(connection, &mut message).await?;
        if reply.message.metadata.id != message.metadata.id {
            return Err("the answer belongs to another message".to_owned());
        }
        Ok(match (reply.message.metadata.response_code, reply.error) {
            (ResponseCode::NXRRSet, None) if reply.authentic => ProbeResult::Permitted,
            // The prerequisite's name does not exist, but RFC 2136 §3.2.3 demands another code for that.
            (ResponseCode::NXDomain, None) if reply.authentic => {
                ProbeResult::Other(Finding::unknown(
                    subject::PERMISSIONS,
                    format!(
                        "only a write can show them: {} answered NXDOMAIN instead of NXRRSET",
                        self.server
                    ),
                    "run `quoratectl provider test NAME --zone ZONE`",
                ))
            }
            (ResponseCode::Refused | ResponseCode::NotAuth, _) => {
                ProbeResult::Refused(self.refusal(&reply, record))
            }
            (ResponseCode::NoError, None) => ProbeResult::Other(Finding::fail(
                "conditions",
                format!(
                    "{} accepted an update whose prerequisite does not hold",
                    self.server
                ),
                "it does not check prerequisites (RFC 2136 §3.2) and would apply stale writes: do not use it with Quorate",
            )),
            _ => ProbeResult::Other(Finding::from_error(
                subject::PERMISSIONS,
                &self.refusal(&reply, record),
            )),
        })
    }

    async fn exchange(
        &self,
        connection: &mut Connection,
        message: &mut Message,
    ) -> Result<Reply, String> {
        let (bytes, mac) = self.key.sign(message)?;
        let answer = connection.ask(&bytes).await?;
        self.key.verify(&answer, &mac)
    }
}

fn clock_finding(seconds_ahead: i64) -> Finding {
    Finding::clock(
        "the server",
        seconds_ahead,
        u64::from(FUDGE),
        SET_BOTH_CLOCKS,
    )
}

fn nonce() -> String {
    hex::encode(rand::random::<[u8; 16]>())
}

fn random_name(zone: &DomainName) -> Result<DomainName, String> {
    let name = format!("quorate-{}.{zone}", nonce());
    name.parse::<DomainName>()
        .map_err(|error| error.to_string())
}

/// An UPDATE that changes nothing: its prerequisite names an RRset that does not exist, and it deletes values that
/// do not exist.
fn impossible(record: &Record, places: &[Place]) -> Result<Message, String> {
    let mut message = Message::query();
    message.metadata.id = rand::random();
    message.metadata.op_code = OpCode::Update;
    message.metadata.recursion_desired = false;
    message.add_query(Query::query(wire::wire_name(&record.zone)?, WireType::SOA));
    let absent = wire::wire_name(&random_name(&record.zone)?)?;
    // "RRset exists (value dependent)", §2.4.2.
    message.add_answers([WireRecord::from_rdata(
        absent,
        0,
        super::short_text(nonce()),
    )]);
    for (name, rtype) in places {
        message.add_authorities([delete_absent_value(name, *rtype)?]);
    }
    Ok(message)
}

fn delete_absent_value(name: &DomainName, rtype: WireType) -> Result<WireRecord, String> {
    let value = match rtype {
        // Reserved addresses (RFC 1112 §4, RFC 6666) and a reserved name (RFC 2606), which no region can have.
        WireType::A => RData::A(rdata::A(Ipv4Addr::from_bits(
            0xf000_0000 | rand::random::<u32>(),
        ))),
        WireType::AAAA => RData::AAAA(rdata::AAAA(Ipv6Addr::from_bits(
            0x0100_u128 << 112 | u128::from(rand::random::<u64>()),
        ))),
        WireType::CNAME => RData::CNAME(rdata::CNAME(wire::wire_name(
            &format!("quorate-{}.invalid", nonce())
                .parse::<DomainName>()
                .map_err(|error| error.to_string())?,
        )?)),
        _ => super::short_text(nonce()),
    };
    // "Delete an RR from an RRset", §2.5.4: ignored if there is no such RR.
    let mut delete = WireRecord::from_rdata(wire::wire_name(name)?, 0, value);
    delete.dns_class = DNSClass::NONE;
    Ok(delete)
}

/// What to paste, for each zone of the records.
pub fn policy(key: &DomainName, records: &[Record]) -> Vec<Grant> {
    let zones = inspect::zones(records);
    let in_zone = |zone: &DomainName| {
        records
            .iter()
            .filter(|record| record.zone == *zone)
            .collect::<Vec<_>>()
    };
    zones
        .into_iter()
        .flat_map(|zone| {
            [
                bind(key, zone, &in_zone(zone)),
                knot(key, zone, &in_zone(zone)),
            ]
        })
        .collect()
}

/// The owner names in the order of the records, each with the types that a switch changes.
fn owners(records: &[&Record]) -> Vec<(DomainName, Vec<String>)> {
    let mut owners: Vec<(DomainName, Vec<String>)> = vec![];
    let all = records.iter().flat_map(|record| {
        [
            (record.name.clone(), record.rtype.to_string()),
            (record.fence_name(), "TXT".to_owned()),
        ]
    });
    for (name, rtype) in all {
        match owners.iter_mut().find(|(known, _)| *known == name) {
            Some((_, types)) if types.contains(&rtype) => {}
            Some((_, types)) => types.push(rtype),
            None => owners.push((name, vec![rtype])),
        }
    }
    owners
}

fn bind(key: &DomainName, zone: &DomainName, records: &[&Record]) -> Grant {
    let grant = |(name, types): (DomainName, Vec<String>)| {
        format!("    grant {key} name {name}. {};\n", types.join(" "))
    };
    let grants: Vec<_> = owners(records).into_iter().map(grant).collect();
    Grant {
        place: format!(
            "BIND: named.conf, in the block of zone \"{zone}\" (in place of allow-update)"
        ),
        text: format!("update-policy {{\n{}}};\n", grants.concat()),
    }
}

/// Knot wants a single rule to allow the whole update, so names and types cannot be paired.
fn knot(key: &DomainName, zone: &DomainName, records: &[&Record]) -> Grant {
    let owners = owners(records);
    let mut types: Vec<&str> = owners
        .iter()
        .flat_map(|(_, types)| types)
        .map(String::as_str)
        .collect();
    types.sort_unstable();
    types.dedup();
    let names: Vec<_> = owners.iter().map(|(name, _)| format!("{name}.")).collect();
    Grant {
        place: format!("Knot: knot.conf, and `acl: quorate` in the block of zone {zone}"),
        text: format!(
            "acl:\n  - id: quorate\n    key: {key}\n    action: update\n    update-type: [{}]\n    update-owner: name\n    \
             update-owner-match: equal\n    update-owner-name: [{}]\n",
            types.join(", "),
            names.join(", ")
        ),
    }
}

#[cfg(test)]
mod tests;
