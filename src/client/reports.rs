//! Calls that stream their progress, and end with a report.

use tonic::Streaming;

use crate::connect::{Admin, Session};
use crate::failure::{Exit, Failure};
use crate::output::Screen;
use quorate_proto::v1;

/// A message of a stream that ends with a report.
pub enum Step<T> {
    /// For the person who waits.
    Progress(String),
    /// The last message.
    Report(T),
}

/// Shows the progress and returns the report.
pub async fn final_report<M, T>(
    mut messages: Streaming<M>,
    screen: &mut Screen<'_>,
    step: impl Fn(M) -> Option<Step<T>>,
) -> Result<T, Failure> {
    while let Some(message) = messages
        .message()
        .await
        .map_err(|status| Failure::from_status(&status))?
    {
        match step(message) {
            Some(Step::Progress(text)) => screen.progress(&text)?,
            Some(Step::Report(report)) => return Ok(report),
            None => {}
        }
    }
    Err(Failure::new(
        Exit::Unexpected,
        "the node ended the stream before its report",
    )
    .hint("ask again, or another node"))
}

/// Has every node check its credentials.
pub async fn check_providers(
    request: v1::CheckProvidersRequest,
    session: &Session,
    screen: &mut Screen<'_>,
) -> Result<v1::ProvidersReport, Failure> {
    let messages: Streaming<v1::CheckProvidersResponse> =
        session.stream(request, Admin::check_providers).await?;
    final_report(messages, screen, |response| match response.message? {
        v1::check_providers_response::Message::Progress(text) => Some(Step::Progress(text)),
        v1::check_providers_response::Message::Report(report) => Some(Step::Report(report)),
    })
    .await
}
