//! Judges from the statuses of all members whether they agree. Pure: [`crate::checker`] requests the statuses.
//!
//! The result is split brain if the statuses show a state that Raft rules out: two leaders in one term, two memberships
//! at one log index, or different contents at one seal. The result is degraded if a state is only temporary, such as a
//! member that has not received the newest membership yet.

mod capacity;
mod clock;
mod digests;
mod views;

pub use capacity::omits_append_room;
use reckon_api::v1::check::Data;
use reckon_api::v1::{self, CheckKind, ConsistencyResult, LeaderReport, LogReport, Role};
use reckon_base::limits;
pub use views::{MemberAnswer, Observer};
use views::{Regressed, Views, join_ids, name_members};

/// All checks, in the order of the report.
pub const CHECKS: [CheckKind; 4] = [
    CheckKind::MembershipConsensus,
    CheckKind::LeaderConsensus,
    CheckKind::LogConsistency,
    CheckKind::Quorum,
];

/// When the statuses were requested, and how long it took.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct CheckTiming {
    /// Microseconds since 1970 UTC.
    pub at_us: u64,
    pub duration_us: u64,
}

/// Runs the wanted checks on the answers of the members.
pub fn judge(
    observer: &Observer,
    membership: &v1::Membership,
    answers: &[MemberAnswer],
    wanted: &[CheckKind],
    timing: CheckTiming,
) -> v1::ConsistencyReport {
    let views = Views::sort(observer, answers);
    let checks: Vec<v1::Check> = wanted
        .iter()
        .map(|kind| {
            let Verdict { status, message, data, fails_calls } = match kind {
                CheckKind::MembershipConsensus => membership_consensus(&views, observer),
                CheckKind::LeaderConsensus => leader_consensus(&views, membership),
                CheckKind::LogConsistency => log_consistency(&views, timing.at_us),
                CheckKind::Quorum => quorum(&views, membership),
                CheckKind::Unspecified => Verdict::default(),
            };
            v1::Check {
                kind: (*kind).into(),
                status: status.into(),
                message,
                at_us: timing.at_us,
                duration_us: timing.duration_us,
                data,
                fails_calls,
            }
        })
        .collect();
    v1::ConsistencyReport {
        // The numbers of the results ascend from the best to the worst.
        result: checks.iter().map(|check| check.status).max().unwrap_or_default(),
        checks,
        node_id: observer.node_id,
        at_us: timing.at_us,
        duration_us: timing.duration_us,
    }
}

/// Whether the result or a message of the reports differs. Numbers in the data of a check do not count: they grow all
/// the time.
pub fn differs(before: &v1::ConsistencyReport, now: &v1::ConsistencyReport) -> bool {
    let summary = |report: &v1::ConsistencyReport| {
        let checks = report.checks.iter();
        let checks = checks.map(|check| (check.kind, check.status, check.message.clone()));
        (report.result, checks.collect::<Vec<_>>())
    };
    summary(before) != summary(now)
}

/// How far the time of the newest event is ahead of the clock of the node that ran the check, in microseconds.
pub fn time_ahead_us(report: &v1::ConsistencyReport) -> u64 {
    let log = report.checks.iter().find_map(|check| match &check.data {
        Some(Data::Log(log)) => Some(log),
        _ => None,
    });
    log.map_or_default(|log| log.time_ahead_us)
}

/// The result of one check.
#[derive(Debug, Default)]
struct Verdict {
    status: ConsistencyResult,
    message: String,
    data: Option<Data>,
    fails_calls: bool,
}

/// The problems that a check found. Only those with the worst result appear in the message.
#[derive(Debug, Default)]
struct Findings {
    problems: Vec<(ConsistencyResult, String)>,
    fails_calls: bool,
}

impl Findings {
    fn degraded(&mut self, message: String) {
        self.problems.push((ConsistencyResult::Degraded, message));
    }

    /// A problem because of which calls of clients fail.
    fn failing(&mut self, message: String) {
        self.fails_calls = true;
        self.degraded(message);
    }

    fn split_brain(&mut self, message: String) {
        self.problems.push((ConsistencyResult::SplitBrain, message));
    }

    /// The worst result and all messages that have it; `healthy` if there is no problem.
    fn verdict(self, healthy: String, data: Data) -> Verdict {
        let Self { problems, fails_calls } = self;
        let data = Some(data);
        let Some(status) = problems.iter().map(|(status, _)| *status).max() else {
            let status = ConsistencyResult::Healthy;
            return Verdict { status, message: healthy, data, fails_calls };
        };
        let worst = problems.into_iter().filter(|(found, _)| *found == status);
        let messages: Vec<_> = worst.map(|(_, message)| message).collect();
        Verdict { status, message: messages.join("; "), data, fails_calls }
    }
}

fn membership_consensus(views: &Views<'_>, observer: &Observer) -> Verdict {
    let mut findings = Findings::default();
    for message in &views.contradictions {
        findings.split_brain(message.clone());
    }
    for failed in &views.failed {
        findings
            .degraded(format!("no valid status from member {}: {}", failed.node_id, failed.error));
    }
    let members_with = |condition: fn(&v1::StatusResponse) -> bool| -> Vec<u64> {
        let found = views.answered.iter().filter(|view| condition(view));
        found.map(|view| view.node_id).collect()
    };
    let (unready, closed) = (
        members_with(|view| !view.ready && view.stall.is_none()),
        members_with(|view| !view.activated),
    );
    for view in &views.answered {
        if let Some(stall) = &view.stall {
            findings.degraded(format!("member {} cannot advance: {}", view.node_id, stall.message));
        }
        if let Some(listed) = former_client_address(view) {
            findings.degraded(format!(
                "member {} has advertise.client {}, must have {listed}: the other members forward requests there",
                view.node_id, view.client_address
            ));
        }
    }
    if !unready.is_empty() {
        findings.degraded(format!("not ready yet: {}", name_members(&unready)));
    }
    if !closed.is_empty() {
        findings.degraded(format!("not open to clients yet: {}", name_members(&closed)));
    }
    if let Some(successor) =
        views.answered.iter().filter(|it| it.replaced).map(|it| &it.successor).max()
    {
        let pointer = if successor.is_empty() {
            String::new()
        } else {
            format!(": use the store {successor}")
        };
        findings.failing(format!("a standby has replaced it, so it is closed{pointer}"));
    }
    let known = views.memberships();
    for (index, one) in known.iter().enumerate() {
        for other in &known[..index] {
            // A member that has just joined has no membership yet.
            let empty = |view: &v1::MembershipView| view.voters.is_empty();
            if one.log_index == other.log_index && !empty(one) && !empty(other) {
                findings.split_brain(format!(
                    "different memberships at log index {}: {} against {}",
                    one.log_index,
                    name_members(&other.seen_by),
                    name_members(&one.seen_by)
                ));
            }
        }
    }
    if let [newest, behind @ ..] = known.as_slice() {
        let behind: Vec<u64> = behind.iter().flat_map(|view| view.seen_by.clone()).collect();
        if !behind.is_empty() {
            findings.degraded(format!(
                "the membership at log index {} has not reached {} yet",
                newest.log_index,
                name_members(&behind)
            ));
        }
        let is_member =
            [&newest.voters, &newest.learners].iter().any(|ids| ids.contains(&observer.node_id));
        if !is_member {
            findings.degraded(format!("node {} is not a member of the store", observer.node_id));
        }
    }
    let data = v1::MembershipConsensus {
        checked: count(views.requested),
        responded: count(views.answered.len()),
        failed: views.failed.clone(),
        views: known,
    };
    let healthy = format!("all {} members answer and have the same membership", views.requested);
    findings.verdict(healthy, Data::Membership(data))
}

fn leader_consensus(views: &Views<'_>, membership: &v1::Membership) -> Verdict {
    let mut findings = Findings::default();
    let reports: Vec<LeaderReport> = views
        .answered
        .iter()
        .map(|view| LeaderReport {
            node_id: view.node_id,
            term: view.term,
            role: view.role,
            leader_id: view.leader_id,
        })
        .collect();
    let leaders_of = |term: u64| {
        let of_term = reports.iter().filter(|report| report.term == term);
        let mut leaders: Vec<u64> = of_term
            .flat_map(|report| {
                let leads = report.role() == Role::Leader;
                [report.leader_id, if leads { report.node_id } else { 0 }]
            })
            .filter(|leader| *leader != 0)
            .collect();
        leaders.sort_unstable();
        leaders.dedup();
        leaders
    };
    let mut terms: Vec<u64> = reports.iter().map(|report| report.term).collect();
    terms.sort_unstable();
    terms.dedup();
    for term in &terms {
        let leaders = leaders_of(*term);
        if leaders.len() > 1 {
            let leaders = join_ids(&leaders);
            findings.split_brain(format!("term {term} has more than one leader: {leaders}"));
        }
    }
    let term = terms.last().copied().unwrap_or_default();
    let leader_id = leaders_of(term).first().copied().unwrap_or_default();
    if leader_id == 0 {
        findings.degraded(format!("no member reports a leader of term {term}"));
    } else {
        let mut not_following = Vec::new();
        for report in &reports {
            if report.leader_id != leader_id || report.term != term {
                not_following.push(report.node_id);
            }
        }
        if !not_following.is_empty() {
            let members = name_members(&not_following);
            findings.degraded(format!("not following leader {leader_id} yet: {members}"));
        }
        if !reports.iter().any(|report| report.node_id == leader_id) {
            findings.degraded(format!("the leader, member {leader_id}, does not answer this node"));
        }
        let cut_off = views.answered.iter().filter(|view| view.cannot_forward && view.term == term);
        let cut_off: Vec<u64> = cut_off.map(|view| view.node_id).collect();
        if let Some(leader) = membership.members.iter().find(|member| member.node_id == leader_id)
            && !cut_off.is_empty()
        {
            findings.failing(format!(
                "{} cannot connect to {}, the client address of leader {leader_id}, to forward appends",
                name_members(&cut_off),
                leader.client_address
            ));
        }
    }
    let healthy = format!("all {} follow leader {leader_id}", name_compared(views));
    findings.verdict(healthy, Data::Leader(v1::LeaderConsensus { term, leader_id, reports }))
}

fn log_consistency(views: &Views<'_>, at_us: u64) -> Verdict {
    let mut findings = Findings::default();
    let range = |number: fn(&v1::StatusResponse) -> u64| {
        let numbers = views.answered.iter().map(|view| number(view));
        (numbers.clone().min().unwrap_or_default(), numbers.max().unwrap_or_default())
    };
    let (term_min, term_max) = range(|view| view.term);
    let (committed_index_min, committed_index_max) = range(|view| view.committed_index);
    let progress = views.progress();
    let reports = views.answered.iter().map(|view| {
        let member = progress.iter().find(|member| member.node_id == view.node_id);
        LogReport {
            node_id: view.node_id,
            term: view.term,
            last_log_index: view.last_log_index,
            committed_index: view.committed_index,
            applied_index: view.applied_index,
            lag_entries: committed_index_max.saturating_sub(view.applied_index),
            lag_bytes: member.and_then(|member| member.lag_bytes),
            seal: view.seal,
            sealed_position: view.sealed_position,
        }
    });
    let reports = reports.collect();

    let (seal_compared, divergences) = digests::compare(&views.answered);
    for found in &divergences {
        findings.split_brain(digests::describe(found));
    }
    for Regressed { node_id, acknowledged, last } in &views.regressed {
        findings.split_brain(format!(
            "member {node_id} acknowledged log index {acknowledged}, but its log ends at index {last}: it runs on a \
             stale volume"
        ));
    }
    for node_id in &views.with_other_history {
        findings.degraded(format!(
            "member {node_id} has another history than the store: save its events with `reckon aside export`"
        ));
    }
    for view in views.answered.iter().filter(|view| views::abstains(view)) {
        findings
            .degraded(format!("member {} may lack entries that it has acknowledged", view.node_id));
    }
    for member in progress.iter().filter(|member| member.voter) {
        // The message names the limit: the exact lag changes from check to check.
        if member.lag_bytes.is_some_and(|lag| lag > limits::CONSISTENCY_LAG_BYTES_MAX) {
            let most = limits::CONSISTENCY_LAG_BYTES_MAX >> 20;
            let node_id = member.node_id;
            findings.degraded(format!(
                "member {node_id} is more than {most} MiB of the log behind the leader"
            ));
        }
    }
    find_damage(views, &mut findings);
    for message in capacity::describe_full_members(&views.answered) {
        findings.degraded(message);
    }
    findings.fails_calls |= capacity::refuses_appends(&views.answered);
    let newest_us = clock::newest_event_us(&views.answered);
    if let Some(message) = clock::describe_clock_ahead(newest_us, at_us) {
        findings.degraded(message);
    }
    let data = v1::LogConsistency {
        term_min,
        term_max,
        committed_index_min,
        committed_index_max,
        reports,
        seal_compared,
        divergences,
        regressed: views.regressed.iter().map(|one| one.node_id).collect(),
        time_ahead_us: newest_us.saturating_sub(at_us),
    };
    let healthy = format!("no differences between the {} found", name_compared(views));
    findings.verdict(healthy, Data::Log(data))
}

fn find_damage(views: &Views<'_>, findings: &mut Findings) {
    // A member that is not ready may have no events yet.
    let has_intact = views.answered.iter().any(|view| view.ready && view.fenced_files.is_empty());
    for view in views.answered.iter().filter(|view| !view.fenced_files.is_empty()) {
        let node_id = view.node_id;
        let files = view.fenced_files.len();
        if view.membership.as_ref().is_some_and(|it| it.members.len() == 1) {
            findings.failing(format!(
                "the only member has damaged files: {files}; put intact copies back and restart it, or restore a backup"
            ));
        } else if has_intact {
            findings.degraded(format!("member {node_id} is replacing damaged files: {files}"));
        } else {
            findings.failing(format!(
                "member {node_id} has damaged files: {files}, and no ready member is intact"
            ));
        }
    }
}

fn name_compared(views: &Views<'_>) -> &'static str {
    if views.failed.is_empty() { "members" } else { "answering members" }
}

fn quorum(views: &Views<'_>, membership: &v1::Membership) -> Verdict {
    let voters: Vec<u64> =
        membership.members.iter().filter(|member| member.voter).map(|it| it.node_id).collect();
    let available = voters.iter().filter(|voter| views.is_available(**voter)).count();
    let total = voters.len();
    // A majority of all voters is enough: membership changes leave no joint configuration behind, which would need two
    // majorities.
    let required = total / 2 + 1;
    let can_lose = available.saturating_sub(required);
    let status = match available {
        _ if total == 0 => ConsistencyResult::Degraded,
        available if available < required && !views.is_led_one_way(&voters, required) => {
            ConsistencyResult::NoQuorum
        }
        available if available < total => ConsistencyResult::Degraded,
        _ => ConsistencyResult::Healthy,
    };
    let answering = views.answered.iter().filter(|view| voters.contains(&view.node_id)).count();
    let state = if answering == available { "answer" } else { "are available" };
    let message = match status {
        _ if total == 0 => "this node has no membership with voters yet".to_owned(),
        ConsistencyResult::NoQuorum => format!(
            "{available} of {total} voters {state}, {required} are needed: appends and linearizable reads wait"
        ),
        _ => format!(
            "{available} of {total} voters {state}; the quorum survives the loss of {can_lose} of them"
        ),
    };
    let signed = |number: usize| i32::try_from(number).unwrap_or(i32::MAX);
    let data = v1::QuorumMargin {
        total: count(total),
        available: count(available),
        required: count(required),
        margin: signed(available) - signed(required),
        can_lose: count(can_lose),
    };
    Verdict { status, message, data: Some(Data::Quorum(data)), fails_calls: false }
}

/// The client address that the store has for one of several voters, if that voter advertises another port.
/// Another host may be an alias, and the probes find one that is not.
fn former_client_address(view: &v1::StatusResponse) -> Option<&str> {
    let voters = view.membership.as_ref()?.members.iter().filter(|it| it.voter);
    let listed = voters.clone().find(|it| it.node_id == view.node_id)?.client_address.as_str();
    let has_moved =
        !listed.is_empty() && listed.rsplit(':').next() != view.client_address.rsplit(':').next();
    (has_moved && view.pod_uid.is_empty() && voters.count() > 1).then_some(listed)
}

fn count(number: usize) -> u32 {
    u32::try_from(number).unwrap_or(u32::MAX)
}

#[cfg(test)]
mod tests;
