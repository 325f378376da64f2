//! The clients that change schemas, keys, the link and archives.

use std::time::Duration;

use object_store::throttle::ThrottleConfig;
use rand::RngExt as _;
use reckon_api::v1;
use serde_json::json;
use tonic::Status;
use v1::keys_client::KeysClient;
use v1::links_client::LinksClient;
use v1::scavenge_client::ScavengeClient;
use v1::schemas_client::SchemasClient;
use v1::streams_client::StreamsClient;

use super::Stage;
use super::caller::{Caller, RETRY_MS};
use super::events::{
    EVENT_TYPE, LINK, LINK_STREAM, LINKED_AMOUNT_MIN, PREFIX, SECRET_PREFIX, erasable_stream,
};
use crate::history::Action;

/// A delay of the object store that exceeds the timeout of a scavenge.
const STALL: Duration = Duration::from_millis(1_500);

impl Caller {
    /// Registers a schema, enforces it, and adds a version with an upcast.
    pub async fn change_schema(mut self, pause: Duration) {
        let first = schema(1, "amount", Vec::new());
        if !self.register(&first).await {
            return;
        }
        tokio::time::sleep(pause).await;
        self.data.state.borrow_mut().changes.reject = Stage::Sent;
        let enforcement = v1::Enforcement::Reject.into();
        if !self.register(&v1::RegisterSchemaRequest { enforcement, ..first }).await {
            return;
        }
        self.data.state.borrow_mut().changes.reject = Stage::Acknowledged;
        let position = self.next_position().await.ok();
        self.data.state.borrow_mut().rejects_from = position;
        tokio::time::sleep(pause).await;
        self.data.state.borrow_mut().changes.upcast = Stage::Sent;
        let transform = "{'data': rename(event.data, 'amount', 'total')}".to_owned();
        let second = schema(2, "total", vec![v1::UpcastStep { from_version: 1, transform }]);
        if self.register(&second).await {
            self.data.state.borrow_mut().changes.upcast = Stage::Acknowledged;
        }
    }

    /// Repeats the request until it is acknowledged. Returns false when the client must end.
    async fn register(&mut self, request: &v1::RegisterSchemaRequest) -> bool {
        while self.pause(RETRY_MS).await {
            let mut node = SchemasClient::new(self.client.choose_node());
            if self.call("Register", node.register(self.request(request.clone()))).await.is_ok() {
                return true;
            }
        }
        false
    }

    /// Sets the encryption rule, and then erases one stream after the other.
    pub async fn encrypt_and_erase(mut self) {
        while self.pause(RETRY_MS).await {
            let streams = Some(v1::encryption_rule::Streams::Prefix(SECRET_PREFIX.to_owned()));
            let rule = Some(v1::EncryptionRule { streams, key: String::new() });
            let mut node = KeysClient::new(self.client.choose_node());
            let request = self.request(v1::EncryptRequest { rule });
            if self.call("Encrypt", node.encrypt(request)).await.is_ok() {
                self.data.state.borrow_mut().changes.encryption = Stage::Acknowledged;
                break;
            }
        }
        while self.pause(500..=1_000).await {
            let stream = erasable_stream(self.data.changes().erasures.len());
            let has_events = self.data.state.borrow().versions.contains_key(&stream);
            if has_events && self.client.rng.random_ratio(1, 3) {
                Box::pin(self.erase(&stream)).await;
            }
        }
    }

    async fn erase(&mut self, stream: &str) {
        self.data.state.borrow_mut().changes.erasures.insert(stream.to_owned(), Stage::Sent);
        loop {
            let target = Some(v1::erase_request::Target::StreamId(stream.to_owned()));
            let mut node = StreamsClient::new(self.client.choose_node());
            let request = self.request(v1::EraseRequest { target, accept_uncovered: true });
            if self.call("Erase", node.erase(request)).await.is_ok() {
                break;
            }
            if !self.pause(RETRY_MS).await {
                return;
            }
        }
        self.data
            .state
            .borrow_mut()
            .changes
            .erasures
            .insert(stream.to_owned(), Stage::Acknowledged);
        // Each read checks its events. At this time, a member is most likely to have the key still.
        let _ = self.read_stream(stream, false).await;
        let _ = self.read_archives(stream).await;
        let _ = self.read_stream(LINK_STREAM, false).await;
    }

    /// Creates the link, and then stops it, starts it and archives events. The link exists before the first archive, so
    /// it must hold back each event until it has processed it.
    pub async fn link_and_archive(mut self) {
        while self.pause(RETRY_MS).await && self.create_link().await.is_err() {
            let request = v1::ScavengeRequest {
                streams: Some(v1::scavenge_request::Streams::Pattern(format!("{PREFIX}*"))),
                before_version: Some(1),
                archive: true,
                dry_run: true,
                ..v1::ScavengeRequest::default()
            };
            let mut node = ScavengeClient::new(self.client.choose_node());
            let _ = self.call("Scavenge", node.run(self.request(request))).await;
        }
        while self.pause(200..=700).await {
            match self.client.rng.random_range(0..10) {
                0 => {
                    let mut node = LinksClient::new(self.client.choose_node());
                    let request = self.request(v1::StopLinkRequest { name: LINK.to_owned() });
                    let _ = self.call("Stop", node.stop(request)).await;
                }
                1..4 => drop(self.start_link().await),
                _ => self.archive().await,
            }
        }
    }

    pub async fn create_link(&mut self) -> Result<(), Status> {
        let definition = Some(v1::LinkDefinition {
            name: LINK.to_owned(),
            source: Some(v1::link_definition::Source::Pattern(format!("{PREFIX}*"))),
            filter: format!("event.data.amount >= {LINKED_AMOUNT_MIN}"),
            transform: "{'data': {'copy': event.data.note}}".to_owned(),
            backfill: true,
            ..v1::LinkDefinition::default()
        });
        let mut node = LinksClient::new(self.client.choose_node());
        let request = self.request(v1::CreateLinkRequest {
            definition,
            start: true,
            accept_incomplete: false,
        });
        self.call("Create", node.create(request)).await.map(drop)
    }

    pub async fn start_link(&mut self) -> Result<v1::Link, Status> {
        let mut node = LinksClient::new(self.client.choose_node());
        let request = self.request(v1::StartLinkRequest { name: LINK.to_owned() });
        let answer = self.call("Start", node.start(request)).await?;
        Ok(answer.link.unwrap_or_default())
    }

    /// Archives all known events of a stream but the last. Sometimes the upload or its verification times out.
    async fn archive(&mut self) {
        let Some((stream, before)) = self.random_stream().filter(|(_, last)| *last > 0) else {
            return;
        };
        let rng = &mut self.client.rng;
        let mut delay = || {
            if rng.random_ratio(1, 10) {
                STALL
            } else {
                Duration::from_millis(rng.random_range(0..150))
            }
        };
        let delays = ThrottleConfig {
            wait_put_per_call: delay(),
            wait_get_per_call: delay(),
            ..ThrottleConfig::default()
        };
        self.data.machines.objects.config_mut(|config| *config = delays);
        self.perform(Action::Scavenge { stream, before }).await;
        self.data.machines.objects.config_mut(|config| *config = ThrottleConfig::default());
    }
}

/// A version whose data have a field that is not negative.
fn schema(version: u32, field: &str, upcasts: Vec<v1::UpcastStep>) -> v1::RegisterSchemaRequest {
    let json_schema =
        json!({ "required": [field], "properties": { field: { "minimum": 0 } } }).to_string();
    v1::RegisterSchemaRequest {
        event_type: EVENT_TYPE.to_owned(),
        version,
        definition: Some(v1::SchemaDefinition { json_schema, upcasts, ..Default::default() }),
        ..v1::RegisterSchemaRequest::default()
    }
}
