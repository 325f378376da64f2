//! Fails a catch-up that has left events unhandled.

use std::collections::BTreeSet;

use reckon_api::client::Settlement;
use reckon_api::{Client, Reason, v1};

use crate::failure::Failure;
use crate::output::words::count;

/// The events that the command of one run has not handled.
#[derive(Debug, Default)]
pub(super) struct Unhandled {
    /// The positions of those whose last attempt has failed.
    failed: BTreeSet<u64>,
    /// A code of `--park-on` has parked an event, and perhaps the later ones of its key.
    has_parked: bool,
}

impl Unhandled {
    pub fn note(&mut self, delivery: &v1::Delivery, settlement: &Settlement) {
        let position = delivery.event.as_ref().map_or(0, |event| event.position);
        self.has_parked |= matches!(settlement, Settlement::Park { .. });
        if matches!(settlement, Settlement::Retry { .. }) {
            self.failed.insert(position);
        } else {
            self.failed.remove(&position);
        }
    }

    /// The store also parks events that the command never gets, such as those with a failed upcast.
    pub async fn check(self, client: &Client, name: &str, parked_max: u64) -> Result<(), Failure> {
        if let Some(first) = self.failed.first() {
            let events = count(self.failed.len() as u64, "event");
            return Err(Failure::Finding {
                message: format!("the command has failed for {events}, first at position {first}"),
                hint: "such events wait for a retry, or are parked: see `reckon subscription health`",
            });
        }
        let parked = if self.has_parked { 0 } else { count_parked(client, name).await? };
        if parked <= parked_max {
            return Ok(());
        }
        let events = count(parked, "parked event");
        Err(Failure::Finding {
            message: format!("the subscription has {events} that no consumer has handled"),
            hint: "`reckon subscription parked` shows why; replay or discard them",
        })
    }
}

/// 0 for a caller that has only the right to consume.
pub(super) async fn count_parked(client: &Client, name: &str) -> Result<u64, Failure> {
    let request = v1::GetSubscriptionRequest { subscription: Some(name.into()) };
    match client.get_subscription(request).await {
        Err(error) if error.reason() == Some(Reason::InsufficientPermissions) => Ok(0),
        found => Ok(found?.parked),
    }
}
