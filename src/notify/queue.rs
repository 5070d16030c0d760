//! Sends the head of a channel's queue, so that no refused message blocks the next.
//!
//! An answer does not say whether the message or the channel is at fault: `PagerDuty` answers 400 to a wrong key, and a filter
//! answers 403 to a text. So a refusal is followed by ever plainer messages, and one is given up only if the channel takes another.

use std::slice;

use super::{Channel, Message, SendError};
use quorate_rules::ClusterId;

/// How far a channel has come in its queue.
#[derive(Debug, Clone, PartialEq, Eq)]
pub enum Progress {
    /// It took so many messages.
    Took(usize),
    /// It works, but refused the first message for this reason. People got a short one in its place.
    Refused(String),
}

impl Channel {
    /// Sends the first messages of a queue.
    ///
    /// # Errors
    /// The channel takes nothing from this node now. The whole queue has to be tried again.
    pub async fn send_next(
        &self,
        cluster: &ClusterId,
        queue: &[Message],
    ) -> Result<Progress, SendError> {
        let Some(first) = queue.first() else {
            return Ok(Progress::Took(0));
        };
        let send_one = async |message: &Message| self.send(cluster, slice::from_ref(message)).await;

        let count = self.batch_length(cluster, queue);
        if count > 1 {
            match self.send(cluster, &queue[..count]).await {
                Err(SendError::Refused(_)) => {}
                sent => return sent.map(|()| Progress::Took(count)),
            }
        }
        let why = match send_one(first).await {
            Err(SendError::Refused(why)) => why,
            sent => return sent.map(|()| Progress::Took(1)),
        };
        match send_one(&first.without_text()).await {
            Err(SendError::Refused(_)) => {}
            sent => return sent.map(|()| Progress::Refused(why)),
        }

        // Every receiver has to take the topic `test`.
        send_one(&first.as_test()).await?;

        // The channel may have been mended a moment ago.
        match send_one(first).await {
            Err(SendError::Refused(why)) => Ok(Progress::Refused(why)),
            sent => sent.map(|()| Progress::Took(1)),
        }
    }

    /// How many messages fit into one post, so that a retry repeats none. At least one.
    fn batch_length(&self, cluster: &ClusterId, queue: &[Message]) -> usize {
        let config = self.config();
        let fits = |count: &usize| config.target.posts(cluster, &queue[..*count]).len() == 1;
        let counts = 2..=queue.len().min(self.batch_size());
        counts.take_while(fits).last().unwrap_or(1)
    }
}

impl Message {
    /// The same event in words that nobody else wrote.
    fn without_text(&self) -> Self {
        let about = match &self.service {
            Some(service) => format!(" for {service}"),
            None => String::new(),
        };
        let event = if self.is_over { "ended" } else { "began" };
        Self {
            text: format!(
                "an alert `{}` {event}{about}, and this channel refused it: see `quoratectl verdict list`",
                self.topic
            ),
            brief: None,
            ..self.clone()
        }
    }

    /// A test message that names the event. It opens no alert, and ends none.
    fn as_test(&self) -> Self {
        let key = format!("test-{}", self.key);
        Self {
            subject: key.clone(),
            key,
            is_over: true,
            topic: "test",
            text: self.without_text().text,
            at_ms: self.at_ms,
            ..Self::default()
        }
    }
}
