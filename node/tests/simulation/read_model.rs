//! A reader of `Changes`. It saves a copy of all events with its checkpoint, and continues on any node. The copy must
//! end equal to the store.

use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;

use reckon_api::v1::change_item::Kind;
use reckon_api::v1::changes_client::ChangesClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_api::{Reason, v1};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::Channel;

use crate::checks::Violation;
use crate::client::{ATTEMPT, Client, seen};
use crate::delivery::plan::Choice;
use crate::history::Seen;
use crate::run::{RECOVERY_MAX, Run};

/// The name of the host and of the subscription.
const NAME: &str = "read-model";
/// After this time the reader reports its checkpoint, and moves to another node.
const VISIT: Duration = Duration::from_secs(2);
const RETRY_PAUSE: Duration = Duration::from_millis(200);

/// The saved state of the reader.
#[derive(Debug, Clone, Default)]
pub struct ReadModel(Rc<RefCell<Saved>>);

#[derive(Debug, Default)]
struct Saved {
    events: Vec<Seen>,
    checkpoint: String,
    next_position: u64,
    /// A refusal of the checkpoint. No fault explains one.
    refusal: Option<String>,
}

impl ReadModel {
    pub fn start(run: &mut Run<'_>) -> Self {
        let model = Self::default();
        let client =
            Client::new(NAME, run.operator.nodes.borrow().clone(), run.scenario.generator_for(710));
        run.sim.client(NAME, model.clone().read(client));
        model
    }

    /// Waits for the changes below `end`, at which the store has these contents.
    pub fn check(&self, run: &mut Run<'_>, contents: &[Seen], end: u64) -> Result<(), Violation> {
        run.step_until(RECOVERY_MAX, "the read model has caught up", |_| {
            self.0.borrow().next_position >= end
        })?;
        let saved = self.0.borrow();
        let expected: Vec<_> = contents.iter().filter(|it| Choice::All.selects(it)).collect();
        let place = (0..expected.len().max(saved.events.len()))
            .find(|at| saved.events.get(*at) != expected.get(*at).copied());
        let difference = place.map(|at| {
            format!("it has {:?}, the store has {:?}", saved.events.get(at), expected.get(at))
        });
        difference
            .or_else(|| saved.refusal.clone())
            .map_or(Ok(()), |what| Err(Violation::new("read-model-equals-store", what)))
    }

    async fn read(self, mut client: Client) -> turmoil::Result {
        let definition = v1::SubscriptionDefinition {
            name: NAME.to_owned(),
            selector: Some(Choice::All.selector()),
            ..Default::default()
        };
        let request = v1::CreateSubscriptionRequest {
            definition: Some(definition),
            accept_incomplete: true,
            ..Default::default()
        };
        while !matches!(
            timeout(
                ATTEMPT,
                SubscriptionsClient::new(client.choose_node()).create(request.clone())
            )
            .await,
            Ok(Ok(_))
        ) {
            sleep(RETRY_PAUSE).await;
        }
        loop {
            let Err(error) = self.visit(client.choose_node()).await else { continue };
            tracing::debug!(%error, "the read model continues on another node");
            if matches!(
                error.downcast_ref().and_then(Reason::of),
                Some(Reason::HistoryChanged | Reason::SelectorChanged)
            ) {
                self.0.borrow_mut().refusal = Some(error.to_string());
            }
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn visit(&self, channel: Channel) -> anyhow::Result<()> {
        let mut node = ChangesClient::new(channel);
        let subscription = Some(v1::SubscriptionRef::named(NAME));
        let request = v1::FollowChangesRequest {
            subscription: subscription.clone(),
            checkpoint: self.0.borrow().checkpoint.clone(),
            // Events may be removed before the subscription exists.
            accept_incomplete: true,
            ..Default::default()
        };
        let mut batches = timeout(ATTEMPT, node.follow(request)).await??.into_inner();
        let end = Instant::now() + VISIT;
        let mut unsaved = Vec::new();
        while Instant::now() < end
            && let Some(batch) = timeout(VISIT, batches.message()).await??
        {
            unsaved.extend(batch.changes.into_iter().filter_map(|it| it.kind));
            if !batch.checkpoint.is_empty() {
                self.0.borrow_mut().save(
                    std::mem::take(&mut unsaved),
                    batch.checkpoint,
                    batch.next_position,
                );
            }
        }
        let checkpoint = self.0.borrow().checkpoint.clone();
        let report = v1::ReportReaderRequest {
            subscription,
            reader: NAME.to_owned(),
            checkpoint,
            ..Default::default()
        };
        timeout(ATTEMPT, node.report(report)).await??;
        Ok(())
    }
}

impl Saved {
    fn save(&mut self, changes: Vec<Kind>, checkpoint: String, next_position: u64) {
        for change in changes {
            match change {
                Kind::Event(event) => self.events.push(seen(&event)),
                Kind::Removal(removal) => {
                    self.events.retain(|it| {
                        it.stream != removal.stream_id || it.version >= removal.first_version
                    });
                }
                Kind::ErasedKeyId(id) => {
                    unreachable!("key {id} is erased in a run without encryption")
                }
            }
        }
        self.checkpoint = checkpoint;
        self.next_position = next_position;
    }
}
