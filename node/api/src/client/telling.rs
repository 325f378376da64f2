//! Chooses the error to report after several failed attempts. The last one often says the least: it went to a member
//! that is down, or had only the rest of the deadline.

use super::error::Error;
use crate::Reason;

/// How much an error says about the cause of a failure, the least first.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Rank {
    Unreachable,
    Timeout,
    /// The node can be reached, but not with these certificates.
    Handshake,
    /// The state of one node, which passes by itself.
    NodeState,
    /// The state of the store, which may pass by itself.
    StoreState,
    Fenced,
    /// A cause that remains until a person acts.
    Lasting,
}

/// The most telling error of a call so far.
#[derive(Debug, Default)]
pub(super) struct Telling {
    /// The error and its endpoint.
    kept: Option<(String, Error)>,
}

impl Telling {
    /// Records the error of an attempt, and returns the one to report. `is_cut_short`: the attempt had only the rest of
    /// the deadline, so its timeout says nothing about the node.
    pub(super) fn record(&mut self, endpoint: &str, error: &Error, is_cut_short: bool) -> &Error {
        let new = rank(error);
        self.kept.take_if(|(earlier_endpoint, earlier)| {
            let earlier = rank(earlier);
            let is_outdated = earlier_endpoint == endpoint && earlier < Rank::Fenced;
            !(is_cut_short && new == Rank::Timeout) && (new >= earlier || is_outdated)
        });
        &self.kept.get_or_insert_with(|| (endpoint.to_owned(), error.clone())).1
    }
}

impl Error {
    /// Of the errors of several endpoints, returns the one that says the most about the cause.
    pub fn most_telling(errors: impl IntoIterator<Item = Self>) -> Option<Self> {
        errors.into_iter().min_by_key(|error| std::cmp::Reverse(rank(error)))
    }
}

fn rank(error: &Error) -> Rank {
    match error {
        Error::GaveUp { last, .. } => rank(last),
        Error::Unreachable { message, .. } if message.contains("TLS") => Rank::Handshake,
        Error::Unreachable { .. } => Rank::Unreachable,
        Error::TimedOut { .. } => Rank::Timeout,
        _ => match error.reason() {
            Some(Reason::DeadlineExceeded) => Rank::Timeout,
            Some(Reason::ArchiveFailed) if error.value("cause") == Some("timeout") => Rank::Timeout,
            Some(
                Reason::NotInitialised
                | Reason::NotReady
                | Reason::NotLeader
                | Reason::OutcomeUnknown
                | Reason::TooManyRequests
                | Reason::Expired,
            ) => Rank::NodeState,
            Some(Reason::NoQuorum | Reason::NotActivated) => Rank::StoreState,
            Some(Reason::Fenced) => Rank::Fenced,
            _ => Rank::Lasting,
        },
    }
}

#[cfg(test)]
mod tests {
    use std::time::Duration;

    use super::*;

    /// Each attempt is `endpoint:error`. `late` is a timeout at the end of the deadline.
    #[track_caller]
    fn check(attempts: &str, expect: &str) {
        let error = |name: &str| {
            let reason = Reason::ALL.iter().find(|reason| reason.as_str() == name);
            match (reason, name) {
                (Some(reason), _) => Error::of_status("", &reason.plain("")),
                (None, "timeout" | "late") => {
                    Error::TimedOut { endpoint: String::new(), timeout: Duration::ZERO }
                }
                _ => Error::Unreachable { endpoint: String::new(), message: name.to_owned() },
            }
        };
        let (mut telling, mut reported) = (Telling::default(), String::new());
        for (endpoint, name) in attempts.split(' ').filter_map(|it| it.split_once(':')) {
            let kept = telling.record(endpoint, &error(name), name == "late");
            reported = format!("{:?} {kept}", kept.reason());
        }
        let expect = error(expect);
        assert_eq!(reported, format!("{:?} {expect}", expect.reason()), "{attempts}");
    }

    #[test]
    fn refusal_is_preferred_to_missing_answers() {
        check("a:ERASURE_INCOMPLETE b:down", "ERASURE_INCOMPLETE");
        check("a:ERASURE_INCOMPLETE a:timeout b:FENCED", "ERASURE_INCOMPLETE");
        check("a:FENCED a:timeout b:NO_QUORUM", "FENCED");
        check("a:NO_QUORUM b:down c:NOT_READY", "NO_QUORUM");
        check("a:TLS b:down c:timeout", "TLS");
        check("b:down a:timeout b:down", "timeout");
    }

    #[test]
    fn timeout_at_the_deadline_hides_nothing() {
        check("a:NO_QUORUM a:late", "NO_QUORUM");
        check("a:down a:late", "down");
        check("a:late", "timeout");
    }

    #[test]
    fn passed_state_of_a_node_is_forgotten() {
        check("a:NOT_INITIALISED a:DEADLINE_EXCEEDED", "DEADLINE_EXCEEDED");
        check("a:NOT_READY a:down", "down");
    }
}
