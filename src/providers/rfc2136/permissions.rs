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

use std::net::{Ipv4Addr, Ipv6Addr};

use hickory_proto::op::{Message, OpCode, Query, ResponseCode};
use hickory_proto::rr::rdata::tsig::TsigError;
use hickory_proto::rr::{DNSClass, RData, Record as WireRecord, RecordType as WireType, rdata};

use super::{Rfc2136, SET_BOTH_CLOCKS};
use crate::{Finding, Grant, ProviderError, inspect, subject};
use quorate_base::dns::tsig::{FUDGE, Reply};
use quorate_base::dns::wire::{self, Connection, LookupResult};
use quorate_core::{DomainName, Record};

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
            Err(error) => {
                let hint = "check `server`, and that this node may reach it";
                return vec![Finding::unknown(subject::ZONE, error.to_string(), hint)];
            }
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
        Finding::unknown(subject, format!("{}: {error}", self.server), "try again")
    }

    async fn update_findings(&self, connection: &mut Connection, record: &Record) -> Vec<Finding> {
        let random_name = format!("quorate-{}.{}", nonce(), record.zone);
        let random_name = random_name
            .parse::<DomainName>()
            .map_err(|error| error.to_string());
        let mut results = vec![];
        for place in [
            random_name.map(|name| (name, WireType::TXT)),
            wire::wire_type(record.rtype).map(|rtype| (record.name.clone(), rtype)),
            Ok((record.fence_name(), WireType::TXT)),
        ] {
            let probed = match place {
                Ok((name, rtype)) => self.probe(connection, record, &name, rtype).await,
                Err(error) => Err(error),
            };
            results.push(probed.unwrap_or_else(|error| {
                ProbeResult::Other(self.unanswered(subject::PERMISSIONS, &error))
            }));
        }
        let mut results = results.into_iter();
        let conclusive = !matches!(results.next(), Some(ProbeResult::Permitted));
        let key = self.key.name();
        let names = [
            format!("{} {}", record.name, record.rtype),
            format!("{} TXT", record.fence_name()),
        ];
        let finding = |(probed, what): (ProbeResult, String)| match probed {
            ProbeResult::Permitted if conclusive => Finding::pass(
                subject::PERMISSIONS,
                format!("the key `{key}` may change {what}"),
            ),
            ProbeResult::Permitted => Finding::unknown(
                subject::PERMISSIONS,
                format!(
                    "{what}: only a write can show it, because {} checks the prerequisites first or allows every name",
                    self.server
                ),
                "if the key may change the whole zone, allow it less: `quoratectl provider policy`",
            ),
            ProbeResult::Refused(ProviderError::Permanent { message, hint }) => Finding::fail(
                subject::PERMISSIONS,
                format!("the key `{key}` may not change {what}: {message}"),
                hint,
            ),
            ProbeResult::Refused(error) => Finding::from_error(subject::PERMISSIONS, &error),
            ProbeResult::Other(finding) => finding,
        };
        results.zip(names).map(finding).collect()
    }

    /// Sends an UPDATE of one RRset whose prerequisite cannot hold.
    async fn probe(
        &self,
        connection: &mut Connection,
        record: &Record,
        name: &DomainName,
        rtype: WireType,
    ) -> Result<ProbeResult, String> {
        let mut message = impossible(record, name, rtype)?;
        let reply = self.exchange(connection, &mut message).await?;
        if reply.message.metadata.id != message.metadata.id {
            return Err("the answer belongs to another message".to_owned());
        }
        Ok(match (reply.message.metadata.response_code, reply.error) {
            (ResponseCode::NXRRSet | ResponseCode::NXDomain, None) if reply.authentic => {
                ProbeResult::Permitted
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

/// An UPDATE that changes nothing: its prerequisite names an RRset that does not exist, and it deletes a value that
/// does not exist.
fn impossible(record: &Record, name: &DomainName, rtype: WireType) -> Result<Message, String> {
    let mut message = Message::query();
    message.metadata.id = rand::random();
    message.metadata.op_code = OpCode::Update;
    message.metadata.recursion_desired = false;
    message.add_query(Query::query(wire::wire_name(&record.zone)?, WireType::SOA));
    let absent: DomainName = format!("quorate-{}.{}", nonce(), record.zone)
        .parse()
        .map_err(|error| format!("{error}"))?;
    let text = || super::short_text(nonce());
    // "RRset exists (value dependent)", §2.4.2.
    message.add_answers([WireRecord::from_rdata(wire::wire_name(&absent)?, 0, text())]);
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
        _ => text(),
    };
    // "Delete an RR from an RRset", §2.5.4: ignored if there is no such RR.
    let mut delete = WireRecord::from_rdata(wire::wire_name(name)?, 0, value);
    delete.dns_class = DNSClass::NONE;
    message.add_authorities([delete]);
    Ok(message)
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
