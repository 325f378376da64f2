//! `Count` and `Any`: bounds and refusals.

use reckon_api::{Reason, v1};

use super::calls::Calls;
use crate::messages::{
    append, event, events_to, expect_refusal, expect_refused_field, filter, of_prefix, stream,
    term, unique,
};

pub async fn count_respects_position_and_time_bounds(calls: Calls) {
    let prefix = unique("counted");
    let mut appended = Vec::new();
    for number in 0..4 {
        appended.push(calls.append(events_to(&format!("{prefix}-{number}"), 10)).await.unwrap());
    }
    let count = async |request: v1::CountRequest| {
        let request = v1::CountRequest { filter: filter(vec![of_prefix(&prefix)]), ..request };
        calls.count(request).await.unwrap()
    };
    let all = count(v1::CountRequest::default()).await;
    assert_eq!(all.events, 40);
    assert!(all.next_position > appended[3].last_position);
    let positions = v1::CountRequest {
        from_position: Some(appended[1].first_position),
        to_position: Some(appended[2].last_position - 1),
        ..v1::CountRequest::default()
    };
    assert_eq!(count(positions).await.events, 19, "both bounds are inclusive");
    let times = v1::CountRequest {
        since_us: Some(appended[1].epoch_us),
        until_us: Some(appended[2].epoch_us),
        ..v1::CountRequest::default()
    };
    let within = |own: &&v1::AppendResponse| {
        (appended[1].epoch_us..=appended[2].epoch_us).contains(&own.epoch_us)
    };
    let expected = 10 * appended.iter().filter(within).count() as u64;
    assert_eq!(count(times).await.events, expected);
    let nothing = v1::CountRequest { from_position: Some(u64::MAX), ..v1::CountRequest::default() };
    assert_eq!(count(nothing).await.events, 0);
}

pub async fn count_on_two_threads_reports_all_failures(calls: Calls) {
    let (name, mut positions) = (unique("sliced"), Vec::new());
    let of = |number: usize| {
        let data =
            if number % 4 == 3 { "{}".to_owned() } else { format!("{{\"n\":{}}}", number % 4) };
        v1::NewEvent { data: data.into(), ..event("Numbered") }
    };
    for _ in 0..40 {
        let appended =
            calls.append(append(vec![stream(&name, (0..1_000).map(of).collect())])).await;
        positions.push(appended.unwrap().first_position);
    }
    let text = format!("event.stream_id == '{name}' && event.data.n > 0");
    let filter = filter(vec![term(v1::filter_term::Kind::Expression(text))]);
    let request =
        v1::CountRequest { filter, from_position: Some(positions[0]), ..Default::default() };
    let counted = calls.count(request).await.unwrap();
    let failures = v1::FilterFailures {
        events: 10_000,
        missing_fields: 10_000,
        first_position: positions[0] + 3,
    };
    assert_eq!(
        (counted.events, counted.filter_failures, counted.continue_at),
        (20_000, Some(failures), None)
    );
}

pub async fn later_part_reports_deletion_since_the_first(calls: Calls) {
    let name = unique("parts");
    let appended = calls.append(events_to(&name, 3)).await.unwrap();
    let request = v1::CountRequest {
        filter: filter(vec![of_prefix(&name)]),
        from_position: Some(appended.first_position),
        ..Default::default()
    };
    let first = calls.for_part("first").count(request.clone()).await.unwrap();
    calls.delete(v1::DeleteRequest { stream_id: name, ..Default::default() }).await.unwrap();
    let later = calls.for_part(first.next_position.to_string().leak()).count(request.clone()).await;
    let again = calls.for_part("first").count(request.clone()).await;
    let removed = [first, later.unwrap(), again.unwrap()].map(|it| it.removed.is_some());
    assert_eq!(removed, [false, true, false]);
    expect_refusal(calls.for_part("second").count(request).await, Reason::InvalidArgument);
}

pub async fn any_returns_the_first_matching_position(calls: Calls) {
    let prefix = unique("any");
    let ask = async |from_position, to_position| {
        let request = v1::AnyRequest {
            from_position,
            to_position,
            filter: filter(vec![of_prefix(&prefix)]),
            ..v1::AnyRequest::default()
        };
        let answer = calls.any(request).await.unwrap();
        assert_eq!(answer.any, answer.position.is_some());
        answer.position
    };
    assert_eq!(ask(None, None).await, None);
    let appended = calls.append(events_to(&prefix, 3)).await.unwrap();
    assert_eq!(ask(None, None).await, Some(appended.first_position));
    let second = appended.first_position + 1;
    assert_eq!(ask(Some(second), None).await, Some(second));
    assert_eq!(ask(None, appended.first_position.checked_sub(1)).await, None);
    assert_eq!(ask(Some(appended.last_position + 1), None).await, None);
}

pub async fn invalid_count_is_refused(calls: Calls) {
    let times =
        v1::CountRequest { since_us: Some(2), until_us: Some(1), ..v1::CountRequest::default() };
    expect_refusal(calls.count(times).await, Reason::InvalidArgument);
    let times =
        v1::AnyRequest { since_us: Some(2), until_us: Some(1), ..v1::AnyRequest::default() };
    expect_refusal(calls.any(times).await, Reason::InvalidArgument);
    let terms: Vec<_> = (0..17).map(|_| of_prefix("a")).collect();
    let many = v1::CountRequest { filter: filter(terms.clone()), ..v1::CountRequest::default() };
    expect_refused_field(calls.count(many).await, Reason::LimitExceeded, "filter.terms");
    let many = v1::AnyRequest { filter: filter(terms), ..v1::AnyRequest::default() };
    expect_refused_field(calls.any(many).await, Reason::LimitExceeded, "filter.terms");
}
