//! Calls an HTTP endpoint of yours with the question of `protocol.rs`.
//!
//! Each call is a `POST` with `Quorate-Signature: t=<unix seconds>,v1=<hex>`, where `v1` is the HMAC-SHA256 (RFC 2104)
//! of `<t>.<body>` with the shared secret. The endpoint must compute the signature of the received bytes, compare it in
//! constant time, and refuse a `t` that is minutes off. Then nobody can replay a call later.
//!
//! | status | meaning |
//! |---|---|
//! | 200 | done |
//! | 409 | a write: the record is not as expected, nothing was changed |
//! | 429 | nothing was changed, and no call comes before `Retry-After` is over |
//! | any other 4xx | nothing was changed, somebody must do something |
//! | 5xx, no answer | the write may or may not have been applied; Quorate reads the record next |
//!
//! The grade is C. Configure `grade = "B"` if the endpoint compares `expected` and writes in one transaction.

use std::{sync::Arc, time::Duration};

use async_trait::async_trait;
use serde_json::Value;

use super::protocol;
use crate::budget::{Budget, CheckPrice};
use crate::http::{self, Answer, BaseUrl, CallKind, Meter, now};
use crate::{
    ConditionalWrite, Finding, Grade, Grant, Provider, ProviderError, Reading, Receipt, Result,
};
use quorate_base::secret::Secret;
use quorate_base::signature::{check_secret, signature};
use quorate_rules::{Record, RecordValue, ServiceName, excerpt};

/// For how long the endpoint may still carry out a request after its connection was lost: an assumption.
const LONGEST_REQUEST: Duration = Duration::from_mins(2);

/// How to reach an endpoint.
#[derive(Debug, Clone)]
pub struct WebhookConfig {
    pub url: BaseUrl,
    /// Signs the calls.
    pub secret: Secret,
    /// B or C, as the endpoint's operator says.
    pub grade: Grade,
    /// How long each request may take.
    pub timeout: Duration,
    /// Whether it can write parts of the traffic.
    pub supports_weights: bool,
}

/// A provider that is an HTTP endpoint.
#[derive(Debug, Clone)]
pub struct Webhook {
    http: reqwest::Client,
    meter: Meter,
    config: WebhookConfig,
    /// The service that its questions name.
    service: Option<ServiceName>,
}

impl Webhook {
    /// Checks the secret's form. Does not connect.
    pub fn new(config: &WebhookConfig) -> Result<Self, String> {
        check_secret(&config.secret)?;
        if config.grade == Grade::A {
            return Err("a webhook has grade B or C".to_owned());
        }
        Ok(Self {
            http: http::client(config.timeout)?,
            meter: Meter::default(),
            config: config.clone(),
            service: None,
        })
    }

    /// Pays its calls from this budget.
    #[must_use]
    pub fn with_budget(mut self, budget: Budget) -> Self {
        self.meter.budget = budget;
        self
    }

    async fn call(&self, question: &Value, kind: CallKind) -> Result<Answer> {
        let call = format!("POST {}", self.config.url);
        let body = question.to_string();
        let failed = |error: http::CallError| ProviderError::of_call(error, "the webhook", kind);
        let request = || {
            let signature = http::sensitive(&signature(self.config.secret.expose(), now(), &body))?;
            Ok(self
                .http
                .post(self.config.url.to_string())
                .header("Quorate-Signature", signature)
                .header("Content-Type", "application/json")
                .body(body))
        };
        let answer = self.meter.send(&call, request).await.map_err(failed)?;
        if answer.is_success() {
            Ok(answer)
        } else {
            Err(refused(&answer, &call, kind))
        }
    }
}

fn refused(answer: &Answer, call: &str, kind: CallKind) -> ProviderError {
    let text = excerpt(&String::from_utf8_lossy(&answer.body));
    let message = format!("the webhook answered {} to {call}: {text}", answer.status);
    let hint = match answer.status {
        409 if kind == CallKind::Write => return ProviderError::Stale(message),
        408 | 409 | 429 | 500.. => {
            return http::temporary_error(
                answer.status,
                message,
                http::retry_after(&answer.headers, http::RETRY_AFTER_LIMIT),
                kind,
            );
        }
        401 | 403 => "both sides must have the same secret and clocks that agree to minutes",
        404 => "check that `url` is the endpoint's, and that it knows this record",
        300..=399 => "the URL redirects: name the final one",
        _ => "the endpoint refused the call; its message says why",
    };
    ProviderError::permanent(message, hint)
}

#[async_trait]
impl Provider for Webhook {
    fn kind(&self) -> &'static str {
        super::WEBHOOK.name
    }

    fn budget(&self) -> Option<&Budget> {
        Some(&self.meter.budget)
    }

    fn check_price(&self, _: &Record) -> CheckPrice {
        CheckPrice::ONLY_A_READ
    }

    fn grade(&self) -> Grade {
        self.config.grade
    }

    fn longest_request(&self) -> Duration {
        LONGEST_REQUEST
    }

    fn for_service(&self, service: &ServiceName) -> Option<Arc<dyn Provider>> {
        Some(Arc::new(Self {
            service: Some(service.clone()),
            ..self.clone()
        }))
    }

    fn forgets(&self) -> bool {
        true
    }

    fn supports_weights(&self, _: &Record) -> bool {
        self.config.supports_weights
    }

    fn fence_place(&self, record: &Record) -> String {
        protocol::fence_place("the webhook", record)
    }

    async fn read(&self, record: &Record) -> Result<Reading> {
        let answer = self
            .call(
                &protocol::read(self.service.as_ref(), record),
                CallKind::Read,
            )
            .await?;
        protocol::reading(record, &answer.body).map_err(|error| {
            ProviderError::transient(excerpt(&format!(
                "the webhook {} gave {error}",
                self.config.url
            )))
        })
    }

    async fn write(&self, change: &ConditionalWrite) -> Result<Receipt> {
        change.check_values(|value| {
            self.config.supports_weights || !matches!(value, RecordValue::Part(_))
        })?;
        let answer = self
            .call(
                &protocol::write(self.service.as_ref(), change),
                CallKind::Write,
            )
            .await?;
        protocol::receipt(&answer.body).map_err(|error| {
            ProviderError::Indeterminate(excerpt(&format!(
                "the webhook {} gave {error}",
                self.config.url
            )))
        })
    }

    async fn check_permissions(&self, record: &Record) -> Vec<Finding> {
        protocol::findings("the endpoint", record, self.read(record).await)
    }

    fn policy(&self, records: &[Record]) -> Vec<Grant> {
        let names = records.iter().flat_map(|record| {
            let fence = if record.rtype.is_in_dns() {
                format!("{} TXT\n", record.fence_name())
            } else {
                format!("a text for the marker of {}\n", record.name)
            };
            [format!("{} {}\n", record.name, record.rtype), fence]
        });
        vec![Grant {
            place: "the endpoint: what it must be able to read and write".to_owned(),
            text: names.collect(),
        }]
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The expected text is what `printf '1795424645.{}' | openssl dgst -sha256 -hmac 0123456789abcdef` prints.
    #[test]
    fn a_signature_is_what_others_compute() {
        let v1 = "92661de961d764b09e9236e6bd74b2526352ee04d85f341cce9ad5e31eec3aa7";
        assert_eq!(
            signature("0123456789abcdef", 1_795_424_645, "{}"),
            format!("t=1795424645,v1={v1}")
        );
    }
}
