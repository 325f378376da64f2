//! Append conditions (dynamic consistency boundaries).

use std::path::Path;
use std::sync::Arc;

use openraft::storage::RaftLogStorage as _;
use openraft::{EntryPayload, RaftLogReader as _};
use reckon_api::v1::filter_term::Kind;
use reckon_api::{Reason, v1};
use reckon_node::engine;
use reckon_node::log::files::Directory;
use reckon_node::log::{LogStore, Options};

use super::calls::Calls;
use crate::messages::{
    append, expect_refusal, expect_refused_field, item, query, stream, tagged, unique, value,
};

/// Adds the condition that no event from `from_position` on matches `items`.
fn with_condition(
    append: v1::AppendRequest,
    items: Vec<v1::QueryItem>,
    from_position: Option<u64>,
) -> v1::AppendRequest {
    let query = Some(query(items));
    let condition = v1::AppendCondition { query, from_position, ..Default::default() };
    v1::AppendRequest { condition: Some(condition), ..append }
}

fn one_event(event_type: &str, tags: &[&str]) -> v1::AppendRequest {
    append(vec![stream(&unique("boundary"), vec![tagged(event_type, tags)])])
}

pub async fn append_condition_failure_names_the_matching_position(calls: Calls) {
    let (seat, kind) = (unique("seat"), unique("Reserved"));
    let seat = seat.as_str();
    let free = || vec![item(&[&kind, "Blocked"], &[seat, "row-1"])];
    let reserve = || with_condition(one_event(&kind, &[seat, "row-1"]), free(), None);
    calls.append(one_event(&kind, &[seat])).await.unwrap();
    calls.append(one_event("Looked", &[seat, "row-1"])).await.unwrap();
    let taken = calls.append(reserve()).await.expect("no earlier event matches type and all tags");
    let status = expect_refusal(calls.append(reserve()).await, Reason::AppendConditionFailed);
    assert_eq!(value(&status, "position"), taken.first_position.to_string());

    // One matching item is enough.
    let either = vec![item(&[], &[&unique("unheard-of")]), item(&[&kind], &[])];
    let status = expect_refusal(
        calls.append(with_condition(one_event("Other", &[]), either, None)).await,
        Reason::AppendConditionFailed,
    );
    let first: u64 = value(&status, "position").parse().unwrap();
    assert!(first < taken.first_position, "the refusal names the first matching event");
}

pub async fn condition_checks_only_events_after_the_read(calls: Calls) {
    let tag = unique("tag");
    let items = || vec![item(&[], &[&tag])];
    let before = calls.append(one_event("A", &[&tag])).await.unwrap().last_position;
    let term = v1::FilterTerm { kind: Some(Kind::Query(query(items()))), negate: false };
    let filter = v1::Filter { terms: vec![term] };
    let read = v1::AnyRequest { filter: Some(filter), ..v1::AnyRequest::default() };
    let next_position = calls.any(read).await.unwrap().next_position;
    let decided = || with_condition(one_event("A", &[&tag]), items(), Some(next_position));
    let after =
        calls.append(decided()).await.expect("no event matched since the read").last_position;
    let status = expect_refusal(calls.append(decided()).await, Reason::AppendConditionFailed);
    assert_eq!(value(&status, "position"), after.to_string());

    // Clients of version 0.1.0 send `after_position`: the position of the last event that they have read.
    #[expect(deprecated, reason = "the server still accepts this field")]
    let by_event = |after_position, from_position| {
        let query = Some(query(items()));
        let condition = Some(v1::AppendCondition {
            query,
            after_position,
            from_position,
            accept_incomplete: false,
        });
        v1::AppendRequest { condition, ..one_event("A", &[&tag]) }
    };
    let status = expect_refusal(
        calls.append(by_event(Some(before), None)).await,
        Reason::AppendConditionFailed,
    );
    assert_eq!(value(&status, "position"), after.to_string());
    calls.append(by_event(Some(after), None)).await.expect("no event matched after that position");
    let both = calls.append(by_event(Some(after), Some(after))).await;
    expect_refused_field(both, Reason::InvalidArgument, "condition.after_position");
}

pub async fn deleted_events_do_not_fail_append_conditions(calls: Calls) {
    let (tag, name) = (unique("tag"), unique("removed"));
    let items = || vec![item(&[], &[&tag])];
    calls.append(append(vec![stream(&name, vec![tagged("A", &[&tag])])])).await.unwrap();
    expect_refusal(
        calls.append(with_condition(one_event("B", &[]), items(), None)).await,
        Reason::AppendConditionFailed,
    );
    calls.delete(v1::DeleteRequest { stream_id: name, expectation: None }).await.unwrap();
    calls
        .append(with_condition(one_event("B", &[]), items(), None))
        .await
        .expect("deleted events do not match");
}

pub async fn retried_append_skips_the_append_condition(calls: Calls) {
    let tag = unique("tag");
    let request = with_condition(one_event("A", &[&tag]), vec![item(&[], &[&tag])], None);
    let first = calls.append(request.clone()).await.unwrap();
    assert_eq!(calls.append(request).await.expect("a retry ignores its own event"), first);
}

pub async fn empty_or_oversized_append_condition_is_refused(calls: Calls) {
    let refuse = async |items, reason, field: &str| {
        expect_refused_field(
            calls.append(with_condition(one_event("A", &[]), items, None)).await,
            reason,
            field,
        );
    };
    refuse(vec![], Reason::InvalidArgument, "condition.query.items").await;
    let unnamed = vec![item(&[""], &[])];
    refuse(unnamed, Reason::InvalidArgument, "condition.query.items[0].types[0]").await;
    let many = (0..101).map(|_| item(&["A"], &[])).collect();
    refuse(many, Reason::LimitExceeded, "condition.query.items").await;
}

/// The first position that apply checks for each append condition, from the log of a stopped node.
pub async fn proposed_starts(data: &Path) -> Vec<Option<u64>> {
    let disk = Directory::open(&data.join("log")).unwrap();
    let mut log = LogStore::open(Arc::new(disk), Options::default()).unwrap();
    let mut reader = log.get_log_reader().await;
    let mut starts = Vec::new();
    for entry in reader.try_get_log_entries(..).await.unwrap() {
        let EntryPayload::Normal(group) = entry.payload else { continue };
        let commands = engine::Group::decode(&group.0).unwrap().commands;
        let conditions = commands.iter().filter_map(|command| engine::condition_of(command));
        starts.extend(conditions.map(|condition| condition.from()));
    }
    starts
}
