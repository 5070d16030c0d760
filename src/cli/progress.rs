//! Follows work on many services that the cluster goes on with by itself.

use std::time::Duration;

use tokio::time::{Instant, sleep};

use quorate_client::failure::{Exit, Failure};
use quorate_client::output::Screen;
use quorate_rules::human_duration;

const FIRST_INTERVAL: Duration = Duration::from_millis(100);
const POLL_INTERVAL: Duration = Duration::from_millis(500);

/// Asks until `describe` has no more progress to tell, or for `limit`. Returns the last answer.
///
/// `unknown` makes the failure for the case that no node answers at the end.
pub async fn follow<T>(
    limit: Duration,
    screen: &mut Screen<'_>,
    ask: impl AsyncFn() -> Result<T, Failure>,
    describe: impl Fn(&T) -> Option<String>,
    unknown: impl FnOnce(&str) -> Failure,
) -> Result<T, Failure> {
    let began = Instant::now();
    let mut said = String::new();
    loop {
        let is_late = began.elapsed() >= limit;
        let line = match ask().await {
            Ok(answer) => match describe(&answer) {
                Some(line) if !is_late => line,
                _ => return Ok(answer),
            },
            Err(failure) if !matches!(failure.exit, Exit::Unreachable | Exit::OutcomeUnknown) => {
                return Err(failure);
            }
            Err(failure) if is_late => return Err(unknown(&failure.message)),
            // The next leader goes on with the work.
            Err(failure) => format!("{}, asking again", failure.message),
        };
        if line != said {
            screen.progress(&format!(
                "after {}: {line}",
                human_duration(began.elapsed())
            ))?;
            said = line;
        }
        sleep((began.elapsed() / 4).clamp(FIRST_INTERVAL, POLL_INTERVAL)).await;
    }
}
