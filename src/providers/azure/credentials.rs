//! Tokens of Microsoft Entra, for a client secret or a managed identity.

use std::error::Error;
use std::iter::successors;
use std::str::FromStr;
use std::sync::Arc;

use async_trait::async_trait;
use azure_core::cloud::CloudConfiguration;
use azure_core::credentials::TokenCredential;
use azure_core::error::ErrorKind;
use azure_core::http::headers::Headers;
use azure_core::http::{
    AsyncRawResponse, ClientOptions, HttpClient, Method, Request, StatusCode, Transport,
};
use azure_identity::{
    ClientSecretCredential, ClientSecretCredentialOptions, ManagedIdentityCredential,
    ManagedIdentityCredentialOptions, UserAssignedId,
};
use bytes::Bytes;
use reqwest::header::HeaderMap;
use serde_json::Value;

use super::AzureConfig;
use crate::cloud::{Session, TokenSource, bearer};
use crate::http::{self, BaseUrl, CallError, CallKind};
use crate::{ProviderError, Result};
use quorate_base::secret::Secret;
use quorate_rules::{excerpt, innermost};

/// Who Quorate is at Azure.
#[derive(Debug, Clone)]
pub enum Identity {
    Application {
        tenant_id: String,
        client_id: String,
        secret: Secret,
    },
    /// That of the machine. `client_id` selects one that a user has assigned.
    Managed { client_id: Option<String> },
}

/// One of Azure's separate clouds.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Cloud {
    Public,
    China,
    UsGovernment,
}

impl Cloud {
    pub(super) fn management_url(self) -> &'static str {
        match self {
            Self::Public => "https://management.azure.com",
            Self::China => "https://management.chinacloudapi.cn",
            Self::UsGovernment => "https://management.usgovcloudapi.net",
        }
    }

    fn configuration(self) -> CloudConfiguration {
        match self {
            Self::Public => CloudConfiguration::AzurePublic,
            Self::China => CloudConfiguration::AzureChina,
            Self::UsGovernment => CloudConfiguration::AzureGovernment,
        }
    }
}

impl FromStr for Cloud {
    type Err = &'static str;

    fn from_str(text: &str) -> Result<Self, Self::Err> {
        match text.trim().to_ascii_lowercase().as_str() {
            "public" => Ok(Self::Public),
            "china" => Ok(Self::China),
            "us-government" => Ok(Self::UsGovernment),
            _ => Err("Azure's clouds are public, china and us-government"),
        }
    }
}

#[derive(Debug)]
pub(super) struct Credentials {
    identity: Identity,
    cloud: Cloud,
    issuer: Arc<Issuer>,
}

impl Credentials {
    pub(super) fn new(config: &AzureConfig) -> Result<Self, String> {
        let url = config.token_url.clone();
        let issuer = match config.identity {
            Identity::Application { .. } => Issuer {
                name: "Microsoft Entra",
                hint: "check `tenant_id` and `client_id`, and that the client secret is its value and has not expired",
                http: http::client(config.timeout)?,
                url,
            },
            Identity::Managed { .. } => Issuer {
                name: "the identity service of this machine",
                hint: "assign a managed identity to this machine and check `client_id`, or use a client secret",
                // A proxy would ask for its own machine.
                http: http::direct_client(config.timeout)?,
                url,
            },
        };
        Ok(Self {
            identity: config.identity.clone(),
            cloud: config.cloud,
            issuer: Arc::new(issuer),
        })
    }

    fn credential(&self) -> azure_core::Result<Arc<dyn TokenCredential>> {
        let client_options = ClientOptions {
            transport: Some(Transport::new(self.issuer.clone())),
            cloud: Some(Arc::new(self.cloud.configuration())),
            ..ClientOptions::default()
        };
        match self.identity.clone() {
            Identity::Application {
                tenant_id,
                client_id,
                secret,
            } => {
                let options = ClientSecretCredentialOptions { client_options };
                Ok(ClientSecretCredential::new(
                    &tenant_id,
                    client_id,
                    secret.expose().to_owned().into(),
                    Some(options),
                )?)
            }
            Identity::Managed { client_id } => {
                let options = ManagedIdentityCredentialOptions {
                    user_assigned_id: client_id.map(UserAssignedId::ClientId),
                    client_options,
                };
                Ok(ManagedIdentityCredential::new(Some(options))?)
            }
        }
    }
}

impl TokenSource for Credentials {
    fn open(&self) -> Result<Arc<dyn Session>> {
        Ok(Arc::new(Login {
            credential: self
                .credential()
                .map_err(|error| ProviderError::permanent(innermost(&error), self.issuer.hint))?,
            scope: format!("{}/.default", self.cloud.management_url()),
        }))
    }
}

struct Login {
    credential: Arc<dyn TokenCredential>,
    scope: String,
}

#[async_trait]
impl Session for Login {
    async fn headers(&self) -> Result<HeaderMap> {
        let granted = self
            .credential
            .get_token(&[&self.scope], None)
            .await
            .map_err(|error| {
                let mut causes = successors(Some(&error as &dyn Error), |&cause| cause.source());
                let of_issuer = causes.find_map(|cause| cause.downcast_ref::<ProviderError>());
                // Any other error may quote the answer.
                of_issuer.cloned().unwrap_or_else(|| {
                    ProviderError::transient(
                        "the answer to a login at Azure holds no token".to_owned(),
                    )
                })
            })?;
        bearer(granted.token.secret())
    }
}

/// Sends the requests of Azure's crate with Quorate's TLS and limits, and each only once.
#[derive(Debug)]
struct Issuer {
    name: &'static str,
    hint: &'static str,
    http: reqwest::Client,
    /// Replaces the URL that the crate asks.
    url: Option<BaseUrl>,
}

impl Issuer {
    async fn send(&self, request: &Request) -> Result<http::Answer, CallError> {
        let mut url = match &self.url {
            Some(url) => url.join("", &[])?,
            None => request.url().clone(),
        };
        url.set_query(request.url().query());
        let mut call = match request.method() {
            Method::Get => self.http.get(url),
            _ => self.http.post(url).body(Bytes::from(request.body())),
        };
        for (name, value) in request.headers().iter() {
            call = call.header(name.as_str(), http::sensitive(value.as_str())?);
        }
        http::send("the request for a token", call).await
    }

    async fn ask(&self, request: &Request) -> Result<Vec<u8>> {
        let answer = self.send(request).await.map_err(|error| {
            ProviderError::of_call(error.into_not_sent(), self.name, CallKind::Read)
        })?;
        if answer.is_success() {
            return Ok(answer.body);
        }
        let body: Value = serde_json::from_slice(&answer.body).unwrap_or_default();
        let why = body["error_description"]
            .as_str()
            .and_then(|text| text.lines().next());
        let message = format!(
            "{} answered {}: {}",
            self.name,
            answer.status,
            excerpt(why.unwrap_or("no token"))
        );
        Err(match answer.status {
            // The identity service answers 404 and 410 while it is updated.
            404 | 408 | 410 | 429 | 500.. => ProviderError::Transient {
                message,
                retry_after: http::retry_after(&answer.headers, http::RETRY_AFTER_LIMIT),
            },
            _ => ProviderError::permanent(message, self.hint),
        })
    }
}

#[async_trait]
impl HttpClient for Issuer {
    async fn execute_request(&self, request: &Request) -> azure_core::Result<AsyncRawResponse> {
        match self.ask(request).await {
            Ok(body) => Ok(AsyncRawResponse::from_bytes(
                StatusCode::Ok,
                Headers::new(),
                body,
            )),
            // The crate repeats no error of this kind.
            Err(error) => Err(azure_core::Error::new(ErrorKind::Credential, error)),
        }
    }
}
