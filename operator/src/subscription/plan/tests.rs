//! Tests of the planner.

use reckon_api::v1;
use reckon_crds::SubscriptionStatus;
use serde_json::{Value, json};

use super::*;
use crate::subscription::definition::{definition, tests::resource};

fn definition_of(fields: Value) -> v1::SubscriptionDefinition {
    definition(&resource(fields)).expect("a definition")
}

/// A specified subscription that its store does not have.
fn wanted() -> Observed {
    Observed {
        now: k8s_openapi::jiff::Timestamp::UNIX_EPOCH,
        desired: Desired {
            store: "orders".to_owned(),
            name: "billing".to_owned(),
            definition: Ok(definition_of(json!({}))),
            accepts_incomplete: false,
            sink: None,
            deleting: false,
            deleted_alone: false,
            finalizer: true,
            policy: DeletionPolicy::Delete,
        },
        status: SubscriptionStatus::default(),
        store: StoreView::Without,
        rival: None,
        successors: Successors::default(),
        sink: None,
    }
}

fn with(fields: Value) -> StoreView {
    let definition = Some(definition_of(fields));
    let subscription = v1::Subscription { definition, ..v1::Subscription::default() };
    StoreView::With(Box::new(Registration { subscription, health: None }))
}

/// The same subscription, registered in the store.
fn registered() -> Observed {
    Observed { store: with(json!({})), ..wanted() }
}

/// The same subscription, with an available sink.
fn delivering() -> Observed {
    let mut observed = registered();
    observed.desired.sink = Some(SinkNeeds { replicas: 1, ..SinkNeeds::default() });
    observed.sink = Some(SinkView {
        ours: true,
        replicas: 1,
        available: 1,
        rolled_out: true,
        ..SinkView::default()
    });
    observed
}

fn deleted(observed: Observed) -> Observed {
    let desired = Desired { deleting: true, ..observed.desired };
    Observed { desired, ..observed }
}

/// Checks the names of the planned actions, and the outcome and reason of the verdict.
#[track_caller]
fn check(observed: &Observed, actions: &[&str], outcome: Outcome, reason: &str) -> Plan {
    let plan = plan(observed);
    let names: Vec<&str> = plan.actions.iter().map(Action::name).collect();
    assert_eq!(names, actions, "{plan:#?}");
    let summary = plan.verdict.summary();
    assert_eq!((summary.outcome, summary.reason), (outcome, reason), "{plan:#?}");
    plan
}

#[test]
fn finalizer_is_added_before_the_registration() {
    let mut observed = wanted();
    observed.desired.finalizer = false;
    check(&observed, &["AddFinalizer", "Register"], Outcome::Working, reason::REGISTERING);
}

#[test]
fn lost_subscription_is_registered_again() {
    let mut observed = wanted();
    let plan = check(&observed, &["Register"], Outcome::Working, reason::REGISTERING);
    assert_eq!(plan.actions, [Action::Register { again: false }]);
    observed.status.key = Some("key".to_owned());
    let plan = check(&observed, &["Register"], Outcome::Working, reason::REGISTERING);
    assert_eq!(plan.actions, [Action::Register { again: true }]);
}

#[test]
fn lost_subscription_from_the_end_needs_acceptance() {
    let mut observed = wanted();
    observed.desired.definition = Ok(definition_of(json!({ "startFrom": { "end": true } })));
    check(&observed, &["Register"], Outcome::Working, reason::REGISTERING);
    observed.status.key = Some("key".to_owned());
    check(&observed, &[], Outcome::Stalled, reason::CHECKPOINT_LOST);
    observed.desired.accepts_incomplete = true;
    check(&observed, &["Register"], Outcome::Working, reason::REGISTERING);
}

#[test]
fn equal_subscription_is_adopted() {
    check(&registered(), &[], Outcome::Settled, reason::REGISTERED);
}

#[test]
fn changeable_fields_are_corrected() {
    let observed = Observed { store: with(json!({ "poolSize": 7, "maxRetries": 1 })), ..wanted() };
    let plan = check(&observed, &["Update"], Outcome::Working, reason::UPDATING);
    assert_eq!(
        plan.actions,
        [Action::Update { fields: vec!["maxRetries".to_owned(), "poolSize".to_owned()] }]
    );
}

#[test]
fn difference_in_fixed_fields_is_a_conflict() {
    for fields in [
        json!({ "selector": { "stream": "orders-2" } }),
        json!({ "startFrom": { "end": true } }),
        json!({ "keyExpression": "event.data.customer", "poolSize": 7 }),
        json!({ "partition": { "index": 0, "count": 2 } }),
    ] {
        let observed = Observed { store: with(fields), ..wanted() };
        check(&observed, &[], Outcome::Stalled, reason::CONFLICT);
    }
}

#[test]
fn unavailable_store_is_not_called() {
    for (store, outcome, reason) in [
        (StoreView::Missing, Outcome::Working, reason::STORE_NOT_FOUND),
        (StoreView::Deleting, Outcome::Working, reason::STORE_DELETING),
        (StoreView::Unreachable("no answer".to_owned()), Outcome::Unknown, reason::STORE_UNREADY),
    ] {
        check(&Observed { store: store.clone(), ..wanted() }, &[], outcome, reason);
        // A running sink is not changed, whatever the state of the store.
        let plan = plan(&Observed { store, ..delivering() });
        assert_eq!(plan.actions, []);
        assert!(!plan.apply_sink);
    }
}

#[test]
fn older_resource_keeps_the_subscription() {
    for observed in
        [wanted(), registered(), Observed { store: with(json!({ "poolSize": 7 })), ..wanted() }]
    {
        let observed = Observed { rival: Some("older".to_owned()), ..observed };
        check(&observed, &[], Outcome::Stalled, reason::NAME_TAKEN);
        let released = ["RemoveFinalizer"];
        check(&deleted(observed), &released, Outcome::Working, reason::DELETING);
    }
}

#[test]
fn invalid_specification_is_reported() {
    let mut observed = wanted();
    observed.desired.definition = Err(crate::subscription::definition::Error::NoSelector);
    check(&observed, &[], Outcome::Stalled, reason::INVALID);
    check(&deleted(observed), &["RemoveFinalizer"], Outcome::Working, reason::DELETING);
}

#[test]
fn deletion_removes_subscription_from_store() {
    let actions = ["Deregister", "RemoveFinalizer"];
    check(&deleted(registered()), &actions, Outcome::Working, reason::DELETING);
    let drifted = Observed { store: with(json!({ "poolSize": 7 })), ..wanted() };
    check(&deleted(drifted), &actions, Outcome::Working, reason::DELETING);
    let actions = ["DeleteSink", "Deregister", "RemoveFinalizer"];
    check(&deleted(delivering()), &actions, Outcome::Working, reason::DELETING);
}

#[test]
fn renamed_resource_keeps_its_subscription() {
    let mut observed = deleted(registered());
    observed.successors.awaited = Some("a successor".to_owned());
    check(&observed, &[], Outcome::Working, reason::DELETING);
    observed.successors.definitions = vec![definition_of(json!({ "poolSize": 7 }))];
    check(&observed, &["RemoveFinalizer"], Outcome::Working, reason::DELETING);
    // This one could not adopt the subscription.
    let definitions = vec![definition_of(json!({ "keyExpression": "event.id" }))];
    observed.successors = Successors { definitions, awaited: None };
    check(&observed, &["Deregister", "RemoveFinalizer"], Outcome::Working, reason::DELETING);
}

#[test]
fn deletion_keeps_foreign_and_retained_subscriptions() {
    let foreign = Observed { store: with(json!({ "keyExpression": "event.id" })), ..wanted() };
    let mut retained = registered();
    retained.desired.policy = DeletionPolicy::Retain;
    for observed in [foreign, retained, wanted()] {
        check(&deleted(observed), &["RemoveFinalizer"], Outcome::Working, reason::DELETING);
    }
}

#[test]
fn deletion_waits_only_for_existing_stores() {
    for store in [StoreView::Missing, StoreView::Deleting] {
        let observed = deleted(Observed { store, ..registered() });
        check(&observed, &["RemoveFinalizer"], Outcome::Working, reason::DELETING);
    }
    let unreachable = StoreView::Unreachable("none of its pods is ready.".to_owned());
    let mut observed = deleted(Observed { store: unreachable, ..delivering() });
    let plan = check(&observed, &["DeleteSink"], Outcome::Working, reason::DELETING);
    assert!(plan.verdict.registered.message.contains("none of its pods is ready"));
    observed.desired.policy = DeletionPolicy::Retain;
    let actions = ["DeleteSink", "RemoveFinalizer"];
    check(&observed, &actions, Outcome::Working, reason::DELETING);
}

#[test]
fn resource_without_finalizer_needs_no_action() {
    let mut observed = deleted(delivering());
    observed.desired.finalizer = false;
    check(&observed, &[], Outcome::Working, reason::DELETING);
}

#[test]
fn sink_is_created_after_the_registration() {
    let mut observed = delivering();
    observed.sink = None;
    let plan = check(&observed, &[], Outcome::Working, reason::SINK_STARTING);
    assert!(plan.apply_sink);
    // The sink is created in the same reconcile as the registration, after it.
    observed.store = StoreView::Without;
    let plan = check(&observed, &["Register"], Outcome::Working, reason::REGISTERING);
    assert!(plan.apply_sink);
    for store in [StoreView::Missing, with(json!({ "keyExpression": "event.id" }))] {
        observed.store = store;
        let plan = super::plan(&observed);
        assert!(!plan.apply_sink);
        assert_eq!(plan.verdict.sink.unwrap().reason, reason::NOT_REGISTERED);
    }
}

#[test]
fn sink_is_ready_when_newest_pods_are_available() {
    let view = delivering().sink.unwrap();
    for (sink, outcome, reason) in [
        (view.clone(), Outcome::Settled, reason::REGISTERED),
        (SinkView { rolled_out: false, ..view.clone() }, Outcome::Working, reason::SINK_STARTING),
        (SinkView { available: 0, ..view.clone() }, Outcome::Working, reason::SINK_STARTING),
        (SinkView { replicas: 2, ..view.clone() }, Outcome::Working, reason::SINK_STARTING),
        (
            SinkView { available: 0, stuck: Some("no image".to_owned()), ..view.clone() },
            Outcome::Working,
            reason::SINK_STUCK,
        ),
        (SinkView { deleting: true, ..view.clone() }, Outcome::Working, reason::NOT_REGISTERED),
    ] {
        let observed = Observed { sink: Some(sink), ..delivering() };
        check(&observed, &[], outcome, reason);
    }
    let mut observed = delivering();
    observed.desired.sink = Some(SinkNeeds::default());
    observed.sink = Some(SinkView { replicas: 0, available: 0, ..view });
    let plan = check(&observed, &[], Outcome::Settled, reason::REGISTERED);
    assert_eq!(plan.verdict.sink.unwrap().reason, reason::SINK_SCALED_TO_ZERO);
}

#[test]
fn sink_with_missing_secrets_is_not_changed() {
    let mut observed = delivering();
    let missing = vec!["key token of Secret billing".to_owned()];
    observed.desired.sink = Some(SinkNeeds { replicas: 1, missing, ..SinkNeeds::default() });
    let plan = check(&observed, &[], Outcome::Working, reason::SECRET_NOT_FOUND);
    assert!(!plan.apply_sink);
    assert!(plan.verdict.summary().message.contains("key token of Secret billing"));
}

#[test]
fn registration_decides_the_summary_unless_sink_stalls() {
    let mut observed = delivering();
    observed.store = StoreView::Unreachable("no answer".to_owned());
    let missing = vec!["Secret billing".to_owned()];
    observed.desired.sink = Some(SinkNeeds { replicas: 1, missing, ..SinkNeeds::default() });
    check(&observed, &[], Outcome::Unknown, reason::STORE_UNREADY);
    observed.sink = Some(SinkView::default());
    check(&observed, &[], Outcome::Stalled, reason::SINK_NAME_TAKEN);
    observed.store = with(json!({ "keyExpression": "event.id" }));
    check(&observed, &[], Outcome::Stalled, reason::CONFLICT);
}

#[test]
fn removed_sink_is_deleted() {
    let mut observed = delivering();
    observed.desired.sink = None;
    let plan = check(&observed, &["DeleteSink"], Outcome::Settled, reason::REGISTERED);
    assert_eq!(plan.verdict.sink, None);
}

#[test]
fn foreign_deployment_is_neither_changed_nor_deleted() {
    let mut observed = delivering();
    observed.sink = Some(SinkView { ours: false, ..observed.sink.unwrap() });
    let plan = check(&observed, &[], Outcome::Stalled, reason::SINK_NAME_TAKEN);
    assert!(!plan.apply_sink);
    let actions = ["Deregister", "RemoveFinalizer"];
    check(&deleted(observed.clone()), &actions, Outcome::Working, reason::DELETING);
    observed.desired.sink = None;
    check(&observed, &[], Outcome::Settled, reason::REGISTERED);
}

#[test]
fn reported_problem_becomes_the_condition() {
    for (consumers, problem, expected) in [
        (0, None, (Outcome::Working, reason::SINK_STARTING)),
        (1, None, (Outcome::Settled, reason::REGISTERED)),
        (1, Some(("SetupChanged", true)), (Outcome::Settled, reason::REGISTERED)),
        (1, Some(("Rebuilding", true)), (Outcome::Working, reason::REBUILDING)),
        (1, Some(("RebuildFailed", false)), (Outcome::Stalled, "RebuildFailed")),
        (1, Some(("DatabaseUnavailable", false)), (Outcome::Working, "DatabaseUnavailable")),
        (1, Some(("HistoryChanged", false)), (Outcome::Stalled, "HistoryChanged")),
        (1, Some(("no valid reason", false)), (Outcome::Stalled, reason::SINK_STUCK)),
    ] {
        let mut observed = delivering();
        observed.desired.sink.as_mut().unwrap().reports = true;
        let StoreView::With(registration) = &mut observed.store else { unreachable!() };
        let reader_problem = problem.map(|(reason, is_warning)| v1::ReaderProblem {
            reason: reason.to_owned(),
            is_warning,
            ..Default::default()
        });
        registration.health =
            Some(v1::SubscriptionHealth { consumers, reader_problem, ..Default::default() });
        let verdict = plan(&observed).verdict;
        assert_eq!((verdict.summary().outcome, verdict.summary().reason), expected);
    }
}
