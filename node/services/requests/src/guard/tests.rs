//! The fields of requests that widen what a call reads or changes.

use proptest::prelude::*;
use reckon_api::v1;
use reckon_engine::filter::StreamNameFilter;
use reckon_engine::filter::selector::Selector;
use reckon_security::right::{Action, Rights, Scope};
use v1::filter_term::Kind as Term;
use v1::selector::Kind as Selected;

use super::demand::Demand;
use super::holder::Holder;

/// Grants each right that a refusal names until the request is permitted, and compares these rights.
#[track_caller]
fn check(request: &impl Demand, expected: &[&str]) {
    let (mut rights, mut needed) = (Rights::default(), Vec::new());
    while let Err(missing) = request.check(Holder { rights: &rights, is_member: false }) {
        needed.push(format!("{} {}", missing.action, missing.resource));
        assert!(needed.len() <= expected.len(), "{needed:?}");
        rights.grant(&[missing.action.parse().unwrap()], &[missing.resource.parse().unwrap()]);
    }
    assert_eq!(needed, expected);
}

fn filter(kind: Term, negate: bool) -> v1::Filter {
    v1::Filter { terms: vec![v1::FilterTerm { negate, kind: Some(kind) }] }
}

fn selector(kind: Selected) -> v1::Selector {
    v1::Selector { kind: Some(kind) }
}

#[test]
fn append_needs_each_stream_and_its_condition() {
    let append = |name: &str| v1::StreamAppend { stream_id: name.into(), ..Default::default() };
    let condition = Some(v1::AppendCondition::default());
    check(
        &v1::AppendRequest { appends: vec![append("a"), append("b*")], condition, history: None },
        &["stream/append stream/a", "stream/append stream/b%2A", "stream/read stream/*"],
    );
}

#[test]
fn preserving_import_also_needs_cluster_admin() {
    let event = |name: &str| v1::Event { stream_id: name.into(), ..Default::default() };
    let mut import =
        v1::ImportRequest { events: vec![event("a"), event("b")], ..Default::default() };
    check(&import, &["stream/append stream/a", "stream/append stream/b"]);
    import.preserve = true;
    check(&import, &["cluster/admin store", "stream/append stream/a", "stream/append stream/b"]);
}

#[test]
fn only_prefixes_and_patterns_narrow_a_read() {
    let read = |kind, negate| v1::ReadAllRequest {
        filter: Some(filter(kind, negate)),
        include_system: true,
        ..Default::default()
    };
    let all = ["stream/read stream/*", "stream/read stream/$*"];
    check(&read(Term::StreamPrefix("a-".into()), false), &["stream/read stream/a-*"]);
    check(&read(Term::StreamPattern("a-?-eu".into()), false), &["stream/read stream/a-*"]);
    check(&read(Term::StreamPattern(r"a\*".into()), false), &["stream/read stream/a%2A"]);
    check(&read(Term::StreamPattern("*-eu".into()), false), &all);
    check(&read(Term::StreamPrefix("a-".into()), true), &all);
    check(&read(Term::StreamRegex("^a-".into()), false), &all);
}

#[test]
fn filter_does_not_open_a_system_stream() {
    let follow = v1::FollowRequest {
        selector: Some(selector(Selected::Stream("$revocations".into()))),
        filter: Some(filter(Term::StreamPattern("*".into()), false)),
        ..Default::default()
    };
    check(&follow, &["stream/subscribe stream/$revocations"]);
}

#[test]
fn link_needs_its_source_and_own_stream() {
    use v1::link_definition::Source;
    for (source, streams) in [
        (Source::StreamId("a".into()), "stream/read stream/a"),
        (Source::Pattern("a-*".into()), "stream/read stream/a-*"),
        (Source::All(true), "stream/read stream/*"),
    ] {
        let link = v1::LinkDefinition { source: Some(source), events_max: 1, ..Default::default() };
        let own = ["stream/delete stream/$link:", "stream/append stream/$link:"];
        let update = v1::UpdateLinkRequest { definition: Some(link.clone()) };
        check(&update, &["link/write store", streams, own[0], own[1]]);
        let create = v1::CreateLinkRequest { definition: Some(link), ..Default::default() };
        check(&create, &["link/write store", streams, own[0], own[1]]);
    }
    let skip = v1::SkipLinkEventRequest { name: "a".into(), position: Some(1) };
    check(&skip, &["link/write store", "stream/append stream/$link:a"]);
    let delete = v1::DeleteLinkRequest { name: "a".into(), delete_stream: true };
    check(&delete, &["link/write store", "stream/delete stream/$link:a"]);
}

#[test]
fn subscription_needs_its_selected_streams() {
    for (kind, streams) in [
        (Selected::Stream("a".into()), "stream/subscribe stream/a"),
        (Selected::Stream("$all".into()), "stream/subscribe stream/*"),
        (Selected::EventType("a".into()), "stream/subscribe stream/*"),
    ] {
        let definition = Some(v1::SubscriptionDefinition {
            name: "s".into(),
            selector: Some(selector(kind)),
            ..Default::default()
        });
        let expected = ["subscription/create subscription/s", streams];
        check(
            &v1::CreateSubscriptionRequest { definition: definition.clone(), ..Default::default() },
            &expected,
        );
        check(&v1::UpdateSubscriptionRequest { definition, expected_revision: 0 }, &expected);
    }
}

#[test]
fn ack_by_key_and_version_needs_more() {
    let event = v1::StreamVersion { stream_id: "a".into(), version: 0 };
    let kind = Some(v1::subscription_ref::Kind::Key("s".into()));
    let ack = v1::AckRequest {
        subscription: Some(v1::SubscriptionRef { kind }),
        upto: Some(v1::ack_request::Upto::StreamVersion(event)),
    };
    check(&ack, &["subscription/consume subscription/*", "stream/read stream/a"]);
}

#[test]
fn watch_needs_a_right_for_each_feature() {
    let mut watch = v1::WatchRequest::default();
    check(&watch, &["stream/read stream/*", "subscription/list subscription/*"]);
    watch.features.push(v1::Feature::Snapshots.into());
    check(&watch, &["snapshot/read stream/*"]);
    watch.features = vec![v1::Feature::Links.into(), v1::Feature::Schemas.into()];
    check(&watch, &["link/read store", "schema/read store"]);
}

#[test]
fn only_client_libraries_watch_health_without_right() {
    check(&v1::WatchHealthRequest { client: true }, &[]);
    check(&v1::WatchHealthRequest { client: false }, &["cluster/read store"]);
}

#[test]
fn fold_from_snapshot_needs_the_snapshot() {
    let stream = v1::StreamSelection { stream_id: "a".into(), ..Default::default() };
    let source = Some(v1::event_selection::Source::Stream(stream));
    let events = Some(v1::EventSelection { source, ..Default::default() });
    let fold = v1::AggregateRequest { events, from_snapshot: true, ..Default::default() };
    check(&fold, &["stream/read stream/a", "snapshot/read stream/a"]);
}

proptest! {
    #[test]
    fn listing_needs_the_prefix_that_it_visits(prefix in "[ab$]{0,3}", pattern in r"[ab$*?\\]{0,5}") {
        if let Ok(names) = StreamNameFilter::new(&prefix, &pattern, "", "") {
            let expected = format!("stream/read {}", Scope::StreamPrefix(names.literal_prefix().to_owned()));
            check(&v1::ListStreamsRequest { prefix, pattern, ..Default::default() }, &[expected.as_str()]);
        }
    }

    #[test]
    fn permitted_selection_stays_within_the_grant(
        granted in "[a$]{0,1}",
        stream in proptest::option::of("[a$]{1,2}"),
        pattern in r"[a$*?\\]{1,3}",
        negate in any::<bool>(),
        system in any::<bool>(),
    ) {
        let action = Action::StreamSubscribe;
        let rights = Rights::new(&[action.into()], &[Scope::StreamPrefix(granted)]);
        let holder = Holder { rights: &rights, is_member: false };
        let chosen = stream.map(|stream| selector(Selected::Stream(stream)));
        let terms = filter(Term::StreamPattern(pattern), negate);
        if holder.require_selected(action, chosen.as_ref(), Some(&terms), system).is_ok()
            && let Ok(compiled) = Selector::compile("", chosen.as_ref(), None, Some(&terms))
        {
            let compiled = compiled.including_system(system);
            for name in ["a", "aa", "a$", "a*", "$", "$a", "$$", "b", "ba", "*"] {
                let is_granted = rights.allows_scope(action, &Scope::Stream(name.to_owned()));
                prop_assert!(is_granted || compiled.selects_stream(name) == Some(false), "{}", name);
            }
        }
    }
}
