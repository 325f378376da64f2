//! The cases of a follower that all four clients share.

use std::fmt::Write as _;

use serde_json::Value;
use tonic::{Code, Request, Response, Status};

use super::scripted::Answer;
use super::*;
use crate::client::Followed;
use crate::proxy::RESUMED_HEADER;
use crate::testing::partial::subscriptions_server::{Subscriptions, SubscriptionsServer};
use crate::v1::follow_response::Message;
use crate::v1::{read_from, selector};

struct CaseServer {
    answers: Value,
    requests: Arc<Mutex<Vec<String>>>,
}

#[tonic::async_trait]
impl Subscriptions for CaseServer {
    async fn follow(
        &self,
        request: Request<v1::FollowRequest>,
    ) -> Result<Response<Answer<v1::FollowResponse>>, Status> {
        let (headers, _, request) = request.into_parts();
        let mut text = match request.selector.and_then(|it| it.kind) {
            Some(selector::Kind::Stream(stream)) => stream,
            _ => String::new(),
        };
        if let Some(read_from::Kind::At(at)) = request.from.and_then(|it| it.kind) {
            write!(text, "@{at}").unwrap();
        }
        if let Some(since) = headers.get(RESUMED_HEADER) {
            write!(text, " since {}", since.to_str().unwrap()).unwrap();
        }
        let mut requests = self.requests.lock().unwrap();
        let answers =
            self.answers[requests.len()].as_array().ok_or(Status::invalid_argument(&text))?;
        requests.push(text);
        let answers: Vec<_> = answers
            .iter()
            .map(|it| Ok(v1::FollowResponse { message: Some(message(it)) }))
            .collect();
        Ok(Response::new(Box::pin(futures::stream::iter(answers))))
    }
}

/// Fails for a field that this runner would ignore.
fn check_fields(value: &Value) {
    const KNOWN: &str = "name stream start outcome requests answers header fromPosition fromVersion deletedSince \
        leftOut removed events eventId streamId version position epochUs overtaken doubt caughtUp";
    for (field, inner) in value.as_object().into_iter().flatten() {
        assert!(KNOWN.split(' ').any(|it| it == field), "unknown field {field}");
        check_fields(inner);
    }
    value.as_array().into_iter().flatten().for_each(check_fields);
}

fn message(answer: &Value) -> Message {
    let number = |value: &Value| value.as_u64().unwrap_or(0);
    if let Some(header) = answer.get("header") {
        let removed = Some(v1::RemovedEvents::default());
        return Message::Header(v1::FollowHeader {
            from_position: number(&header["fromPosition"]),
            from_version: header["fromVersion"].as_u64(),
            deleted_since: number(&header["deletedSince"]),
            left_out: header.get("leftOut").map(|_| v1::LeftOut { removed, ..Default::default() }),
        });
    }
    let Some(batch) = answer.get("events") else {
        return Message::CaughtUp(v1::CaughtUp::default());
    };
    let events = batch["events"].as_array().into_iter().flatten().map(|event| v1::Event {
        event_id: event["eventId"].as_str().unwrap().to_owned(),
        stream_id: event["streamId"].as_str().unwrap().to_owned(),
        version: number(&event["version"]),
        position: number(&event["position"]),
        epoch_us: number(&event["epochUs"]),
        ..Default::default()
    });
    let (overtaken, doubt) = (batch["overtaken"] == true, batch["doubt"] == true);
    Message::Events(v1::EventBatch {
        events: events.collect(),
        overtaken,
        doubt,
        ..Default::default()
    })
}

async fn outcome(client: &Client, case: &Value) -> String {
    let stream = case["stream"].as_str().filter(|it| !it.is_empty());
    let kind = match case["start"].as_str() {
        Some("end") => read_from::Kind::End(true),
        Some("time") => read_from::Kind::TimeUs(9_000),
        Some("start") => read_from::Kind::Start(true),
        unknown => panic!("unknown start {unknown:?}"),
    };
    let mut following = client.follow(v1::FollowRequest {
        selector: stream
            .map(|it| v1::Selector { kind: Some(selector::Kind::Stream(it.to_owned())) }),
        from: Some(v1::ReadFrom { kind: Some(kind) }),
        ..Default::default()
    });
    let mut words = Vec::new();
    while let Some(item) = following.next().await {
        words.extend(following.take_left_out().map(|_| "removed".to_owned()));
        words.extend(following.take_overtaken().then(|| "overtaken".to_owned()));
        match item {
            Ok(Followed::Events(events)) => {
                words.extend(events.iter().map(|it| it.version.to_string()));
            }
            Ok(Followed::CaughtUp { .. }) => break,
            Err(Error::Refused { code: Code::DataLoss, .. }) => {
                words.push("history-changed".to_owned());
            }
            Err(error) => panic!("{}: {error}", case["name"]),
        }
    }
    words.extend(following.take_doubt().then(|| "doubt".to_owned()));
    words.join(" ")
}

#[tokio::test]
async fn follower_passes_the_shared_cases() {
    let file: Value =
        serde_json::from_str(include_str!("../../../../clients/follow-cases.json")).unwrap();
    for case in file["cases"].as_array().unwrap() {
        check_fields(case);
        let (listener, requests) =
            (TcpListener::bind("127.0.0.1:0").await.unwrap(), Arc::default());
        let client = Client::new(options([listener.local_addr().unwrap()])).unwrap();
        let client = client.accept_incomplete();
        let server =
            CaseServer { answers: case["answers"].clone(), requests: Arc::clone(&requests) };
        let incoming = tokio_stream::wrappers::TcpListenerStream::new(listener);
        tokio::spawn(
            tonic::transport::Server::builder()
                .serve_with_incoming(SubscriptionsServer::new(server), incoming),
        );
        assert_eq!(outcome(&client, case).await, case["outcome"], "{}", case["name"]);
        assert_eq!(
            Value::from(requests.lock().unwrap().clone()),
            case["requests"],
            "{}",
            case["name"]
        );
    }
}
