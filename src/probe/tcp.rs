//! The TCP probe: connects, sends a text and waits for another, if they are configured.

use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::answer::{Answer, BODY_LIMIT, Failure, Progress, Stage};
use super::connect::connect;
use super::route::Route;
use quorate_base::runtime::FirstSender;
use quorate_rules::TcpCheck;

/// Passes as soon as the answer contains the expected text. Fails if the answer ends or reaches [`BODY_LIMIT`] without it.
pub(super) async fn check(
    route: &Route,
    check: &TcpCheck,
    progress: &Progress,
) -> Result<Answer, Failure> {
    let mut stream = connect(route, &check.target, None, FirstSender::Either, progress).await?;
    progress.enter(Stage::Waiting);
    if let Some(text) = &check.send {
        stream
            .write_all(text.as_bytes())
            .await
            .map_err(Failure::Broken)?;
    }
    let Some(expected) = check.expect.as_deref().map(str::as_bytes) else {
        return Ok(Answer::default());
    };
    let mut answer = Vec::new();
    // On the heap, or a probe of any kind would need as much memory.
    let mut chunk = vec![0; 4096];
    loop {
        // Searches only the new bytes, with an overlap, because the text may span two reads.
        let search_from = answer.len().saturating_sub(expected.len());
        let room = chunk.len().min(BODY_LIMIT - answer.len());
        let read = if room == 0 {
            0
        } else {
            stream
                .read(&mut chunk[..room])
                .await
                .map_err(Failure::Broken)?
        };
        if read == 0 {
            return Ok(Answer::new(Some(Failure::TcpAnswer(answer.len()))));
        }
        progress.enter(Stage::Reading);
        answer.extend_from_slice(&chunk[..read]);
        if contains(&answer[search_from..], expected) {
            return Ok(Answer::default());
        }
    }
}

/// Whether `text` occurs in `bytes`; an empty one always does.
pub(super) fn contains(bytes: &[u8], text: &[u8]) -> bool {
    text.is_empty() || bytes.windows(text.len()).any(|window| window == text)
}
