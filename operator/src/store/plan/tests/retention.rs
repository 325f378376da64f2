//! Tests of the planner: retention rules.

use reckon_api::v1;
use reckon_crds::{HeldEvent, RetentionStatus};

use super::*;

fn rules(pattern: &str) -> v1::Retention {
    let rule = v1::RetentionRule { pattern: pattern.to_owned(), ..v1::RetentionRule::default() };
    v1::Retention { rules: vec![rule], ..v1::Retention::default() }
}

/// A store with these rules, whose specification asks for `wanted`.
fn with_rules(wanted: Option<&str>, current: Option<&str>) -> Observed {
    let mut observed = formed(3, 3);
    observed.desired.retention = wanted.map(rules);
    let rules = current.map_or_default(rules);
    observed.retention = Some(RetentionView { rules, ..RetentionView::default() });
    observed
}

fn time(second: i64) -> Time {
    Time(Timestamp::from_second(second).unwrap())
}

/// A pass that ended now, with an event that a subscription without progress for `idle` seconds holds back.
fn pass(idle: i64) -> RetentionStatus {
    let subscription = "mail".to_owned();
    let held = HeldEvent { subscription, stored_at: time(1), progress_at: time(NOW - idle) };
    RetentionStatus { last_pass: Some(time(NOW)), held: Some(held), ..RetentionStatus::default() }
}

#[track_caller]
fn check_finding(observed: &Observed, actions: &[&str], expected: Option<&str>) -> Plan {
    let plan = check(observed, actions, reason::READY);
    let reason = plan.retention.as_ref().map(|retention| retention.finding.reason);
    assert_eq!(reason, expected, "{plan:#?}");
    plan
}

#[test]
fn store_gets_the_specified_rules() {
    let changing = Some(reason::RETENTION_CHANGING);
    check_finding(&with_rules(Some("a"), None), &["SetRetention"], changing);
    let plan = check_finding(&with_rules(Some("a"), Some("b")), &["SetRetention"], changing);
    assert_eq!(plan.actions, [Action::SetRetention { rules: rules("a") }]);
    check_finding(&with_rules(Some("a"), Some("a")), &[], Some(reason::RETENTION_APPLIED));
}

#[test]
fn only_own_rules_are_removed() {
    let mut observed = with_rules(None, Some("a"));
    check_finding(&observed, &[], None);
    observed.status.retention = Some(RetentionStatus::default());
    let plan = check_finding(&observed, &["SetRetention"], Some(reason::RETENTION_CHANGING));
    assert_eq!(plan.actions, [Action::SetRetention { rules: v1::Retention::default() }]);
    observed.retention = Some(RetentionView::default());
    check_finding(&observed, &[], None);
}

#[test]
fn paused_store_keeps_its_rules() {
    let mut observed = with_rules(Some("a"), Some("b"));
    observed.desired.mode = ManagementMode::Paused;
    check(&observed, &[], reason::PAUSED);
}

#[test]
fn forgotten_subscription_is_reported() {
    for (idle, expected) in
        [(3_599, reason::RETENTION_APPLIED), (3_600, reason::RETENTION_HELD_BACK)]
    {
        let mut observed = with_rules(Some("a"), Some("a"));
        observed.retention.as_mut().unwrap().status = pass(idle);
        let plan = check_finding(&observed, &[], Some(expected));
        let Retention { finding, status } = plan.retention.unwrap();
        assert_eq!(finding.message.contains("mail"), idle == 3_600, "{}", finding.message);
        assert_eq!(status, pass(idle));
    }
}

#[test]
fn new_leader_does_not_reset_the_report() {
    let mut observed = with_rules(Some("a"), Some("a"));
    observed.status.retention = Some(pass(3_600));
    for answer in [observed.retention.clone(), None] {
        observed.retention = answer;
        let plan = check_finding(&observed, &[], Some(reason::RETENTION_HELD_BACK));
        assert_eq!(plan.retention.unwrap().status, pass(3_600));
    }
}

#[test]
fn rules_wait_for_their_feature_level() {
    let mut observed = with_rules(Some("a"), None);
    observed.retention = None;
    check_finding(&observed, &[], Some(reason::RETENTION_DELAYED));
    for pod in &mut observed.pods {
        let node = pod.node.as_mut().unwrap();
        (node.feature_level, node.feature_level_max) = (4, 4);
    }
    check_finding(&observed, &[], Some("NotLookedAt"));
}

#[test]
fn archiving_rule_keeps_events_until_archives_work() {
    let mut removing = rules("a");
    removing.rules[0].events_max = 7;
    let mut archiving = removing.clone();
    archiving.rules[0].archive = true;
    let ready = ArchiveView::default();
    let missing = ArchiveView { missing: Some("Secret a".to_owned()), outdated_pod: None };
    let outdated = ArchiveView { missing: None, outdated_pod: Some(name(1)) };
    for (level, view, sent, expected) in [
        (5, Some(ready.clone()), archiving.clone(), reason::RETENTION_APPLIED),
        (4, Some(ready), rules("a"), reason::RETENTION_DELAYED),
        (5, Some(missing), rules("a"), reason::RETENTION_DELAYED),
        (5, Some(outdated), rules("a"), reason::RETENTION_DELAYED),
        (5, None, rules("a"), reason::RETENTION_DELAYED),
    ] {
        let mut observed = with_rules(None, None);
        for node in observed.pods.iter_mut().filter_map(|pod| pod.node.as_mut()) {
            (node.feature_level, node.feature_level_max) = (level, level);
        }
        (observed.archive, observed.desired.retention) = (view, Some(archiving.clone()));
        observed.retention.as_mut().unwrap().rules.clone_from(&removing);
        assert_eq!(plan(&observed).actions, [Action::SetRetention { rules: sent.clone() }]);
        observed.retention.as_mut().unwrap().rules = sent;
        check_finding(&observed, &[], Some(expected));
    }
}

#[test]
fn changed_rules_keep_events_until_definitions_exist() {
    let limited = |limits: &[(&str, u64)], hold_ms_max| {
        let rule = |(pattern, events_max): &(&str, u64)| v1::RetentionRule {
            events_max: *events_max,
            ..rules(pattern).rules.remove(0)
        };
        v1::Retention {
            rules: limits.iter().map(rule).collect(),
            hold_ms_max,
            ..v1::Retention::default()
        }
    };
    let wanted = limited(&[("a", 5), ("b", 1), ("*", 9)], 60_000);
    let withheld = limited(&[("a", 5), ("b", 0), ("*", 0)], 0);
    let mut observed = with_rules(None, None);
    observed.desired.retention = Some(wanted.clone());
    let mut actions = |rules: &v1::Retention, is_awaited: bool, expected| {
        let awaited = is_awaited.then(|| "A link is refused.".to_owned());
        observed.retention =
            Some(RetentionView { rules: rules.clone(), awaited, ..RetentionView::default() });
        let next = plan(&observed);
        assert_eq!(next.retention.unwrap().finding.reason, expected);
        next.actions
    };
    let set = |rules: &v1::Retention| [Action::SetRetention { rules: rules.clone() }];
    let before = limited(&[("a", 5), ("*", 9)], 0);
    assert_eq!(actions(&before, true, reason::RETENTION_CHANGING), set(&withheld));
    assert_eq!(actions(&withheld, true, reason::RETENTION_DELAYED), []);
    assert_eq!(actions(&withheld, false, reason::RETENTION_CHANGING), set(&wanted));
    assert_eq!(actions(&wanted, true, reason::RETENTION_APPLIED), []);
}
