//! Checks retention rules, and converts their status.

use bytes::Bytes;
use prost::Message as _;
use reckon_api::{Reason, v1};
use reckon_base::limits;
use reckon_base::metrics::Tally;
use reckon_engine::filter::FilterError;
use reckon_retention::scavenge::keeper::Report;
use reckon_retention::scavenge::retention::{Retention, RetentionError};
use tonic::Status;

use super::filter::filter_status;
use super::refusal::{Limit, empty_field, invalid_field, limit_exceeded};

const RULES: Limit = Limit { name: "retention_rules_max", maximum: limits::RETENTION_RULES_MAX };

/// Checks retention rules and encodes them with all defaults, so that equal rules have equal bytes. Compiling the
/// patterns can take long, so this must not run on a thread of the async runtime.
pub fn checked_retention(retention: &v1::Retention) -> Result<(Bytes, Retention), Status> {
    let mut retention = retention.clone();
    if retention.rules.len() > RULES.maximum {
        return Err(limit_exceeded("retention.rules", RULES, retention.rules.len(), "rules", ""));
    }
    for (index, rule) in retention.rules.iter_mut().enumerate() {
        let field = |name: &str| format!("retention.rules[{index}].{name}");
        if rule.pattern.is_empty() {
            return Err(empty_field(&field("pattern"), "`*` matches every stream"));
        }
        check_time(&field("age_ms_max"), rule.age_ms_max)?;
        rule.require_snapshot.get_or_insert(true);
    }
    check_time("retention.hold_ms_max", retention.hold_ms_max)?;
    check_time("retention.window_ms", retention.window_ms)?;
    match (retention.schedule.is_empty(), retention.window_ms) {
        (false, 0) => {
            let what = "set the length of the time window that begins at retention.schedule";
            return Err(empty_field("retention.window_ms", what));
        }
        (true, 1..) => {
            let what = "set when the time window begins, or omit retention.window_ms";
            return Err(empty_field("retention.schedule", what));
        }
        (false, _) | (true, 0) => {}
    }
    let compiled = Retention::compile_new(&retention).map_err(retention_refused)?;
    Ok((retention.encode_to_vec().into(), compiled))
}

/// Checks a time in milliseconds; 0 means that it is not set.
pub(super) fn check_time(field: &str, value: u64) -> Result<(), Status> {
    let (minimum, maximum) = (limits::RETENTION_MS_MIN, limits::RETENTION_MS_MAX);
    if value == 0 || (minimum..=maximum).contains(&value) {
        return Ok(());
    }
    Err(Reason::LimitExceeded.status(
        format!("{field} is {value}, must be {minimum} to {maximum}, or 0"),
        [
            ("field", field.to_owned()),
            ("value", value.to_string()),
            ("minimum", minimum.to_string()),
            ("maximum", maximum.to_string()),
        ],
    ))
}

fn retention_refused(error: RetentionError) -> Status {
    match error {
        RetentionError::Pattern { rule, error } => {
            let field = format!("retention.rules[{rule}].{}", error.field);
            filter_status(FilterError { field, ..error })
        }
        RetentionError::Schedule { schedule, why } => {
            invalid_field("retention.schedule", &schedule, &format!("is not valid: {why}"))
        }
        RetentionError::WithoutEffect { rule, field, value, why } => {
            invalid_field(&format!("retention.rules[{rule}].{field}"), &value, &why)
        }
        RetentionError::Decode(_) => Reason::Internal.plain(error.to_string()),
    }
}

/// Converts the report of the last pass.
pub fn retention_status(report: Report) -> v1::RetentionStatus {
    let Report { finished_at_us, tally, held, error, .. } = report;
    let Tally { events, streams, streams_without_snapshot, streams_held } = tally;
    let mut status = v1::RetentionStatus {
        finished_at_us,
        events,
        streams,
        streams_without_snapshot,
        streams_held,
        error: error.unwrap_or_default(),
        streams_with_recent_events: report.streams_with_recent_events,
        suspended_links: report.suspended_links,
        clock_problem: report.clock_problem.unwrap_or_default(),
        ..v1::RetentionStatus::default()
    };
    if let Some(held) = held {
        status.held_since_us = held.since_us;
        status.progress_at_us = held.progress_at_us;
        status.holding_subscription = held.subscription.to_string();
    }
    status
}
