//! Google's credentials: a JSON file, or its standard chain.
//!
//! The errors of Google's crate may quote a file. So they are shown only where they come from a server.

use std::error::Error;
use std::iter::successors;
use std::sync::Arc;

use async_trait::async_trait;
use google_cloud_auth::credentials::{self as auth, CacheableResource};
use google_cloud_auth::errors::CredentialsError;
use reqwest::header::HeaderMap;
use rustls_pki_types::{PrivatePkcs8KeyDer, pem::PemObject};
use serde_json::Value;

use crate::cloud::{Session, TokenSource};
use crate::{ProviderError, Result};
use quorate_base::secret::Secret;
use quorate_rules::{excerpt, innermost};

const HINT: &str = "check `credentials_file`; without it, Quorate tries GOOGLE_APPLICATION_CREDENTIALS, gcloud's login, and the service account of a machine at Google";

type Build = fn(Value) -> Result<auth::Credentials, google_cloud_auth::build_errors::Error>;

/// Where tokens come from.
#[derive(Debug, Clone)]
pub struct Credentials {
    file: Option<(Secret, Build)>,
}

/// Why a text is no file of credentials. It shows no part of the text.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum FileError {
    #[error("the credentials are not JSON: see line {0} of them")]
    Syntax(usize),
    #[error(
        "the `type` of the credentials is not service_account, external_account, impersonated_service_account or authorized_user"
    )]
    Type,
    #[error("the credentials lack `{0}`")]
    Missing(&'static str),
    #[error("the `private_key` of the credentials is damaged")]
    Key,
}

impl Credentials {
    /// Google's Application Default Credentials.
    pub fn standard_chain() -> Self {
        Self { file: None }
    }

    pub fn from_file(text: Secret) -> Result<Self, FileError> {
        let json: Value =
            serde_json::from_str(text.expose()).map_err(|error| FileError::Syntax(error.line()))?;
        let (build, required): (Build, &[&'static str]) = match json["type"].as_str() {
            Some("service_account") => (
                |json| auth::service_account::Builder::new(json).build(),
                &[
                    "client_email",
                    "private_key",
                    "private_key_id",
                    "project_id",
                ],
            ),
            Some("external_account") => (
                |json| auth::external_account::Builder::new(json).build(),
                &["audience", "credential_source"],
            ),
            Some("impersonated_service_account") => (
                |json| auth::impersonated::Builder::new(json).build(),
                &["source_credentials"],
            ),
            Some("authorized_user") => (
                |json| auth::user_account::Builder::new(json).build(),
                &["client_id", "client_secret", "refresh_token"],
            ),
            _ => return Err(FileError::Type),
        };
        if let Some(key) = required.iter().find(|key| json[**key].is_null()) {
            return Err(FileError::Missing(key));
        }
        if json
            .get("private_key")
            .is_some_and(|key| !key.as_str().is_some_and(can_sign))
        {
            return Err(FileError::Key);
        }
        Ok(Self {
            file: Some((text, build)),
        })
    }
}

fn can_sign(pem: &str) -> bool {
    PrivatePkcs8KeyDer::from_pem_slice(pem.as_bytes())
        .is_ok_and(|key| rustls::crypto::ring::sign::any_supported_type(&key.into()).is_ok())
}

impl TokenSource for Credentials {
    fn open(&self) -> Result<Arc<dyn Session>> {
        // Google's crate panics without one.
        quorate_base::tls::install_cryptography();
        let built = match &self.file {
            Some((text, build)) => build(serde_json::from_str(text.expose()).unwrap_or_default()),
            None => auth::Builder::default().build(),
        };
        match built {
            Ok(session) => Ok(Arc::new(session)),
            Err(error) if error.is_loading() => Err(ProviderError::permanent(
                "the file with Google's credentials cannot be read",
                HINT,
            )),
            Err(_) => Err(ProviderError::permanent(
                "the file with Google's credentials is damaged",
                HINT,
            )),
        }
    }
}

#[async_trait]
impl Session for auth::Credentials {
    async fn headers(&self) -> Result<HeaderMap> {
        match auth::Credentials::headers(self, http::Extensions::new()).await {
            Ok(CacheableResource::New { data, .. }) => Ok(data),
            Ok(CacheableResource::NotModified) => {
                Err(ProviderError::bug("Google's credentials gave no headers"))
            }
            Err(error) => Err(no_token(&error)),
        }
    }
}

fn no_token(error: &CredentialsError) -> ProviderError {
    let causes = || successors(Some(error as &dyn Error), |&cause| cause.source());
    let answer = causes().find_map(|cause| {
        let text = cause.to_string();
        Some(excerpt(text.split_once("body=<")?.1.rsplit_once('>')?.0))
    });
    let why = match causes().find_map(|cause| cause.downcast_ref::<reqwest::Error>()) {
        Some(call) if call.is_decode() => "the server's answer holds none".to_owned(),
        Some(call) => {
            let host = call
                .url()
                .and_then(|url| url.host_str())
                .unwrap_or("the server");
            match call.status() {
                Some(status) => format!(
                    "{host} answered {} {}",
                    status.as_u16(),
                    answer.unwrap_or_default()
                ),
                None => format!("{host} was not reached: {}", innermost(call)),
            }
        }
        None => "they are damaged, or their source has failed".to_owned(),
    };
    let message = format!("Google's credentials gave no token: {why}");
    if error.is_transient() {
        ProviderError::transient(format!("{message}; {HINT}"))
    } else {
        ProviderError::permanent(message, HINT)
    }
}
