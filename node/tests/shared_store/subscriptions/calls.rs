//! A client of one node for `reckon.v1.Streams` and `reckon.v1.Subscriptions`.

use reckon_api::v1;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_testkit::NodeProcess;
use tonic::transport::{Channel, Endpoint};
use tonic::{Status, Streaming};

/// A client of one node.
#[derive(Debug, Clone)]
pub struct Calls {
    pub streams: StreamsClient<Channel>,
    pub subscriptions: SubscriptionsClient<Channel>,
}

impl From<&NodeProcess> for Calls {
    /// Must be called inside a Tokio runtime.
    fn from(node: &NodeProcess) -> Self {
        let address = node.endpoint();
        let endpoint = Endpoint::from_shared(format!("http://{address}")).unwrap();
        // Tests leave a hundred streams unread. These must not fill the window that all calls share.
        let channel = endpoint.initial_connection_window_size(1 << 30).connect_lazy();
        let bytes_max = 16 << 20;
        Self {
            streams: StreamsClient::new(channel.clone()).max_decoding_message_size(bytes_max),
            subscriptions: SubscriptionsClient::new(channel).max_decoding_message_size(bytes_max),
        }
    }
}

impl Calls {
    /// Appends, and fails the test when the append is refused.
    pub async fn append(&self, request: v1::AppendRequest) -> v1::AppendResponse {
        self.streams.clone().append(request).await.unwrap().into_inner()
    }

    /// Opens a follower stream and returns its start position.
    pub async fn follow(
        &self,
        request: v1::FollowRequest,
    ) -> Result<(u64, FollowerStream), Status> {
        use v1::follow_response::Message;
        let mut messages = self.subscriptions.clone().follow(request).await?.into_inner();
        let first = messages.message().await?.expect("the server does not end a follower stream");
        let Some(Message::Header(header)) = first.message else {
            panic!("the first message of a follower stream must be its header: {first:?}")
        };
        Ok((header.from_position, FollowerStream(messages)))
    }
}

/// A message of a follower stream after its header.
#[derive(Debug)]
pub enum FollowMessage {
    Events(Vec<v1::Event>),
    /// All events below this position have been sent.
    CaughtUp(u64),
}

/// An open follower stream.
#[derive(Debug)]
pub struct FollowerStream(Streaming<v1::FollowResponse>);

impl FollowerStream {
    pub async fn next(&mut self) -> Result<FollowMessage, Status> {
        use v1::follow_response::Message;
        let message =
            self.0.message().await?.expect("the server does not end a follower stream").message;
        Ok(match message {
            Some(Message::Events(batch)) => {
                assert!(
                    batch.overtaken || !batch.events.is_empty(),
                    "a batch has events or a notice"
                );
                FollowMessage::Events(batch.events)
            }
            Some(Message::CaughtUp(caught_up)) => FollowMessage::CaughtUp(caught_up.next_position),
            other => panic!("unexpected message in an open follower stream: {other:?}"),
        })
    }

    /// All events up to the next `CaughtUp` message.
    pub async fn until_caught_up(&mut self) -> Vec<v1::Event> {
        let mut events = Vec::new();
        while let FollowMessage::Events(more) = self.next().await.unwrap() {
            events.extend(more);
        }
        events
    }

    /// At least `count` events. Skips `CaughtUp` messages.
    pub async fn events(&mut self, count: usize) -> Vec<v1::Event> {
        let mut events = Vec::new();
        while events.len() < count {
            if let FollowMessage::Events(more) = self.next().await.unwrap() {
                events.extend(more);
            }
        }
        events
    }

    /// The next event. Fails the test when the server sends more than one.
    pub async fn event(&mut self) -> v1::Event {
        let mut events = self.events(1).await;
        assert_eq!(events.len(), 1, "expected one event, got {events:?}");
        events.remove(0)
    }
}

/// A request with this selector and this start.
pub fn following(kind: v1::selector::Kind, from: Option<v1::read_from::Kind>) -> v1::FollowRequest {
    v1::FollowRequest {
        selector: Some(v1::Selector { kind: Some(kind) }),
        from: from.map(|kind| v1::ReadFrom { kind: Some(kind) }),
        ..v1::FollowRequest::default()
    }
}

/// A request for one stream from its beginning.
pub fn stream(stream_id: &str) -> v1::FollowRequest {
    following(v1::selector::Kind::Stream(stream_id.to_owned()), None)
}
