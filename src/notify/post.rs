//! Sends messages once, in the way that each type of channel expects.

use reqwest::RequestBuilder;
use serde_json::json;

use super::{Channel, Message, SendError, TIMEOUT, Target, ntfy, pagerduty, slack};
use quorate_base::secret::Secret;
use quorate_base::{http, process, signature};
use quorate_rules::{ClusterId, NodeId, excerpt, printable};

impl Channel {
    /// Sends a test message. At `PagerDuty` it opens an alert and resolves it.
    ///
    /// # Errors
    /// As [`send`](Self::send).
    pub async fn test(&self, cluster: &ClusterId, node: NodeId) -> Result<(), SendError> {
        let end = Message {
            is_unannounced: true,
            ..Message::test(node)
        };
        // A notice is sent when one recipient has it. A test must reach all.
        if let Target::Email(mailer) = &self.config().target {
            return mailer.test(cluster, &end).await;
        }
        self.send(cluster, &[end]).await
    }

    /// Asks a chat whether its hook still exists, with a post that lacks a text. A living hook refuses that with 400, and shows
    /// nobody anything (Slack, "Improving error conditions for Incoming Webhooks"). The other types show their state only to a message.
    ///
    /// # Errors
    /// Why it would not take a message.
    pub async fn check(&self) -> Result<(), SendError> {
        let config = self.config();
        let Target::Slack(url) = &config.target else {
            return Ok(());
        };
        let request = self.http.post(url.0.expose()).json(&json!({}));
        match http::send(self.kind(), request).await {
            Err(error) => Err(SendError::Unavailable(error.to_string())),
            Ok(answer) if [401, 403, 404, 410].contains(&answer.status) => {
                Err(refusal(&config.target, answer.status, &answer.body))
            }
            Ok(_) => Ok(()),
        }
    }

    /// Sends one batch, once, in as few posts as the channel's limit allows.
    ///
    /// # Errors
    /// Why the channel did not take a post.
    pub async fn send(&self, cluster: &ClusterId, messages: &[Message]) -> Result<(), SendError> {
        let config = self.config();
        // A `resolve` alone reaches nobody.
        if let (Target::PagerDuty { .. }, [end]) = (&config.target, messages)
            && end.is_unannounced
        {
            let beginning = Message {
                is_over: false,
                ..end.clone()
            };
            self.post(&config.target, cluster, &[beginning], String::new(), true)
                .await?;
        }
        let posts = config.target.posts(cluster, messages);
        let is_whole = posts.len() == 1;
        for text in posts {
            self.post(&config.target, cluster, messages, text, is_whole)
                .await?;
        }
        Ok(())
    }

    async fn post(
        &self,
        target: &Target,
        cluster: &ClusterId,
        messages: &[Message],
        text: String,
        is_whole: bool,
    ) -> Result<(), SendError> {
        let Some(first) = messages.first() else {
            return Ok(());
        };
        let first = &Message {
            text: printable(&first.text),
            ..first.clone()
        };
        let request = match target {
            Target::Slack(url) => self
                .http
                .post(url.0.expose())
                .json(&slack::post(cluster, messages, text, is_whole)),
            Target::PagerDuty {
                routing_key,
                base_url,
            } => {
                let event = pagerduty::event(routing_key, cluster, first);
                self.http
                    .post(format!("{base_url}/v2/enqueue"))
                    .json(&event)
            }
            Target::Ntfy { url, token } => {
                let request = ntfy::with_headers(self.http.post(url.0.expose()), cluster, first);
                authorise(request, token.as_ref())
                    .map_err(SendError::Unavailable)?
                    .body(text)
            }
            Target::Email(mailer) => return mailer.send(cluster, first).await,
            Target::Webhook { url, secret } => {
                let body = json!({ "cluster": cluster, "notice": first }).to_string();
                let signature = signature::signature(secret.expose(), http::now(), &body);
                let request = self
                    .http
                    .post(url.to_string())
                    .header("Quorate-Signature", signature);
                request
                    .header("Idempotency-Key", &first.key)
                    .header("Content-Type", "application/json")
                    .body(body)
            }
            Target::Exec {
                program, arguments, ..
            } => {
                let input = format!("{text}\n");
                let run = process::run(program, arguments, TIMEOUT, &input);
                let ended = process::with_purpose(process::Purpose::Alert, run).await;
                let ended = ended.map_err(|error| SendError::Unavailable(error.to_string()))?;
                return if ended.code == Some(0) {
                    Ok(())
                } else {
                    Err(SendError::Refused(ended.describe(program)))
                };
            }
            Target::Heartbeat(url) => self.http.get(url.0.expose()),
        };
        let answer = http::send(self.kind(), request)
            .await
            .map_err(|error| SendError::Unavailable(error.to_string()))?;
        if (200..300).contains(&answer.status) {
            return Ok(());
        }
        Err(refusal(target, answer.status, &answer.body))
    }
}

fn refusal(target: &Target, status: u16, body: &[u8]) -> SendError {
    let body = target.redact(&String::from_utf8_lossy(body));
    let why = format!("it answered {status}: {}", excerpt(&body));
    match status {
        408 | 429 | 502.. => SendError::Unavailable(why),
        // The Events API v2 asks for a retry after any error of its own.
        500.. if matches!(target, Target::PagerDuty { .. }) => SendError::Unavailable(why),
        _ => SendError::Refused(why),
    }
}

fn authorise(request: RequestBuilder, token: Option<&Secret>) -> Result<RequestBuilder, String> {
    let Some(token) = token else {
        return Ok(request);
    };
    let value = http::sensitive(&format!("Bearer {}", token.expose()))
        .map_err(|error| error.to_string())?;
    Ok(request.header(reqwest::header::AUTHORIZATION, value))
}
