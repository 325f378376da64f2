//! The workload `cause`: finds related events, which `append --related` has written in groups.

use std::sync::atomic::{AtomicU64, Ordering};

use futures::TryStreamExt as _;
use reckon_api::client::Error;
use reckon_api::{Client, v1};
use tokio::time::Instant;
use uuid::Uuid;

use super::load::{Since, Workload};
use super::pick;
use super::read::STRIDE;

/// Options of the queries.
#[derive(Debug, clap::Args)]
pub struct CauseArgs {
    /// The number of groups that `append --related` has written. They are searched in turn.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(2..))]
    groups: u64,
}

impl CauseArgs {
    pub fn workload(self, clients: Vec<Client>) -> Causes {
        Causes { groups: self.groups, clients }
    }
}

/// Gives events their causes and correlations, in groups of `size` events. `first` is the number of the first event. It
/// must be a multiple of `size`.
///
/// All events of a group share a correlation. In groups with an even number, they also share a cause that is not in the
/// store. In the other groups, each event is the cause of the next one.
pub fn relate(events: &mut [v1::NewEvent], first: u64, size: u64) {
    for (group, events) in (first / size..).zip(events.chunks_mut(size as usize)) {
        let shared = group_id(group);
        let mut cause = shared.clone();
        for event in events {
            let event_id = Uuid::now_v7().to_string();
            event.correlation_id = Some(shared.clone());
            event.causation_id = Some(cause.clone());
            if group % 2 == 1 {
                cause.clone_from(&event_id);
            }
            event.event_id = Some(event_id);
        }
    }
}

/// The id that the events of a group share. It is a UUID, like the ids of events: the store searches for it in several
/// spellings.
fn group_id(group: u64) -> String {
    reckon_api::event_id(&format!("bench-{group}")).to_string()
}

/// Searches for the events of one group. Every third operation is of the same kind.
pub struct Causes {
    groups: u64,
    clients: Vec<Client>,
}

impl Workload for Causes {
    const KINDS: &'static [&'static str] = &["effects", "chain", "correlated"];

    async fn operate(
        &self,
        client: u64,
        number: u64,
        events: &AtomicU64,
    ) -> (usize, Result<Since, Error>) {
        let client = pick(&self.clients, client);
        let even = number * STRIDE % (self.groups / 2) * 2;
        let kind = number as usize % Self::KINDS.len();
        let found = match kind {
            0 => effects(client, even).await.map(|found| (found, Since::Due)),
            1 => chain(client, even + 1).await,
            _ => correlated(client, even).await.map(|found| (found.len(), Since::Due)),
        };
        let ended = found.map(|(found, since)| {
            events.fetch_add(found as u64, Ordering::Relaxed);
            since
        });
        (kind, ended)
    }
}

async fn effects(client: &Client, group: u64) -> Result<usize, Error> {
    let request = v1::EffectsRequest { event_id: group_id(group), ..v1::EffectsRequest::default() };
    let effects: Vec<_> = client.effects(request).try_collect().await?;
    Ok(effects.len())
}

async fn correlated(client: &Client, group: u64) -> Result<Vec<v1::Event>, Error> {
    let correlation_id = group_id(group);
    let request = v1::CorrelatedRequest { correlation_id, ..v1::CorrelatedRequest::default() };
    client.correlated(request).try_collect().await
}

/// Finds the causes of the last event of a group. The search for this event is not part of the latency.
async fn chain(client: &Client, group: u64) -> Result<(usize, Since), Error> {
    let last = correlated(client, group).await?.pop().unwrap_or_default();
    let since = Since::At(Instant::now());
    let request = v1::ChainRequest { event_id: last.event_id, ..v1::ChainRequest::default() };
    Ok((client.cause_chain(request).await?.events.len(), since))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn groups_share_a_cause_or_are_chains() {
        let mut events = vec![v1::NewEvent::default(); 6];
        relate(&mut events, 6, 3);
        let causes: Vec<_> = events.iter().map(|event| event.causation_id.clone()).collect();
        let ids: Vec<_> = events.iter().map(|event| event.event_id.clone()).collect();
        let (even, odd) = (Some(group_id(2)), Some(group_id(3)));
        assert_eq!(causes[..3], [even.clone(), even.clone(), even.clone()]);
        assert_eq!(causes[3..], [odd.clone(), ids[3].clone(), ids[4].clone()]);
        let correlations: Vec<_> = events.into_iter().map(|event| event.correlation_id).collect();
        assert_eq!(correlations, [even.clone(), even.clone(), even, odd.clone(), odd.clone(), odd]);
    }
}
