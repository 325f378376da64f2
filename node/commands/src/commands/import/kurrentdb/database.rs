//! Reads the events of a KurrentDB database. After a failure it tries the next address.

use std::time::Duration;

use reckon_api::connect::{self, Connector};
use reckon_kurrentdb_api::read_options::{Extent, Source};
use reckon_kurrentdb_api::read_response::Content;
use reckon_kurrentdb_api::streams::streams_client::StreamsClient;
use reckon_kurrentdb_api::{self as api, in_all, in_stream};
use tokio::time::{Instant, sleep, timeout};
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status};

use super::connection_string::ConnectionString;
use crate::failure::{Failure, innermost_cause};

/// The most events in a page of `$all`, and the size at which it ends earlier.
const PAGE_EVENTS_MAX: u64 = 4_000;
const PAGE_BYTES: usize = 8 << 20;
/// The largest message that the clients of KurrentDB accept.
const MESSAGE_BYTES_MAX: usize = 17 << 20;
/// The longest time for one read.
const READ_TIMEOUT: Duration = Duration::from_mins(1);
/// How long reads are repeated after the database has answered once, and the pause between them.
const OUTAGE_MAX: Duration = Duration::from_mins(2);
const RETRY_PAUSE: Duration = Duration::from_millis(250);

pub struct Database {
    access: ConnectionString,
    /// The address in use, and the index of the one to try next.
    address: String,
    next: usize,
    client: StreamsClient<Channel>,
    /// A follower may lack the last events.
    needs_leader: bool,
    has_answered: bool,
}

/// What a read has found.
pub enum Found {
    Events(Vec<api::RecordedEvent>),
    /// The stream has this last revision, and shows no events of the read.
    Hidden {
        last: u64,
    },
    /// The stream is unknown or deleted.
    NoStream,
    Tombstone,
}

impl Database {
    pub fn new(access: ConnectionString, needs_leader: bool) -> Result<Self, Failure> {
        let address = access.addresses[0].clone();
        let client = connect(&access, &address)?;
        Ok(Self { access, address, next: 1, client, needs_leader, has_answered: false })
    }

    /// The events of `$all` from a position on, inclusive. `None`: from the start.
    pub async fn page(
        &mut self,
        from: Option<api::Position>,
    ) -> Result<Vec<api::RecordedEvent>, Failure> {
        let from = Some(from.map_or(in_all::From::Start(api::Empty {}), in_all::From::Position));
        match self.read(Source::All(api::InAll { from, filter: None }), PAGE_EVENTS_MAX).await? {
            Found::Events(events) => Ok(events),
            Found::Hidden { .. } | Found::NoStream | Found::Tombstone => Ok(Vec::new()),
        }
    }

    /// The first event of a stream from a revision on that is not hidden.
    pub async fn event_from(&mut self, stream: &str, revision: u64) -> Result<Found, Failure> {
        let (stream, from) =
            (Some(api::StreamName::of(stream)), Some(in_stream::From::Revision(revision)));
        self.read(Source::Stream(api::InStream { stream, from }), 1).await
    }

    async fn read(&mut self, source: Source, count: u64) -> Result<Found, Failure> {
        let options = api::ReadOptions {
            source: Some(source),
            extent: Some(Extent::Count(count)),
            control: Some(api::Control { compatibility: 1 }),
            no_filter: Some(api::Empty {}),
            id_form: Some(api::IdForm { halves: Some(api::Empty {}), text: None }),
            ..api::ReadOptions::default()
        };
        let (began, mut attempts) = (Instant::now(), 0);
        loop {
            let read = timeout(READ_TIMEOUT, self.read_once(options.clone())).await;
            let status = match read
                .unwrap_or_else(|_| Err(Status::deadline_exceeded("no answer in time")))
            {
                Ok(found) => {
                    self.has_answered = true;
                    return Ok(found);
                }
                Err(status) => status,
            };
            let trailer = |name: &str| status.metadata().get(name)?.to_str().ok();
            if trailer("exception") == Some("stream-deleted") {
                return Ok(Found::Tombstone);
            }
            let leader = trailer("leader-endpoint-host").zip(trailer("leader-endpoint-port"));
            let passing = [
                Code::Unavailable,
                Code::Unknown,
                Code::DeadlineExceeded,
                Code::Cancelled,
                Code::Internal,
            ];
            let retryable = leader.is_some() || passing.contains(&status.code());
            attempts += 1;
            let has_time = if self.has_answered {
                began.elapsed() < OUTAGE_MAX
            } else {
                attempts <= self.access.addresses.len()
            };
            if !retryable || !has_time {
                return Err(Failure::Source { message: self.describe(&status), retryable });
            }
            self.address =
                leader.map_or_else(|| self.next_address(), |(host, port)| format!("{host}:{port}"));
            self.client = connect(&self.access, &self.address)?;
            sleep(RETRY_PAUSE).await;
        }
    }

    async fn read_once(&mut self, options: api::ReadOptions) -> Result<Found, Status> {
        let mut request = Request::new(api::ReadRequest { options: Some(options) });
        if let Some(header) = &self.access.authorization {
            request.metadata_mut().insert("authorization", header.clone());
        }
        let needs_leader = if self.needs_leader { "true" } else { "false" };
        request
            .metadata_mut()
            .insert("requires-leader", needs_leader.parse().expect("the text is ASCII"));
        let mut answers = self.client.read(request).await?.into_inner();
        let (mut events, mut bytes) = (Vec::new(), 0);
        // A page begins with the last event of the previous one, so it needs a second one.
        while (bytes < PAGE_BYTES || events.len() < 2)
            && let Some(answer) = answers.message().await?
        {
            match answer.content {
                Some(Content::Event(_)) => {
                    let Some(event) = answer.into_event()?.and_then(|it| it.event) else {
                        continue;
                    };
                    bytes += event.data.len() + event.metadata.len();
                    events.push(event);
                }
                Some(Content::LastRevision(last))
                    if events.is_empty() && last < api::TOMBSTONE_REVISION =>
                {
                    return Ok(Found::Hidden { last });
                }
                Some(Content::StreamNotFound(_)) => return Ok(Found::NoStream),
                _ => {}
            }
        }
        Ok(Found::Events(events))
    }

    fn next_address(&mut self) -> String {
        self.next += 1;
        self.access.addresses[(self.next - 1) % self.access.addresses.len()].clone()
    }

    fn describe(&self, status: &Status) -> String {
        let cause = std::error::Error::source(status)
            .map_or_else(|| status.message().to_owned(), innermost_cause);
        let advice = match status.code() {
            Code::Unauthenticated | Code::PermissionDenied => {
                "; its user must be allowed to read $all"
            }
            _ if self.access.tls.is_some() && !self.has_answered => {
                "; check tlsCaFile, or add ?tls=false"
            }
            _ => "",
        };
        format!("KurrentDB at {} cannot be read: {cause}{advice}", self.address)
    }
}

fn connect(access: &ConnectionString, address: &str) -> Result<StreamsClient<Channel>, Failure> {
    let endpoint =
        Endpoint::from(reckon_api::client::endpoint_uri(address)?).http2_adaptive_window(true);
    let channel = match &access.tls {
        Some(tls) => {
            // Kestrel refuses a call whose scheme does not match its connection.
            let origin =
                format!("https://{address}").parse().expect("the address is valid in a URI");
            tls.channel(&endpoint.origin(origin), Connector::default())
        }
        None => connect::direct(&endpoint, Connector::default()),
    };
    Ok(StreamsClient::new(channel).max_decoding_message_size(MESSAGE_BYTES_MAX))
}
