//! Decisions of an administrator about one member: fence it, recover with it, or set its data aside.
//!
//! Each command first shows the state of the member and a nonce that is a digest of this state. The decision is carried
//! out only with this nonce, so it cannot apply to a state that was not shown.
//!
//! A *fenced* member must not take part in Raft. An *epoch* is a generation of the store's history; a recovery after a
//! lost quorum and a restore start a new one.

use reckon_api::{Client, v1};
use ring::digest;
use serde::Serialize;

use crate::failure::Failure;
use crate::output::{self, Output};

/// The approval of a decision.
#[derive(Debug, clap::Args)]
pub struct Approval {
    /// Carry out the decision. The nonce is the one that this command shows without --approve. It changes when the
    /// member's state changes.
    #[arg(long, value_name = "NONCE")]
    approve: Option<String>,
}

/// A decision about a member.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Decision {
    Fence,
    Recover,
    SetAside,
}

/// The member that a decision applies to, and its current state.
#[derive(Debug)]
pub struct Subject<'a> {
    pub endpoint: &'a str,
    pub status: v1::StatusResponse,
    /// The nonce that approves the decision.
    pub nonce: String,
}

#[derive(Debug, Serialize)]
struct PrintedSubject<'a> {
    endpoint: &'a str,
    node_id: u64,
    cluster_id: &'a str,
    epoch: u64,
    volume_id: &'a str,
    leader_id: u64,
    last_log_term: u64,
    last_log_index: u64,
    next_position: u64,
    last_us: u64,
    fence: Option<PrintedFence<'a>>,
    /// The nonce that approves the decision.
    nonce: &'a str,
}

#[derive(Debug, Serialize)]
struct PrintedFence<'a> {
    nonce: &'a str,
    reason: &'a str,
    at_us: u64,
}

impl Decision {
    fn command(self) -> &'static str {
        match self {
            Self::Fence => "fence",
            Self::Recover => "recover",
            Self::SetAside => "aside set",
        }
    }

    fn consequence(self) -> &'static str {
        match self {
            Self::Fence => {
                "If approved, this member is fenced until `reckon recover` or `reckon aside set`"
            }
            Self::Recover => {
                "If approved, the store continues with this member alone, and events that only other members have are lost"
            }
            Self::SetAside => {
                "If approved, the store continues without the data of this member, which is kept on its volume"
            }
        }
    }

    /// Requests the status of the only endpoint. Returns the member if the approval matches; without an approval,
    /// prints the member and returns `None`.
    pub async fn check_approval<'a>(
        self,
        client: &'a Client,
        approval: &Approval,
        output: &mut Output,
    ) -> Result<Option<Subject<'a>>, Failure> {
        let [endpoint] = &client.options().endpoints[..] else {
            let count = client.options().endpoints.len();
            return Err(Failure::Usage {
                message: format!("--endpoint has {count} addresses, must have 1"),
                hint: Some(
                    "set --endpoint to the address of the member; in Kubernetes use `kubectl reckon plan`",
                ),
            });
        };
        let status = client.ask_first_when_up(|endpoint| client.status(endpoint)).await?;
        if status.node_id == 0 {
            return Err(Failure::Finding {
                message: format!("the node at {endpoint} is not a member of a store"),
                hint: "wait until it has joined, or use another endpoint",
            });
        }
        if self != Self::Fence && status.fence.is_none() {
            let epoch = status.epoch;
            return Err(Failure::Finding {
                message: match status.recovery {
                    Some(_) => format!(
                        "the store already continues with the member at {endpoint}, since epoch {epoch}"
                    ),
                    None => {
                        format!("the member at {endpoint} is not fenced, so its data may change")
                    }
                },
                hint: "run `reckon fence` first, and then restart the member's process",
            });
        }
        let nonce = self.approval_nonce(&status);
        let subject = Subject { endpoint, status, nonce };
        match &approval.approve {
            None => {
                self.print_subject(&subject, output)?;
                Ok(None)
            }
            Some(given) if *given == subject.nonce => Ok(Some(subject)),
            Some(given) => Err(Failure::Finding {
                message: format!(
                    "the nonce `{given}` does not match the current state of the member at {endpoint}"
                ),
                hint: "run the command without --approve to see the current state and its nonce",
            }),
        }
    }

    /// A digest of the decision and of the member's identity and state, so that an approval is valid for nothing else.
    /// The leader is not included: a new leader appends a log entry, which changes the digest.
    fn approval_nonce(self, status: &v1::StatusResponse) -> String {
        let fence = status.fence.as_ref().map(|fence| fence.nonce.as_str());
        let numbers = [
            status.node_id,
            status.epoch,
            status.last_log_term,
            status.last_log_index,
            status.next_position,
        ]
        .map(|number| number.to_string());
        let texts = [self.command(), &status.cluster_id, &status.volume_id, fence.unwrap_or("")];
        let mut context = digest::Context::new(&digest::SHA256);
        for fact in texts.into_iter().chain(numbers.iter().map(String::as_str)) {
            // The facts contain no line breaks, so a line break separates them unambiguously.
            context.update(fact.as_bytes());
            context.update(b"\n");
        }
        let digest = context.finish();
        let shown = digest.as_ref().first_chunk().expect("a SHA-256 digest has 32 bytes");
        format!("{:016x}", u64::from_be_bytes(*shown))
    }

    fn print_subject(self, subject: &Subject, output: &mut Output) -> Result<(), Failure> {
        let Subject { endpoint, status, nonce } = subject;
        if output.is_json() {
            return output.json(&PrintedSubject {
                endpoint,
                node_id: status.node_id,
                cluster_id: &status.cluster_id,
                epoch: status.epoch,
                volume_id: &status.volume_id,
                leader_id: status.leader_id,
                last_log_term: status.last_log_term,
                last_log_index: status.last_log_index,
                next_position: status.next_position,
                last_us: status.last_us,
                fence: status.fence.as_ref().map(|fence| PrintedFence {
                    nonce: &fence.nonce,
                    reason: &fence.reason,
                    at_us: fence.at_us,
                }),
                nonce,
            });
        }
        output.line(&format!("member {} at {endpoint}", status.node_id))?;
        let leader = match status.leader_id {
            0 => "none, as this member sees it".to_owned(),
            leader => format!("member {leader}, as this member sees it"),
        };
        let last = match status.last_us {
            0 => "none".to_owned(),
            at_us => output::time(at_us),
        };
        let fence = status.fence.as_ref();
        for (name, value) in [
            ("store", format!("{}, epoch {}", status.cluster_id, status.epoch)),
            ("volume", status.volume_id.clone()),
            ("leader", leader),
            ("last log", format!("term {}, index {}", status.last_log_term, status.last_log_index)),
            ("next position", status.next_position.to_string()),
            ("last event", last),
            ("fenced", fence.map_or_else(|| "no".to_owned(), |fence| fence.reason.clone())),
        ] {
            output.line(&format!("  {name:<14} {}", output::escape_control(&value)))?;
        }
        if let Some(stall) = &status.stall {
            output
                .line(&format!("It cannot advance: {}", output::escape_control(&stall.message)))?;
        }
        if self == Self::SetAside {
            output.line(
                "`reckon aside export` saves the events that only this member has. Run it first.",
            )?;
        }
        output.line(&format!("{}:", self.consequence()))?;
        output.line(&format!("  reckon {} -e {endpoint} --approve {nonce}", self.command()))
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn status() -> v1::StatusResponse {
        v1::StatusResponse {
            node_id: 2,
            cluster_id: "orders".to_owned(),
            epoch: 1,
            volume_id: "v".to_owned(),
            last_log_term: 3,
            last_log_index: 42,
            next_position: 20,
            last_us: 1_700_000_000_123_456,
            ..v1::StatusResponse::default()
        }
    }

    #[test]
    fn nonce_changes_with_decision_and_member_state() {
        let nonce = |decision: Decision, change: fn(&mut v1::StatusResponse)| {
            let mut status = status();
            change(&mut status);
            decision.approval_nonce(&status)
        };
        let seen = nonce(Decision::Fence, |_| {});
        assert_eq!(
            seen,
            nonce(Decision::Fence, |status| status.term = 9),
            "the term is not part of the member's data"
        );
        assert_eq!(seen.len(), 16, "the nonce is short enough to type");
        for other in [
            nonce(Decision::Recover, |_| {}),
            nonce(Decision::SetAside, |_| {}),
            nonce(Decision::Fence, |status| status.last_log_index += 1),
            nonce(Decision::Fence, |status| status.next_position += 1),
            nonce(Decision::Fence, |status| status.volume_id.push('w')),
            nonce(Decision::Fence, |status| {
                status.fence = Some(v1::FenceStatus {
                    nonce: "epoch-2".to_owned(),
                    ..v1::FenceStatus::default()
                });
            }),
        ] {
            assert_ne!(seen, other);
        }
    }

    #[test]
    fn text_shows_member_state_and_approval_command() {
        let (mut output, written) = Output::to_memory(Format::Text);
        let subject = Subject { endpoint: "a:7430", status: status(), nonce: "5f1c".to_owned() };
        Decision::Recover.print_subject(&subject, &mut output).unwrap();
        let text = written.text();
        for shown in [
            "term 3, index 42",
            "20",
            "2023-11-14T22:13:20",
            "events that only other members have are lost",
        ] {
            assert!(text.contains(shown), "{text}");
        }
        assert!(text.ends_with("  reckon recover -e a:7430 --approve 5f1c\n"), "{text}");
    }

    #[test]
    fn json_has_the_nonce() {
        let (mut output, written) = Output::to_memory(Format::Json);
        let subject = Subject { endpoint: "a:7430", status: status(), nonce: "5f1c".to_owned() };
        Decision::Fence.print_subject(&subject, &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!((&object["nonce"], &object["last_log_index"]), (&"5f1c".into(), &42.into()));
        assert_eq!(object["fence"], serde_json::Value::Null);
    }
}
