//! Tables, and the ids and versions that all formats share.

use super::{read, read_pipe};

const MAPPING: &str = "--column stream=case_id --column type=activity --column time=timestamp";
const LOG: &str = "case_id,activity,timestamp,resource,cost\n\
                   c-1,Register,2024-01-02T09:00:00Z,\"Müller, \"\"Pete\"\"\",050.10\n\
                   c-2,Decide,2024-01-03T09:00:00Z,\"\",\n";
const EVENTS: [&str; 2] = [
    r#"c-1 Register time=2024-01-02T09:00:00Z data={"cost":"050.10","resource":"Müller, \"Pete\""}"#,
    r#"c-2 Decide time=2024-01-03T09:00:00Z data={"cost":null,"resource":""}"#,
];

#[test]
fn spellings_of_a_table_give_equal_events() {
    let with = |delimiter: &str| LOG.replace(", ", "#").replace(',', delimiter).replace('#', ", ");
    let utf16 = format!("\u{feff}{LOG}").encode_utf16().flat_map(u16::to_le_bytes).collect();
    let texts = [
        LOG.to_owned(),
        LOG.trim_end().to_owned(),
        LOG.replace('\n', "\r\n"),
        LOG.replace('\n', "\r"),
        LOG.replace('\n', ",\n"),
        LOG.replace('\n', "\n\n  \n,,,,\n"),
        LOG.replace("case_id,activity", " Case ID ,\"ACTIVITY\" "),
        LOG.replace("T09:00:00Z", " 10:00:00+01"),
        LOG.replace("c-2", "\u{feff}case_id,activity,timestamp,resource,cost\nc-2"),
        format!("\u{feff}{LOG}"),
        format!("sep=;\n{}", with(";")),
        with(";"),
        with("\t"),
        with("|"),
        with(", "),
    ];
    let ids = read(LOG, MAPPING).ids();
    for input in texts.into_iter().map(String::into_bytes).chain([utf16]) {
        read(&input, MAPPING).assert_rows(&EVENTS);
        assert_eq!(read(&input, MAPPING).ids(), ids, "{}", input.escape_ascii());
    }
}

#[test]
fn values_of_postgresql_are_read() {
    let table = "id,stream,type,version,epoch_us,data,metadata,tags\n\
        7,a,T,1,1704067200000001.000000,\"{\"\"n\"\": 1.10}\",\"{\"\"correlation_id\"\": \"\"c\"\"}\",\"{x,\"\"y z\"\"}\"\n\
        ,a,T,2,1704067200000000,\\x7b7d,,{}\n\
        ,a,T,3,1704067200000000,\\x0041,,\n\
        ,a,T,4,1704067200000000,\"one\ntwo\",,x\n";
    read(table, "--first-version 1 --preserve --stream-prefix old-").assert_rows(&[
        r#"old-a T version=0 time=2024-01-01T00:00:00.000001Z data={"n": 1.10} metadata={"correlation_id": "c","imported_id":"7"} tags=x+y z correlation=c found=ForeignId"#,
        "old-a T version=1 time=2024-01-01T00:00:00Z data={} found=DecodedData",
        "old-a T version=2 time=2024-01-01T00:00:00Z data=\0A as=application/octet-stream found=DecodedData+DataNotJson",
        "old-a T version=3 time=2024-01-01T00:00:00Z data=one\ntwo as=text/plain tags=x found=DataNotJson",
    ]);
}

#[test]
fn table_of_copy_needs_its_format() {
    let table = "stream\ttype\tnote\na\tT\tplain\na\tT\t\"x\\\\y\\tz\na\tT\t\\N\na\tT\t\n";
    read(table.replace('"', ""), "").assert_fault(0, 3, "`--format copy`");
    read(table, "--format copy").assert_rows(&[
        r#"a T data={"note":"plain"}"#,
        r#"a T data={"note":"\"x\\y\tz"}"#,
        r#"a T data={"note":null}"#,
        r#"a T data={"note":""}"#,
    ]);
    read("stream\ttype\tnote\na\tT\tC:\\Users\n", "")
        .assert_rows(&[r#"a T data={"note":"C:\\Users"}"#]);
}

#[test]
fn other_columns_are_never_dropped_silently() {
    let table = "stream,type,data,metadata,tenant\na,T,1,\"{\"\"n\"\": 1.10}\",x\n";
    read(table, "").assert_fault(0, 2, "unknown field `tenant`");
    read(table, "--other-columns data").assert_fault(0, 2, "unknown field `tenant`");
    read(table, "--other-columns ignore").assert_rows(&[r#"a T data=1 metadata={"n": 1.10}"#]);
    read(table, "--other-columns metadata")
        .assert_rows(&[r#"a T data=1 metadata={"n": 1.10,"tenant":"x"}"#]);
    read(table.replace("tenant", "n"), "--other-columns metadata").assert_fault(0, 2, "also a key");
}

#[test]
fn chosen_column_loses_its_default_field() {
    read(
        ",id,type,kind,version\n0,a,x,T,v1\n",
        "--column stream=id --column type=kind --column version=",
    )
    .assert_rows(&[r#"a T data={"column_1":"0","type":"x","version":"v1"}"#]);
}

#[test]
fn ambiguous_table_is_refused_before_any_row() {
    for (table, line, part) in [
        ("stream,type,time\na,T,2024-01-01T00:00Z\na,T,2024-01-01 00:00\n", 3, "no time zone"),
        ("stream,type,time\na,T,2024-01-01T00:00Z\na,T,01/02/2024\n", 3, "--time-format"),
        ("stream,type\na,T\na ,T\n", 3, "with spaces"),
        ("stream,type,version\na,T,0\na,T,2\na,T,1\n", 4, "version 1 after version 2"),
        ("stream,type,version\na,T,0\na,U,0\n", 3, "version 0 after version 0"),
        ("stream,type,a,a\na,T,1,2\n", 2, "two columns have the name `a`"),
        ("Events of May,\nstream,type\n", 2, "the columns are `Events of May`"),
        ("stream,type;data\n", 1, "--delimiter"),
        (" stream | type\n--------+------\n a      | T\n(1 row)\n", 1, "psql"),
        ("-[ RECORD 1 ]\nstream | a\n", 1, "psql"),
    ] {
        read(table, "").assert_fault(0, line, part);
    }
    let days_first = "stream,type,time\na,T,01/02/2024\na,T,13/02/2024\n";
    read(days_first, "--time-format %m/%d/%Y --time-zone UTC").assert_fault(0, 3, "does not fit");
    read(LOG, &MAPPING.replace("timestamp", "timestmp")).assert_fault(
        0,
        2,
        "no column has the name `timestmp`; the columns are `case_id`,",
    );
}

#[test]
fn invalid_row_ends_after_the_earlier_ones() {
    for (row, part) in [
        (&b"a,T"[..], "the row has 2 columns, but the header has 3"),
        (b"a,T,x,y", "the row has 4 columns"),
        (b"a,T,\"x\na,T,y\n", "not closed"),
        (b"a,T,\"x\na,T,\"y\"\n", "not closed"),
        (b"Total,,5", "`type` is empty"),
        (b"a,T,caf\xe9", "Windows-1252"),
    ] {
        read([b"stream,type,note\r\n\r\na,T,\"1\r\n2\"\r\n", row].concat(), "")
            .assert_fault(1, 5, part);
    }
    read("stream,type,data\na,T,[x]\na,T,\"{\"\"n\"\":\"\n", "").assert_fault(
        1,
        3,
        "`data` is damaged JSON",
    );
    read("stream,type\na,T\n", "--preserve").assert_fault(0, 2, "--preserve needs a time");
}

#[test]
fn pipe_is_refused_at_the_wrong_version() {
    let table = "stream,type,version\na,T,0\na,T,2\na,T,1\n";
    read_pipe(table, "").assert_fault(2, 4, "version 1 after version 2");
    read_pipe(table, "--renumber").assert_rows(&["a T"; 3]);
}

#[test]
fn exact_repeat_with_a_version_is_one_event() {
    let table = "stream,type,version\na,T,0\na,T,1\na,T,0\n";
    let ids = read(table, "--column id=").ids();
    assert_eq!(ids[0], ids[2]);
    let renumbered = read(table, "--renumber").ids();
    assert_eq!(renumbered[..2], ids[..2]);
    assert_ne!(renumbered[2], ids[0]);
}

#[test]
fn equal_rows_get_different_stable_ids() {
    let table = "stream,type\na,T\na,T\n";
    let ids = read(format!("{table}a,T\n"), "").ids();
    // A change of these values would store the events of an earlier import twice.
    assert_eq!(
        ids,
        [
            "2fe2790c-2f68-51d7-bb11-efd4efa4f885",
            "260829fa-4e41-51b2-bcf0-1f08045eec0c",
            "095cefe1-7ae7-5faf-9ae3-36a116043a76"
        ]
    );
    assert_eq!(read(table, "").ids(), ids[..2]);
    assert_eq!(read(table, "--from-line 3").ids(), ids[1..2]);
}
