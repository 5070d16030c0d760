//! One request outside the schedule, with more of its details than a probe keeps. The checks of a set-up compare visits.

use std::net::IpAddr;
use std::time::Duration;

use rustls::client::verify_server_name;
use rustls::server::ParsedCertificate;
use rustls_pki_types::{CertificateDer, ServerName};
use x509_parser::prelude::{FromDer, X509Certificate};

use crate::answer::{Answer, Failure, Progress, Stage};
use crate::check::ask;
use crate::client::Client;
use crate::forwarding::ForwardingMarks;
use crate::http::{KeptRequest, ParseJson};
use crate::page::Page;
use crate::route;
use quorate_rules::{Observation, Probe, WarningKind};

/// How far a request has come, the worst first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum Reach {
    /// This machine may not or cannot send it.
    NotSent,
    NoConnection,
    NoTls,
    WrongAnswer,
    Passed,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Visit {
    pub reach: Reach,
    /// Empty if it has passed.
    pub failure: String,
    /// That of the answer, if the probe does not accept it.
    pub wrong_status: Option<u16>,
    pub page: Option<Page>,
    /// The server's, if the probe has accepted it.
    pub certificate: Option<Certificate>,
    /// What shows that a cache has answered.
    pub cache_warning: Option<String>,
    /// `None` without an answer in HTTP.
    pub marks: Option<ForwardingMarks>,
}

/// Its times are since 1970.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Certificate {
    pub not_before: Duration,
    pub not_after: Duration,
    /// Whether it is for the name that was asked. Only an `insecure` probe accepts another.
    pub has_name: bool,
}

impl Client {
    /// Sends the probe's request once.
    pub async fn visit(&self, probe: &Probe) -> Visit {
        let (progress, kept) = (Progress::of_visit(), KeptRequest::default());
        let asked = ask(self, probe, &[], ParseJson::IfIndicated, &progress, &kept).await;
        let answer = asked.map_or_else(|failure| Answer::new(Some(failure)), |(answer, _)| answer);

        let reach = match (&answer.mismatch, progress.stage()) {
            (None, _) => Reach::Passed,
            (Some(Failure::NodeAtFault(_) | Failure::Unsendable(_)), _) => Reach::NotSent,
            (_, Stage::Connecting | Stage::ReachingProxy | Stage::Tunnelling) => {
                Reach::NoConnection
            }
            (_, Stage::Securing) => Reach::NoTls,
            (_, Stage::Waiting | Stage::Reading) => Reach::WrongAnswer,
        };
        let describe = |failure: &Failure| {
            let dependencies = answer.dependencies.iter().map(String::as_str);
            let observation = Observation::fail(&failure.to_string());
            observation.with_dependencies(dependencies).reason
        };
        let certificate = progress.certificate().zip(probe.check.tls());
        Visit {
            reach,
            failure: answer.mismatch.as_ref().map(describe).unwrap_or_default(),
            wrong_status: match answer.mismatch {
                Some(Failure::Status { got, .. }) => Some(got),
                _ => None,
            },
            page: answer.page,
            marks: progress.marks().cloned(),
            certificate: certificate.and_then(|(der, tls)| read(der, &tls.server_name)),
            cache_warning: progress.take_warnings().remove(&WarningKind::Cache),
        }
    }

    /// The addresses to which the probe may connect now. Empty if they are unknown.
    pub async fn addresses_of(&self, probe: &Probe) -> Vec<IpAddr> {
        let route = route::prepare(self, probe, &Progress::default()).await;
        let addresses = route.into_iter().flat_map(|route| route.addresses);
        addresses.map(|address| address.ip()).collect()
    }

    /// Whether `[probes]` lets this machine reach the address.
    pub fn may_reach(&self, address: IpAddr) -> bool {
        self.networks.check(address).is_ok()
    }
}

fn read(der: &CertificateDer<'_>, name: &str) -> Option<Certificate> {
    let (_, parsed) = X509Certificate::from_der(der).ok()?;
    let since_1970 = |seconds: i64| Duration::from_secs(seconds.try_into().unwrap_or(0));
    let names = ParsedCertificate::try_from(der).ok();
    let wanted = ServerName::try_from(name).ok()?;
    Some(Certificate {
        not_before: since_1970(parsed.validity().not_before.timestamp()),
        not_after: since_1970(parsed.validity().not_after.timestamp()),
        has_name: names.is_some_and(|names| verify_server_name(&names, &wanted).is_ok()),
    })
}
