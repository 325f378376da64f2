//! Tables of any design.

use reckon_api::v1;
use reckon_import::limits;
use reckon_testkit::reckon;

use super::Fixture;

const FAULTY: &str = "CREATE TABLE log (position int, id text, stream text, version int, type text, time timestamptz, data text);
    INSERT INTO log VALUES
    (1, 'e1', 'a', 1, 'First', NULL, '{}'),
    (2, 'e1', 'b', 1, 'Reused', '2024-01-02Z', '{}'),
    (3, 'e3', 'a', 3, 'AfterGap', '2024-01-01Z', 'text'),
    (4, 'e4', 'late', 5, 'Late', '2124-01-01Z', '{}'),
    (5, 'e5', 'b', 2, 'Large', '2024-01-03Z', repeat('1', 1 << 20)),
    (6, 'e6', '$c', 1, 'System', '2024-01-03Z', '{}'),
    (7, 'e7', 'b', 3, 'Last', '2024-01-04Z', NULL)";

const NEW_YEAR_US: u64 = 1_704_067_200_000_000;
const DAY_US: u64 = 86_400_000_000;

#[test]
fn dry_run_has_the_limits_of_the_store() {
    use reckon_base::limits as node;
    use reckon_node::engine::import::IMPORT_EVENTS_MAX;
    assert_eq!(limits::REQUEST_EVENTS_MAX, IMPORT_EVENTS_MAX);
    assert_eq!(limits::EVENT_BYTES_MAX, node::EVENT_BYTES_MAX);
    assert_eq!((limits::TAGS_MAX, limits::TAG_BYTES_MAX), (node::TAGS_MAX, node::TAG_BYTES_MAX));
    let names =
        [node::STREAM_ID_BYTES_MAX, node::EVENT_TYPE_BYTES_MAX, node::REFERENCE_ID_BYTES_MAX];
    assert_eq!(names, [limits::NAME_BYTES_MAX; 3]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_problem_is_counted_and_has_an_option() {
    let Some(fixture) = Fixture::start(FAULTY).await else { return };
    let dry_run = fixture.run(&["--query", "TABLE log;", "--dry-run", "-o", "json"]).await;
    dry_run.check(1, &[r#""findings":{"unsorted_time":1,"future_time":1,"missing_time":1,"foreign_id":7,"reused_id":1,"data_not_json":1,"late_beginning":1,"version_gap":1,"invalid_stream":1,"too_large":1},"obstacles":7"#]);
    assert_eq!(fixture.outline().await, "");

    let mut arguments = vec!["--query", "TABLE log", "--finish"];
    for (position, option) in
        [(2, "--replace-reused-ids"), (3, "--redate"), (3, "--fill-gaps"), (4, "--skip-unstorable")]
    {
        fixture.run(&arguments).await.check(1, &[&format!("error: position {position} "), option]);
        arguments.push(option);
    }
    for _ in 0..2 {
        fixture.run(&arguments).await.check(0, &["5 events compared and equal, 2 not copied"]);
    }
    let expected = "a@0:First b@0:Reused a@1:RemovedBeforeImport a@2:AfterGap late@4:Late b@1:SkippedAtImport b@2:Last";
    assert_eq!(fixture.outline().await, expected);
    let events = fixture.events().await;
    let days: Vec<_> = events.iter().map(|it| (it.epoch_us - NEW_YEAR_US) / DAY_US).collect();
    assert_eq!(days, [1, 1, 1, 1, 1, 2, 3]);
    assert_eq!(events[3].occurred_at_us, Some(NEW_YEAR_US.cast_signed()));
    assert_eq!(events[0].metadata, r#"{"imported_id":"e1"}"#);
    assert_eq!(events[0].tags, ["imported_without_time"]);
    fixture
        .run(&["--query", "TABLE log", "--compare"])
        .await
        .check(1, &["lacks 2 unstorable events"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn values_arrive_exactly() {
    let Some(fixture) = Fixture::start("SELECT 1").await else { return };
    let query = r#"SELECT 1::numeric AS position, 7 AS stream, '"T"'::jsonb AS type, '2024-01-01 01:00'::timestamp AS time,
        E'{"a": 1.10,\n "b": "\\\\"}'::json AS data, convert_to('{"correlationId": "c"}', 'UTF8') AS metadata,
        '["y", "x"]'::jsonb AS tags, '1969-12-31T23:59:59.999999Z' AS occurred_at, 3::int2 AS schema_version -- end"#;
    let arguments = ["--query", query, "--stream-prefix", "n-", "--finish"];
    fixture.run(&arguments).await.check(2, &["`--time-zone Europe/Berlin`"]);
    fixture
        .run(&[&arguments[..], &["--time-zone", "+01"]].concat())
        .await
        .check(2, &["must be a name"]);
    let ran = fixture.run(&[&arguments[..], &["--time-zone", "Europe/Berlin"]].concat()).await;
    ran.check(0, &["1 event compared"]);
    let stored = fixture.events().await.remove(0);
    let expected = v1::Event {
        stream_id: "n-7".to_owned(),
        event_type: "T".to_owned(),
        data: "{\"a\": 1.10,\n \"b\": \"\\\\\"}".into(),
        data_content_type: "application/json".to_owned(),
        tags: vec!["x".to_owned(), "y".to_owned()],
        correlation_id: Some("c".to_owned()),
        schema_version: 3,
        epoch_us: NEW_YEAR_US,
        occurred_at_us: Some(-1),
        ..stored.clone()
    };
    assert_eq!(stored, expected);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn table_without_positions_keeps_its_versions_in_order() {
    let table = "CREATE TABLE log (stream text, version int, type text, time timestamptz); INSERT INTO log VALUES
        ('a', 1, 'Second', '2024-01-01Z'), ('b', 0, 'Between', '2024-01-02Z'), ('a', 0, 'First', '2024-01-03Z'),
        ('c', 0, 'Undated', NULL), ('c', 1, 'Dated', '2024-01-04Z')";
    let Some(fixture) = Fixture::start(table).await else { return };
    fixture
        .run(&["--query", "TABLE log", "--follow"])
        .await
        .check(2, &["needs a query with the column `position`"]);
    fixture
        .run(&["--query", "TABLE log", "--redate", "--finish"])
        .await
        .check(0, &["5 events compared"]);
    assert_eq!(fixture.outline().await, "c@0:Undated b@0:Between a@0:First a@1:Second c@1:Dated");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn times_order_rows_only_without_doubt() {
    let table = "CREATE TABLE log (stream text, type text, time text); INSERT INTO log VALUES
        ('a', 'Second', '2024-01-01T09:00:00Z'), ('a', 'First', '2024-01-01T10:00:00+02:00'),
        ('b', 'Other', '2024-01-01T09:00:00Z')";
    let Some(fixture) = Fixture::start(table).await else { return };
    for (time, expected) in [
        ("'2024-01-01T11:00:00+02:00'", "two rows of stream `a` have the same time"),
        ("NULL", "a row has no time"),
    ] {
        let query = format!("TABLE log UNION ALL VALUES ('a', 'Unknown', {time})");
        fixture.run(&["--query", &query, "--dry-run"]).await.check(1, &[expected]);
    }
    fixture.run(&["--query", "TABLE log", "--finish"]).await.check(0, &["3 events compared"]);
    assert_eq!(fixture.outline().await, "a@0:First a@1:Second b@0:Other");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn renumbering_keeps_rows_and_both_times() {
    let table =
        "CREATE TABLE log (position int, stream text, version int, type text, time timestamptz,
        occurred_at timestamptz); INSERT INTO log VALUES (1, 'a', 1, 'T', '2024-01-03Z', NULL),
        (2, 'a', 1, 'T', '2024-01-03Z', NULL), (3, 'a', 1, 'T', '2024-01-01Z', '2023-01-01Z')";
    let Some(fixture) = Fixture::start(table).await else { return };
    let finish = ["--query", "TABLE log", "--renumber", "--redate", "--finish"];
    fixture.run(&finish).await.check(0, &["3 events compared"]);
    assert_eq!(fixture.events().await[2].tags, [format!("imported_time_us:{NEW_YEAR_US}")]);
    fixture.database.query("UPDATE log SET time = '2024-01-02Z' WHERE position = 3").await;
    fixture.run(&finish).await.check(1, &["differ in their time"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn placeholder_stands_for_one_row() {
    let table = "CREATE TABLE log (position int, id text, stream text, type text, time timestamptz);
        INSERT INTO log VALUES (1, 'e', 'a', '', '2024-01-01Z'), (2, 'e', 'a', 'Valid', '2024-01-02Z')";
    let Some(fixture) = Fixture::start(table).await else { return };
    let finish = ["--query", "TABLE log", "--skip-unstorable", "--replace-reused-ids", "--finish"];
    fixture.run(&finish).await.check(0, &["1 event compared and equal, 1 not copied"]);
    assert_eq!(fixture.outline().await, "a@0:SkippedAtImport a@1:Valid");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn two_tables_share_a_store_by_prefixes() {
    let table = "CREATE TABLE log AS SELECT n AS position, 'a' AS stream, 'T' AS type,
        timestamptz '2024-01-01Z' + n * interval '1 day' AS time FROM generate_series(0, 1) n";
    let Some(fixture) = Fixture::start(table).await else { return };
    let finish = |prefix| vec!["--query", "TABLE log", "--stream-prefix", prefix, "--finish"];
    fixture.run(&finish("x-")).await.check(0, &["2 events compared"]);
    fixture.run(&finish("y-")).await.check(1, &["--redate"]);
    for arguments in [[finish("y-"), vec!["--redate"]].concat(), finish("x-")] {
        fixture.run(&arguments).await.check(0, &["2 events compared"]);
    }
    assert_eq!(fixture.outline().await, "x-a@0:T x-a@1:T y-a@0:T y-a@1:T");
    assert_eq!(fixture.events().await[2].occurred_at_us, Some(NEW_YEAR_US.cast_signed()));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn wrong_query_stores_nothing() {
    let table = "CREATE TABLE hidden AS SELECT 1 AS position, 'a' AS stream, 'T' AS type;
        ALTER TABLE hidden ENABLE ROW LEVEL SECURITY, FORCE ROW LEVEL SECURITY; CREATE SEQUENCE counter";
    let Some(fixture) = Fixture::start(table).await else { return };
    for (query, code, expected) in [
        ("TABLE hidden", 1, "row-level security"),
        ("TABLE missing", 1, "\"missing\" does not exist"),
        ("SELECT nextval('counter') AS position, 'a' AS stream, 'T' AS type", 1, "read-only"),
        ("SELECT NULL::int AS position, 'a' AS stream, 'T' AS type", 1, "has no position"),
        ("SELECT 1 AS position, NULL AS stream, 'T' AS type", 1, "`stream` is empty"),
        ("SELECT 1 AS position, 'a' AS stream, 'T' AS type, 4 AS version", 2, "--first-version"),
        ("SELECT 1 AS position, 'a' AS stream, 'T' AS type, '01/02/2024' AS time", 1, "01/02/2024"),
    ] {
        fixture.run(&["--query", query, "--finish"]).await.check(code, &[expected]);
    }
    assert_eq!(fixture.outline().await, "");
    let twice = "SELECT 1 AS position, 'a' AS stream, 'T' AS type FROM generate_series(1, 2)";
    fixture.run(&["--query", twice, "--dry-run"]).await.check(1, &["two rows have the position 1"]);

    reckon(&fixture.store.nodes[0], &["append", "other", "--type", "T"]);
    let valid =
        ["--query", "SELECT 1 AS position, 'a' AS stream, 'T' AS type", "--stream-prefix", "n-"];
    fixture.run(&valid).await.check(1, &["STORE_NOT_EMPTY"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn local_times_follow_the_clocks_of_their_zone() {
    let table = "CREATE TABLE log (position serial, stream text DEFAULT 'a', type text DEFAULT 'T', time timestamp);
        INSERT INTO log (time) VALUES ('2024-01-01 01:00'), ('2024-03-31 02:30'), ('2024-07-01 02:00'),
        ('2024-10-27 02:30'), ('2024-10-27 03:00'), (NULL)";
    let Some(fixture) = Fixture::start(table).await else { return };
    let source = ["--query", "TABLE log", "--time-zone", "CET"];
    for step in ["--dry-run", "--finish"] {
        fixture.run(&[&source[..], &[step]].concat()).await.check(1, &["position 2", "--redate"]);
    }
    let ran = fixture.run(&[&source[..], &["--redate", "--finish"]].concat()).await;
    ran.check(0, &["2 events, first at position 2: a change of the clocks"]);
    let events = fixture.events().await;
    assert_eq!([events[0].epoch_us, events[2].epoch_us], [NEW_YEAR_US, NEW_YEAR_US + 182 * DAY_US]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn overtaken_version_is_found_in_a_later_batch() {
    let table = "CREATE TABLE log AS SELECT n AS position, 'other' AS stream, n - 2 AS version, 'T' AS type
        FROM generate_series(2, 1500) n UNION ALL VALUES (1, 'a', 2, 'Third'), (1501, 'a', 1, 'Second'),
        (1502, 'a', 0, 'First')";
    let Some(fixture) = Fixture::start(table).await else { return };
    let renumbered = fixture.run(&["--query", "TABLE log", "--renumber", "--dry-run"]).await;
    renumbered.check(0, &["position 1501 has a lower version"]);
    let ran = fixture.run(&["--query", "TABLE log", "--finish"]).await;
    ran.check(0, &["1502 imported, 0 already stored", "2 events, first at position 1501"]);
    assert!(fixture.outline().await.starts_with("a@0:First a@1:Second a@2:Third other@0:T"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn misplaced_url_keeps_its_password_hidden() {
    let Some(fixture) = Fixture::start("SELECT 1").await else { return };
    let url = "postgresql://app:secret@127.0.0.1/app";
    for misplaced in [&[url][..], &["--query-file", url], &["--query", "TABLE log", "-e", url]] {
        fixture.run(misplaced).await.check(2, &["<hidden>"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn references_and_wrong_units_are_refused() {
    let table = r#"CREATE TABLE log AS SELECT lo_from_bytea(0, '{"amount": 25}') AS payload"#;
    let Some(fixture) = Fixture::start(table).await else { return };
    let select =
        |column| format!("SELECT 1 AS position, 'a' AS stream, 'T' AS type, {column} FROM log");
    for (column, code, expected) in [
        ("payload AS data", 2, "`lo_get(…) AS data`"),
        ("payload::text AS data", 2, "only the numbers of large objects"),
        ("payload::int8 AS metadata", 2, "only the numbers of large objects"),
        ("to_timestamp(1700000) AS time", 1, "its unit is wrong"),
        ("to_timestamp(1700000000000) AS occurred_at", 1, "its unit is wrong"),
    ] {
        for step in ["--dry-run", "--finish"] {
            fixture.run(&["--query", &select(column), step]).await.check(code, &[expected]);
        }
    }
    fixture.run(&["--query", &select("'7' AS data"), "--dry-run"]).await.check(0, &[]);
    fixture.run(&["--query", &select("lo_get(payload) AS data"), "--finish"]).await.check(0, &[]);
    assert_eq!(fixture.events().await[0].data, r#"{"amount": 25}"#);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dry_run_dates_overtaken_versions_like_the_move() {
    let table =
        "CREATE TABLE log (position int, stream text, version int, type text, time timestamptz);
        INSERT INTO log VALUES (1, 'a', 1, 'T', '2024-01-02Z'), (2, 'a', 0, 'T', '2024-01-01Z')";
    let Some(fixture) = Fixture::start(table).await else { return };
    for step in ["--dry-run", "--finish"] {
        fixture.run(&["--query", "TABLE log", step]).await.check(0, &["has a lower position"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pooled_positions_get_advice_that_works() {
    let table = "CREATE TABLE log (position int, stream text, version int, type text);
        INSERT INTO log VALUES (1, 'a', 0, 'T'), (20000, 'b', 0, 'T'), (2, 'b', 1, 'T')";
    let Some(fixture) = Fixture::start(table).await else { return };
    fixture.run(&["--query", "TABLE log", "--dry-run"]).await.check(1, &["leave out `position`"]);
    let advised = ["--query", "SELECT stream, version, type FROM log", "--finish"];
    fixture.run(&advised).await.check(0, &["3 events compared"]);
}
