//! Notices that the store was replaced or restored during a run. The cursor would then skip the rows that it lacks.

use futures::TryStreamExt as _;
use reckon_api::{Client, Reason, v1};
use reckon_import::comparison::prefix_filter;

use super::error::{Kind, MoveError};

/// The id of an event that the store has had.
#[derive(Debug, Default)]
pub struct Witness(Option<String>);

impl Witness {
    pub const fn is_empty(&self) -> bool {
        self.0.is_none()
    }

    /// Fails if the store lacks the event.
    async fn check(&self, client: &Client) -> Result<(), MoveError> {
        let Some(event_id) = self.0.clone() else { return Ok(()) };
        match client.get_event(v1::GetEventRequest { event_id, consistency: None }).await {
            Ok(_) => Ok(()),
            Err(error) if error.reason() == Some(Reason::EventNotFound) => Err(Kind::Refused
                .with("the store has lost events during this run: it was replaced or restored, or a stream was deleted")
                .hint("move again into an empty store")),
            Err(error) => Err(error.into()),
        }
    }

    /// Checks the event, and replaces it by the store's last one with the prefix.
    pub async fn renew(&mut self, client: &Client, stream_prefix: &str) -> Result<(), MoveError> {
        let request = v1::ReadAllRequest {
            direction: v1::Direction::Backward.into(),
            filter: prefix_filter(stream_prefix),
            limit: 1,
            ..Default::default()
        };
        let last = client.read_all(request).await?.try_next().await?;
        self.check(client).await?;
        self.0 = last.map(|event| event.event_id);
        Ok(())
    }
}
