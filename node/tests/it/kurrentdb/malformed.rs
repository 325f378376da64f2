//! Sends damaged and oversized messages to every method. Each call gets an answer, and no refusal changes the store.

use bytes::Bytes;
use futures::stream;
use prost::Message;
use rand::rngs::StdRng;
use rand::seq::IndexedRandom as _;
use rand::{RngExt as _, SeedableRng as _};
use reckon_kurrentdb_api::{self as api, append_request, groups, sessions};
use reckon_testkit::{DEADLINE, RawCodec};
use tonic::client::Grpc;
use tonic::{Code, Request, Status};

use super::caller::{
    ANY, Caller, backward, event, events, from, group, part, target, with_prefixes,
};
use super::one_node;

const SEED: u64 = 32;
const CASES: usize = 1_500;
const STREAMS: &str = "/event_store.client.streams.Streams/";
const GROUPS: &str = "/event_store.client.persistent_subscriptions.PersistentSubscriptions/";

/// The path of a method, and the messages of a call.
type Call = (String, Vec<Vec<u8>>);

#[tokio::test]
async fn damaged_messages_get_an_answer() {
    let (store, caller) = one_node(&[]).await;
    caller.append("a", ANY, events(3)).await;
    let (mut random, mut refused) = (StdRng::seed_from_u64(SEED), 0);
    for case in 0..CASES {
        let (path, mut messages) = valid_calls(b"{}").choose(&mut random).unwrap().clone();
        for _ in 0..random.random_range(1..4) {
            damage(&mut messages, &mut random);
        }
        let before = end_of(&caller).await;
        let Err(status) = send(&caller, &path, messages.clone()).await else { continue };
        // tonic refuses a message that it cannot decode with this code, as KurrentDB does invalid settings and positions.
        let is_explained =
            ["decode", "InvalidPosition"].iter().any(|it| status.message().contains(it))
                || status.metadata().contains_key("exception");
        let is_fault = [Code::Unknown, Code::Unavailable, Code::Cancelled, Code::Internal]
            .contains(&status.code());
        assert!(
            is_explained || !is_fault || messages.is_empty(),
            "case {case}, {path} {messages:?}: {status:?}"
        );
        assert_eq!(end_of(&caller).await, before, "case {case}");
        refused += 1;
    }
    assert!((CASES / 2..CASES).contains(&refused), "{refused}");
    let log = std::fs::read_to_string(store.nodes[0].data.with_extension("log")).unwrap();
    assert!(!log.contains("panicked"), "{log}");
}

#[tokio::test]
async fn oversized_messages_are_refused() {
    let (_store, caller) = one_node(&[]).await;
    let mut random = StdRng::seed_from_u64(SEED);
    for mebibytes in [1, 8, 17] {
        let data = vec![b'7'; (mebibytes << 20) + random.random_range(0..1000)];
        for (path, messages) in valid_calls(&data) {
            if messages.iter().any(|message| message.len() > data.len()) {
                let answer = send(&caller, &path, messages)
                    .await
                    .unwrap_or_else(|it| it.message().to_owned().into());
                let text = String::from_utf8_lossy(&answer);
                assert!(
                    text.contains("the maximum is") || text.contains("too large"),
                    "{path}: {text}"
                );
            }
        }
    }
    assert_eq!(caller.append("a", ANY, events(10_001)).await, "InvalidArgument");
    let large = || event("Scanned", &"7".repeat(1_000_000));
    assert_eq!(
        caller.append("a", ANY, (0..9).map(|_| large()).collect()).await,
        "maximum-append-size-exceeded"
    );
    assert_eq!(end_of(&caller).await, "0@$store");
}

async fn end_of(caller: &Caller) -> String {
    caller.read(backward(from("$all", u64::MAX), 1)).await
}

/// A call of each method. Those with events have this data.
fn valid_calls(data: &[u8]) -> Vec<Call> {
    let proposed = |kind| api::ProposedEvent { data: data.to_vec().into(), ..event(kind, "") };
    let append = |stream, kind| {
        let contents = [
            append_request::Content::Target(target(stream, ANY)),
            append_request::Content::Event(proposed(kind)),
        ];
        contents.map(|it| api::AppendRequest { content: Some(it) }.encode_to_vec()).to_vec()
    };
    let schema = Some(sessions::Schema { format: 1, name: "Placed".to_owned(), id: None });
    let records =
        vec![sessions::Record { schema, data: data.to_vec().into(), ..Default::default() }];
    let session = sessions::SessionRequest { stream: "a".to_owned(), records, expected: Some(-2) };
    let (stream, name) = (Some(api::StreamName::of("a")), "mail".to_owned());
    let open = groups::Open {
        stream: stream.clone(),
        group: name.clone(),
        buffer_size: 1,
        ..Default::default()
    };
    let open =
        groups::ConsumeRequest { content: Some(groups::consume_request::Content::Open(open)) };
    let replay = groups::replay_request::Options {
        stream: stream.clone(),
        group: name.clone(),
        all: None,
        events_max: Some(1),
    };
    let info = groups::info_request::Options { stream, group: name, all: None };
    let read = |options| one(&api::ReadRequest { options: Some(options) });
    let deletion = one(&api::DeleteRequest { target: Some(target("b", ANY)) });
    let calls = [
        (STREAMS, "Append", append("a", "Placed")),
        (STREAMS, "Append", append(if data.len() > 2 { "c" } else { "$$a" }, api::METADATA_TYPE)),
        (STREAMS, "BatchAppend", one(&part("a", ANY, vec![proposed("Placed")]))),
        (STREAMS, "Read", read(backward(from("a", 1), 2))),
        (STREAMS, "Read", read(from("$bc-a", 1))),
        (STREAMS, "Read", read(with_prefixes(from("$all", 1), "a $$"))),
        (STREAMS, "Delete", deletion.clone()),
        (STREAMS, "Tombstone", deletion),
        (GROUPS, "Create", one(&group("a", groups::Settings::default()))),
        (
            GROUPS,
            "Update",
            one(&group(
                "a",
                groups::Settings { message_timeout_ms: Some(9), ..Default::default() },
            )),
        ),
        (GROUPS, "Read", one(&open)),
        (GROUPS, "ReplayParked", one(&groups::ReplayRequest { options: Some(replay) })),
        (GROUPS, "GetInfo", one(&groups::InfoRequest { options: Some(info) })),
        ("/kurrentdb.protocol.v2.streams.StreamsService/", "AppendSession", one(&session)),
    ];
    calls
        .into_iter()
        .map(|(service, method, messages)| (format!("{service}{method}"), messages))
        .collect()
}

fn one(message: &impl Message) -> Vec<Vec<u8>> {
    vec![message.encode_to_vec()]
}

fn damage(messages: &mut Vec<Vec<u8>>, random: &mut StdRng) {
    let index = random.random_range(0..messages.len().max(1));
    let Some(message) = messages.get_mut(index).filter(|it| !it.is_empty()) else { return };
    let at = random.random_range(0..message.len());
    match random.random_range(0..8) {
        0 => message.truncate(at),
        1 => drop(messages.remove(index)),
        2 => messages.reverse(),
        3 => message[at] = *[0, b'$', b'\n', 0x7f, 0xff].choose(random).unwrap(),
        _ => message[at] ^= 1 << random.random_range(0..8),
    }
}

/// Returns the first message of the answer.
async fn send(caller: &Caller, path: &str, messages: Vec<Vec<u8>>) -> Result<Bytes, Status> {
    let mut client = Grpc::new(caller.channel.clone());
    client.ready().await.unwrap();
    let call = async {
        let answers = client
            .streaming(Request::new(stream::iter(messages)), path.parse().unwrap(), RawCodec)
            .await?;
        Ok(answers.into_inner().message().await?.unwrap_or_default())
    };
    tokio::time::timeout(DEADLINE, call).await.expect("the node answers")
}
