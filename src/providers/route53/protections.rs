//! Finds the protections that would refuse a switch (Route 53 Developer Guide, "Protecting records from changes").

use std::sync::Arc;

use aws_smithy_runtime_api::http::Request;
use aws_smithy_xml::decode::{Document, ScopedDecoder, try_data};

use super::errors::{ROUTE53, UNPROTECT};
use super::{Route53, entry};
use crate::aws::{is_throttled, paid};
use crate::http::CallKind;
use crate::{Finding, ProviderError, Result, subject};
use quorate_rules::{Record, excerpt};

const CALL: &str = "ListResourceRecordSetProtections";
/// The most pages that are read. A page has 300 protections, and a zone 10,000 record sets unless its owner asked for more.
const PAGES: usize = 50;
const ALLOW_THE_LIST: &str = "allow route53:ListResourceRecordSetProtections, as `quoratectl provider policy route53 --zone ZONE --record NAME:TYPE` prints, \
                              or look for a protection in Route 53's console";

/// Route 53 refuses every change of the record sets with this name and type.
#[derive(Debug, Default)]
pub(super) struct Protection {
    name: String,
    rtype: String,
    comment: String,
}

impl Protection {
    fn parse(element: &mut ScopedDecoder<'_, '_>) -> Option<Self> {
        let mut protection = Self::default();
        while let Some(mut child) = element.next_tag() {
            let field = match child.start_el().local() {
                "RecordName" => &mut protection.name,
                "RecordType" => &mut protection.rtype,
                "Comment" => &mut protection.comment,
                _ => continue,
            };
            *field = try_data(&mut child).ok()?.into_owned();
        }
        (!protection.name.is_empty() && !protection.rtype.is_empty()).then_some(protection)
    }

    /// The failure, if this protects the record or its fence.
    fn finding(&self, record: &Record) -> Option<Finding> {
        let name = entry::name(&self.name)?;
        let is_of_record = name == record.name && self.rtype == record.rtype.to_string();
        let is_of_fence = name == record.fence_name() && self.rtype == "TXT";
        if !is_of_record && !is_of_fence {
            return None;
        }
        let mut detail = format!(
            "a protection at Route 53 forbids changes of {name} {}",
            self.rtype
        );
        if !self.comment.is_empty() {
            detail += &format!(": \"{}\"", excerpt(&self.comment));
        }
        Some(Finding::fail(subject::RECORD, detail, UNPROTECT))
    }
}

/// One answer of the call.
pub struct Page {
    protections: Vec<Protection>,
    next_token: Option<String>,
}

impl Page {
    /// `None` unless it is a whole list. Anything else must not read as "no protections".
    pub fn parse(body: &[u8]) -> Option<Self> {
        // The decoder takes a document that is cut off for a shorter one.
        if !body
            .trim_ascii_end()
            .ends_with(format!("</{CALL}Response>").as_bytes())
        {
            return None;
        }
        let mut document = Document::try_from(body).ok()?;
        let mut root = document.root_element().ok()?;
        let mut protections = None;
        let mut next_token = None;
        while let Some(mut child) = root.next_tag() {
            match child.start_el().local() {
                "ResourceRecordSetProtections" => {
                    let list = protections.insert(vec![]);
                    while let Some(mut element) = child.next_tag() {
                        list.push(Protection::parse(&mut element)?);
                    }
                }
                "NextToken" => next_token = Some(try_data(&mut child).ok()?.into_owned()),
                _ => {}
            }
        }
        Some(Self {
            protections: protections?,
            next_token: next_token.filter(|token| !token.is_empty()),
        })
    }
}

impl Route53 {
    /// A failure for each protection of the record or its fence. Without any, one finding that says whether that is proven.
    pub(super) async fn protection_findings(&self, record: &Record, zone: &str) -> Vec<Finding> {
        let shared = self.protections.of(&record.zone);
        let protections = match shared
            .read_same(|| Box::pin(self.list_protections(zone)))
            .await
        {
            Ok(protections) => protections,
            // A switch does not need the list.
            Err(ProviderError::Permanent { message, .. }) => {
                let detail = format!("a protection may forbid the change: {message}");
                return vec![Finding::unknown(
                    subject::PERMISSIONS,
                    detail,
                    ALLOW_THE_LIST,
                )];
            }
            Err(error) => return vec![Finding::from_error(subject::PERMISSIONS, &error)],
        };
        let mut findings: Vec<_> = protections
            .iter()
            .filter_map(|protection| protection.finding(record))
            .collect();
        if findings.is_empty() {
            findings.push(Finding::pass(
                subject::PERMISSIONS,
                "Route 53 lists no protection of the record or its marker",
            ));
        }
        findings
    }

    async fn list_protections(&self, zone: &str) -> Result<Arc<[Protection]>> {
        let mut protections = vec![];
        let mut token = None;
        for _ in 0..PAGES {
            let page = self.protections_page(zone, token).await?;
            protections.extend(page.protections);
            token = page.next_token;
            if token.is_none() {
                return Ok(protections.into());
            }
        }
        Err(ProviderError::permanent(
            format!("Route 53 lists more than {PAGES} pages of protections"),
            ALLOW_THE_LIST,
        ))
    }

    /// The SDK lacks this call. So it sends the list of record sets to another path, with its own endpoint, signature and time limit.
    /// It cannot read the answer, and returns it within an error.
    async fn protections_page(&self, zone: &str, token: Option<String>) -> Result<Page> {
        let redirect = |mut request: Request| {
            let uri = request.uri().replace("?identifier=", "?nexttoken=");
            let (base, query) = uri.rsplit_once("/rrset").unwrap_or((&uri, ""));
            request
                .set_uri(format!("{base}/rrsetprotection{query}"))
                .map(|()| request)
        };
        let call = self
            .client()
            .await
            .list_resource_record_sets()
            .hosted_zone_id(zone)
            .set_start_record_identifier(token);
        let no_list = || {
            ProviderError::transient(format!(
                "Route 53: {CALL}: the answer is no list of protections"
            ))
        };
        let Err(error) = paid(&self.budget, call.customize().map_request(redirect).send()).await?
        else {
            return Err(no_list());
        };

        let failure = ROUTE53.error(&error, CALL, CallKind::Read);
        let Some(response) = error.raw_response() else {
            return Err(failure);
        };
        match response.status().as_u16() {
            200 => response
                .body()
                .bytes()
                .and_then(Page::parse)
                .ok_or_else(no_list),
            // Not every partition has protections, and the answer to an unknown path need not have a code.
            400..=405 | 501 if failure.retryable() && !is_throttled(&error) => Err(
                ProviderError::permanent(failure.to_string(), ALLOW_THE_LIST),
            ),
            _ => Err(failure),
        }
    }
}
