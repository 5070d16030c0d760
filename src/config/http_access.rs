//! The keys of `[node]` that protect the HTTP port: TLS, tokens for programs, and a password for the page.

use std::net::SocketAddr;
use std::path::PathBuf;

use quorate_base::problem::{Path, Warning};
use quorate_base::secret::{Environment, Secret};
use quorate_base::settings::Table;
use quorate_base::settings::absolute;
use quorate_base::settings::secret::{is_written, secret, secrets};

const PASSWORD: &str = "http_password";
const TOKEN: &str = "http_token";
const CERTIFICATE: &str = "http_certificate";
const KEY: &str = "http_key";
/// Passwords and tokens must be long, because nothing limits how often a visitor may guess.
const PASSWORD_LENGTH: usize = 12;
const TOKEN_LENGTH: usize = 16;

/// Who may use the HTTP port, and how.
#[derive(Debug, Clone, Default)]
pub struct HttpAccess {
    /// What the status page asks for.
    pub password: Option<Secret>,
    /// Programs must send one of these. Without any, they are answered only on loopback.
    pub tokens: Vec<Secret>,
    /// With it, the port speaks HTTPS only.
    pub tls: Option<HttpTls>,
}

impl HttpAccess {
    /// Why the routes for programs refuse everybody at this address, if they do.
    pub fn why_routes_are_closed(&self, address: Option<SocketAddr>) -> Option<String> {
        let token = self.tokens.is_empty().then_some(TOKEN);
        self.why_closed(address, "/metrics and all routes below /v1 refuse", token)
    }

    /// What refuses everybody at this address. Neither is an error: the port may be for the page alone, or for programs alone.
    pub(super) fn warnings(&self, address: Option<SocketAddr>) -> impl Iterator<Item = Warning> {
        // With TLS, people who have signed in need no password.
        let password = (self.password.is_none() && self.tls.is_none()).then_some(PASSWORD);
        let page = self.why_closed(address, "the status page refuses", password);
        let messages = [self.why_routes_are_closed(address), page];
        messages.into_iter().flatten().map(|message| Warning {
            path: Path::default().key("node").key("http"),
            message,
        })
    }

    fn why_closed(
        &self,
        address: Option<SocketAddr>,
        what_refuses: &str,
        missing_secret: Option<&str>,
    ) -> Option<String> {
        let address = address.filter(|address| !address.ip().to_canonical().is_loopback())?;
        let keys = match (&self.tls, missing_secret) {
            (Some(_), None) => return None,
            (Some(_), Some(secret)) => format!("{secret}_file"),
            (None, None) => format!("{CERTIFICATE} and {KEY}"),
            (None, Some(secret)) => format!("{CERTIFICATE}, {KEY} and {secret}_file"),
        };
        Some(format!(
            "other machines can reach {address}, so {what_refuses} everybody until [node] has {keys}"
        ))
    }
}

/// PEM files, absolute paths.
#[derive(Debug, Clone)]
pub struct HttpTls {
    pub certificate: PathBuf,
    pub key: PathBuf,
}

pub(super) fn read(table: &Table<'_, '_>, environment: Environment<'_>) -> HttpAccess {
    HttpAccess {
        password: password(table, environment),
        tokens: tokens(table, environment),
        tls: tls(table),
    }
}

/// Accepts the keys, and loads no secret.
pub(super) fn skip(table: &Table<'_, '_>) {
    is_written(table, PASSWORD);
    is_written(table, TOKEN);
    tls(table);
}

pub(super) fn has_certificate(table: &Table<'_, '_>) -> bool {
    table.get(CERTIFICATE).is_some()
}

fn password(table: &Table<'_, '_>, environment: Environment<'_>) -> Option<Secret> {
    let password = is_written(table, PASSWORD)
        .then(|| secret(table, PASSWORD, environment))
        .flatten()?;
    if password.expose().chars().count() < PASSWORD_LENGTH {
        let hint = "create one with `openssl rand -base64 18`";
        table.refuse(
            format!("{PASSWORD} has fewer than {PASSWORD_LENGTH} characters"),
            Some(hint),
        );
    }
    Some(password)
}

fn tokens(table: &Table<'_, '_>, environment: Environment<'_>) -> Vec<Secret> {
    if !is_written(table, TOKEN) {
        return vec![];
    }
    let tokens = secrets(table, TOKEN, environment).unwrap_or_default();
    let fits_header = |token: &str| {
        token.len() >= TOKEN_LENGTH && token.bytes().all(|byte| byte.is_ascii_graphic())
    };
    if !tokens.iter().all(|token| fits_header(token.expose())) {
        let message = format!(
            "each line of {TOKEN} must have {TOKEN_LENGTH} or more ASCII characters, and no space"
        );
        table.refuse(message, Some("create one with `openssl rand -hex 24`"));
    }
    tokens
}

fn tls(table: &Table<'_, '_>) -> Option<HttpTls> {
    let certificate = table.get(CERTIFICATE);
    let key = table.get(KEY);
    if certificate.is_some() != key.is_some() {
        table.refuse(
            format!("HTTPS needs both `{CERTIFICATE}` and `{KEY}`"),
            Some("the files of [tls] will do"),
        );
    }
    let certificate = certificate.as_ref().and_then(absolute);
    let key = key.as_ref().and_then(absolute);
    Some(HttpTls {
        certificate: certificate?,
        key: key?,
    })
}
