//! Appends and reads by the KurrentDB protocol, in plain text to the first endpoint.

use std::collections::HashMap;
use std::sync::atomic::{AtomicU64, Ordering};
use std::sync::{Arc, Mutex};

use futures::channel::{mpsc, oneshot};
use reckon_api::client::{Error, endpoint_uri};
use reckon_api::connect::{self, Connector};
use reckon_api::{Client, v1};
use reckon_kurrentdb_api::streams::streams_client::StreamsClient;
use reckon_kurrentdb_api::{self as api, Property, append_request, batch_response};
use tonic::Status;
use tonic::transport::{Channel, Endpoint};
use uuid::Uuid;

use crate::failure::Failure;

type Waiting = Arc<Mutex<Option<HashMap<Uuid, oneshot::Sender<api::BatchResponse>>>>>;

/// One connection.
pub struct KurrentDb(StreamsClient<Channel>);

/// A call of `BatchAppend`.
pub struct Batch {
    requests: mpsc::UnboundedSender<api::BatchRequest>,
    /// `None`: the call has ended.
    waiting: Waiting,
}

impl KurrentDb {
    pub fn beside(client: &Client) -> Result<Self, Failure> {
        if client.credentials().tls().is_some() {
            return Err(Failure::usage("--kurrentdb measures only stores without TLS"));
        }
        let endpoint = Endpoint::from(endpoint_uri(&client.options().endpoints[0])?);
        Ok(Self(StreamsClient::new(connect::direct(&endpoint, Connector::default()))))
    }

    pub async fn append(&self, append: v1::StreamAppend) -> Result<(), Error> {
        let (target, events) = convert(append);
        let contents = [append_request::Content::Target(target)].into_iter();
        let contents = contents.chain(events.into_iter().map(append_request::Content::Event));
        let requests = contents.map(|content| api::AppendRequest { content: Some(content) });
        self.0
            .clone()
            .append(futures::stream::iter(requests))
            .await
            .map(drop)
            .map_err(|it| failed(&it))
    }

    pub fn batch(&self) -> Batch {
        let (requests, received) = mpsc::unbounded();
        let waiting: Waiting = Arc::new(Mutex::new(Some(HashMap::new())));
        let (mut client, shared) = (self.0.clone(), Arc::clone(&waiting));
        tokio::spawn(async move {
            let mut answers =
                client.batch_append(received).await.ok().map(tonic::Response::into_inner);
            while let Some(answers) = &mut answers
                && let Ok(Some(answer)) = answers.message().await
            {
                let id =
                    answer.correlation_id.as_ref().and_then(api::Id::to_uuid).unwrap_or_default();
                let sender =
                    shared.lock().expect("no holder panics").as_mut().and_then(|it| it.remove(&id));
                if let Some(sender) = sender {
                    let _ = sender.send(answer);
                }
            }
            *shared.lock().expect("no holder panics") = None;
        });
        Batch { requests, waiting }
    }

    /// Reads a stream, or else `$all`, and resolves links. With the limit 0, it reads all events.
    pub async fn read(
        &self,
        stream: Option<String>,
        limit: u64,
        events: &AtomicU64,
    ) -> Result<(), Error> {
        let source = if stream.is_some() {
            let from = Some(api::in_stream::From::Start(api::Empty {}));
            api::read_options::Source::Stream(api::InStream {
                stream: stream.map(api::StreamName::of),
                from,
            })
        } else {
            let from = Some(api::in_all::From::Start(api::Empty {}));
            api::read_options::Source::All(api::InAll { from, filter: None })
        };
        let options = Some(api::ReadOptions {
            source: Some(source),
            extent: Some(api::read_options::Extent::Count(if limit == 0 {
                u64::MAX
            } else {
                limit
            })),
            resolve_links: true,
            ..api::ReadOptions::default()
        });
        let read = async {
            let mut answers = self.0.clone().read(api::ReadRequest { options }).await?.into_inner();
            while let Some(answer) = answers.message().await? {
                answer
                    .into_event()?
                    .ok_or_else(|| Status::not_found("the stream does not exist"))?;
                events.fetch_add(1, Ordering::Relaxed);
            }
            Ok(())
        };
        read.await.map_err(|it| failed(&it))
    }
}

impl Batch {
    pub async fn append(&self, append: v1::StreamAppend) -> Result<(), Error> {
        let ((target, events), id, (sender, answer)) =
            (convert(append), Uuid::new_v4(), oneshot::channel());
        drop(
            self.waiting
                .lock()
                .expect("no holder panics")
                .as_mut()
                .map(move |it| it.insert(id, sender)),
        );
        let correlation_id = Some(api::Id::halves(id));
        // The receiver of the answer notices the end of the call.
        let _ = self.requests.unbounded_send(api::BatchRequest {
            correlation_id,
            target: Some(target),
            events,
            is_final: true,
        });
        match answer.await.ok().and_then(|answer| answer.result) {
            Some(batch_response::Result::Appended(_)) => Ok(()),
            Some(batch_response::Result::Error(error)) => {
                Err(failed(&Status::new(error.code.into(), error.message)))
            }
            None => {
                Err(failed(&Status::unavailable("the call has ended; is protocols.kurrentdb set?")))
            }
        }
    }
}

fn convert(append: v1::StreamAppend) -> (api::Target, Vec<api::ProposedEvent>) {
    let events = append.events.into_iter().map(|event| api::ProposedEvent {
        id: Some(api::Id::halves(
            event.event_id.as_deref().map_or_else(Uuid::now_v7, reckon_api::event_id),
        )),
        properties: vec![
            Property::new(api::TYPE, event.event_type),
            Property::new(api::CONTENT_TYPE, api::JSON),
        ],
        metadata: event.metadata,
        data: event.data,
    });
    let expected = Some(api::target::Expected::Any(api::Empty {}));
    (
        api::Target { stream: Some(api::StreamName::of(append.stream_id)), expected, limit: None },
        events.collect(),
    )
}

fn failed(status: &Status) -> Error {
    Error::Protocol { message: status.message().to_owned() }
}
