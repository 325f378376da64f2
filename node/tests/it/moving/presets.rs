//! Each preset moves a table under eight writers, with late commits, rollbacks and kills.

use std::collections::BTreeMap;

use reckon_api::v1;

use super::Fixture;

const WRITERS: usize = 8;
const KILLS: usize = 3;

/// The tables of a library, with the columns and unique indexes of its own definitions.
struct Library {
    preset: &'static str,
    tables: &'static str,
    /// Appends event `number`, from 0, to the stream `key`, a UUID.
    insert: &'static str,
    /// A line `STREAM|DATA` for each event, in the order of the streams and versions.
    record: &'static str,
    change_one_byte: &'static str,
}

const MESSAGE_DB: &str = "CREATE SCHEMA message_store;
    CREATE TABLE message_store.messages (
        global_position bigserial PRIMARY KEY, position bigint NOT NULL,
        time timestamp NOT NULL DEFAULT (now() AT TIME ZONE 'utc'), stream_name text NOT NULL, type text NOT NULL,
        data jsonb, metadata jsonb, id uuid NOT NULL UNIQUE DEFAULT gen_random_uuid(), UNIQUE (stream_name, position))";

const MARTEN: &str = "CREATE TABLE mt_events (
        seq_id bigint PRIMARY KEY, id uuid NOT NULL, stream_id uuid, version bigint NOT NULL, data jsonb NOT NULL,
        type varchar(500) NOT NULL, timestamp timestamptz NOT NULL DEFAULT now(), tenant_id varchar DEFAULT '*DEFAULT*',
        mt_dotnet_type varchar, is_archived boolean DEFAULT false, UNIQUE (stream_id, version));
    CREATE SEQUENCE mt_events_sequence OWNED BY mt_events.seq_id";

/// A text with the characters that the text form of `COPY` changes.
const DATA: &str = r#"jsonb_build_object('number', number, 'memo', E'a\n\t"b" \\ é')"#;

async fn check_live_move(library: &Library) {
    let Some(fixture) = Fixture::start(library.tables).await else { return };
    let database = &fixture.database;
    database.query("CREATE TABLE stop ()").await;
    let source = ["--preset", library.preset];
    let insert = library.insert.replace("DATA", DATA);
    let writer = format!(
        "DO $$ DECLARE key uuid := gen_random_uuid(); number int := 0; drawn bigint; BEGIN
        WHILE NOT EXISTS (TABLE stop) LOOP
            {insert};
            PERFORM pg_sleep(CASE WHEN random() < 0.02 THEN 1.5 ELSE 0.02 END);
            IF random() < 0.1 THEN ROLLBACK; ELSE COMMIT; number := number + 1; END IF;
            IF random() < 0.1 THEN key := gen_random_uuid(); number := 0; END IF;
        END LOOP; END $$"
    );
    let writing = futures::future::join_all((0..WRITERS).map(|_| database.query(&writer)));
    let moving = async {
        for _ in 0..KILLS {
            let stored = fixture.events().await.len();
            let mut mover = fixture.follow(&source);
            fixture.wait_for_events(stored + 1).await;
            mover.kill().await.unwrap();
        }
        database.query("INSERT INTO stop DEFAULT VALUES").await;
    };
    tokio::join!(writing, moving);

    fixture.run(&["--preset", library.preset, "--finish"]).await.check(0, &["every stream equals"]);
    let mut streams = BTreeMap::<_, Vec<_>>::new();
    let events = fixture.events().await.into_iter().filter(|it| it.stream_id != "bank.moved");
    for v1::Event { stream_id, data, .. } in events {
        let line = format!("{stream_id}|{}", str::from_utf8(&data).unwrap());
        streams.entry(stream_id).or_default().push(line);
    }
    let stored: Vec<_> = streams.into_values().flatten().collect();
    let record = database.query(library.record).await;
    assert_eq!(stored.iter().zip(record.lines()).find(|(own, other)| own != other), None);
    assert_eq!(stored.len(), record.lines().count());

    database.query(library.change_one_byte).await;
    let compared = fixture.run(&["--preset", library.preset, "--compare"]).await;
    compared.check(1, &["differ in their data", "at least 1 stream\n"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_db_moves_under_eight_writers() {
    check_live_move(&Library {
        preset: "message-db",
        tables: MESSAGE_DB,
        insert: "INSERT INTO message_store.messages (position, stream_name, type, data)
            VALUES (number, 'account-' || key, 'Deposited', DATA)",
        record: "SELECT stream_name, data FROM message_store.messages ORDER BY stream_name, position",
        change_one_byte: "UPDATE message_store.messages SET data = replace(data::text, 'memo', 'nemo')::jsonb
            WHERE global_position = (SELECT min(global_position) FROM message_store.messages)",
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marten_moves_under_eight_writers() {
    check_live_move(&Library {
        preset: "marten",
        tables: MARTEN,
        // Marten draws its numbers before the transaction that uses them.
        insert: "drawn := nextval('mt_events_sequence'); COMMIT;
            PERFORM pg_sleep(CASE WHEN random() < 0.02 THEN 2.5 ELSE 0 END);
            INSERT INTO mt_events (seq_id, id, stream_id, version, data, type)
            VALUES (drawn, gen_random_uuid(), key, number + 1, DATA, 'deposited')",
        record: "SELECT stream_id, data FROM mt_events ORDER BY stream_id, version",
        change_one_byte: "UPDATE mt_events SET data = replace(data::text, 'memo', 'nemo')::jsonb
            WHERE seq_id = (SELECT min(seq_id) FROM mt_events)",
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn pyeventsourcing_moves_under_eight_writers() {
    check_live_move(&Library {
        preset: "pyeventsourcing",
        tables: "CREATE TABLE bank_events (originator_id uuid, originator_version bigint, topic text, state bytea,
            notification_id bigserial UNIQUE, PRIMARY KEY (originator_id, originator_version))",
        insert: "INSERT INTO bank_events VALUES (key, number + 1, 'bank:Deposited', convert_to(DATA::text, 'UTF8'))",
        record: "SELECT 'bank-' || originator_id, convert_from(state, 'UTF8') FROM bank_events
            ORDER BY originator_id, originator_version",
        change_one_byte: "UPDATE bank_events SET state = set_byte(state, 2, 110)
            WHERE notification_id = (SELECT min(notification_id) FROM bank_events)",
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn message_db_keeps_causes_and_utc_times() {
    let rows = r#"INSERT INTO message_store.messages (position, time, stream_name, type, metadata) VALUES
        (0, '2024-01-01', 'a:command-1', 'Open', NULL),
        (0, '2024-01-01', 'a-1', 'Opened', '{"causationMessageStreamName": "a:command-1", "causationMessagePosition": 0,
            "correlationStreamName": "p-7"}')"#;
    let Some(fixture) = Fixture::start(&format!("{MESSAGE_DB}; {rows}")).await else { return };
    fixture.run(&["--preset", "message-db", "--finish"]).await.check(0, &["2 imported"]);
    let [command, event] = &fixture.events().await[..] else { panic!("two events") };
    assert_eq!(event.causation_id.as_ref(), Some(&command.event_id));
    assert_eq!(event.correlation_id.as_deref(), Some("p-7"));
    assert_eq!(event.epoch_us, 1_704_067_200_000_000);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marten_keeps_tenants_headers_and_tags() {
    let rows = r#"ALTER TABLE mt_events DROP CONSTRAINT mt_events_stream_id_version_key, ALTER stream_id TYPE varchar,
            ADD bdata bytea, ADD headers jsonb, ADD correlation_id varchar, ADD user_name varchar;
        CREATE UNIQUE INDEX ON mt_events (tenant_id, stream_id, version);
        CREATE TABLE mt_event_tag_student (value text, tenant_id varchar, seq_id bigint);
        INSERT INTO mt_event_tag_student VALUES ('s1', 'acme', 1), ('s2', 'acme', 1), ('s3', 'other', 1);
        CREATE TABLE mt_event_tag_term AS TABLE mt_event_tag_student OFFSET 1;
        CREATE INDEX ON mt_event_tag_term (seq_id);
        INSERT INTO mt_events VALUES
        (1, gen_random_uuid(), 'k', 1, '{"a": 1}', 'enrolled', now(), 'acme', 'App.Enrolled', true, NULL, '{"h": 2}', 'c', 'ann'),
        (2, gen_random_uuid(), 'mt_tombstone', 2, '{}', 'tombstone', now(), 'acme', NULL, false, NULL, NULL, NULL, NULL),
        (3, gen_random_uuid(), 'k', 1, '{}', 'packed', now(), '*DEFAULT*', NULL, false, '\xff00', 'null', NULL, NULL)"#;
    let Some(fixture) = Fixture::start(&format!("{MARTEN}; {rows}")).await else { return };
    let ran = fixture.run(&["--preset", "marten", "--finish"]).await;
    ran.check(0, &["which are not copied: 1", "archived events, which become ordinary ones: 1"]);
    assert_eq!(fixture.outline().await, "acme:k@0:enrolled k@0:packed");
    let [json, binary] = &fixture.events().await[..] else { panic!("two events") };
    assert_eq!(json.metadata, r#"{"h": 2, "mt_dotnet_type": "App.Enrolled"}"#);
    assert_eq!(json.tags, ["student:s1", "student:s2", "term:s2"]);
    assert_eq!(
        (json.correlation_id.as_deref(), json.actor_id.as_deref()),
        (Some("c"), Some("ann"))
    );
    assert_eq!((&binary.data[..], &binary.metadata[..]), (&[0xff, 0][..], &[][..]));
    assert_eq!(binary.data_content_type, "application/octet-stream");

    fixture.database.query("ALTER TABLE mt_events ADD is_skipped boolean DEFAULT true").await;
    for step in ["--dry-run", "--finish"] {
        fixture.run(&["--preset", "marten", step]).await.check(1, &["that projections skip"]);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn marten_stream_stays_whole_and_in_order() {
    let rows = "ALTER TABLE mt_events ALTER stream_id TYPE varchar, ALTER id SET DEFAULT gen_random_uuid();
        INSERT INTO mt_events (seq_id, stream_id, version, data, type, tenant_id, mt_dotnet_type) VALUES
        (1, 'k', 3, '{}', 'third', 'acme', NULL),
        (2, 'other', 1, '{}', 'tombstone', '*DEFAULT*', 'App.Tombstone, App'),
        (3, 'mt_tombstone', 3, '{}', 'Tombstone', '*DEFAULT*', 'JasperFx.Events.Tombstone, JasperFx.Events'),
        (4, 'k', 2, '{}', 'second', '*DEFAULT*', NULL),
        (5, 'k', 1, '{}', 'first', '*DEFAULT*', NULL),
        (6, 'k', 5, '{}', 'fifth', '*DEFAULT*', NULL),
        (7, 'k', 4, '{}', 'fourth', '*DEFAULT*', NULL);
        UPDATE mt_events SET timestamp = timestamptz '2024-01-01Z' + seq_id * interval '1 s'";
    let Some(fixture) = Fixture::start(&format!("{MARTEN}; {rows}")).await else { return };
    let overtaken =
        "3 events, first at position 4: a later version of the stream has a lower position";
    let dry_run = fixture.run(&["--preset", "marten", "--dry-run"]).await;
    dry_run.check(0, &[overtaken, "SELECT e.seq_id AS position"]);
    let query = dry_run.printed.lines().find_map(|it| it.split_once("the preset is: ")).unwrap().1;
    fixture.run(&["--query", query, "--dry-run"]).await.check(0, &[overtaken]);
    let finish = ["--preset", "marten", "--fill-gaps", "--finish"];
    fixture
        .run(&finish)
        .await
        .check(0, &[overtaken, "6 imported, 0 already stored", "every stream equals"]);
    fixture.run(&finish).await.check(0, &["0 imported", "every stream equals"]);
    let expected = "k@0:first k@1:second k@2:third other@0:tombstone k@3:fourth k@4:fifth";
    assert_eq!(fixture.outline().await, expected);
    assert_eq!(fixture.events().await[2].metadata, r#"{"tenant_id": "acme"}"#);

    fixture.database.query("UPDATE mt_events SET data = '1' WHERE seq_id = 7").await;
    let compared = fixture.run(&["--preset", "marten", "--compare"]).await;
    compared
        .check(1, &["version 3 in the store and position 7 in the source differ in their data"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn preset_names_missing_and_ambiguous_tables() {
    let copy = "CREATE SCHEMA other; CREATE TABLE other.mt_events (LIKE mt_events)";
    let Some(fixture) = Fixture::start(&format!("{MARTEN}; {copy}")).await else { return };
    for (arguments, code, expected) in [
        ("--preset message-db", 2, "no table `messages`"),
        ("--preset marten", 2, "other.mt_events, public.mt_events"),
        ("--preset marten --table mt_event", 2, "no table `mt_event`"),
        ("--preset message-db --table mt_events", 2, "lacks columns"),
        ("--preset marten --table other.mt_events --finish", 0, "selects no rows"),
    ] {
        fixture.run(&arguments.split(' ').collect::<Vec<_>>()).await.check(code, &[expected]);
    }
}
