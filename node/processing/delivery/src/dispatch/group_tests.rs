//! The strategies of groups, and the extension of deliveries.

use reckon_api::v1;

use super::*;
use crate::group::GroupStrategy::{DispatchToSingle, Pinned, RoundRobin};

const TIMEOUT_MS: u64 = 100;

/// Each consumer accepts three events.
fn dispatch(group: Option<GroupStrategy>, consumers: u64) -> Dispatch<()> {
    let mut definition = v1::SubscriptionDefinition {
        pool_size: 9,
        ack_timeout_ms: TIMEOUT_MS,
        ..Default::default()
    };
    definition.fill_defaults();
    let mut dispatch = Dispatch::new(
        Settings { group, backoff_ms_min: 0, losses_max: 2, ..(&definition).into() },
        0,
    );
    (1..=consumers).for_each(|id| join(&mut dispatch, id));
    dispatch
}

fn join(dispatch: &mut Dispatch<()>, id: u64) {
    dispatch.attach(ConsumerId(id), Demand::Unlimited, 3);
    dispatch.limit_pending(ConsumerId(id), 3);
}

/// Offers an event for each letter, which is its key. Returns all deliveries as `position>consumer`.
fn deliver(dispatch: &mut Dispatch<()>, keys: &str, now_ms: u64) -> String {
    dispatch.tick(now_ms);
    for key in keys.chars() {
        let (position, key) = (dispatch.read_to(), key.to_string().into());
        dispatch
            .offer(Offered { position, key, weight: 1, event: (), failures: 0, replayed: false })
            .unwrap();
        dispatch.set_read_to(position + 1);
    }
    let deliveries = std::iter::from_fn(|| dispatch.next(now_ms));
    deliveries.map(|it| format!("{}>{}", it.position, it.consumer.0)).collect::<Vec<_>>().join(" ")
}

#[test]
fn strategy_chooses_the_consumer() {
    for (strategy, first, second) in [
        (RoundRobin, "0>1 1>2 2>1 3>2", "4>1"),
        (DispatchToSingle, "0>1 1>1 2>1 3>2", "4>2"),
        (Pinned, "0>1 1>2 2>1 3>2", "4>2"),
    ] {
        let mut dispatch = dispatch(Some(strategy), 2);
        assert_eq!(deliver(&mut dispatch, "abcd", 0), first, "{strategy:?}");
        dispatch.ack_everything_upto(3, 0);
        assert_eq!(deliver(&mut dispatch, "b", 0), second, "{strategy:?}");
    }
}

#[test]
fn pinned_key_moves_after_its_pending_events() {
    let mut dispatch = dispatch(Some(Pinned), 1);
    assert_eq!(deliver(&mut dispatch, "ab", 0), "0>1 1>1");
    join(&mut dispatch, 2);
    assert!(["2>1", "3>1"].contains(&&*deliver(&mut dispatch, "ab", 0)));
    dispatch.ack_upto(ConsumerId(1), 3, 0);
    let moved = deliver(&mut dispatch, "", 0);
    assert!(["2>2", "3>2"].contains(&&*moved), "{moved}");
    dispatch.detach(ConsumerId(2));
    assert_eq!(deliver(&mut dispatch, "", 0), moved.replace(">2", ">1"));
}

#[test]
fn event_of_a_group_fails_alone() {
    let mut dispatch = dispatch(Some(Pinned), 1);
    assert_eq!(deliver(&mut dispatch, "aaa", 0), "0>1 1>1 2>1");
    dispatch.settle(
        ConsumerId(1),
        2,
        Settlement::Retry { reason: "why".to_owned(), after_ms: None },
        50,
    );
    assert_eq!(deliver(&mut dispatch, "", 50), "1>1");
    let failing: Vec<_> =
        dispatch.failing().map(|((), attempts, it)| (attempts, &*it.reason)).collect();
    assert_eq!(failing, [(2, "why")]);
    assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS), "0>1 2>1");
    assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS + 50), "1>1");
    assert_eq!(dispatch.counters().processed_at_ms, None);
}

#[test]
fn only_last_attempt_after_crashes_is_alone() {
    let mut dispatch = dispatch(Some(RoundRobin), 1);
    deliver(&mut dispatch, "abc", 0);
    for (lost, delivered) in [(1, "0>2 1>2 2>2"), (2, "0>3")] {
        dispatch.detach_lost(ConsumerId(lost), 0);
        join(&mut dispatch, lost + 1);
        assert_eq!(deliver(&mut dispatch, "", 0), delivered);
    }
}

#[test]
fn extension_restarts_the_timeout_of_its_key() {
    for group in [None, Some(Pinned)] {
        let mut dispatch = dispatch(group, 1);
        deliver(&mut dispatch, "ab", 0);
        dispatch.extend(ConsumerId(1), 1, 60);
        assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS), "1>1");
        assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS + 60), "0>1");
        dispatch.extend(ConsumerId(1), 3, TIMEOUT_MS + 70);
        assert_eq!(dispatch.counters().processed_at_ms, Some(60));
        dispatch.settle(ConsumerId(1), 3, Settlement::Ack, 180);
        for late_id in [2, 1] {
            dispatch.settle(ConsumerId(1), late_id, Settlement::Ack, 190);
            dispatch.extend(ConsumerId(1), 4, 190);
            assert_eq!(dispatch.counters().processed_at_ms, Some(180), "its retry may hang too");
        }
    }
}

#[test]
fn unanswered_timeout_does_not_hide_later_progress() {
    let mut dispatch = dispatch(None, 1);
    deliver(&mut dispatch, "a", 0);
    assert_eq!(deliver(&mut dispatch, "a", TIMEOUT_MS), "0>1 1>1");
    dispatch.settle(ConsumerId(1), 2, Settlement::Ack, 110);
    dispatch.extend(ConsumerId(1), 3, 120);
    assert_eq!(dispatch.counters().processed_at_ms, Some(120));
}

#[test]
fn slow_handler_after_parked_event_is_progress() {
    let mut dispatch = dispatch(None, 1);
    dispatch.set_settings(Settings { max_retries: 0, ..dispatch.settings().clone() });
    deliver(&mut dispatch, "a", 0);
    assert_eq!(deliver(&mut dispatch, "b", TIMEOUT_MS), "1>1");
    dispatch.extend(ConsumerId(1), 2, 120);
    assert_eq!(dispatch.counters().processed_at_ms, Some(120));
}

#[test]
fn lowered_timeout_begins_with_the_next_extension() {
    let mut dispatch = dispatch(None, 1);
    deliver(&mut dispatch, "ab", 0);
    dispatch.extend(ConsumerId(1), 1, 60);
    dispatch.set_settings(Settings { ack_timeout_ms: 10, ..dispatch.settings().clone() });
    assert_eq!(deliver(&mut dispatch, "", 65), "");
    dispatch.extend(ConsumerId(1), 2, 70);
    assert_eq!(deliver(&mut dispatch, "", 80), "1>1");
    dispatch.settle(ConsumerId(1), 3, Settlement::Ack, 80);
    assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS + 60), "0>1");
}

#[test]
fn unanswered_timeouts_hide_no_later_hanging_handler() {
    let mut dispatch = dispatch(None, 1);
    let settings = Settings { max_retries: 0, max_in_flight: 1, ..dispatch.settings().clone() };
    dispatch.set_settings(settings);
    deliver(&mut dispatch, "abb", 0);
    assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS), "1>1");
    assert_eq!(deliver(&mut dispatch, "", 2 * TIMEOUT_MS), "2>1");
    dispatch.extend(ConsumerId(1), 3, 210);
    assert_eq!(dispatch.counters().processed_at_ms, None);
    dispatch.settle(ConsumerId(1), 2, Settlement::Ack, 220);
    dispatch.extend(ConsumerId(1), 3, 230);
    assert_eq!(dispatch.counters().processed_at_ms, Some(230));
}

#[test]
fn events_between_attempts_hide_no_hanging_handler() {
    let mut dispatch = dispatch(None, 1);
    deliver(&mut dispatch, "ab", 0);
    dispatch.extend(ConsumerId(1), 1, 50);
    let retry = Settlement::Retry { reason: String::new(), after_ms: None };
    dispatch.settle(ConsumerId(1), 1, retry, 60);
    dispatch.settle(ConsumerId(1), 2, Settlement::Ack, 61);
    assert_eq!(deliver(&mut dispatch, "c", 62), "0>1 2>1");
    dispatch.extend(ConsumerId(1), 3, 70);
    dispatch.extend(ConsumerId(1), 4, 70);
    assert_eq!(dispatch.counters().processed_at_ms, Some(61));
    dispatch.settle(ConsumerId(1), 3, Settlement::Ack, 80);
    dispatch.extend(ConsumerId(1), 4, 90);
    assert_eq!(dispatch.counters().processed_at_ms, Some(90));
}

#[test]
fn frozen_consumer_gets_no_retries() {
    let mut dispatch = dispatch(None, 1);
    dispatch.set_settings(Settings { pool_size: 1, ..dispatch.settings().clone() });
    dispatch.expect_extensions(ConsumerId(1));
    deliver(&mut dispatch, "a", 0);
    assert_eq!(deliver(&mut dispatch, "b", TIMEOUT_MS), "");
    assert_eq!(dispatch.role(ConsumerId(1)), Role::Frozen);
    join(&mut dispatch, 2);
    assert_eq!(deliver(&mut dispatch, "", TIMEOUT_MS), "0>2 1>2");
    assert!(dispatch.record_request(ConsumerId(1)));
    assert_eq!(deliver(&mut dispatch, "c", TIMEOUT_MS), "2>1");
}

#[test]
fn ack_by_position_revokes_from_extending_consumer() {
    for (extends, redelivered) in [(true, Some((1, 1))), (false, None)] {
        let mut dispatch = dispatch(None, 1);
        if extends {
            dispatch.expect_extensions(ConsumerId(1));
        }
        deliver(&mut dispatch, "aa", 0);
        dispatch.ack_everything_upto(0, 0);
        assert_eq!(dispatch.next(0).map(|it| (it.position, it.epoch)), redelivered);
    }
}

#[test]
fn extending_consumer_of_group_gets_new_epoch() {
    let mut dispatch = dispatch(Some(Pinned), 1);
    dispatch.expect_extensions(ConsumerId(1));
    assert_eq!(deliver(&mut dispatch, "aa", 0), "0>1");
    let retry = Settlement::Retry { reason: String::new(), after_ms: None };
    dispatch.settle(ConsumerId(1), 1, retry, 0);
    assert_eq!(dispatch.next(0).map(|it| (it.position, it.epoch)), Some((0, 1)));
}

#[test]
fn slow_handler_after_quick_failure_is_progress() {
    let mut dispatch = dispatch(None, 1);
    deliver(&mut dispatch, "abc", 0);
    let retry = || Settlement::Retry { reason: String::new(), after_ms: None };
    dispatch.settle(ConsumerId(1), 1, retry(), 1);
    dispatch.extend(ConsumerId(1), 2, 50);
    dispatch.settle(ConsumerId(1), 2, retry(), 60);
    dispatch.extend(ConsumerId(1), 3, 70);
    assert_eq!(dispatch.counters().processed_at_ms, Some(50));
}
