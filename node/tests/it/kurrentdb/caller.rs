//! A small client of the KurrentDB protocol. It describes answers as short texts.

use base64::Engine as _;
use base64::engine::general_purpose::STANDARD;
use futures::channel::mpsc;
use futures::{TryStreamExt as _, stream};
use reckon_kurrentdb_api::groups::persistent_subscriptions_client::PersistentSubscriptionsClient;
use reckon_kurrentdb_api::read_options::{Extent, Source};
use reckon_kurrentdb_api::read_response::Content;
use reckon_kurrentdb_api::streams::streams_client::StreamsClient;
use reckon_kurrentdb_api::target::Expected;
use reckon_kurrentdb_api::{self as api, Empty, Property, append_request, append_response, groups};
use reckon_testkit::NodeProcess;
use tonic::transport::{Channel, Endpoint};
use tonic::{Request, Status, Streaming};
use uuid::Uuid;

pub const ANY: Expected = Expected::Any(Empty {});
pub const NO_STREAM: Expected = Expected::NoStream(Empty {});

#[derive(Clone)]
pub struct Caller {
    pub channel: Channel,
    /// `user:password`.
    pub login: Option<String>,
}

/// The two directions of a consumer's call.
pub type Consumer = (mpsc::UnboundedSender<groups::ConsumeRequest>, Streaming<api::ReadResponse>);

pub fn event(event_type: &str, data: &str) -> api::ProposedEvent {
    api::ProposedEvent {
        id: Some(api::Id::halves(Uuid::new_v4())),
        properties: vec![
            Property::new(api::TYPE, event_type.to_owned()),
            Property::new(api::CONTENT_TYPE, api::JSON),
        ],
        data: data.to_owned().into(),
        ..Default::default()
    }
}

pub fn events(count: usize) -> Vec<api::ProposedEvent> {
    (0..count).map(|_| event("Placed", "{}")).collect()
}

pub fn target(stream: &str, expected: Expected) -> api::Target {
    api::Target { stream: Some(api::StreamName::of(stream)), expected: Some(expected), limit: None }
}

/// A complete append for `BatchAppend`.
pub fn part(
    stream: &str,
    expected: Expected,
    events: Vec<api::ProposedEvent>,
) -> api::BatchRequest {
    let correlation_id = Some(api::Id::halves(Uuid::new_v4()));
    api::BatchRequest {
        correlation_id,
        target: Some(target(stream, expected)),
        events,
        is_final: true,
    }
}

/// A forward read of all events of a stream or of `$all`, from a revision or position.
pub fn from(stream: &str, at: u64) -> api::ReadOptions {
    let source = if stream == "$all" {
        Source::All(api::InAll {
            from: Some(api::in_all::From::Position(api::Position::at(at))),
            filter: None,
        })
    } else {
        let (stream, from) =
            (Some(api::StreamName::of(stream)), Some(api::in_stream::From::Revision(at)));
        Source::Stream(api::InStream { stream, from })
    };
    api::ReadOptions {
        source: Some(source),
        extent: Some(Extent::Count(u64::MAX)),
        ..Default::default()
    }
}

pub fn backward(options: api::ReadOptions, count: u64) -> api::ReadOptions {
    api::ReadOptions { direction: 1, extent: Some(Extent::Count(count)), ..options }
}

pub fn resolved(options: api::ReadOptions) -> api::ReadOptions {
    api::ReadOptions { resolve_links: true, ..options }
}

/// With a checkpoint after each three events.
pub fn with_prefixes(options: api::ReadOptions, prefixes: &str) -> api::ReadOptions {
    let expression = api::Expression {
        prefixes: prefixes.split(' ').map(str::to_owned).collect(),
        regex: String::new(),
    };
    let filter = api::Filter {
        subject: Some(api::filter::Subject::Stream(expression)),
        window: Some(3),
        checkpoint_windows: 1,
    };
    api::ReadOptions { filter: Some(filter), ..options }
}

/// An event is `revision@stream`, and a resolved link `link>event`.
pub fn describe(answer: &api::ReadResponse) -> String {
    let name = |event: &api::RecordedEvent| {
        format!(
            "{}@{}",
            event.revision,
            String::from_utf8_lossy(&event.stream.as_ref().unwrap().name)
        )
    };
    match answer.content.as_ref().unwrap() {
        Content::Event(_) => {
            let read = answer.clone().into_event().unwrap().unwrap();
            let link = read.link.map_or_default(|link| name(&link) + ">");
            link + &read.event.as_ref().map_or_default(name)
        }
        Content::Confirmation(_) => "confirmed".to_owned(),
        Content::Checkpoint(it) => format!("checkpoint:{}", it.commit_position),
        Content::StreamNotFound(_) => "not-found".to_owned(),
        Content::FirstRevision(first) => format!("first:{first}"),
        Content::LastRevision(last) => format!("last:{last}"),
        Content::CaughtUp(_) => "caught-up".to_owned(),
    }
}

/// The trailer `exception`, or else the code. No refusal may have details.
pub fn refusal(status: &Status) -> String {
    assert!(status.details().is_empty(), "{status:?}");
    let exception = status.metadata().get("exception").map(|it| it.to_str().unwrap().to_owned());
    exception.unwrap_or_else(|| format!("{:?}", status.code()))
}

/// Describes the next messages of a subscription.
pub async fn next(answers: &mut Streaming<api::ReadResponse>, count: usize) -> String {
    let mut described = Vec::new();
    while described.len() < count {
        let answer = tokio::time::timeout(reckon_testkit::DEADLINE, answers.message()).await;
        described.push(answer.unwrap().map_or_else(|it| refusal(&it), |it| describe(&it.unwrap())));
    }
    described.join(" ")
}

pub fn group(stream: &str, settings: groups::Settings) -> groups::DefineRequest {
    let (stream, from) =
        (Some(api::StreamName::of(stream)), Some(api::in_stream::From::Start(Empty {})));
    let source = Some(groups::definition::Source::Stream(api::InStream { stream, from }));
    let settings =
        Some(groups::Settings { history_buffer_size: 500, live_buffer_size: 500, ..settings });
    groups::DefineRequest {
        definition: Some(groups::Definition {
            group: "mail".to_owned(),
            settings,
            source,
            old_stream: None,
        }),
    }
}

impl Caller {
    pub fn of(node: &NodeProcess) -> Self {
        let endpoint = Endpoint::from_shared(format!("http://{}", node.endpoint())).unwrap();
        Self { channel: endpoint.connect_lazy(), login: None }
    }

    pub fn streams(&self) -> StreamsClient<Channel> {
        StreamsClient::new(self.channel.clone())
    }

    pub fn groups(&self) -> PersistentSubscriptionsClient<Channel> {
        PersistentSubscriptionsClient::new(self.channel.clone())
    }

    pub fn request<T>(&self, message: T) -> Request<T> {
        let mut request = Request::new(message);
        if let Some(login) = &self.login {
            let header = format!("Basic {}", STANDARD.encode(login));
            request.metadata_mut().insert("authorization", header.parse().unwrap());
        }
        request
    }

    /// Returns `ok:REVISION`, `conflict:REVISION` or the refusal. The revision of a stream without events is −1.
    pub async fn append(
        &self,
        stream: &str,
        expected: Expected,
        events: Vec<api::ProposedEvent>,
    ) -> String {
        let first = append_request::Content::Target(target(stream, expected));
        let contents =
            [first].into_iter().chain(events.into_iter().map(append_request::Content::Event));
        let requests =
            stream::iter(contents.map(|content| api::AppendRequest { content: Some(content) }));
        let number = |revision: Option<u64>| revision.map_or(-1, u64::cast_signed);
        match self
            .streams()
            .append(self.request(requests))
            .await
            .map(|it| it.into_inner().result.unwrap())
        {
            Ok(append_response::Result::Appended(it)) => format!("ok:{}", number(it.revision)),
            Ok(append_response::Result::Conflict(it)) => format!("conflict:{}", number(it.actual)),
            Err(status) => refusal(&status),
        }
    }

    pub async fn set_metadata(&self, stream: &str, json: &str) -> String {
        self.append(&format!("$${stream}"), ANY, vec![event(api::METADATA_TYPE, json)]).await
    }

    pub async fn delete(&self, stream: &str) -> String {
        let request = self.request(api::DeleteRequest { target: Some(target(stream, ANY)) });
        self.streams().delete(request).await.map_or_else(|it| refusal(&it), |_| "ok".to_owned())
    }

    pub async fn tombstone(&self, stream: &str) {
        let request = self.request(api::DeleteRequest { target: Some(target(stream, ANY)) });
        self.streams().tombstone(request).await.unwrap();
    }

    pub async fn open(
        &self,
        options: api::ReadOptions,
    ) -> Result<Streaming<api::ReadResponse>, Status> {
        Ok(self
            .streams()
            .read(self.request(api::ReadRequest { options: Some(options) }))
            .await?
            .into_inner())
    }

    pub async fn read(&self, options: api::ReadOptions) -> String {
        let read = async {
            self.open(options).await?.map_ok(|it| describe(&it)).try_collect::<Vec<_>>().await
        };
        read.await.map_or_else(|it| refusal(&it), |it| it.join(" "))
    }

    pub async fn recorded(&self, stream: &str) -> Vec<api::RecordedEvent> {
        let answers: Vec<_> =
            self.open(from(stream, 0)).await.unwrap().try_collect().await.unwrap();
        let events = answers.into_iter().filter_map(|it| it.into_event().unwrap()?.event);
        events.collect()
    }

    pub async fn subscribe(&self, options: api::ReadOptions) -> Streaming<api::ReadResponse> {
        self.open(api::ReadOptions { extent: Some(Extent::Subscription(Empty {})), ..options })
            .await
            .unwrap()
    }

    /// Connects to the group `mail`.
    pub async fn consume(&self, stream: &str, buffer_size: i32) -> Result<Consumer, Status> {
        let (requests, sent) = mpsc::unbounded();
        let stream = Some(api::StreamName::of(stream));
        let open =
            groups::Open { stream, group: "mail".to_owned(), buffer_size, ..Default::default() };
        let content = Some(groups::consume_request::Content::Open(open));
        requests.unbounded_send(groups::ConsumeRequest { content }).unwrap();
        Ok((requests, self.groups().read(self.request(sent)).await?.into_inner()))
    }
}
