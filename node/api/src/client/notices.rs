//! Watches the health of the members, so that the client avoids a failed member before a call to it fails.
//!
//! Each client has one such watch. Its first call opens it, on the same node and connection. The watch stays there when
//! later calls go to the leader, so it can report that the leader failed.
//!
//! A watch costs the node one task and a few buffers. A node accepts about a thousand (`HEALTH_CLIENTS_MAX` in its
//! limits), separately from the watches of people and operators. With ten thousand clients, most are refused and try
//! again minutes later. They only miss the early report: their own failed calls open the same breakers. A request after
//! each failure, in place of a watch, would return the information too late, and would cause ten thousand requests
//! during a failover.
//!
//! The reports are only hints. The client ignores them if the node cannot reach a majority of the voters, because then
//! probably the node itself is disconnected. They are valid only while the watch is open.

use std::collections::{BTreeMap, HashSet};
use std::sync::{Arc, OnceLock};
use std::time::Duration;

use tokio::task::AbortHandle;
use tokio::time::Instant;
use tonic::{Code, Request};

use super::backoff::Backoff;
use super::call::{breaks_connection, within};
use super::endpoints::Endpoints;
use super::error::Error;
use super::fallback::{self, Candidates};
use super::options::Options;
use crate::v1::watch_health_response::Message;
use crate::v1::{self, HealthState};

/// The maximum backoff before a broken watch is reopened. It can be long because calls also work without a watch.
const PAUSE_MAX: Duration = Duration::from_mins(1);

/// The backoff after a node has refused the watch because of its limit, or does not support the call. With ten thousand
/// clients this causes a few dozen requests per second.
const REFUSED_PAUSE: Duration = Duration::from_mins(5);

/// The task that keeps the watch open. It ends when the client is dropped.
#[derive(Debug, Default)]
pub(super) struct Notices {
    task: OnceLock<AbortHandle>,
}

impl Notices {
    /// Starts the task, unless it is running already or disabled in the options.
    pub(super) fn start_watch(&self, options: &Options, endpoints: &Arc<Endpoints>) {
        if options.follow_health {
            self.task.get_or_init(|| {
                let endpoints = Arc::clone(endpoints);
                let options = options.clone();
                let listening = async move {
                    let searching = fallback::keep_searching(&endpoints, &options);
                    futures::future::join(watch_repeatedly(&endpoints, &options), searching).await;
                };
                tokio::spawn(listening).abort_handle()
            });
        }
    }
}

impl Drop for Notices {
    fn drop(&mut self) {
        if let Some(task) = self.task.get() {
            task.abort();
        }
    }
}

async fn watch_repeatedly(endpoints: &Endpoints, options: &Options) {
    let new_backoff = || Backoff::new(options.backoff_max, PAUSE_MAX);
    let mut backoff = new_backoff();
    loop {
        let began = Instant::now();
        let error = watch(endpoints, options.attempt_timeout).await;
        endpoints.clear_reported_failures();
        tracing::debug!(%error, "the watch of the members' health has ended");
        if began.elapsed() > PAUSE_MAX {
            backoff = new_backoff();
        }
        let busy = matches!(&error, Error::Refused { code: Code::ResourceExhausted, .. });
        let may_succeed = endpoints.discard_expired_token(&error) || error.retryable();
        let pause = if busy || !may_succeed {
            Backoff::new(REFUSED_PAUSE, REFUSED_PAUSE).next_delay()
        } else {
            backoff.next_delay()
        };
        tokio::time::sleep(pause).await;
    }
}

/// Watches the members' health on the current endpoint until the call ends.
async fn watch(endpoints: &Endpoints, timeout: Duration) -> Error {
    let target = endpoints.current();
    let mut node = super::health(target.channel.clone());
    let opening = node.watch_health(Request::new(v1::WatchHealthRequest { client: true }));
    let mut messages = match within(&target.address, timeout, opening).await {
        Ok(answer) => answer.into_inner(),
        Err(error) => {
            if breaks_connection(&error) {
                endpoints.choose_next(&target, &error);
            }
            return error;
        }
    };
    let mut members = Members::default();
    loop {
        match messages.message().await {
            Ok(Some(v1::WatchHealthResponse { message })) => {
                if let Some(message) = message {
                    members.update(message);
                }
                endpoints.set_reported_failures(members.failed_addresses());
                endpoints.set_members(members.to_candidates());
            }
            Ok(None) => return Error::ended(&target.address),
            Err(status) => {
                let error = Error::of_status(&target.address, &status);
                // A node that stops sends a reason. A connection without a reason may have been closed by a proxy
                // because it was idle, so the node may still be available.
                if error.reason().is_some() && breaks_connection(&error) {
                    endpoints.choose_next(&target, &error);
                }
                return error;
            }
        }
    }
}

/// The other members, as the watched node observes them.
#[derive(Debug, Default)]
pub(super) struct Members {
    cluster_id: String,
    known: BTreeMap<u64, v1::MemberHealth>,
}

impl Members {
    pub(super) fn update(&mut self, message: Message) {
        match message {
            Message::Current(view) => {
                self.cluster_id = view.cluster_id;
                let members = view.members.into_iter();
                self.known = members.map(|member| (member.node_id, member)).collect();
            }
            Message::Notice(notice) => {
                // A member that joined after the watch began is treated as a learner.
                let member = self.known.entry(notice.node_id).or_default();
                member.state = notice.to;
                member.client_address = notice.client_address;
            }
            // Not sent to client libraries.
            Message::Memory(_) => {}
        }
    }

    /// Whether the watched node reaches a majority of the voters. It is not in the list itself.
    pub(super) fn has_majority(&self) -> bool {
        let voters = self.known.values().filter(|member| member.voter);
        let lost = voters.clone().filter(|member| member.state() == HealthState::Failed).count();
        lost * 2 <= voters.count()
    }

    fn to_candidates(&self) -> Candidates {
        let addresses = self.known.values().map(|it| it.client_address.clone()).collect();
        Candidates { cluster_id: self.cluster_id.clone(), addresses }
    }

    /// Returns the client addresses of the failed members. Empty if the watched node cannot reach a majority of the
    /// voters.
    fn failed_addresses(&self) -> HashSet<String> {
        let failed = |member: &&v1::MemberHealth| member.state() == HealthState::Failed;
        if !self.has_majority() {
            return HashSet::new();
        }
        let addresses = self.known.values().filter(failed).map(|it| it.client_address.clone());
        addresses.filter(|address| !address.is_empty()).collect()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// `others` has one letter for the state of each other member: `h` healthy, `s` suspect, `f` failed, in capitals
    /// for learners. Each notice is a member's number and its new state. `expect` is the list of failed members after
    /// all notices.
    #[track_caller]
    fn check(others: &str, notices: &str, expect: &[&str]) {
        let state = |letter: char| match letter.to_ascii_lowercase() {
            'h' => HealthState::Healthy,
            's' => HealthState::Suspect,
            _ => HealthState::Failed,
        };
        let address = |node_id: u64| format!("n{node_id}:7430");
        let others = (2..).zip(others.chars()).map(|(node_id, letter)| v1::MemberHealth {
            node_id,
            voter: letter.is_ascii_lowercase(),
            state: state(letter).into(),
            client_address: address(node_id),
            ..v1::MemberHealth::default()
        });
        let view = v1::HealthResponse { members: others.collect(), ..Default::default() };
        let mut members = Members::default();
        members.update(Message::Current(view));
        for notice in notices.split_whitespace() {
            let (node_id, letter) = notice.split_at(1);
            let node_id = node_id.parse().unwrap();
            members.update(Message::Notice(v1::HealthNotice {
                node_id,
                to: state(letter.chars().next().unwrap()).into(),
                client_address: address(node_id),
                ..v1::HealthNotice::default()
            }));
        }
        let expect = expect.iter().map(|name| format!("{name}:7430")).collect();
        assert_eq!(members.failed_addresses(), expect, "{notices} {members:?}");
    }

    #[test]
    fn member_is_avoided_until_it_recovers() {
        check("hh", "", &[]);
        check("fh", "", &["n2"]);
        check("hh", "3s", &[]);
        check("hh", "3s 3f", &["n3"]);
        check("hh", "3f 3h", &[]);
        check("hhhh", "3f 5f", &["n3", "n5"]);
        check("hhF", "", &["n4"]);
        check("hh", "7f", &["n7"]);
    }

    #[test]
    fn report_without_majority_is_ignored() {
        check("ff", "", &[]);
        check("hh", "2f 3f", &[]);
        check("hh", "2f 3f 3h", &["n2"]);
        check("f", "", &[]);
        check("hhhh", "2f 3f 4f", &[]);
        check("hhFF", "", &["n4", "n5"]);
    }
}
