//! Upcasts in every way of reading.

use futures::TryStreamExt as _;
use reckon_api::client::{Client, Followed, Following};
use reckon_api::v1;
use reckon_testkit::{one_node, reckon, reckon_fails, three_nodes};
use serde_json::{Value, json};

use super::append;
use super::links::wait_for_metric;
use crate::client_calls::{self, TestConsumer, event};
use crate::command_table::check_commands;

const TO_AMOUNT: &str = "{'data': {'amount': event.data.total}}";
const WITH_CURRENCY: &str = "{'data': merge(event.data, {'currency': 'EUR'})}";

/// Registers a version of `Placed` with the step that leads to it.
async fn register(client: &Client, version: u32, transform: &str) {
    let step = v1::UpcastStep { from_version: version - 1, transform: transform.to_owned() };
    let request = v1::RegisterSchemaRequest {
        event_type: "Placed".to_owned(),
        version,
        definition: Some(v1::SchemaDefinition { upcasts: vec![step], ..Default::default() }),
        ..Default::default()
    };
    client.register_schema(request).await.expect("a registration");
}

fn follow(client: &Client) -> Following {
    client.follow(v1::FollowRequest { upcast: true, ..Default::default() })
}

async fn next_events(following: &mut Following) -> Vec<v1::Event> {
    loop {
        let next = following.try_next().await.expect("no error").expect("no end");
        if let Followed::Events(events) = next {
            return events;
        }
    }
}

async fn consumer(client: &Client, accept_unconverted: bool) -> TestConsumer {
    client_calls::create(client, client_calls::all_events("all")).await.expect("a subscription");
    let open = v1::OpenConsumer {
        upcast: true,
        accept_unconverted,
        key_window: 64,
        ..client_calls::open_request("all")
    };
    TestConsumer::open(client, open).await
}

fn printed_data(output: &str) -> Vec<Value> {
    let data = |line: &str| serde_json::from_str::<Value>(line).expect("JSON")["data"].take();
    output.lines().map(data).collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn every_command_upcasts_on_request() {
    let (store, client) = three_nodes(&[]).await;
    let total = r#"{"total":5}"#;
    let events = vec![event("Placed", total), event("Placed", "{}"), event("Other", total)];
    append(&client, "orders-1", events).await;
    register(&client, 2, TO_AMOUNT).await;
    register(&client, 3, WITH_CURRENCY).await;
    client_calls::create(&client, client_calls::all_events("all")).await.expect("a subscription");

    let follower = &store.nodes[(store.ready().await + 1) % 3];
    let run = |command: &str| reckon(follower, &command.split(' ').collect::<Vec<_>>());
    let expected = [json!({"amount": 5, "currency": "EUR"}), json!({}), json!({"total": 5})];
    for command in
        ["read orders-1", "read-all", "follow --until-caught-up", "consume all --limit 3"]
    {
        let output = run(&format!("{command} --upcast --accept-unconverted --output json"));
        assert_eq!(printed_data(&output), expected, "{command}");
    }
    assert_eq!(printed_data(&run("read orders-1 --output json"))[0], json!({"total": 5}));
    let filtered = run("read-all --where has(event.data.total) --limit 1 --upcast --output json");
    assert_eq!(printed_data(&filtered)[0], expected[0]);
    assert_eq!(run("aggregate orders-1 --sum amount --upcast --accept-unconverted").trim(), "5");
    assert_eq!(run("aggregate orders-1 --sum amount").trim(), "0");
    let refusal = reckon_fails(follower, &["aggregate", "orders-1", "--from-snapshot", "--upcast"]);
    assert!(refusal.contains("snapshots are not upcast"), "{refusal}");
}

#[tokio::test(flavor = "multi_thread")]
async fn metrics_count_converted_and_failed_events() {
    let (store, client) = one_node(&[]).await;
    let valid = event("Placed", r#"{"total":5}"#);
    let events = vec![valid.clone(), valid, event("Placed", "{}"), event("Other", "{}")];
    append(&client, "orders-1", events).await;
    register(&client, 2, TO_AMOUNT).await;
    let node = &store.nodes[0];
    reckon_fails(node, &["read", "orders-1", "--upcast"]);
    wait_for_metric(node, "reckon_upcast_events_total", |events| events == 2).await;
    wait_for_metric(node, "reckon_upcast_failures_total", |events| events == 1).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn filter_fails_only_for_unusable_values() {
    let (store, client) = one_node(&[]).await;
    let data = [r#"{"total":5}"#, "{}", r#"{"total":null}"#, "7"];
    append(&client, "orders-1", data.map(|data| event("Placed", data)).to_vec()).await;
    let check = |expected| {
        for command in
            ["aggregate --statistics", "count", "read-all", "follow --from 0 --until-caught-up"]
        {
            let command = format!("{command} --where event.data.total>1");
            check_commands(&store.nodes[0], &[(&command, expected)]);
        }
    };
    check("a field is missing or null");
    append(&client, "orders-1", vec![event("Placed", r#"{"total":"5"}"#)]).await;
    check("error: a value has another type");
}

#[tokio::test(flavor = "multi_thread")]
async fn answers_count_failed_upcasts_and_filters() {
    let (store, client) = one_node(&[]).await;
    let data = [r#"{"total":5}"#, "{}", r#"{"total":"5"}"#];
    append(&client, "orders-1", data.map(|data| event("Placed", data)).to_vec()).await;
    register(&client, 2, "{'data': {'cents': event.data.total * 100}}").await;
    for (command, field) in [
        ("aggregate orders-1 --upcast --accept-unconverted --sum cents", "upcast_failures"),
        ("aggregate --where event.data.total>1 --statistics", "filter_failures"),
        ("count --where event.data.total>1", "filter_failures"),
        ("any --where event.data.total>9", "filter_failures"),
    ] {
        let options = ["--accept-incomplete", "--output", "json"];
        let arguments: Vec<_> = command.split(' ').chain(options).collect();
        let answer: Value = serde_json::from_str(&reckon(&store.nodes[0], &arguments)).unwrap();
        assert_eq!(answer[field], 2, "{command}");
    }

    let kind = Some(v1::filter_term::Kind::Expression("event.data.total > 9".to_owned()));
    let filter = Some(v1::Filter { terms: vec![v1::FilterTerm { kind, negate: false }] });
    let expected = Some(v1::FilterFailures { events: 2, missing_fields: 1, first_position: 1 });
    let request = v1::ReadAllRequest { filter: filter.clone(), ..Default::default() };
    let mut reading = client.read_all(request).await.unwrap();
    assert_eq!(reading.try_next().await.unwrap(), None);
    assert_eq!(reading.take_filter_failures(), expected);
    let mut following = client.follow(v1::FollowRequest { filter, ..Default::default() });
    assert!(matches!(following.try_next().await, Ok(Some(Followed::CaughtUp { .. }))));
    assert_eq!(following.take_filter_failures(), expected);

    let mut consumer = consumer(&client, true).await;
    for is_converted in [true, false, false] {
        let delivery = consumer.next().await;
        consumer.ack(&delivery);
        assert_eq!(delivery.event.unwrap().upcast_error.is_empty(), is_converted);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn open_calls_use_newly_registered_steps() {
    let (_store, client) = one_node(&[]).await;
    let (mut following, mut consumer) = (follow(&client), consumer(&client, false).await);
    for (version, transform) in [(2, TO_AMOUNT), (3, WITH_CURRENCY)] {
        register(&client, version, transform).await;
        append(&client, "orders-1", vec![event("Placed", r#"{"total":5}"#)]).await;
        assert_eq!(next_events(&mut following).await[0].schema_version, version);
        let delivery = consumer.next().await;
        consumer.ack(&delivery);
        assert_eq!(delivery.event.unwrap().schema_version, version);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn grown_pages_are_split_without_gaps() {
    const EVENTS: u64 = 18;
    let (store, client) = one_node(&[]).await;
    // Each event grows from 500 bytes to 250,000. Together they exceed the 4 MiB that `streams()` accepts.
    let grows = "{'data': {'n': 1, 'text': event.data.replace('a', event.data)}}";
    register(&client, 2, grows).await;
    let small = event("Placed", &format!("\"{}\"", "a".repeat(500)));
    append(&client, "orders-1", vec![small; EVENTS as usize]).await;
    let check = |events: &[v1::Event]| {
        assert!(events.iter().map(|event| event.version).eq(0..EVENTS));
        assert!(events.iter().all(|event| event.data.len() > 250_000));
    };

    let stream_id = "orders-1".to_owned();
    let request = v1::ReadRequest { stream_id, upcast: true, ..Default::default() };
    let mut answers = store.nodes[0].streams().read(request).await.unwrap().into_inner();
    let mut events = Vec::new();
    while let Some(answer) = answers.message().await.unwrap() {
        if let Some(v1::read_response::Message::Events(batch)) = answer.message {
            events.extend(batch.events);
        }
    }
    check(&events);

    let direction = v1::Direction::Backward.into();
    let request = v1::ReadAllRequest { direction, upcast: true, ..Default::default() };
    events = client.read_all(request).await.unwrap().try_collect().await.unwrap();
    events.reverse();
    check(&events);

    events.clear();
    let mut following = follow(&client);
    while events.len() < EVENTS as usize {
        let batch = next_events(&mut following).await;
        assert!(batch.len() < EVENTS as usize);
        events.extend(batch);
    }
    check(&events);

    events.clear();
    let mut consumer = consumer(&client, false).await;
    for _ in 0..EVENTS {
        let delivery = consumer.next().await;
        consumer.ack(&delivery);
        events.extend(delivery.event);
    }
    check(&events);

    let sum = reckon(&store.nodes[0], &["aggregate", "--sum", "n", "--upcast"]);
    assert_eq!(sum.trim(), EVENTS.to_string());
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_events_are_neither_upcast_nor_aggregated() {
    let keys = tempfile::tempdir().unwrap();
    std::fs::write(keys.path().join("1"), "0123456789abcdef".repeat(4)).unwrap();
    let setting = format!("encryption.master_keys_dir={}", keys.path().display());
    let (store, client) = one_node(&[&setting]).await;
    let run = |command: &str| reckon(&store.nodes[0], &command.split(' ').collect::<Vec<_>>());
    run("key encrypt --prefix user-");
    register(&client, 2, WITH_CURRENCY).await;
    for stream in ["user-1", "user-2"] {
        append(&client, stream, vec![event("Placed", r#"{"total":5}"#)]).await;
    }
    run(r#"snapshot save user-1 --version 0 --data {"total":5}"#);
    run("erase --stream user-1 --yes");

    let request = v1::ReadAllRequest { upcast: true, ..Default::default() };
    let events: Vec<_> = client.read_all(request).await.unwrap().try_collect().await.unwrap();
    assert_eq!((events[0].erased, events[0].schema_version, events[0].data.len()), (true, 1, 0));
    assert_eq!(events[1].data, r#"{"currency":"EUR","total":5}"#);
    check_commands(
        &store.nodes[0],
        &[
            ("aggregate --sum total", "error: is erased"),
            ("aggregate --sum total --where event.data.total>1", "error: is erased"),
            ("aggregate --sum total --where event.stream_id=='user-2'&&event.data.total>1", ""),
        ],
    );
    let summed = run("aggregate --sum total --accept-incomplete --output json");
    let sum: Value = serde_json::from_str(&summed).unwrap();
    assert_eq!((sum["sum"].as_u64(), sum["events"].as_u64()), (Some(5), Some(1)));
    assert_eq!(run("aggregate user-1 --from-snapshot --accept-incomplete").trim(), "{}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn doubtful_versions_are_not_upcast_silently() {
    let (store, _client) = one_node(&[]).await;
    let node = &store.nodes[0];
    check_commands(
        node,
        &[
            (r#"schema register T --version 3 --upcast 1={"data":{"n":event.data.n*100}}"#, ""),
            (r#"append a --type T --data {"n":1} --metadata {"schema_version":"T.v2"}"#, ""),
            ("read a --upcast", "error: may mean 2"),
            (r#"link create bare --stream a --backfill --start --transform {"metadata":{}}"#, ""),
            ("link wait bare", ""),
            ("read $link:bare --upcast", "error: has not set schema_version"),
            ("link create all --all --transform=", "error: the expression is empty"),
            (r#"append b --type T --data {"n":1} --metadata {"schema_version":1}"#, ""),
            (r#"append c --type T --data {"n":1} --metadata {"schema_version":"1.0.2"}"#, ""),
            ("read c --upcast", ""),
            (
                r#"link create stated --stream b --backfill --start --transform {"data":{"n":2},"metadata":{"schema_version":1}}"#,
                "",
            ),
            ("link wait stated", ""),
            ("read $link:stated --upcast", ""),
            (r#"append d --type Other --data {"n":1}"#, ""),
            (
                r#"link create retyped --stream d --backfill --start --transform {"event_type":"T"}"#,
                "",
            ),
            ("link wait retyped", ""),
            ("read $link:retyped --upcast", "error: changed the data or the type"),
            (
                r#"link create bad --all --transform {"data":event.data,"tags":"one"}"#,
                "error: must be a list",
            ),
            (r#"link create bad --all --transform {"event_type":"$"+"T"}"#, "error: reserved"),
            (r#"schema register Empty --version 2 --upcast 1={"data":event.data}"#, ""),
            ("append e --type Empty", ""),
            ("aggregate e --upcast", ""),
            (
                r#"schema register T --version 4 --upcast 2={"data":event.data}"#,
                "error: add a step from 1",
            ),
            (r#"schema register U --version 2 --upcast 1={"data":event.tags}"#, "reads event.tags"),
        ],
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn invalid_request_for_revisions_is_refused() {
    let (_store, client) = one_node(&[]).await;
    for (upcast, types, expected) in [(false, 1, "needs upcast"), (true, 10_001, "10000")] {
        let request = v1::ReadRequest {
            stream_id: "orders-1".to_owned(),
            upcast,
            revisions_of: vec!["Placed".to_owned(); types],
            ..Default::default()
        };
        let refusal = client.read(request).await.map(drop).unwrap_err().to_string();
        assert!(refusal.contains("revisions_of") && refusal.contains(expected), "{refusal}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn aggregate_checks_the_upcasts_of_its_snapshot() {
    const STORED: &str = "aggregate a --from-snapshot";
    const UPCAST: &str = "aggregate a --from-snapshot --upcast --schema-version 1";
    const UNCONVERTED: &str = r#"{"reckon.revisions":{"Placed":""}}"#;
    let (store, client) = one_node(&[]).await;
    let node = &store.nodes[0];
    let run = |command: &str| reckon(node, &command.split(' ').collect::<Vec<_>>());
    let save = |state: &Value, metadata: &str| {
        run(&format!("snapshot create a --version 0 --data {state} --metadata {metadata}"));
    };
    let fold = |command: &str, notice: &str| {
        check_commands(node, &[(command, notice)]);
        serde_json::from_str::<Value>(&run(&format!("{command} --output json"))).unwrap()
    };
    let total = json!({"total": 5});
    let amount = json!({"amount": 5});
    append(&client, "a", vec![event("Placed", &total.to_string())]).await;
    save(&total, UNCONVERTED);
    run("schema create Other --version 2 --upcast 1={'data':1}");
    assert_eq!(fold(UPCAST, "")["snapshot_version"], 0);

    register(&client, 2, TO_AMOUNT).await;
    assert_eq!(fold(UPCAST, "other upcasts of Placed")["state"], amount);
    save(&total, "{}");
    assert_eq!(fold(STORED, "")["snapshot_version"], 0);
    let answer = fold(UPCAST, "is ignored");
    assert_eq!(answer["state"], amount);
    save(&amount, &answer["snapshot_metadata"].to_string());
    assert_eq!(fold(UPCAST, "")["snapshot_version"], 0);
    assert_eq!(fold(STORED, "is ignored")["state"], total);

    let request =
        v1::TruncateRequest { stream_id: "a".into(), before_version: 1, ..Default::default() };
    client.truncate(request).await.unwrap();
    save(&amount, "{}");
    check_commands(node, &[(UPCAST, "error: does not record")]);
    let accepted = fold(&format!("{UPCAST} --accept-unconverted"), "is used unchecked");
    save(&amount, &accepted["snapshot_metadata"].to_string());
    assert_eq!(fold(UPCAST, "")["state"], amount);
    register(&client, 3, TO_AMOUNT).await;
    check_commands(node, &[(UPCAST, "error: does not record")]);

    append(&client, "b", vec![event("Noted", "{}"), event("Noted", "{}")]).await;
    run(&format!("snapshot create b --version 1 --data {total}"));
    run("scavenge b --before 1");
    let unrelated = fold("aggregate b --from-snapshot --upcast --schema-version 1", "");
    assert_eq!(unrelated["state"], total, "no step concerns its events");
    save(&total, UNCONVERTED);
    check_commands(node, &[(STORED, ""), (UPCAST, "error: other upcasts of Placed")]);
}
