//! `reckon subscription parked`, `replay` and `discard`.
//!
//! A *parked event* is not delivered again until a replay, because its deliveries failed too often or a consumer parked
//! it.

use std::collections::BTreeSet;

use futures::TryStreamExt as _;
use reckon_api::{Client, v1};
use serde::Serialize;

use super::SubscriptionArgs;
use crate::failure::Failure;
use crate::output::{self, Output};

/// List parked events.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription parked billing
  reckon subscription parked billing --output json | jq '{position, reason}'")]
pub struct Parked {
    #[command(flatten)]
    target: SubscriptionArgs,
}

/// Deliver parked events again, before the other events of their keys.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription replay billing --all
  reckon subscription replay billing --position 1204 --position 1310")]
pub struct Replay {
    #[command(flatten)]
    target: SubscriptionArgs,
    #[command(flatten)]
    events: Events,
}

/// Discard parked events: they count as processed and are not delivered again.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon subscription discard billing --position 1204
  reckon subscription discard billing --all")]
pub struct Discard {
    #[command(flatten)]
    target: SubscriptionArgs,
    #[command(flatten)]
    events: Events,
}

#[derive(Debug, clap::Args)]
#[group(required = true, multiple = false)]
struct Events {
    /// The position of a parked event. Can be repeated.
    #[arg(long = "position", value_name = "POSITION")]
    positions: Vec<u64>,
    /// All parked events.
    #[arg(long)]
    all: bool,
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    position: u64,
    stream: &'a str,
    version: u64,
    #[serde(rename = "type")]
    event_type: &'a str,
    key: &'a str,
    reason: &'a str,
    attempts: u32,
    parked_at_us: u64,
}

impl Events {
    /// Fails if the store has found fewer parked events than the positions name.
    fn check_found(&self, found: u64) -> Result<(), Failure> {
        let named = self.positions.iter().collect::<BTreeSet<_>>().len() as u64;
        if found >= named {
            return Ok(());
        }
        Err(Failure::Finding {
            message: format!(
                "no event is parked at {} of the positions {:?}",
                named - found,
                self.positions
            ),
            hint: "`reckon subscription parked` lists the parked events",
        })
    }
}

impl Parked {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let request = v1::ListParkedRequest {
            subscription: Some(self.target.reference()),
            ..v1::ListParkedRequest::default()
        };
        let events: Vec<_> = client.list_parked(request).try_collect().await?;
        print(&events, output)
    }
}

impl Replay {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let subscription = Some(self.target.reference());
        let positions = self.events.positions.clone();
        let request = v1::ReplayParkedRequest { subscription, positions };
        let v1::ReplayParkedResponse { replayed, removed } = client.replay_parked(request).await?;
        let mut report = serde_json::json!({ "replayed": replayed });
        if removed > 0 {
            report["removed"] = removed.into();
            output
                .notice(&format!("{removed} parked events were removed, and are not delivered"))?;
        }
        if output.is_json() {
            output.json(&report)?;
        } else {
            output.line(&format!("{replayed} parked events will be delivered again"))?;
        }
        output.flush()?;
        self.events.check_found(replayed + removed)
    }
}

impl Discard {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let which = if self.events.all { "all" } else { "the selected" };
        let name = &self.target.subscription;
        output.confirmation.ask(&format!("discard {which} parked events of `{name}`"))?;
        let request = v1::DiscardParkedRequest {
            subscription: Some(self.target.reference()),
            positions: self.events.positions.clone(),
            all: self.events.all,
        };
        let discarded = client.discard_parked(request).await?.discarded;
        if output.is_json() {
            output.json(&serde_json::json!({ "discarded": discarded }))?;
        } else {
            output.line(&format!("{discarded} parked events are discarded"))?;
        }
        output.flush()?;
        self.events.check_found(discarded)
    }
}

fn print(events: &[v1::ParkedEvent], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return events.iter().try_for_each(|event| {
            output.json(&Printed {
                position: event.position,
                stream: &event.stream_id,
                version: event.version,
                event_type: &event.event_type,
                key: &event.key,
                reason: &event.reason,
                attempts: event.attempts,
                parked_at_us: event.parked_at_us,
            })
        });
    }
    let rows = events.iter().map(|event| {
        vec![
            event.position.to_string(),
            format!("{}@{}", event.stream_id, event.version),
            event.event_type.clone(),
            event.attempts.to_string(),
            output::time(event.parked_at_us),
            event.reason.clone(),
        ]
    });
    output.table(
        &["POSITION", "EVENT", "TYPE", "ATTEMPTS", "PARKED", "REASON"],
        &["POSITION", "ATTEMPTS"],
        rows,
    )
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    #[test]
    fn parked_event_is_shown_with_position_and_reason() {
        let event = v1::ParkedEvent {
            position: 12,
            stream_id: "orders-1".to_owned(),
            version: 3,
            event_type: "Placed".to_owned(),
            reason: "400: no\nsuch thing".to_owned(),
            attempts: 11,
            parked_at_us: 1_700_000_000_000_000,
            ..v1::ParkedEvent::default()
        };
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&[event], &mut output).unwrap();
        assert_eq!(
            written.text(),
            "POSITION  EVENT       TYPE    ATTEMPTS  PARKED                    REASON\n      \
             12  orders-1@3  Placed        11  2023-11-14T22:13:20.000Z  400: no\\nsuch thing\n"
        );
    }

    #[test]
    fn position_without_parked_event_is_an_error() {
        let events = Events { positions: vec![3, 7, 3], all: false };
        events.check_found(2).unwrap();
        let failure = events.check_found(1).unwrap_err().to_string();
        assert_eq!(failure, "no event is parked at 1 of the positions [3, 7, 3]");
    }
}
