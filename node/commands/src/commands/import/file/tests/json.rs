//! JSON lines, exports, the forms of PostgreSQL, and CloudEvents.

use super::{read, read_pipe};

/// A line for each text, with the stream `a`, the type `T` and these further keys.
fn lines(keys: &[&str]) -> String {
    keys.iter().flat_map(|keys| [r#"{"stream":"a","type":"T","#, keys, "}\n"]).collect()
}

#[test]
fn export_is_neither_checked_nor_changed() {
    let line = |version: u64| {
        format!(
            r#""event_id":"00000000-0000-4000-8000-00000000000{version}","version":{version},"position":9,"epoch_us":1000000,"data_content_type":"a/b","data":"[\"\\n\"]","metadata":{{"correlation_id":"c"}}"#
        )
    };
    let event = |version: u64| {
        format!(
            r#"a T version={version} time=1970-01-01T00:00:01Z data="[\"\\n\"]" as=a/b metadata={{"correlation_id":"c"}}"#
        )
    };
    read(lines(&[&line(2), &line(1)]), "--preserve").assert_rows(&[&event(2), &event(1)]);
}

#[test]
fn lines_of_earlier_releases_are_still_read() {
    let input = lines(&[
        r#""version":"v2","position":3,"traceparent":"x","tags":null,"data":"text","content_type":"text/plain""#,
        r#""id":"00000000-0000-4000-8000-000000000001","version":1,"data_base64":"AEE=""#,
        r#""id":"00000000-0000-4000-8000-000000000002","version":1"#,
    ]);
    let events = [r#"a T data="text" as=text/plain"#, "a T version=1 data=\0A", "a T version=1"];
    read(&input, "").assert_rows(&events);
    assert_eq!(read(lines(&[r#""occurred_at_us":5,"epoch_us":1704067200"#]), "").rows().len(), 1);
    read(format!(" row_to_json\n-----\n{input}"), "--from-line 3").assert_rows(&events);
}

#[test]
fn keys_are_mapped_or_refused() {
    let input = "{\"cart\":7,\"kind\":\"T\",\"n\":1.10}\n{\"cart\":7,\"kind\":\"T\",\"at\":\"2024-01-01T00:00Z\"}";
    let mapping = "--column stream=cart --column type=kind";
    read(input, &format!("{mapping} --column time=at"))
        .assert_rows(&[r#"7 T data={"n":1.10}"#, "7 T time=2024-01-01T00:00:00Z"]);
    read(input, &format!("{mapping} --column time=when")).assert_fault(
        0,
        1,
        "no column has the name `when`",
    );
    read(input, "").assert_fault(
        0,
        1,
        "missing field `stream`; the columns are `cart`, `kind`, `n`",
    );
    for (keys, part) in [
        (r#""dta":1"#, "unknown field `dta`; the fields are stream, type"),
        (r#""epoch_us":1704067200"#, "size of seconds"),
        (r#""epoch_us":1704067200000000,"time":"2024-01-02T00:00Z""#, "different values"),
        (r#""correlation_id":{}"#, "`correlation_id` is `{}`, but must be a text"),
        ("\"data\":1}\r{\"data\":2", "CR alone"),
    ] {
        read(lines(&[r#""data":1"#, keys]), "").assert_fault(1, 2, part);
    }
}

#[test]
fn doubled_backslashes_need_proof_or_a_format() {
    let ambiguous = r#""data":"one\\ntwo""#;
    let certain = r#""data":{\n"a":"\\"b\\""}"#;
    let plain = r#""data":"\u00e9""#;
    read(lines(&[ambiguous, certain]), "").assert_fault(0, 2, "text form of PostgreSQL's COPY");
    read(lines(&[ambiguous, certain]), "--format copy")
        .assert_rows(&[r#"a T data="one\ntwo""#, "a T data={\n\"a\":\"\\\"b\\\"\"}"]);
    read(lines(&[r#""data":1"#, ambiguous]), "").assert_fault(0, 2, "`--format json`");
    read(lines(&[ambiguous]), "--format json").assert_rows(&[r#"a T data="one\\ntwo""#]);
    read(lines(&[ambiguous, plain]), "")
        .assert_rows(&[r#"a T data="one\\ntwo""#, r#"a T data="\u00e9""#]);
    read_pipe(&lines(&[r#""data":1"#, ambiguous, plain]), "").assert_fault(1, 2, "`--format copy`");
    assert_eq!(read_pipe(&lines(&[plain, ambiguous]), "").rows().len(), 2);
    read(lines(&[plain]), "--format copy").assert_fault(0, 1, r"no escape `\u`");
}

#[test]
fn encoded_strings_are_reported_or_decoded() {
    let input = lines(&[r#""data":"{\"n\":5}""#, r#""metadata":"\\x7b7d""#, r#""data":"5""#]);
    read(&input, "").assert_rows(&[
        r#"a T data="{\"n\":5}" found=JsonInString"#,
        r#"a T metadata="\\x7b7d" found=HexInString"#,
        r#"a T data="5""#,
    ]);
    read(&input, "--decode").assert_rows(&[
        r#"a T data={"n":5} found=DecodedData"#,
        "a T metadata={} found=DecodedData",
        r#"a T data="5""#,
    ]);
    read(lines(&[r#""data_base64":"e3\n0=""#]), "").assert_rows(&["a T data={}"]);
}

fn cloud_event(keys: &str) -> String {
    format!(r#"{{"specversion":"1.0","type":"T","subject":"a",{keys}}}"#)
}

#[test]
fn cloud_events_keep_their_other_attributes() {
    let batch = [
        r#""id":"1","source":"/x","time":"2024-01-01T00:00:00Z","rate":1.10,"data":{"n": 1}"#,
        r#""id":"1","source":"/y","datacontenttype":"text/xml","data":"<a b=\"c\"/>""#,
        r#""id":"2","source":"/y","data_base64":"AEE=""#,
    ];
    let batch = format!("[{}]", batch.map(cloud_event).join(","));
    read(&batch, "").assert_rows(&[
        r#"a T time=2024-01-01T00:00:00Z data={"n": 1} metadata={"rate":1.10,"source":"/x","specversion":"1.0","imported_id":"1"} found=ForeignId"#,
        r#"a T data=<a b="c"/> as=text/xml metadata={"source":"/y","specversion":"1.0","imported_id":"1"} found=ForeignId"#,
        "a T data=\0A as=application/octet-stream metadata={\"source\":\"/y\",\"specversion\":\"1.0\",\"imported_id\":\"2\"} found=DataNotJson+ForeignId",
    ]);
    let ids = read(&batch, "").ids();
    assert_ne!(ids[0], ids[1]);
}

#[test]
fn repeated_delivery_of_the_sink_is_one_event() {
    let id = "0190163d-8694-739b-aea5-966c26f8ad91";
    let delivery = |attempt: u32| {
        cloud_event(&format!(
            r#""id":"{id}","source":"s","reckonversion":"3","reckonattempt":"{attempt}","correlationid":"c""#
        ))
    };
    let input = [delivery(1), delivery(2)].join("\n");
    let event = r#"a T version=3 metadata={"source":"s","specversion":"1.0"} correlation=c"#;
    read(&input, "").assert_rows(&[event; 2]);
    assert_eq!(read(&input, "").ids(), [id; 2]);
}

#[test]
fn incomplete_cloud_event_is_refused() {
    let event = cloud_event(r#""id":"1","source":"s""#);
    let without_subject = event.replace("subject", "region");
    read(&without_subject, "").assert_fault(0, 1, "the CloudEvent has no `subject`");
    assert_eq!(read(&without_subject, "--column stream=source").rows()[0].event.stream_id, "s");
    read(event.replace("1.0", "0.3"), "").assert_fault(0, 1, "`0.3`, but must have 1.0");
    read(event.replace("source", "origin"), "").assert_fault(0, 1, "needs `source`");
    read(lines(&[r#""data":1"#]), "--format cloudevents").assert_fault(0, 1, "needs `specversion`");
}

#[test]
fn time_in_milliseconds_is_refused_beside_position() {
    let id = r#""event_id":"00000000-0000-4000-8000-000000000001","version":0"#;
    for more in [r#""position":9"#, &format!(r#""position":9,{id},"data_content_type":"a/b""#)] {
        let line = format!(r#"{more},"epoch_us":1700000000000"#);
        read(lines(&[&line]), "--preserve").assert_fault(0, 1, "write 1700000000000000");
    }
}

#[test]
fn unsorted_times_need_an_option() {
    let january = r#""id":"1","time":"2024-01-01T00:00:00Z""#;
    let december = r#""id":"2","time":"2024-12-01T00:00:00Z""#;
    let unsorted = lines(&[december, january]);
    read(&unsorted, "--preserve").assert_fault(0, 2, "sort the source by time");
    for options in ["", "--preserve --redate"] {
        assert_eq!(read(&unsorted, options).rows().len(), 2);
    }
    assert_eq!(read(lines(&[january, december, january]), "--preserve").rows().len(), 3);
}
