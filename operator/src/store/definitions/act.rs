//! Sends the planned changes to the leader, and records its answers for the next plan.

use std::collections::{BTreeMap, HashMap};
use std::sync::{Mutex, MutexGuard, PoisonError};
use std::time::Duration;

use k8s_openapi::jiff::{SignedDuration, Timestamp};
use kube::ResourceExt;
use kube::runtime::events::EventType;
use reckon_api::v1::keys_client::KeysClient;
use reckon_api::v1::links_client::LinksClient;
use reckon_api::v1::schemas_client::SchemasClient;
use reckon_api::{Reason, v1};
use reckon_crds::EventStore;
use tokio::time::Instant;
use tonic::Status;
use tonic::transport::Channel;
use tracing::{info, warn};

use super::change::Change;
use super::observe::leader;
use super::plan::Attempt;
use crate::failpoint;
use crate::nodes::{CHANGE_TIMEOUT, with_timeout};
use crate::store::context::{Context, KIND};
use crate::store::observe::Observation;
use crate::store::report::{event, publish};

/// A reconcile starts no further change after this time, because the leader label waits for the next reconcile.
const SENDING_MAX: Duration = Duration::from_secs(1);

/// The delay after a failure that can end by itself.
const AFTER_FAILURE: SignedDuration = SignedDuration::from_secs(3);

/// The delay after a refusal. A new specification is applied without this delay.
const AFTER_REFUSAL: SignedDuration = SignedDuration::from_mins(1);

/// The results of changes, by the UID of their store. A new process obtains them again by repeating the changes.
#[derive(Debug, Default)]
pub struct Attempts {
    stores: Mutex<HashMap<String, Generation>>,
}

#[derive(Debug)]
struct Generation {
    number: Option<i64>,
    /// When this process first saw it.
    seen_at: Instant,
    attempts: BTreeMap<String, Attempt>,
}

impl Attempts {
    /// Removes the entry of a deleted store.
    pub fn forget(&self, uid: &str) {
        self.lock().remove(uid);
    }

    /// The results for the current specification of a store.
    pub(super) fn of(&self, store: &EventStore) -> BTreeMap<String, Attempt> {
        let all = self.lock();
        let found = all.get(&store.uid().unwrap_or_default());
        let current = found.filter(|it| it.number == store.metadata.generation);
        current.map_or_default(|it| it.attempts.clone())
    }

    pub(super) fn record(&self, store: &EventStore, change: &Change, attempt: Attempt) {
        self.with_generation(store, |it| it.attempts.insert(change.to_string(), attempt));
    }

    /// The time since this process first saw the current specification of a store.
    pub(super) fn age_of_specification(&self, store: &EventStore) -> Duration {
        self.with_generation(store, |it| it.seen_at.elapsed())
    }

    fn with_generation<T>(&self, store: &EventStore, work: impl FnOnce(&mut Generation) -> T) -> T {
        let number = store.metadata.generation;
        let new = || Generation { number, seen_at: Instant::now(), attempts: BTreeMap::new() };
        let mut all = self.lock();
        let entry = all.entry(store.uid().unwrap_or_default()).or_insert_with(new);
        if entry.number != number {
            *entry = new();
        }
        work(entry)
    }

    fn lock(&self) -> MutexGuard<'_, HashMap<String, Generation>> {
        self.stores.lock().unwrap_or_else(PoisonError::into_inner)
    }
}

/// Makes the planned changes until one fails. The status must already have the links of the plan.
pub(crate) async fn apply(context: &Context, seen: &Observation) {
    let (Some(plan), Some(address)) = (&seen.definitions, leader(seen)) else { return };
    let (store, begun) = (&seen.store, Instant::now());
    for change in &plan.changes {
        if !context.leadership.holds() || begun.elapsed() > SENDING_MAX {
            return;
        }
        let answer = send(context.nodes.channel(address), change.clone()).await;
        context.metrics.acted(KIND, change.name(), answer.is_ok());
        let has_plain_events = match answer {
            Ok(found) => found,
            Err(status) => {
                warn!(store = store.name_any(), namespace = store.namespace(), %change, %status, "failed");
                context.attempts.record(store, change, describe_failure(&status));
                return;
            }
        };
        failpoint::reach(KIND, change.name());
        info!(store = store.name_any(), namespace = store.namespace(), %change, "done");
        context.attempts.record(store, change, Attempt::Accepted);
        if has_plain_events {
            let note = format!(
                "The rule to {change} applies to new events. Earlier events are not encrypted, so \
                 no erasure covers them."
            );
            publish(context, store, event(EventType::Warning, "PlainEvents", change.name(), note))
                .await;
        }
    }
}

fn describe_failure(status: &Status) -> Attempt {
    let retryable = Reason::of(status).is_none_or(Reason::retryable);
    Attempt::Failed {
        message: status.message().trim_end_matches('.').to_owned(),
        retryable,
        retry_at: Timestamp::now() + if retryable { AFTER_FAILURE } else { AFTER_REFUSAL },
    }
}

/// Returns whether the change is an encryption rule for streams that already have plain events.
async fn send(channel: Channel, change: Change) -> Result<bool, Status> {
    let mut keys = KeysClient::new(channel.clone());
    let mut schemas = SchemasClient::new(channel.clone());
    let mut links = LinksClient::new(channel);
    match change {
        Change::Encrypt(rule) => {
            let request = v1::EncryptRequest { rule: Some(rule) };
            let answer = with_timeout(CHANGE_TIMEOUT, |it| keys.encrypt(it), request).await?;
            return Ok(answer.plain_events);
        }
        Change::RegisterSchema(request) => {
            with_timeout(CHANGE_TIMEOUT, |it| schemas.register(it), request).await?;
        }
        Change::SetEnforcement(request) => {
            with_timeout(CHANGE_TIMEOUT, |it| schemas.set_enforcement(it), request).await?;
        }
        Change::CreateLink { definition, start, accept_incomplete } => {
            let request =
                v1::CreateLinkRequest { definition: Some(definition), start, accept_incomplete };
            with_timeout(CHANGE_TIMEOUT, |it| links.create(it), request).await?;
        }
        Change::UpdateLink(definition) => {
            let request = v1::UpdateLinkRequest { definition: Some(definition) };
            with_timeout(CHANGE_TIMEOUT, |it| links.update(it), request).await?;
        }
        Change::StartLink(name) => {
            with_timeout(CHANGE_TIMEOUT, |it| links.start(it), v1::StartLinkRequest { name })
                .await?;
        }
        Change::StopLink(name) => {
            with_timeout(CHANGE_TIMEOUT, |it| links.stop(it), v1::StopLinkRequest { name }).await?;
        }
        Change::DeleteLink(name) => {
            let request = v1::DeleteLinkRequest { name, delete_stream: false };
            with_timeout(CHANGE_TIMEOUT, |it| links.delete(it), request).await?;
        }
    }
    Ok(false)
}
