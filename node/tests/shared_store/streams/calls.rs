//! A client of `reckon.v1.Streams` that records the outcome of each call, for `coverage`.

use std::collections::BTreeSet;
use std::sync::{LazyLock, Mutex};
use std::time::Duration;

use futures::{StreamExt as _, TryStreamExt as _, stream};
use prost_reflect::{DescriptorPool, DynamicMessage, MethodDescriptor};
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::{Reason, v1};
use reckon_testkit::NodeProcess;
use tonic::transport::{Channel, Endpoint};
use tonic::{Code, Request, Status, Streaming};
use tonic_prost::ProstCodec;

/// The methods of `reckon.v1.Streams` in the protocol's descriptor.
pub static METHODS: LazyLock<Vec<MethodDescriptor>> = LazyLock::new(|| {
    let pool = DescriptorPool::decode(v1::FILE_DESCRIPTOR_SET).unwrap();
    pool.get_service_by_name("reckon.v1.Streams").unwrap().methods().collect()
});

/// Outcomes of all calls so far: the method, and the reason of the refusal (`None` for a success).
static OUTCOMES: Mutex<BTreeSet<(&'static str, Option<&'static str>)>> =
    Mutex::new(BTreeSet::new());

/// All outcomes that were recorded so far: method and reason, `None` for a success.
pub fn recorded_outcomes() -> BTreeSet<(&'static str, Option<&'static str>)> {
    OUTCOMES.lock().unwrap().clone()
}

/// Whether a method reads events or streams. Only these have a consistency.
pub fn is_read(method: &MethodDescriptor) -> bool {
    method.input().get_field_by_name("consistency").is_some()
}

/// Whether the transport ended the call at its deadline before the store answered. This happens on a busy machine.
pub fn ended_by_transport(status: &Status) -> bool {
    matches!(status.code(), Code::Cancelled | Code::DeadlineExceeded)
        && status.message() == "Timeout expired"
}

/// Records the outcome and returns the answer. A refusal without a Reckon reason code fails the test.
fn record_outcome<T>(method: &'static str, answer: Result<T, Status>) -> Result<T, Status> {
    if answer.as_ref().is_err_and(ended_by_transport) {
        return answer;
    }
    let reason = answer.as_ref().err().map(|status| {
        let reason = Reason::of(status);
        reason.unwrap_or_else(|| panic!("{method}: refusal without a reason code: {status:?}"))
    });
    OUTCOMES.lock().unwrap().insert((method, reason.map(Reason::as_str)));
    answer
}

/// Metadata that is sent with each request.
#[derive(Debug, Clone, Copy, Default)]
struct RequestOptions {
    timeout: Option<Duration>,
    forwarded: bool,
    part: Option<&'static str>,
}

/// A client of one node.
#[derive(Debug, Clone)]
pub struct Calls {
    channel: Channel,
    client: StreamsClient<Channel>,
    address: String,
    options: RequestOptions,
}

/// Defines a method for each unary call.
macro_rules! unary {
    ($($name:literal $method:ident($request:ident) -> $response:ident;)+) => {
        impl Calls {
            $(pub async fn $method(
                &self,
                request: v1::$request,
            ) -> Result<v1::$response, Status> {
                let answer = self.client.clone().$method(self.request(request)).await;
                record_outcome($name, answer.map(tonic::Response::into_inner))
            })+
        }
    };
}

unary! {
    "Append" append(AppendRequest) -> AppendResponse;
    "Count" count(CountRequest) -> CountResponse;
    "Any" any(AnyRequest) -> AnyResponse;
    "CheckExpression" check_expression(CheckExpressionRequest) -> CheckExpressionResponse;
    "GetStream" get_stream(GetStreamRequest) -> GetStreamResponse;
    "ListStreams" list_streams(ListStreamsRequest) -> ListStreamsResponse;
    "VersionAt" version_at(VersionAtRequest) -> VersionAtResponse;
    "HasEvents" has_events(HasEventsRequest) -> HasEventsResponse;
    "GetEvent" get_event(GetEventRequest) -> GetEventResponse;
    "Delete" delete(DeleteRequest) -> DeleteResponse;
    "Tombstone" tombstone(TombstoneRequest) -> TombstoneResponse;
    "Truncate" truncate(TruncateRequest) -> TruncateResponse;
    "Erase" erase(EraseRequest) -> EraseResponse;
}

impl From<&NodeProcess> for Calls {
    /// Must be called inside a Tokio runtime.
    fn from(node: &NodeProcess) -> Self {
        let address = node.endpoint();
        let channel = Endpoint::from_shared(format!("http://{address}")).unwrap().connect_lazy();
        let client = StreamsClient::new(channel.clone())
            .max_decoding_message_size(16 << 20)
            .max_encoding_message_size(64 << 20);
        Self { channel, client, address, options: RequestOptions::default() }
    }
}

impl Calls {
    /// `host:port` of the node.
    pub fn address(&self) -> &str {
        &self.address
    }

    /// Returns a client that sends this timeout with every request.
    pub fn with_timeout(&self, timeout: Duration) -> Self {
        Self { options: RequestOptions { timeout: Some(timeout), ..self.options }, ..self.clone() }
    }

    /// Returns a client that marks every request as forwarded by another member.
    pub fn forwarded(&self) -> Self {
        Self { options: RequestOptions { forwarded: true, ..self.options }, ..self.clone() }
    }

    /// Returns a client that requests a part of a count.
    pub fn for_part(&self, part: &'static str) -> Self {
        Self { options: RequestOptions { part: Some(part), ..self.options }, ..self.clone() }
    }

    fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(timeout) = self.options.timeout {
            request.set_timeout(timeout);
        }
        if let Some(part) = self.options.part {
            request.metadata_mut().insert("reckon-parts", part.parse().unwrap());
        }
        if self.options.forwarded {
            request.metadata_mut().insert("reckon-forwarded-by", "member".parse().unwrap());
        }
        request
    }

    /// Calls any method, and waits for two messages of the answer or its end: a read may still fail after its header.
    pub async fn call(
        &self,
        method: &'static MethodDescriptor,
        request: DynamicMessage,
    ) -> Result<(), Status> {
        let path = format!("/reckon.v1.Streams/{}", method.name()).parse().unwrap();
        let mut client = tonic::client::Grpc::new(self.channel.clone());
        client.ready().await.unwrap();
        let calling = async {
            let codec = ProstCodec::<_, ()>::default();
            let answer = client.server_streaming(self.request(request), path, codec).await?;
            answer.into_inner().take(2).try_collect().await
        };
        record_outcome(method.name(), calling.await)
    }

    /// Sends appends over one `AppendBatch` stream and returns one answer for each.
    pub async fn append_batch(
        &self,
        requests: Vec<v1::AppendBatchRequest>,
    ) -> Vec<Result<v1::AppendResponse, Status>> {
        let mut batch = self.open_batch(stream::iter(requests)).await;
        let mut answers = Vec::new();
        while let Some(answer) = batch.next().await {
            answers.push(answer);
        }
        answers
    }

    /// Opens an `AppendBatch` stream.
    pub async fn open_batch(
        &self,
        requests: impl futures::Stream<Item = v1::AppendBatchRequest> + Send + 'static,
    ) -> Batch {
        let answers = self.client.clone().append_batch(self.request(requests)).await;
        Batch(answers.expect("every node opens AppendBatch streams").into_inner())
    }

    /// Reads a stream and collects all events of the answer.
    pub async fn read(
        &self,
        request: v1::ReadRequest,
    ) -> Result<(v1::ReadHeader, Vec<v1::Event>), Status> {
        use v1::read_response::Message;
        let reading = async {
            let answer = self.client.clone().read(self.request(request)).await?;
            collect(answer.into_inner(), |response: v1::ReadResponse| match response.message {
                Some(Message::Header(header)) => Part::Header(header),
                Some(Message::Events(batch)) => Part::Events(batch.events),
                None => Part::Nothing,
            })
            .await
        };
        record_outcome("Read", reading.await)
    }

    /// Reads the whole store and collects all events of the answer.
    pub async fn read_all(
        &self,
        request: v1::ReadAllRequest,
    ) -> Result<(v1::ReadAllHeader, Vec<v1::Event>), Status> {
        use v1::read_all_response::Message;
        let reading = async {
            let answer = self.client.clone().read_all(self.request(request)).await?;
            collect(answer.into_inner(), |response: v1::ReadAllResponse| match response.message {
                Some(Message::Header(header)) => Part::Header(header),
                Some(Message::Events(batch)) => Part::Events(batch.events),
                None => Part::Nothing,
            })
            .await
        };
        record_outcome("ReadAll", reading.await)
    }

    /// Opens a watch and returns its start position.
    pub async fn watch(&self, request: v1::WatchRequest) -> Result<(u64, Watch), Status> {
        use v1::watch_response::Message;
        let opening = async {
            let answer = self.client.clone().watch(self.request(request)).await?;
            let mut messages = answer.into_inner();
            let first = messages.message().await?.expect("the server does not end a watch");
            let Some(Message::Header(header)) = first.message else {
                panic!("the first message of a watch must be its header: {first:?}")
            };
            Ok((header.from_position, Watch(messages)))
        };
        record_outcome("Watch", opening.await)
    }
}

/// An open `AppendBatch` stream.
pub struct Batch(Streaming<v1::AppendBatchResponse>);

impl Batch {
    /// The next answer, or `None` after the server ended the stream without an error.
    pub async fn next(&mut self) -> Option<Result<v1::AppendResponse, Status>> {
        use v1::append_batch_response::Outcome;
        let answer = match self.0.next().await? {
            Err(status) => Err(status),
            Ok(answer) => match answer.outcome.expect("an answer has an outcome") {
                Outcome::Appended(appended) => Ok(appended),
                Outcome::Failed(failure) => Err(Status::from(failure)),
            },
        };
        Some(record_outcome("AppendBatch", answer))
    }
}

/// An open watch.
pub struct Watch(Streaming<v1::WatchResponse>);

impl Watch {
    /// The next notice, or `Err` with the next position when the watch has caught up.
    pub async fn next(&mut self) -> Result<Result<v1::Notice, u64>, Status> {
        use v1::watch_response::Message;
        let response = record_outcome("Watch", self.0.message().await)?;
        match response.expect("the server does not end a watch").message {
            Some(Message::Notice(notice)) => Ok(Ok(notice)),
            Some(Message::CaughtUp(caught_up)) => Ok(Err(caught_up.next_position)),
            other => panic!("unexpected message in an open watch: {other:?}"),
        }
    }
}

/// The part of an answer that one message carries.
enum Part<H> {
    Header(H),
    Events(Vec<v1::Event>),
    Nothing,
}

/// Collects the header and all events of a read.
async fn collect<M, H>(
    mut messages: Streaming<M>,
    part: impl Fn(M) -> Part<H>,
) -> Result<(H, Vec<v1::Event>), Status> {
    let mut header = None;
    let mut events = Vec::new();
    while let Some(message) = messages.message().await? {
        match part(message) {
            Part::Header(first) => {
                assert!(header.is_none() && events.is_empty(), "one header precedes all events");
                header = Some(first);
            }
            Part::Events(batch) => events.extend(batch),
            Part::Nothing => panic!("a message is empty"),
        }
    }
    Ok((header.expect("an answer has a header"), events))
}
