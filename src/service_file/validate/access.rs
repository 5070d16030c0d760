//! The rules for how HTTP and gRPC probes reach their endpoints: TLS, request headers, secrets and proxies.
//!
//! Every viewer can read a service file, so it only names secrets. The nodes' own files have them.

use std::time::Duration;

use super::fields::{Draft, ProbeDraft};
use super::findings::Findings;
use super::texts::{headers, parsed};
use quorate_base::headers::{is_credential, is_reserved_header, is_secret_header};
use quorate_base::problem::{Path, Problem};
use quorate_base::url;
use quorate_rules::{Access, AccessName, LONGEST_TIME, Tls, clip};

const MAX_VALIDITY: Duration = LONGEST_TIME;
/// How many secrets one probe may send.
const MAX_SECRETS: usize = 8;
const SECRET_HINT: &str = "put it under [probes.secret.NAME] into each node's node.toml, and write secrets = [\"NAME\"] here";

/// Other headers that only requests have.
const OF_REQUESTS: [&str; 6] = [
    "accept",
    "accept-language",
    "host",
    "origin",
    "referer",
    "user-agent",
];

impl Draft {
    /// Request headers under `headers`, which checks the answer. They are no part of [`Self::validate`], because the files in
    /// earlier evidence may have them.
    pub fn misplaced_headers(&self) -> Vec<Problem> {
        let mut problems = vec![];
        for (i, region) in self.regions.iter().enumerate() {
            for (j, probe) in region.probes.iter().enumerate() {
                let at = Path::default()
                    .key("region")
                    .index(i)
                    .key("probe")
                    .index(j)
                    .key("headers");
                for (name, value) in &probe.headers {
                    let lower = name.to_ascii_lowercase();
                    let hint = match lower.as_str() {
                        _ if is_credential(name, value) => {
                            format!("every viewer could read it here: {SECRET_HINT}")
                        }
                        "host" => "to send it, write host = \"…\"".to_owned(),
                        _ if OF_REQUESTS.contains(&lower.as_str()) => {
                            "to send it, use `request_headers`".to_owned()
                        }
                        _ => continue,
                    };
                    problems.push(Problem {
                        path: at.key(name),
                        message: format!(
                            "`headers` checks the answer and sends nothing, but `{}` belongs to a request: use `request_headers`, or `secrets` for a secret",
                            clip(name, 80)
                        ),
                        hint: Some(hint),
                        because: vec![],
                    });
                }
            }
        }
        problems
    }
}

pub(super) fn validate(at: &Path, draft: &ProbeDraft, findings: &mut Findings) -> Access {
    let headers_at = at.key("request_headers");
    for (name, value) in &draft.request_headers {
        let (shown, lower) = (clip(name, 80), name.to_ascii_lowercase());
        if is_secret_header(name, value) {
            let message = format!("`{shown}` looks like a secret, and every viewer could read it");
            findings.problem(&headers_at.key(name), message).hint = Some(SECRET_HINT.to_owned());
        } else if is_reserved_header(&lower) {
            let message = format!("the probe sets `{shown}` itself");
            findings.problem(&headers_at.key(name), message).hint =
                (lower == "host").then(|| "write host = \"…\"".to_owned());
        }
    }

    let secrets_at = at.key("secrets");
    if draft.secrets.len() > MAX_SECRETS {
        findings.problem(&secrets_at, format!("more than {MAX_SECRETS} secrets"));
    }
    if !draft.secrets.is_empty() && draft.insecure == Some(true) {
        refuse_insecure(at, "secrets", findings);
    }
    let secrets = draft.secrets.iter().take(MAX_SECRETS).enumerate();
    let secrets =
        secrets.filter_map(|(i, text)| name(&secrets_at.index(i), Some(text), "secret", findings));
    Access {
        secrets: secrets.collect(),
        headers: headers(&headers_at, &draft.request_headers, findings),
        proxy: name(&at.key("proxy"), draft.proxy.as_ref(), "proxy", findings),
    }
}

/// The name of a table in the nodes' files. A wrong one is not repeated: it may be the secret itself.
fn name(
    at: &Path,
    written: Option<&String>,
    table: &str,
    findings: &mut Findings,
) -> Option<AccessName> {
    let name = written?.parse().ok();
    if name.is_none() {
        findings
            .problem(at, "this is not a name of a-z, 0-9 and '-'")
            .hint = Some(format!(
            "write only the NAME of a table [probes.{table}.NAME] in each node's node.toml"
        ));
    }
    name
}

fn refuse_insecure(at: &Path, key: &str, findings: &mut Findings) {
    let message = format!("`{key}` needs a verified server, and `insecure` verifies none");
    let problem = findings.problem(&at.key(key), message);
    problem.hint = Some("remove `insecure`, and name your own authority with `ca`".to_owned());
    problem.because = vec![at.key("insecure")];
}

/// Reads a URL, and refuses a secret in it: viewers can read service files.
pub(super) fn url_without_secret(
    at: &Path,
    text: &str,
    findings: &mut Findings,
) -> Option<url::Url> {
    const HINT: &str = "send it in a header with `secrets`, or let only the addresses of your nodes reach the page";
    match url::parse(text) {
        Ok(url) => {
            if let Some(parameter) = url::secret_parameter(&url.path) {
                let message = format!(
                    "`{}` looks like a secret, and every viewer could read it",
                    clip(parameter, 40)
                );
                findings.problem(at, message).hint = Some(HINT.to_owned());
            }
            Some(url)
        }
        Err(message) => {
            findings.problem(at, message).hint = text.contains('@').then(|| HINT.to_owned());
            None
        }
    }
}

/// Without https, the TLS keys would be ignored silently.
pub(super) fn tls(
    at: &Path,
    key: &str,
    draft: &ProbeDraft,
    url: Option<&url::Url>,
    host: Option<&str>,
    findings: &mut Findings,
) -> Option<Tls> {
    let sni = draft
        .sni
        .as_ref()
        .and_then(|name| parsed(&at.key("sni"), url::host(name), findings));
    let zero = Duration::ZERO;
    let min_validity = findings.span(
        &at.key("min_cert_validity"),
        draft.min_cert_validity,
        zero,
        zero,
        MAX_VALIDITY,
    );
    let url = url?;
    if !url.tls {
        let given = [
            ("sni", draft.sni.is_some()),
            ("insecure", draft.insecure == Some(true)),
            ("min_cert_validity", draft.min_cert_validity.is_some()),
            ("ca", draft.ca.is_some()),
            ("client_certificate", draft.client_certificate.is_some()),
        ];
        for (option, _) in given.into_iter().filter(|(_, given)| *given) {
            findings
                .problem(&at.key(option), format!("`{option}` needs an https URL"))
                .because = vec![at.key(key)];
        }
        return None;
    }
    let insecure = draft.insecure.unwrap_or(false);
    let server_name = sni.or_else(|| host.map(str::to_owned));
    if insecure {
        let given = [
            ("ca", &draft.ca),
            ("client_certificate", &draft.client_certificate),
        ];
        for (key, _) in given.into_iter().filter(|(_, name)| name.is_some()) {
            refuse_insecure(at, key, findings);
        }
        findings.warn(
            &at.key("insecure"),
            "the certificate is not verified: anybody who answers at this address passes",
        );
    } else if server_name.is_none() && url.target.host.parse::<std::net::IpAddr>().is_ok() {
        let message = format!(
            "the certificate must be valid for the address {}: set `host` or `sni`",
            url.target.host
        );
        findings.warn(&at.key(key), message);
    }
    Some(Tls {
        server_name: server_name.unwrap_or_else(|| url.target.host.clone()),
        insecure,
        min_validity,
        ca: name(&at.key("ca"), draft.ca.as_ref(), "ca", findings),
        client_certificate: name(
            &at.key("client_certificate"),
            draft.client_certificate.as_ref(),
            "client_certificate",
            findings,
        ),
    })
}
