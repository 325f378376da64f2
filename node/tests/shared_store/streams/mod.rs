//! Tests every call of `reckon.v1.Streams` through gRPC against real processes: its success and each of its refusals.
//!
//! Most tests share one node and use their own streams, event types and tags. Tests of nodes that cannot serve start
//! their own store. The client records the outcome of each call. After the last test, `coverage` compares these with
//! the required outcomes: a call or a reason code without a test fails the run.

mod append;
mod batch;
mod calls;
mod condition;
mod count;
pub mod coverage;
mod erase;
mod expression;
mod filters;
mod life;
mod look_up;
mod read;
mod read_all;
mod unable;
mod watch;

use libtest_mimic::Trial;

use crate::suite::{Suite, tests};

pub fn trials(suite: &Suite) -> Vec<Trial> {
    let mut trials = Vec::new();
    trials.extend(tests!(suite, with_shared_node, append:
        append_to_several_streams_reports_each_stream,
        wrong_expected_version_is_refused_with_actual_version,
        one_failed_expectation_refuses_the_whole_append,
        retried_append_gets_the_original_answer,
        event_id_with_other_content_is_refused,
        invalid_append_is_refused_with_field_and_limit,
    ));
    trials.extend(tests!(suite, with_shared_node, condition:
        append_condition_failure_names_the_matching_position,
        condition_checks_only_events_after_the_read,
        deleted_events_do_not_fail_append_conditions,
        retried_append_skips_the_append_condition,
        empty_or_oversized_append_condition_is_refused,
    ));
    trials.extend(tests!(suite, with_shared_node, batch:
        batched_appends_are_answered_in_order,
        refused_append_does_not_end_the_batch,
        open_batch_accepts_later_appends,
        client_appender_serves_concurrent_callers,
    ));
    trials.extend(tests!(suite, with_shared_node, read:
        reads_both_directions_from_every_start,
        read_time_bounds_are_inclusive,
        read_header_reports_version_range,
        read_past_the_end_is_empty,
        missing_deleted_and_tombstoned_streams_are_distinguished,
        invalid_read_is_refused_with_field,
        read_waiting_for_position_respects_its_deadline,
    ));
    trials.extend(tests!(suite, with_shared_node, read_all:
        reads_both_directions_with_limit,
        read_starts_at_a_time,
        system_streams_are_included_on_request,
        backward_read_returns_the_same_events,
        invalid_read_all_is_refused,
    ));
    trials.extend(tests!(suite, with_shared_node, filters:
        every_filter_term_and_its_negation_select_events,
        events_must_match_all_filter_terms,
        invalid_pattern_or_expression_is_refused_with_offset,
    ));
    trials.extend(tests!(suite, with_shared_node, count:
        count_respects_position_and_time_bounds,
        count_on_two_threads_reports_all_failures,
        later_part_reports_deletion_since_the_first,
        any_returns_the_first_matching_position,
        invalid_count_is_refused,
    ));
    trials.extend(tests!(suite, with_shared_node, expression:
        expression_type_and_variables_are_reported,
        invalid_expression_is_refused_with_offset,
    ));
    trials.extend(tests!(suite, with_shared_node, look_up:
        stream_info_follows_append_truncate_and_delete,
        streams_are_listed_in_pages_by_filter,
        invalid_stream_listing_is_refused,
        version_is_found_by_time,
        event_is_found_by_id_until_removed,
        invalid_lookup_is_refused,
    ));
    trials.extend(tests!(suite, with_shared_node, life:
        append_after_delete_continues_the_versions,
        tombstoned_stream_refuses_every_change,
        truncated_stream_starts_at_the_given_version,
        delete_tombstone_and_truncate_check_expected_version,
        repeated_delete_tombstone_or_truncate_is_idempotent,
        invalid_delete_tombstone_or_truncate_is_refused,
    ));
    trials.extend(tests!(suite, with_shared_node, watch:
        watch_reports_past_and_new_changes,
        watch_without_position_reports_only_new_changes,
        history_joins_live_changes_without_gap_or_duplicate,
        invalid_watch_is_refused,
    ));
    trials.extend(tests!(suite, with_own_store, erase: only_streams_with_a_rule_are_erased));
    trials.extend(tests!(suite, with_own_store, unable:
        uninitialised_node_refuses_all_requests,
        store_refuses_all_requests_before_activation,
        restarted_node_without_quorum_is_not_ready,
        has_events_counts_system_events_only_on_request,
        without_a_quorum_only_stale_reads_are_served,
        forwarded_request_is_not_forwarded_again,
        unresponsive_leader_leaves_the_outcome_unknown,
        uncommitted_change_ends_with_deadline_exceeded,
        request_without_deadline_uses_the_configured_timeout,
        too_many_appends_at_once_are_refused,
        too_many_reads_at_once_are_refused,
        too_many_watches_at_once_are_refused,
        appends_are_refused_under_memory_pressure,
        reads_of_damaged_files_are_refused,
        expensive_condition_is_refused_and_continued,
        expensive_condition_in_batch_is_refused_alone,
    ));
    trials
}
