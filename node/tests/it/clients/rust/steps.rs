//! The calls that `service-cases.json` names.

use std::cell::RefCell;
use std::collections::BTreeSet;
use std::fmt::Display;

use futures::TryStreamExt as _;
use reckon_api::client::{Changed, Error, Expect, Followed};
use reckon_api::trace::TraceParent;
use reckon_api::{Client, v1};
use reckon_testkit::one_node;

use super::states::LatestFold;
use super::warnings;
use crate::client_calls::{event, get, selects, update};

pub struct Steps {
    pub client: Client,
    /// The stream, event type and subscription of the case.
    pub name: String,
    pub latest_fold: Option<LatestFold>,
    /// When the events of `tick` were stored.
    pub ticks_us: Vec<u64>,
    pub accept_unconverted: bool,
    checkpoint: String,
    key_ids: BTreeSet<String>,
    words: RefCell<Vec<String>>,
    warnings: RefCell<BTreeSet<String>>,
}

impl Steps {
    pub fn new(client: &Client, name: &str) -> Self {
        Self {
            client: client.clone(),
            name: name.to_owned(),
            latest_fold: None,
            ticks_us: Vec::new(),
            accept_unconverted: false,
            checkpoint: String::new(),
            key_ids: BTreeSet::new(),
            words: RefCell::default(),
            warnings: RefCell::default(),
        }
    }

    /// Returns the result or the reason of the refusal, and the warnings.
    pub async fn run(&mut self, call: &str) -> String {
        let words: Vec<_> = call.split_whitespace().collect();
        let (outcome, logged) = warnings::capture(Box::pin(self.call(&words))).await;
        match outcome {
            Ok(()) => {}
            Err(Error::InvalidRequest { .. }) => self.say("INVALID_FIELD"),
            Err(error) => self
                .say(error.reason().unwrap_or_else(|| panic!("{}: {error}", self.name)).as_str()),
        }
        for warning in logged {
            self.warn_if(true, &warning);
        }
        let mut result = self.words.take();
        result.extend(self.warnings.take());
        result.join(" ")
    }

    pub fn say(&self, word: impl Display) {
        self.words.borrow_mut().push(word.to_string());
    }

    pub fn warn_if(&self, applies: bool, warning: &str) {
        self.warnings.borrow_mut().extend(applies.then(|| format!("!{warning}")));
    }

    pub fn version_of(&self, event: &v1::Event) -> String {
        self.warn_if(!event.upcast_error.is_empty(), "upcast");
        event.version.to_string()
    }

    pub async fn update(&self, settings: &[&str]) -> Result<v1::SubscriptionDefinition, Error> {
        let definition = get(&self.client, self.name.as_str()).await?.definition.unwrap();
        let answer = update(&self.client, with_settings(definition, settings)).await?;
        Ok(answer.subscription.unwrap().definition.unwrap())
    }

    async fn call(&mut self, words: &[&str]) -> Result<(), Error> {
        let subscription = Some(self.name.as_str().into());
        match words {
            [verb @ ("consume" | "batches"), handler, limit @ ..] if limit.len() <= 1 => {
                self.consume(*verb == "batches", handler, limit.first().copied()).await?;
            }
            ["create", settings @ ..] => self.create(settings).await?,
            ["update", settings @ ..] => {
                let definition = self.update(settings).await?;
                self.say(definition.ack_timeout_ms);
                self.say(definition.max_retries());
            }
            ["reset", to, options @ ..] => {
                let kind = match *to {
                    "start" => v1::start_from::Kind::Beginning(true),
                    version => v1::start_from::Kind::Version(version.parse().unwrap()),
                };
                let to = Some(v1::StartFrom { kind: Some(kind) });
                let accept_incomplete = options == ["incomplete"];
                let request = v1::ResetSubscriptionRequest { subscription, to, accept_incomplete };
                let answer = self.client.reset_subscription(request).await?;
                self.warn_if(answer.left_out.is_some(), "lack");
            }
            ["replay"] | ["replay", "none"] => {
                // In the request, an empty list means all events.
                let positions = if words.len() == 1 { Vec::new() } else { vec![1 << 40] };
                let request = v1::ReplayParkedRequest { subscription, positions };
                self.say(self.client.replay_parked(request).await?.replayed);
            }
            ["parked"] => {
                let request = v1::ListParkedRequest { subscription, ..Default::default() };
                let mut parked = self.client.list_parked(request);
                while let Some(event) = parked.try_next().await? {
                    self.say(format!("{} {}", event.version, event.reason));
                }
            }
            ["tick", count] => Box::pin(self.tick(count.parse().unwrap())).await?,
            ["range", scope, options @ ..] => Box::pin(self.say_range(scope, options)).await?,
            ["version-at", time] => Box::pin(self.say_version_at(time)).await?,
            ["occurred", time] => Box::pin(self.say_occurrence(time)).await?,
            ["changes"] => self.read_changes(false).await?,
            ["changes", "incomplete"] => self.read_changes(true).await?,
            ["foreign-checkpoint"] => {
                let (_store, client) = one_node(&[]).await;
                let mut other = Self::new(&client, &self.name);
                other.create(&[]).await?;
                other.append(1).await?;
                other.read_changes(false).await?;
                self.checkpoint = other.checkpoint;
            }
            _ => Box::pin(self.call_on_stream(words)).await?,
        }
        Ok(())
    }

    async fn call_on_stream(&mut self, words: &[&str]) -> Result<(), Error> {
        let stream_id = self.name.clone();
        match words {
            ["append", count] => self.say(self.append(count.parse().unwrap()).await?),
            ["trace"] => {
                let context = TraceParent { trace_id: [0xab; 16], span_id: [1; 8], flags: 1 };
                TraceParent::scope(Some(context), self.append(1)).await?;
                self.say(self.read().await?.last().unwrap().traceparent.contains(&"ab".repeat(16)));
            }
            ["read"] => self.say_versions(&self.read().await?),
            ["follow"] => self.follow(usize::MAX).await?,
            ["first"] => self.follow(1).await?,
            ["version"] => {
                let request = v1::GetStreamRequest { stream_id, ..Default::default() };
                let stream = self.client.get_stream(request).await?;
                self.say(if stream.exists {
                    stream.last_version.to_string()
                } else {
                    "none".into()
                });
            }
            ["delete", version] => {
                let expectation = Some(Expect::Version(version.parse().unwrap()).to_message());
                self.client.delete(v1::DeleteRequest { stream_id, expectation }).await?;
            }
            ["truncate", before] => {
                let before_version = before.parse().unwrap();
                let request =
                    v1::TruncateRequest { stream_id, before_version, ..Default::default() };
                self.client.truncate(request).await?;
            }
            ["encrypt"] => {
                let streams = Some(v1::encryption_rule::Streams::StreamId(stream_id));
                let rule = Some(v1::EncryptionRule { streams, ..Default::default() });
                self.client.encrypt(v1::EncryptRequest { rule }).await?;
            }
            ["erase", "stream"] => self.say(self.client.erase_stream(&stream_id).await?.changed),
            ["erase", "key"] => self.say(self.client.erase_key(&stream_id).await?.changed),
            ["erase-uncovered"] => {
                let target = Some(v1::erase_request::Target::StreamId(stream_id));
                let request = v1::EraseRequest { target, accept_uncovered: true };
                self.say(self.client.erase(request).await?.readable_events());
            }
            ["accept"] => self.accept_unconverted = true,
            ["break-upcast"] => {
                let transform = r#"{"data": event.data.missing}"#.to_owned();
                let upcasts = vec![v1::UpcastStep { from_version: 1, transform }];
                let request = v1::RegisterSchemaRequest {
                    event_type: stream_id,
                    version: 2,
                    definition: Some(v1::SchemaDefinition { upcasts, ..Default::default() }),
                    ..Default::default()
                };
                self.client.register_schema(request).await?;
            }
            _ => Box::pin(self.call_on_state(words)).await?,
        }
        Ok(())
    }

    pub fn say_versions(&self, events: &[v1::Event]) {
        for event in events {
            self.say(self.version_of(event));
        }
    }

    async fn append(&self, count: usize) -> Result<u64, Error> {
        let events = vec![event(&self.name, "{}"); count];
        Ok(self.client.append_to(&self.name, Expect::Any, events).await?.streams[0].last_version)
    }

    pub async fn read(&self) -> Result<Vec<v1::Event>, Error> {
        let request = v1::ReadRequest {
            stream_id: self.name.clone(),
            upcast: true,
            accept_unconverted: self.accept_unconverted,
            ..Default::default()
        };
        self.client.read(request).await?.try_collect().await
    }

    async fn follow(&self, mut limit: usize) -> Result<(), Error> {
        let selector = selects(v1::selector::Kind::Stream(self.name.clone()));
        let mut follower = self.client.follow(v1::FollowRequest {
            selector,
            upcast: true,
            accept_unconverted: self.accept_unconverted,
            ..Default::default()
        });
        while limit > 0
            && let Some(Followed::Events(mut events)) = follower.try_next().await?
        {
            events.truncate(limit);
            limit -= events.len();
            self.say_versions(&events);
        }
        Ok(())
    }

    async fn create(&self, settings: &[&str]) -> Result<(), Error> {
        let definition = v1::SubscriptionDefinition {
            name: self.name.clone(),
            selector: selects(v1::selector::Kind::Stream(self.name.clone())),
            ..Default::default()
        };
        let accept_incomplete = settings == ["incomplete"];
        let definition =
            Some(with_settings(definition, if accept_incomplete { &[] } else { settings }));
        let request = v1::CreateSubscriptionRequest {
            definition,
            keep_omitted_settings: true,
            accept_incomplete,
        };
        let answer = self.client.create_subscription(request).await?;
        self.say(answer.created);
        self.warn_if(answer.left_out.is_some(), "lack");
        Ok(())
    }

    async fn read_changes(&mut self, accept_incomplete: bool) -> Result<(), Error> {
        let mut changes = self.client.follow_changes(v1::FollowChangesRequest {
            subscription: Some(self.name.as_str().into()),
            checkpoint: self.checkpoint.clone(),
            upcast: true,
            accept_unconverted: self.accept_unconverted,
            accept_incomplete,
            ..Default::default()
        });
        loop {
            let batch = match changes.try_next().await?.unwrap() {
                Changed::Opened(batch) => {
                    let saved = v1::ReportReaderRequest {
                        subscription: Some(self.name.as_str().into()),
                        checkpoint: self.checkpoint.clone(),
                        ..Default::default()
                    };
                    self.client.report_reader(saved).await?;
                    batch
                }
                Changed::Batch(batch) => batch,
            };
            self.warn_if(batch.incomplete, "lack");
            for change in batch.changes {
                self.say_change(change.kind.unwrap());
            }
            if batch.caught_up && !batch.checkpoint.is_empty() {
                self.checkpoint = batch.checkpoint;
                return Ok(());
            }
        }
    }

    fn say_change(&mut self, change: v1::change_item::Kind) {
        use v1::change_item::Kind;
        match change {
            Kind::Event(event) => {
                self.say(self.version_of(&event));
                self.key_ids.insert(event.key_id);
            }
            Kind::Removal(removal) if removal.stream_id == self.name => {
                let verb = if removal.deleted { "deleted" } else { "truncated" };
                self.say(format!("{verb}@{}", removal.first_version));
            }
            Kind::ErasedKeyId(id) if self.key_ids.contains(&id) => self.say("erased"),
            _ => {}
        }
    }
}

fn with_settings(
    mut definition: v1::SubscriptionDefinition,
    settings: &[&str],
) -> v1::SubscriptionDefinition {
    for setting in settings {
        match setting.split_once('=').unwrap() {
            ("maxRetries", count) => definition.max_retries = Some(count.parse().unwrap()),
            ("holdKey", flag) => definition.hold_key = Some(flag.parse().unwrap()),
            ("ackTimeoutMs", ms) => definition.ack_timeout_ms = ms.parse().unwrap(),
            ("retryBackoffMsMin", ms) => definition.retry_backoff_ms_min = ms.parse().unwrap(),
            ("retryBackoffMsMax", ms) => definition.retry_backoff_ms_max = ms.parse().unwrap(),
            _ => panic!("unknown setting {setting}"),
        }
    }
    definition
}
