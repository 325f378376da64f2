//! Tests of the planner of definitions.

use std::collections::BTreeMap;

use k8s_openapi::jiff::Timestamp;
use reckon_api::v1;
use reckon_crds::{EventStore, condition};
use serde_json::{Value, json};

use super::Attempts;
use super::change::{Change, convert_link, convert_rule};
use super::plan::{Attempt, Observed, Plan, Stored, plan};
use crate::store::plan::reason::{
    self, DEFINITIONS_APPLIED as APPLIED, DEFINITIONS_CHANGING as CHANGING,
    DEFINITIONS_REFUSED as REFUSED,
};
use crate::store::plan::{Outcome, Verdict};
use crate::store::report::condition_since;

const FIRST: &str = "register version 1 of `Placed`";
const SECOND: &str = "register version 2 of `Placed`";
const ENFORCE: &str = "set the enforcement of `Placed`";

struct World {
    store: EventStore,
    observed: Observed,
}

impl World {
    fn new(mut spec: Value) -> Self {
        spec["storage"] = json!({ "size": "1Gi" });
        let store = EventStore::new("orders", serde_json::from_value(spec).unwrap());
        let observed = Observed {
            is_new: false,
            now: Timestamp::UNIX_EPOCH,
            feature_level: Some(10),
            missing_secret: None,
            stored: Ok(Stored::default()),
            attempts: BTreeMap::new(),
            awaited: None,
        };
        Self { store, observed }
    }

    fn with_schema(enforcement: &str) -> Self {
        let versions = json!([{ "version": 2 }, { "version": 1 }]);
        Self::new(json!({
            "schemas": [{ "eventType": "Placed", "enforcement": enforcement, "versions": versions }],
        }))
    }

    fn with_rules(streams: &Value) -> Self {
        Self::new(json!({ "encryption": { "masterKeySecret": "keys", "streams": streams } }))
    }

    fn stored(&mut self) -> &mut Stored {
        self.observed.stored.as_mut().unwrap()
    }

    fn register(&mut self, versions: &[u32], enforcement: v1::Enforcement) {
        self.stored().schemas = vec![v1::SchemaInfo {
            event_type: "Placed".to_owned(),
            versions: versions.to_vec(),
            enforcement: enforcement.into(),
            ..v1::SchemaInfo::default()
        }];
    }

    fn fail(&mut self, change: &str, retryable: bool) {
        let failed = Attempt::Failed {
            message: "the cause".to_owned(),
            retryable,
            retry_at: Timestamp::MAX,
        };
        self.observed.attempts.insert(change.to_owned(), failed);
    }

    #[track_caller]
    fn check(&self, changes: &[&str], expected: &str) -> Plan {
        let next = plan(&self.store, &self.observed);
        let texts: Vec<String> = next.changes.iter().map(Change::to_string).collect();
        assert_eq!(texts, changes, "{next:#?}");
        assert_eq!(next.finding.reason, expected, "{next:#?}");
        next
    }
}

fn outcome(next: &Plan, reason: &'static str) -> Outcome {
    let mut verdict =
        Verdict { outcome: Outcome::Settled, reason, message: String::new(), quorum: None };
    next.restrict(&mut verdict);
    verdict.outcome
}

#[test]
fn store_is_ready_only_with_its_rules() {
    let mut world = World::with_rules(&json!([{ "stream": "a" }]));
    let encrypt = ["encrypt stream `a`"];
    let next = world.check(&encrypt, CHANGING);
    assert_eq!(outcome(&next, reason::READY), Outcome::Working);
    assert_eq!(outcome(&next, reason::HIBERNATED), Outcome::Settled);
    let rule = |spec| convert_rule(&serde_json::from_value(spec).unwrap());
    world.stored().rules = vec![rule(json!({ "stream": "a", "key": "other" }))];
    world.check(&encrypt, CHANGING);
    world.stored().rules =
        vec![rule(json!({ "stream": "a", "key": "a" })), rule(json!({ "prefix": "b" }))];
    assert_eq!(outcome(&world.check(&[], APPLIED), reason::READY), Outcome::Settled);
}

#[test]
fn only_new_stores_await_their_rules() {
    let encrypt = ["encrypt prefix `a`"];
    for (is_new, was_closed, has_rule, expected, is_closed) in [
        (true, false, false, CHANGING, true),
        (false, true, false, CHANGING, true),
        (false, true, true, CHANGING, false),
        (false, false, true, APPLIED, false),
        (false, false, false, CHANGING, false),
    ] {
        let mut world = World::with_rules(&json!([{ "prefix": "a" }]));
        world.observed.is_new = is_new;
        world.store.status.get_or_insert_default().awaits_encryption = Some(was_closed);
        let rule = convert_rule(&world.store.spec.encryption.as_ref().unwrap().streams[0]);
        world.stored().rules.extend(has_rule.then_some(rule));
        let next = world.check(&encrypt[usize::from(has_rule)..], expected);
        assert_eq!(next.awaits_encryption, is_closed, "{is_new} {was_closed} {has_rule}");
    }
}

#[test]
fn second_rule_for_same_streams_is_refused() {
    let world = World::with_rules(&json!([{ "prefix": "a" }, { "prefix": "a", "key": "b" }]));
    world.check(&["encrypt prefix `a`"], REFUSED);
}

#[test]
fn changes_wait_for_their_preconditions() {
    let mut world = World::with_rules(&json!([{ "prefix": "a" }]));
    world.observed.missing_secret = Some("keys".to_owned());
    let next = world.check(&[], reason::MASTER_KEY_MISSING);
    assert_eq!(outcome(&next, reason::READY), Outcome::Stalled);
    world.observed.missing_secret = None;
    world.store.spec.paused = true;
    world.check(&[], CHANGING);
    world.observed.stored = Err("no answer".to_owned());
    world.check(&[], reason::DEFINITIONS_UNKNOWN);
    world.observed.feature_level = Some(4);
    world.check(&[], reason::DEFINITIONS_DELAYED);
}

#[test]
fn versions_are_registered_in_order_and_compared() {
    let mut world = World::with_schema("Reject");
    world.check(&[FIRST, SECOND, ENFORCE], CHANGING);
    world.register(&[1, 2, 3], v1::Enforcement::Reject);
    world.check(&[FIRST, SECOND], CHANGING);
    world.observed.attempts.extend([FIRST, SECOND].map(|it| (it.to_owned(), Attempt::Accepted)));
    world.check(&[], APPLIED);
    world.stored().schemas.clear();
    world.check(&[FIRST, SECOND, ENFORCE], CHANGING);
}

#[test]
fn restart_and_election_keep_the_condition() {
    let mut world = World::with_schema("None");
    world.register(&[1, 2], v1::Enforcement::None);
    let applied = condition_since(
        &[],
        world.observed.now,
        condition::DEFINITIONS_APPLIED,
        "True",
        APPLIED,
        "",
    );
    world.store.status.get_or_insert_default().conditions.push(applied);
    world.check(&[], APPLIED);
    world.observed.stored = Err("no answer".to_owned());
    world.check(&[], APPLIED);
    world.store.metadata.generation = Some(2);
    world.check(&[], reason::DEFINITIONS_UNKNOWN);
}

#[test]
fn refused_version_blocks_only_its_own_type() {
    let mut world = World::with_schema("Reject");
    world.store.spec.links = serde_json::from_value(json!([{ "name": "a" }])).unwrap();
    world.fail(FIRST, true);
    world.check(&["create link `a`"], CHANGING);
    world.fail(FIRST, false);
    let next = world.check(&["create link `a`"], REFUSED);
    assert_eq!(next.finding.message, format!("The store did not {FIRST}: the cause."));
    world.observed.now = Timestamp::MAX;
    world.check(&[FIRST, "create link `a`"], REFUSED);
}

#[test]
fn enforcement_is_lowered_despite_a_refusal() {
    let mut world = World::with_schema("Warn");
    world.register(&[1], v1::Enforcement::Reject);
    world.fail(FIRST, false);
    world.check(&[ENFORCE], REFUSED);
}

#[test]
fn links_follow_the_specification() {
    use v1::LinkStatus::{Error, Running, Stopped};
    let (absent, equal) = (json!([]), json!([{ "name": "a" }]));
    let suspended = json!([{ "name": "a", "suspend": true }]);
    let other = json!([{ "name": "a", "filter": "false" }]);
    let moved = json!([{ "name": "a", "stream": "b" }]);
    for (wanted, status, owned_before, change, expected, owned_after) in [
        (&equal, None, false, Some("create link `a`"), CHANGING, true),
        (&equal, Some(Running), false, None, APPLIED, true),
        (&equal, Some(Error), true, None, APPLIED, true),
        (&equal, Some(Stopped), true, Some("start link `a`"), CHANGING, true),
        (&suspended, Some(Running), true, Some("stop link `a`"), CHANGING, true),
        (&suspended, Some(Stopped), true, None, APPLIED, true),
        (&other, Some(Error), true, Some("update link `a`"), CHANGING, true),
        (&other, Some(Stopped), true, Some("update link `a`"), CHANGING, true),
        (&moved, Some(Running), true, None, REFUSED, true),
        (&other, Some(Running), false, None, REFUSED, false),
        (&absent, Some(Running), true, Some("delete link `a`"), CHANGING, true),
        (&absent, Some(Running), false, None, APPLIED, false),
        (&absent, None, true, None, APPLIED, false),
    ] {
        let mut world = World::new(json!({ "links": wanted }));
        world
            .store
            .status
            .get_or_insert_default()
            .links
            .extend(owned_before.then(|| "a".to_owned()));
        world.stored().links.extend(status.map(|status: v1::LinkStatus| v1::Link {
            definition: Some(convert_link(&serde_json::from_value(equal[0].clone()).unwrap())),
            status: status.into(),
            ..v1::Link::default()
        }));
        let next = world.check(change.as_slice(), expected);
        assert_eq!(next.links.len(), usize::from(owned_after), "{wanted} {status:?}");
    }
}

/// A store whose link `a` belongs to the operator, and has only default fields.
fn with_owned_link(wanted: &Value, status: v1::LinkStatus) -> World {
    let mut world = World::new(json!({ "links": [wanted] }));
    world.store.status.get_or_insert_default().links.push("a".to_owned());
    world.stored().links.push(v1::Link {
        definition: Some(convert_link(&serde_json::from_value(json!({ "name": "a" })).unwrap())),
        status: status.into(),
        last_error: "the cause".to_owned(),
        ..v1::Link::default()
    });
    world
}

#[test]
fn failed_link_changes_only_its_own_condition() {
    for (status, expected) in [(v1::LinkStatus::Error, false), (v1::LinkStatus::Running, true)] {
        let next = with_owned_link(&json!({ "name": "a" }), status).check(&[], APPLIED);
        assert_eq!(outcome(&next, reason::READY), Outcome::Settled);
        let running = next.links_running.unwrap();
        assert_eq!(running.status, Some(expected));
        assert_eq!(running.message.contains("`a` makes no progress: the cause"), !expected);
    }
}

#[test]
fn link_update_waits_for_level_and_subscriptions() {
    let update = ["update link `a`"];
    for (wanted, waits) in [
        (json!({ "name": "a", "skipFailed": true }), false),
        (json!({ "name": "a", "maxEvents": 1 }), true),
    ] {
        let mut world = with_owned_link(&wanted, v1::LinkStatus::Running);
        world.check(&update, CHANGING);
        world.observed.awaited = Some("Subscription mail is not registered yet.".to_owned());
        world.check(&update[usize::from(waits)..], CHANGING);
        world.observed.awaited = None;
        world.observed.feature_level = Some(9);
        assert!(world.check(&[], CHANGING).finding.message.contains("level 10"));
    }
}

#[test]
fn new_link_accepts_incomplete_only_if_specified() {
    for accepts in [false, true] {
        let world = World::new(json!({ "links": [{ "name": "a", "acceptIncomplete": accepts }] }));
        let next = world.check(&["create link `a`"], CHANGING);
        let Change::CreateLink { accept_incomplete, .. } = next.changes[0] else { unreachable!() };
        assert_eq!(accept_incomplete, accepts);
    }
}

#[test]
fn link_is_deleted_after_its_successor_exists() {
    let link = |name: &str| v1::Link {
        definition: Some(convert_link(&serde_json::from_value(json!({ "name": name })).unwrap())),
        status: v1::LinkStatus::Running.into(),
        ..v1::Link::default()
    };
    let mut world = World::new(json!({ "links": [{ "name": "new" }] }));
    world.store.status.get_or_insert_default().links.push("old".to_owned());
    world.stored().links.push(link("old"));
    assert!(world.check(&["create link `new`"], CHANGING).awaited().is_some());
    world.fail("create link `new`", false);
    assert_eq!(world.check(&[], REFUSED).links, ["new", "old"]);
    world.stored().links.push(link("new"));
    world.observed.awaited = Some("Subscription mail is not registered yet.".to_owned());
    assert!(world.check(&[], CHANGING).finding.message.contains("mail"));
    world.observed.awaited = None;
    world.check(&["delete link `old`"], CHANGING);
}

#[test]
fn new_specification_discards_earlier_attempts() {
    let (mut store, attempts) = (World::new(json!({})).store, Attempts::default());
    for generation in [1, 2] {
        store.metadata.generation = Some(generation);
        assert!(attempts.of(&store).is_empty());
        attempts.record(&store, &Change::StopLink(generation.to_string()), Attempt::Accepted);
        assert_eq!(attempts.of(&store).len(), 1);
    }
}
