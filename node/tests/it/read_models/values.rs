//! No event stops the sink by its content.

use reckon_api::v1;

use super::{Fixture, append, event};

#[tokio::test]
async fn texts_stay_values_and_odd_json_becomes_bytes() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    let (client, database) = (fixture.store.connect(), &fixture.database);
    let text = r#"'); DROP TABLE events; -- "\N,{ü} $1"#;
    let full = v1::NewEvent {
        event_type: text.to_owned(),
        metadata: r#"{"a":"😀"}"#.into(),
        tags: vec![text.to_owned(), "NULL".to_owned()],
        causation_id: Some("a".to_owned()),
        correlation_id: Some("b".to_owned()),
        actor_id: Some(text.to_owned()),
        schema_version: Some(u32::MAX),
        occurred_at_us: Some(i64::MIN),
        ..event("[18446744073709551615]")
    };
    append(&client, &[text, "user-1"], &[full, event("")]).await;
    client
        .truncate(v1::TruncateRequest {
            stream_id: text.to_owned(),
            before_version: 1,
            ..Default::default()
        })
        .await
        .unwrap();
    fixture.catch_up("all").await.unwrap();
    fixture.assert_equals_export(&fixture.store).await;
    assert_eq!(database.query("SELECT bool_and(extract(epoch FROM recorded_at) * 1e6 = epoch_us) FROM model.events").await, "t");

    let nested = |depth| format!("{}{}", "[".repeat(depth), "]".repeat(depth));
    let accepted = [
        r#""\\u0000 \ud83d\ude00 \"ü1e999999""#,
        "-9e131071",
        "1E-16383",
        "null",
        "\u{feff}{}",
        &nested(1_000),
    ];
    // The first four also become `jsonb`, with U+FFFD.
    let refused = [
        r#"{"\u0000":1}"#,
        r#""\ud83d""#,
        r#""\ude00""#,
        r#""\ud83dü\ude00""#,
        "1e131072",
        "0.0e-16383",
        "1e99999999999",
        "{",
        "\"\n\"",
        "\0",
        &nested(100_000),
    ];
    let mut events: Vec<_> = accepted.iter().chain(&refused).map(|it| event(*it)).collect();
    events.extend([
        event(*b"\"\xff\""),
        v1::NewEvent { data_content_type: "text/plain".to_owned(), ..event("1") },
    ]);
    for event in &mut events {
        (event.metadata, event.metadata_content_type) =
            (event.data.clone(), event.data_content_type.clone());
    }
    append(&client, &["user-2"], &events).await;
    fixture.catch_up("all").await.unwrap();
    let forms = "SELECT count(data), count(metadata), sum(length(data_bytes)), count(metadata_bytes) FROM model.events WHERE stream = 'user-2'";
    assert_eq!(database.query(forms).await, format!("10|10|{}|13", refused.concat().len() + 4));

    fixture.reckon("stream delete user-2 --yes");
    fixture.reckon("erase --stream user-2 --yes");
    fixture.catch_up("all --keep-removed").await.unwrap();
    assert_eq!(database.query(forms).await, "0|10||13");
}

#[tokio::test]
async fn altered_events_give_notices() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    assert!(!fixture.read_log("all").await.contains("WARN"));
    fixture.reckon(r#"append a --type Paid --data {"note":"secret\u0000","total":12}"#);
    fixture.reckon(r#"schema create Paid --version 2 --upcast 1={"data":{"n":event.data.absent}}"#);
    append(&fixture.store.connect(), &["b"], &[event("1e999999")]).await;
    let log = fixture.read_log("all --upcast --accept-unconverted").await;
    for notice in ["JsonRepaired", "JsonRefused", "UpcastFailed"] {
        assert!(log.contains(notice), "{notice}: {log}");
    }
    assert_eq!(
        fixture.database.query("SELECT sum((data->'total')::int) FROM model.events").await,
        "12"
    );
}

#[tokio::test]
async fn failed_upcast_stops_the_sink_until_corrected() {
    const AMOUNTS: &str = "SELECT sum((data->'cents')::int) FROM model.events";
    let Some(fixture) = Fixture::start(1, "").await else { return };
    fixture.reckon(r#"append a --type Paid --data {"euros":1}"#);
    fixture.reckon(r#"append b --type Paid --data {"note":"secret","total":2}"#);
    fixture.reckon(
        "schema create Paid --version 2 --upcast 1={'data':{'cents':event.data.euros*100}}",
    );
    super::assert_fails(fixture.catch_up("all --upcast").await, &["UpcastFailed", r#"stream "b""#]);
    assert_eq!(fixture.database.query(AMOUNTS).await, "100");

    fixture.reckon(
        "schema create Paid --version 3 --upcast 2={'data':event.data} \
         --upcast 1={'data':{'cents':has(event.data.euros)?event.data.euros*100:event.data.total*100}}",
    );
    fixture.catch_up("all --upcast").await.unwrap();
    assert_eq!(fixture.database.query(AMOUNTS).await, "300");

    fixture.reckon(r#"append c --type Paid --data {"euros":4}"#);
    fixture.catch_up("all").await.unwrap();
    assert_eq!(fixture.database.query(AMOUNTS).await, "700", "the table keeps its upcasts");
}

#[tokio::test]
async fn stored_forms_get_no_converted_neighbours() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    fixture.reckon("schema create Paid --version 2 --upcast 1={'data':{'n':event.data.n*100}}");
    fixture.reckon(r#"append a --type Paid --schema-version 2 --data {"n":100}"#);
    fixture.catch_up("all").await.unwrap();
    fixture.catch_up("all --upcast").await.expect("no row needs an upcast");

    fixture.database.query("DROP SCHEMA model CASCADE").await;
    fixture.reckon(r#"append b --type Paid --data {"n":2}"#);
    fixture.catch_up("all").await.unwrap();
    super::assert_fails(fixture.catch_up("all --upcast").await, &["UpcastFailed", r#"stream "b""#]);
    fixture.catch_up("all --upcast --accept-unconverted").await.unwrap();
}

#[tokio::test]
async fn kept_rows_stay_without_the_option() {
    let Some(fixture) = Fixture::start(1, "").await else { return };
    fixture.reckon("append a --type Paid --data 1");
    fixture.catch_up("all --keep-removed").await.unwrap();
    fixture.reckon("stream delete a --yes");
    fixture.catch_up("all").await.unwrap();
    assert_eq!(fixture.database.query("SELECT count(*) FROM model.events").await, "1");
}

#[tokio::test]
async fn unusable_value_in_selector_stops_the_sink() {
    const ROWS: &str = "SELECT count(*) FROM model.events";
    let Some(fixture) = Fixture::start(1, "").await else { return };
    fixture.reckon("subscription create large --expression event.data.total>100");
    fixture.reckon(r#"append a --type Paid --data {"total":120}"#);
    fixture.reckon("append a --type Noted --data {}");
    fixture.catch_up("large").await.expect("a missing field is no match");

    fixture.reckon(r#"append a --type Paid --data {"total":"129.5"}"#);
    fixture.reckon(r#"append a --type Paid --data {"total":130}"#);
    super::assert_fails(fixture.catch_up("large").await, &["EventsMissing", "cannot use a value"]);
    assert_eq!(fixture.database.query(ROWS).await, "1");
    fixture.catch_up("large --accept-incomplete").await.unwrap();
    assert_eq!(fixture.database.query(ROWS).await, "2");
}
