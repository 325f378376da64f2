//! `reckon event`: shows one event by its id.

use reckon_api::{Client, v1};
use uuid::Uuid;

use crate::arguments::consistency::ConsistencyArgs;
use crate::failure::Failure;
use crate::output::Output;
use crate::output::events::{self, Shown};

/// Show one event by its id.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon event 0190163d-8694-739b-aea5-966c26f8ad91
  reckon event 0190163d-8694-739b-aea5-966c26f8ad91 --output json | jq .data")]
pub struct Event {
    /// The id of the event.
    #[arg(value_name = "UUID")]
    id: Uuid,
    #[command(flatten)]
    consistency: ConsistencyArgs,
}

impl Event {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::GetEventRequest {
            event_id: self.id.to_string(),
            consistency: self.consistency.to_message(),
        };
        events::print(&client.get_event(request).await?, output, Shown::Position)
    }
}
