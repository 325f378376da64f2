//! Tests of the planner: when the feature level is raised.

use super::*;

/// A store of three voters at feature level 1, whose members run version 0.2.0 and support level 2.
fn upgraded() -> Observed {
    let mut observed = formed(3, 3);
    for pod in &mut observed.pods {
        let node = pod.node.as_mut().unwrap();
        node.version = "0.2.0".to_owned();
        (node.feature_level, node.feature_level_max) = (1, 2);
    }
    observed.desired.image = "node:0.2.0".to_owned();
    observed.set.as_mut().unwrap().image = Some("node:0.2.0".to_owned());
    observed
}

fn node(observed: &mut Observed, ordinal: usize) -> &mut NodeView {
    observed.pods[ordinal].node.as_mut().unwrap()
}

/// Checks whether the level is raised, and the reason and message of the condition.
#[track_caller]
fn check_level(observed: &Observed, raised_to: Option<u32>, reason: &str, message: &str) {
    let plan = plan(observed);
    let raises: Vec<u32> = plan
        .actions
        .iter()
        .filter_map(|action| match action {
            Action::RaiseFeatureLevel { to } => Some(*to),
            _ => None,
        })
        .collect();
    assert_eq!(raises, Vec::from_iter(raised_to), "{plan:#?}");
    assert_eq!(plan.level.reason, reason, "{plan:#?}");
    assert!(plan.level.message.contains(message), "{plan:#?}");
}

#[test]
fn level_is_raised_after_all_other_changes() {
    let observed = upgraded();
    check(&observed, &["RaiseFeatureLevel"], reason::READY);
    check_level(&observed, Some(2), reason::RAISING_LEVEL, "level 2");
    // The registry of an image is ignored.
    let mut mirrored = upgraded();
    mirrored.set.as_mut().unwrap().image = Some("mirror:5000/reckon/node:0.2.0".to_owned());
    check_level(&mirrored, Some(2), reason::RAISING_LEVEL, "level 2");

    let delayed = |change: &dyn Fn(&mut Observed), message: &str| {
        let mut observed = upgraded();
        change(&mut observed);
        check_level(&observed, None, reason::LEVEL_DELAYED, message);
    };
    delayed(&|it| it.pods[1].revision = Some("old".to_owned()), "orders-1 is being replaced");
    delayed(&|it| it.desired.image = "node:0.2.1".to_owned(), "all other changes");
    delayed(&|it| it.desired.replicas = 5, "3 of 5 voters");
    delayed(&|it| it.desired.storage_bytes = 200, "Volumes are growing");
    delayed(&|it| down(it, 2), "orders-2");
    delayed(&|it| it.pods[0].role_label = None, "all other changes");
}

#[test]
fn new_store_gets_its_level_before_its_activation() {
    let actions = |change: &dyn Fn(&mut Observed)| {
        let mut observed = upgraded();
        members(&mut observed).truncate(1);
        node(&mut observed, 0).activated = false;
        observed.pods[1].node = Some(NodeView { feature_level_max: 2, ..empty_node(1) });
        observed.pods[2].node = None;
        change(&mut observed);
        let names = plan(&observed).actions.into_iter().map(|action| action.name());
        names.filter(|name| ["RaiseFeatureLevel", "Activate"].contains(name)).collect::<Vec<_>>()
    };
    assert_eq!(actions(&|_| {}), ["RaiseFeatureLevel", "Activate"]);
    assert_eq!(actions(&|it| it.desired.hold_feature_level = true), ["Activate"]);
    // These pods may not be able to join after a raise.
    assert_eq!(actions(&|it| node(it, 1).feature_level_max = 1), ["Activate"]);
    assert_eq!(actions(&|it| it.pods[2].revision = Some("old".to_owned())), ["Activate"]);
    assert_eq!(actions(&|it| it.desired.image = "node:0.2.1".to_owned()), ["Activate"]);
}

#[test]
fn outdated_member_is_named() {
    let mut observed = upgraded();
    let old = node(&mut observed, 2);
    old.version = "0.1.0".to_owned();
    old.feature_level_max = 1;
    let message = "member 3 (orders-2) runs version 0.1.0, which does not support level 2";
    check_level(&observed, None, reason::MEMBER_OUTDATED, message);
}

#[test]
fn held_level_is_raised_after_release() {
    let mut observed = upgraded();
    observed.desired.hold_feature_level = true;
    check(&observed, &[], reason::READY);
    check_level(&observed, None, reason::LEVEL_HELD, "spec.updates.holdFeatureLevel");
    observed.desired.hold_feature_level = false;
    check(&observed, &["RaiseFeatureLevel"], reason::READY);
}

#[test]
fn newest_level_needs_no_action() {
    let mut observed = upgraded();
    for ordinal in 0..3 {
        node(&mut observed, ordinal).feature_level = 2;
    }
    for hold in [false, true] {
        observed.desired.hold_feature_level = hold;
        check(&observed, &[], reason::READY);
        check_level(&observed, None, reason::NEWEST_LEVEL, "level 2");
        assert_eq!(plan(&observed).level.status, Some(true));
    }
}

#[test]
fn image_below_the_feature_level_is_refused() {
    let mut observed = upgraded();
    observed.desired.image = "node:0.1.0".to_owned();
    assert!(super::plan(&observed).shape.is_some(), "the level was not raised yet");
    for ordinal in 0..3 {
        node(&mut observed, ordinal).feature_level = 2;
    }
    let refused = |observed: &Observed| {
        let plan = check(observed, &[], reason::VERSION_REFUSED);
        assert_eq!(plan.shape, None);
        assert!(plan.verdict.message.contains("the store has level 2"), "{plan:#?}");
    };
    refused(&observed);
    // The level may have been raised manually while an older version was being rolled out.
    let mut applied = observed.clone();
    applied.set.as_mut().unwrap().image = Some("node:0.1.0".to_owned());
    applied.pods[2].revision = Some("old".to_owned());
    let plan = check(&with_earlier_restart_operation(applied), &[], reason::VERSION_REFUSED);
    assert_eq!(plan.shape, None);
    // Without pods or a StatefulSet, the version and level in the status count.
    observed.set.as_mut().unwrap().replicas = 0;
    observed.pods.clear();
    observed.membership = None;
    observed.status.version = Some("0.2.0".to_owned());
    observed.status.feature_level = Some(2);
    refused(&observed);
    observed.set = None;
    refused(&observed);
}

/// The same store, with the restart operation that was recorded before its image was refused.
fn with_earlier_restart_operation(mut observed: Observed) -> Observed {
    let image = std::mem::replace(&mut observed.desired.image, "node:0.2.0".to_owned());
    observed.set.as_mut().unwrap().image = Some("node:0.2.0".to_owned());
    let mut observed = with_recorded_operation(observed);
    observed.set.as_mut().unwrap().image = Some(image.clone());
    observed.desired.image = image;
    observed
}

#[test]
fn recorded_level_counts_without_a_leader() {
    let mut observed = upgraded();
    observed.status.feature_level = Some(2);
    assert_eq!(observed.feature_level(), Some(1), "the leader's report counts");
    for pod in &mut observed.pods {
        pod.node.as_mut().unwrap().leader = false;
    }
    assert_eq!(observed.feature_level(), Some(2));
    observed.pods.clear();
    assert_eq!(observed.feature_level(), Some(2));
}

#[test]
fn old_version_is_warned_about_newer_data() {
    let mut observed = created(3);
    observed.desired.image = "node:0.1.0".to_owned();
    observed.claims[2].made_for = Some("earlier".to_owned());
    observed.pods[2].node = None;
    observed.pods[2].ready = false;
    let plan = super::plan(&observed);
    assert!(plan.verdict.message.contains("Version 0.1.0 supports feature level 1"), "{plan:#?}");
    // After the image is corrected, the pod that could not start on that volume is replaced.
    observed.pods[2].revision = Some("old".to_owned());
    observed.desired.image = concat!("node:", env!("CARGO_PKG_VERSION")).to_owned();
    let plan = super::plan(&observed);
    assert!(!plan.verdict.message.contains("feature level"), "{plan:#?}");
    assert!(plan.actions.iter().any(|action| matches!(action, Action::RestartPod { .. })));
}
