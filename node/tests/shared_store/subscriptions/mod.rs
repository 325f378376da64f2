//! Tests `Follow` of `reckon.v1.Subscriptions` through gRPC against real processes.
//!
//! Most tests share one node and use their own streams, event types and tags. The others start their own store.

mod calls;
mod follow;
mod lives;
mod seam;
mod selectors;
mod unable;

use libtest_mimic::Trial;

use crate::suite::{Suite, tests};

pub fn trials(suite: &Suite) -> Vec<Trial> {
    let mut trials = Vec::new();
    trials.extend(tests!(suite, with_shared_node, follow:
        follow_starts_at_every_kind_of_position,
        follow_reports_each_time_it_caught_up,
        follow_can_start_beyond_the_last_event,
        many_follower_streams_each_get_their_events,
        long_history_arrives_complete_and_in_order,
    ));
    trials.extend(tests!(suite, with_shared_node, selectors:
        every_selector_delivers_past_and_new_events,
        system_events_need_exact_stream_name_or_flag,
        events_must_match_selector_and_filter,
        invalid_selector_is_refused_with_field,
    ));
    trials.extend(tests!(suite, with_shared_node, lives:
        truncation_does_not_interrupt_follower_streams,
        follower_stream_continues_after_delete_and_append,
        follow_all_skips_removed_events,
    ));
    trials.extend(
        tests!(suite, with_shared_node, seam: history_joins_live_events_without_gap_or_duplicate),
    );
    trials.extend(tests!(suite, with_own_store, unable:
        stopping_node_ends_its_follower_streams,
        follower_stream_survives_a_leader_election,
        uninitialised_node_refuses_follow,
    ));
    trials
}
