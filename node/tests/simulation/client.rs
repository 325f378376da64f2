//! A client: sends requests of the workload, retries them with the same event ids, and separates certain outcomes from
//! unknown ones.

use std::collections::BTreeMap;
use std::time::Duration;

use prost::Message as _;
use rand::RngExt as _;
use rand::rngs::StdRng;
use reckon_api::{Reason, v1};
use reckon_node::engine::archives::JOURNAL_STREAM;
use reckon_testkit::multiplexed_call::MultiplexedCall;
use tonic::transport::Channel;
use tonic::{Code, Request, Status, Streaming};
use tonic_types::StatusExt as _;
use uuid::Uuid;
use v1::scavenge_client::ScavengeClient;
use v1::streams_client::StreamsClient;

use crate::data::events::{self, Content};
use crate::history::{
    Action, Condition, Expected, Freshness, Notice, Outcome, ParkedAt, Part, Removal, Seen,
};
use crate::multiplexed;
use crate::network::SimulatedDial;

/// The timeout of one attempt.
pub const ATTEMPT: Duration = Duration::from_millis(1_200);
/// The number of attempts before the outcome of a request is unknown.
pub const ATTEMPTS: usize = 6;
/// The longest pause before a retry, milliseconds.
const RETRY_MS_MAX: u64 = 400;

/// A client with connections to the nodes and its own random numbers.
#[derive(Debug)]
pub struct Client {
    dial: SimulatedDial,
    channels: BTreeMap<String, Channel>,
    /// The open multiplexed call to each node.
    calls: BTreeMap<String, Option<MultiplexedCall>>,
    pub nodes: Vec<String>,
    pub rng: StdRng,
}

/// The result of one attempt.
#[derive(Debug)]
pub enum Answer {
    Certain(Outcome),
    /// The request must be retried. `true`: this attempt may have taken effect.
    Retry(bool),
}

impl Client {
    /// A client on a simulated host.
    pub fn new(host: &str, nodes: Vec<String>, rng: StdRng) -> Self {
        let dial = SimulatedDial::new(host);
        Self { dial, channels: BTreeMap::new(), calls: BTreeMap::new(), nodes, rng }
    }

    /// A channel to a random node.
    pub fn choose_node(&mut self) -> Channel {
        let node = self.random_node();
        self.channel_to(node)
    }

    fn random_node(&mut self) -> String {
        self.nodes[self.rng.random_range(0..self.nodes.len())].clone()
    }

    fn channel_to(&mut self, node: String) -> Channel {
        let dial = &self.dial;
        self.channels.entry(node).or_insert_with_key(|node| dial.client_port(node)).clone()
    }

    /// Makes one attempt on a random node, as an item or as a single call.
    async fn attempt(&mut self, action: &Action) -> Answer {
        let node = self.random_node();
        let channel = self.channel_to(node.clone());
        if self.rng.random_bool(0.5) {
            return Box::pin(multiplexed::send(
                self.calls.entry(node).or_default(),
                channel,
                action,
            ))
            .await;
        }
        send(channel, action).await
    }

    /// Sends the request, with retries on any node. Returns the outcome, and whether attempts before the last one may
    /// have taken effect.
    pub async fn perform(&mut self, action: &Action) -> (Outcome, bool) {
        let reads = matches!(action, Action::ReadStream { .. } | Action::ReadAll { .. });
        // The store recognises only retried appends, by event ids. A second removal could remove events that were
        // appended after the first one.
        let repeatable = reads || matches!(action, Action::Append { .. });
        let mut may_have_effect = false;
        for attempt in 0..ATTEMPTS {
            if attempt > 0 {
                let pause = self.rng.random_range(1..=RETRY_MS_MAX);
                tokio::time::sleep(Duration::from_millis(pause)).await;
            }
            let answer = match tokio::time::timeout(ATTEMPT, self.attempt(action)).await {
                Ok(answer) => answer,
                Err(_elapsed) => Answer::Retry(true),
            };
            match answer {
                // After the refusal of a retry, an earlier attempt may still take effect.
                Answer::Certain(Outcome::Refused { .. }) if may_have_effect => {
                    return (Outcome::Unknown, true);
                }
                Answer::Certain(outcome) => return (outcome, may_have_effect),
                Answer::Retry(effect) => may_have_effect |= effect,
            }
            if may_have_effect && !repeatable {
                break;
            }
        }
        let outcome = match (reads, may_have_effect) {
            (true, _) => Outcome::Failed,
            (false, true) => Outcome::Unknown,
            (false, false) => {
                Outcome::Refused { reason: Reason::NoQuorum, actual: None, position: None }
            }
        };
        (outcome, may_have_effect)
    }
}

/// Makes one attempt.
pub async fn send(channel: Channel, action: &Action) -> Answer {
    if let Action::Scavenge { stream, before } = action {
        let scavenged = scavenge(channel, stream, *before).await;
        return scavenged.map_or_else(|status| refused(&status), Answer::Certain);
    }
    let mut client = StreamsClient::new(channel);
    let answered = match action {
        Action::Append { parts, condition } => {
            let request = append_request(parts, condition.as_ref());
            client.append(with_timeout(request)).await.map(|answer| appended(answer.get_ref()))
        }
        Action::Delete { stream, expected } => {
            let request = v1::DeleteRequest {
                stream_id: stream.clone(),
                expectation: expectation(*expected),
            };
            client.delete(with_timeout(request)).await.map(|answer| {
                let v1::DeleteResponse { last_version, position, .. } = answer.into_inner();
                Outcome::Removed { first_version: None, last_version, position }
            })
        }
        Action::Tombstone { stream } => {
            let request = v1::TombstoneRequest { stream_id: stream.clone(), expectation: None };
            client.tombstone(with_timeout(request)).await.map(|answer| {
                let v1::TombstoneResponse { last_version, position } = answer.into_inner();
                Outcome::Removed { first_version: None, last_version, position }
            })
        }
        Action::Truncate { stream, before } => {
            let request = v1::TruncateRequest {
                stream_id: stream.clone(),
                before_version: *before,
                expectation: None,
            };
            client.truncate(with_timeout(request)).await.map(|answer| {
                let v1::TruncateResponse { first_version, last_version, position } =
                    answer.into_inner();
                Outcome::Removed { first_version: Some(first_version), last_version, position }
            })
        }
        Action::Scavenge { .. } => unreachable!("sent above"),
        Action::ReadStream { stream, freshness } => {
            match client.read(with_timeout(read_request(stream, *freshness))).await {
                Ok(answer) => read_stream(answer.into_inner()).await,
                Err(status) => Err(status),
            }
        }
        Action::ReadAll { from, freshness } => {
            let request = v1::ReadAllRequest {
                from: Some(v1::ReadFrom { kind: Some(v1::read_from::Kind::At(*from)) }),
                consistency: Some(consistency(*freshness)),
                ..v1::ReadAllRequest::default()
            };
            match client.read_all(with_timeout(request)).await {
                Ok(answer) => read_all(answer.into_inner()).await,
                Err(status) => Err(status),
            }
        }
    };
    answered.map_or_else(|status| refused(&status), Answer::Certain)
}

pub fn appended(answer: &v1::AppendResponse) -> Outcome {
    Outcome::Appended {
        first: answer.first_position,
        last: answer.last_position,
        last_versions: answer.streams.iter().map(|part| part.last_version).collect(),
        epoch_us: answer.epoch_us,
    }
}

pub fn read_request(stream: &str, freshness: Freshness) -> v1::ReadRequest {
    v1::ReadRequest {
        stream_id: stream.to_owned(),
        consistency: Some(consistency(freshness)),
        ..v1::ReadRequest::default()
    }
}

async fn scavenge(channel: Channel, stream: &str, before: u64) -> Result<Outcome, Status> {
    let request = v1::ScavengeRequest {
        streams: Some(v1::scavenge_request::Streams::StreamId(stream.to_owned())),
        before_version: Some(before),
        require_snapshot: Some(false),
        archive: stream.starts_with(events::PREFIX),
        accept_kept: true,
        ..v1::ScavengeRequest::default()
    };
    let answer = ScavengeClient::new(channel).run(with_timeout(request)).await?.into_inner();
    let removed = answer.streams.first().filter(|stream| stream.events > 0);
    Ok(Outcome::Scavenged { first_version: removed.map(|stream| stream.last_version + 1) })
}

pub fn with_timeout<T>(message: T) -> Request<T> {
    let mut request = Request::new(message);
    request.set_timeout(ATTEMPT);
    request
}

/// Decides whether a refusal is the certain outcome or the request must be retried.
pub fn refused(status: &Status) -> Answer {
    tracing::debug!(status = status.message(), "an attempt failed");
    let Some(reason) = Reason::of(status) else { return Answer::Retry(true) };
    match reason {
        Reason::WrongExpectedVersion
        | Reason::AppendConditionFailed
        | Reason::EventsMissing
        | Reason::StreamNotFound
        | Reason::StreamDeleted
        | Reason::StreamTombstoned
        | Reason::EventIdReused
        | Reason::FeatureLevel
        | Reason::SchemaViolation
        | Reason::KeyErased
        | Reason::InvalidArgument => {
            let details = status.get_details_error_info().map(|info| info.metadata);
            let details = details.unwrap_or_default();
            let number = |field: &str| details.get(field).and_then(|text| text.parse().ok());
            let position = details.get("position").and_then(|text| text.parse().ok());
            Answer::Certain(Outcome::Refused { reason, actual: number("actual"), position })
        }
        _ => Answer::Retry(
            matches!(status.code(), Code::Internal | Code::DeadlineExceeded)
                || reason == Reason::OutcomeUnknown,
        ),
    }
}

async fn read_stream(mut pages: Streaming<v1::ReadResponse>) -> Result<Outcome, Status> {
    use v1::read_response::Message;
    let (mut header, mut events) = (None, Vec::new());
    while let Some(message) = pages.message().await? {
        match message.message {
            Some(Message::Header(seen)) => header = Some(seen),
            Some(Message::Events(batch)) => events.extend(batch.events),
            None => {}
        }
    }
    stream_outcome(header, &events)
}

pub fn stream_outcome(
    header: Option<v1::ReadHeader>,
    events: &[v1::Event],
) -> Result<Outcome, Status> {
    let header = header.ok_or_else(|| Status::unknown("the answer has no header"))?;
    Ok(Outcome::Stream {
        first: header.first_version,
        last: header.last_version,
        next_position: header.next_position,
        events: events.iter().map(seen).collect(),
    })
}

/// Collects the answer of a `ReadAll`.
pub async fn read_all(mut pages: Streaming<v1::ReadAllResponse>) -> Result<Outcome, Status> {
    use v1::read_all_response::Message;
    let (mut next_position, mut events) = (None, Vec::new());
    while let Some(message) = pages.message().await? {
        match message.message {
            Some(Message::Header(header)) => next_position = Some(header.next_position),
            Some(Message::Events(batch)) => events.extend(batch.events.iter().map(seen)),
            None => {}
        }
    }
    let next_position = next_position.ok_or_else(|| Status::unknown("the answer has no header"))?;
    Ok(Outcome::All { next_position, events })
}

/// The event types of the workload.
pub const EVENT_TYPES: [&str; 2] = ["Happened", "Changed"];

pub fn append_request(parts: &[Part], condition: Option<&Condition>) -> v1::AppendRequest {
    let appends = parts.iter().map(|part| v1::StreamAppend {
        stream_id: part.stream.clone(),
        expectation: expectation(part.expected),
        events: part.events.iter().map(|id| new_event(*id, part.tag.as_deref())).collect(),
    });
    let condition = condition.map(|condition| v1::AppendCondition {
        query: Some(v1::Query {
            items: vec![v1::QueryItem { types: vec![], tags: vec![condition.tag.clone()] }],
        }),
        from_position: condition.after.map(|after| after + 1),
        ..v1::AppendCondition::default()
    });
    v1::AppendRequest { appends: appends.collect(), condition, history: None }
}

fn new_event(id: Uuid, tag: Option<&str>) -> v1::NewEvent {
    v1::NewEvent {
        event_id: Some(id.to_string()),
        event_type: type_of(id).to_owned(),
        data: data(id).into(),
        tags: tag.iter().map(ToString::to_string).collect(),
        ..v1::NewEvent::default()
    }
}

/// The event type, which depends on the id only.
pub fn type_of(id: Uuid) -> &'static str {
    if Content::of(id).is_some() {
        return events::EVENT_TYPE;
    }
    EVENT_TYPES[usize::from(id.as_bytes()[14].is_multiple_of(3))]
}

/// The event data, which depend on the id only, also in length.
pub fn data(id: Uuid) -> Vec<u8> {
    if Content::of(id).is_some() {
        return events::data_of(id).to_string().into_bytes();
    }
    id.as_bytes().repeat(1 + usize::from(id.as_bytes()[15] % 12))
}

/// Converts an event of the protocol into one of the history.
pub fn seen(event: &v1::Event) -> Seen {
    let id = Uuid::parse_str(&event.event_id).unwrap_or_default();
    let has_its_data = if event.erased { events::is_erased(event) } else { event.data == data(id) };
    let mut notices = notices(event).unwrap_or_default();
    // The store removes the entries of this stream without a request.
    notices.retain(|notice| notice.stream != JOURNAL_STREAM);
    Seen {
        id,
        stream: event.stream_id.clone(),
        version: event.version,
        position: event.position,
        epoch_us: event.epoch_us,
        intact: event.event_type == type_of(id) && has_its_data,
        tags: event.tags.clone(),
        notices,
        parked: parked(event),
        created: created(event),
    }
}

/// The removals that a system event reports.
fn notices(event: &v1::Event) -> Option<Vec<Notice>> {
    let removed = match event.event_type.as_str() {
        "$StreamDeleted" => Removal::Deleted,
        "$StreamTombstoned" => Removal::Tombstoned,
        "$StreamTruncated" | "$StreamsScavenged" => Removal::Truncated,
        _ => return None,
    };
    let data: serde_json::Value = serde_json::from_slice(&event.data).ok()?;
    match data.get("streams") {
        Some(streams) => streams.as_array()?.iter().map(|it| notice(it, removed, true)).collect(),
        None => Some(vec![notice(&data, removed, false)?]),
    }
}

/// The removal from one stream.
fn notice(data: &serde_json::Value, removal: Removal, is_scavenge: bool) -> Option<Notice> {
    let stream = data.get("stream_id")?.as_str()?.to_owned();
    // The last version is null when the stream never had events.
    let next_version = data.get("last_version")?.as_u64().map_or(0, |last| last + 1);
    let first_version = match removal {
        Removal::Deleted | Removal::Tombstoned => next_version,
        Removal::Truncated => data.get("first_version")?.as_u64()?,
    };
    let remaining = next_version.saturating_sub(first_version);
    Some(Notice { stream, first_version, remaining, removal, is_scavenge })
}

/// The subscription whose creation a system event reports.
fn created(event: &v1::Event) -> Option<String> {
    (event.event_type == "$SubscriptionCreated")
        .then(|| v1::SubscriptionDefinition::decode(event.data.clone()).ok())
        .flatten()
        .map(|definition| definition.name)
}

/// The parked event that an entry of a subscription's journal reports.
fn parked(event: &v1::Event) -> Option<ParkedAt> {
    let subscription = event.stream_id.strip_prefix("$subscription:")?.to_owned();
    if event.event_type != "$EventParked" {
        return None;
    }
    let data: serde_json::Value = serde_json::from_slice(&event.data).ok()?;
    Some(ParkedAt { subscription, position: data.get("position")?.as_u64()? })
}

fn expectation(expected: Expected) -> Option<v1::Expectation> {
    use v1::expectation::Kind;
    let kind = match expected {
        Expected::Any => return None,
        Expected::NoStream => Kind::Version(-1),
        Expected::Exists => Kind::StreamExists(true),
        Expected::Version(version) => Kind::Version(version.cast_signed()),
    };
    Some(v1::Expectation { kind: Some(kind) })
}

fn consistency(freshness: Freshness) -> v1::Consistency {
    use v1::consistency::Kind;
    let kind = match freshness {
        Freshness::Linearizable => Kind::Linearizable(true),
        Freshness::Stale => Kind::Stale(true),
        Freshness::AtLeast(position) => Kind::AtLeastPosition(position),
    };
    v1::Consistency { kind: Some(kind) }
}
