//! The report on whether the members agree.

use reckon_api::v1;
use serde::Serialize;
use v1::check::Data;

use crate::output::words::role;

/// A report in the JSON format.
#[derive(Debug, Serialize)]
pub struct PrintedReport<'a> {
    result: &'static str,
    node_id: u64,
    at_us: u64,
    duration_us: u64,
    checks: Vec<PrintedCheck<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedCheck<'a> {
    check: &'static str,
    status: &'static str,
    message: &'a str,
    at_us: u64,
    duration_us: u64,
    fails_calls: bool,
    data: serde_json::Value,
}

impl<'a> From<&'a v1::ConsistencyReport> for PrintedReport<'a> {
    fn from(report: &'a v1::ConsistencyReport) -> Self {
        let checks = report.checks.iter().map(|check| PrintedCheck {
            check: check_kind(check.kind()),
            status: result(check.status()),
            message: &check.message,
            at_us: check.at_us,
            duration_us: check.duration_us,
            fails_calls: check.fails_calls,
            data: check.data.as_ref().map_or_default(data),
        });
        Self {
            result: result(report.result()),
            node_id: report.node_id,
            at_us: report.at_us,
            duration_us: report.duration_us,
            checks: checks.collect(),
        }
    }
}

fn data(data: &Data) -> serde_json::Value {
    use serde_json::json;
    match data {
        Data::Membership(it) => json!({
            "checked": it.checked,
            "responded": it.responded,
            "failed": it.failed.iter().map(|failed| {
                json!({ "node_id": failed.node_id, "name": failed.name, "error": failed.error })
            }).collect::<Vec<_>>(),
            "views": it.views.iter().map(|view| json!({
                "log_term": view.log_term,
                "log_index": view.log_index,
                "voters": view.voters,
                "learners": view.learners,
                "seen_by": view.seen_by,
            })).collect::<Vec<_>>(),
        }),
        Data::Leader(it) => json!({
            "term": it.term,
            "leader_id": it.leader_id,
            "reports": it.reports.iter().map(|report| json!({
                "node_id": report.node_id,
                "term": report.term,
                "role": role(report.role()),
                "leader_id": report.leader_id,
            })).collect::<Vec<_>>(),
        }),
        Data::Log(it) => json!({
            "term_min": it.term_min,
            "term_max": it.term_max,
            "committed_index_min": it.committed_index_min,
            "committed_index_max": it.committed_index_max,
            "seal_compared": it.seal_compared,
            "reports": it.reports.iter().map(|report| json!({
                "node_id": report.node_id,
                "term": report.term,
                "last_log_index": report.last_log_index,
                "committed_index": report.committed_index,
                "applied_index": report.applied_index,
                "lag_entries": report.lag_entries,
                "lag_bytes": report.lag_bytes,
                "seal": report.seal,
                "sealed_position": report.sealed_position,
            })).collect::<Vec<_>>(),
            "divergences": it.divergences.iter().map(|found| json!({
                "node_id": found.node_id,
                "seal": found.seal,
                "from_position": found.from_position,
                "to_position": found.to_position,
                "digest": found.digest,
                "compared_with": found.compared_with,
                "minority": found.minority,
            })).collect::<Vec<_>>(),
        }),
        Data::Quorum(it) => json!({
            "total": it.total,
            "available": it.available,
            "required": it.required,
            "margin": it.margin,
            "can_lose": it.can_lose,
        }),
    }
}

/// The name of a result, as it is printed.
pub const fn result(result: v1::ConsistencyResult) -> &'static str {
    match result {
        v1::ConsistencyResult::Unknown => "unknown",
        v1::ConsistencyResult::Healthy => "healthy",
        v1::ConsistencyResult::Degraded => "degraded",
        v1::ConsistencyResult::NoQuorum => "no_quorum",
        v1::ConsistencyResult::SplitBrain => "split_brain",
    }
}

pub const fn check_kind(kind: v1::CheckKind) -> &'static str {
    match kind {
        v1::CheckKind::Unspecified => "unknown",
        v1::CheckKind::MembershipConsensus => "membership",
        v1::CheckKind::LeaderConsensus => "leader",
        v1::CheckKind::LogConsistency => "log",
        v1::CheckKind::Quorum => "quorum",
    }
}

/// The messages of all checks that are not healthy.
pub fn reasons(report: &v1::ConsistencyReport) -> String {
    let amiss = |check: &&v1::Check| check.status() != v1::ConsistencyResult::Healthy;
    let messages = report.checks.iter().filter(amiss).map(|check| check.message.as_str());
    messages.collect::<Vec<_>>().join("; ")
}
