//! `reckon check` and `reckon watch-status`: whether the members agree, as the node that answers sees it.

use clap::ValueEnum;
use futures::StreamExt as _;
use reckon_api::{Client, Reason, v1};

use crate::failure::Failure;
use crate::format::{FAINT, STRONG};
use crate::output::report::{PrintedReport, check_kind, result};
use crate::output::{self, Output, print_wait};

/// Check now whether all members agree.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon check
  reckon check --only quorum --only leader
  reckon check --output json | jq '.checks[] | select(.status != \"healthy\").message'")]
pub struct Check {
    /// Run only this check. Can be repeated.
    #[arg(long, value_enum, value_name = "CHECK")]
    only: Vec<CheckName>,
}

/// The name of a check.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
pub enum CheckName {
    /// Whether all members answer and have the same membership.
    Membership,
    /// Whether all members follow the same leader.
    Leader,
    /// Whether all members have the same history.
    Log,
    /// How many voters answer, and how many more may fail.
    Quorum,
}

impl From<CheckName> for v1::CheckKind {
    fn from(name: CheckName) -> Self {
        match name {
            CheckName::Membership => Self::MembershipConsensus,
            CheckName::Leader => Self::LeaderConsensus,
            CheckName::Log => Self::LogConsistency,
            CheckName::Quorum => Self::Quorum,
        }
    }
}

impl Check {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let checks = self.only.into_iter().map(|name| v1::CheckKind::from(name).into()).collect();
        let request = v1::CheckNowRequest { checks };
        let mut report = client.check_now(request.clone()).await?.report.unwrap_or_default();
        if report.result() != v1::ConsistencyResult::Healthy
            && client.leave_stalled(&client.statuses().await)
        {
            let other = client.check_now(request).await?.report.unwrap_or_default();
            // Only the stalled member may be able to see a second history.
            if report.result() != v1::ConsistencyResult::SplitBrain {
                report = other;
            }
        }
        print_report(&report, output)?;
        output.flush()?;
        fail_unless_serving(&report)
    }
}

fn fail_unless_serving(report: &v1::ConsistencyReport) -> Result<(), Failure> {
    match report.result() {
        v1::ConsistencyResult::NoQuorum => {
            Err(Failure::refused(Reason::NoQuorum, "the store has no quorum".to_owned()))
        }
        v1::ConsistencyResult::SplitBrain => Err(Failure::Finding {
            message: "the members have different histories (split brain)".to_owned(),
            hint: "stop the clients, and keep all volumes until you know which history counts",
        }),
        _ => report.checks.iter().find(|check| check.fails_calls).map_or(Ok(()), |check| {
            Err(Failure::Finding {
                message: format!(
                    "calls of clients fail: {}",
                    output::escape_control(&check.message)
                ),
                hint: "`reckon status` shows the state of each member",
            })
        }),
    }
}

/// Show whether all members agree, and again after each change, until interrupted.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon watch-status
  reckon watch-status --limit 1 --output json | jq .result")]
pub struct WatchStatus {
    /// End after this many reports.
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    limit: Option<u64>,
}

impl WatchStatus {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let mut left = self.limit.unwrap_or(u64::MAX);
        let mut watching = client.watch_status();
        while let Some(report) = watching.next().await {
            match report {
                Ok(report) => {
                    print_report(&report, output)?;
                    left -= 1;
                    if left == 0 {
                        return Ok(());
                    }
                }
                Err(error) if error.retryable() => {
                    print_wait(&error);
                }
                Err(error) => return Err(error.into()),
            }
            output.flush()?;
        }
        Ok(())
    }
}

fn print_report(report: &v1::ConsistencyReport, output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        return output.json(&PrintedReport::from(report));
    }
    let time = output.paint(&output::time(report.at_us), FAINT);
    let verdict = output.paint(result(report.result()), STRONG);
    output.line(&format!("{time}  {verdict}, as node {} sees it", report.node_id))?;
    for check in &report.checks {
        let (kind, status) = (check_kind(check.kind()), result(check.status()));
        output.line(&format!(
            "  {kind:<10}  {status:<11}  {}",
            output::escape_control(&check.message)
        ))?;
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use v1::check::Data;

    use super::*;
    use crate::format::Format;

    fn report() -> v1::ConsistencyReport {
        let quorum =
            v1::QuorumMargin { total: 3, available: 1, required: 2, margin: -1, can_lose: 0 };
        v1::ConsistencyReport {
            result: v1::ConsistencyResult::NoQuorum.into(),
            node_id: 1,
            at_us: 1_700_000_000_123_456,
            checks: vec![v1::Check {
                kind: v1::CheckKind::Quorum.into(),
                status: v1::ConsistencyResult::NoQuorum.into(),
                message: "1 of 3 voters answer, and 2 must".to_owned(),
                data: Some(Data::Quorum(quorum)),
                ..v1::Check::default()
            }],
            ..v1::ConsistencyReport::default()
        }
    }

    #[test]
    fn text_report_shows_result_and_checks() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print_report(&report(), &mut output).unwrap();
        assert_eq!(
            written.text(),
            "2023-11-14T22:13:20.123Z  no_quorum, as node 1 sees it\n  \
             quorum      no_quorum    1 of 3 voters answer, and 2 must\n"
        );
    }

    #[test]
    fn exit_code_tells_whether_the_store_serves() {
        for (result, fails_calls, expected) in [
            (v1::ConsistencyResult::Healthy, false, None),
            (v1::ConsistencyResult::Degraded, false, None),
            (v1::ConsistencyResult::Degraded, true, Some(1)),
            (v1::ConsistencyResult::NoQuorum, false, Some(3)),
            (v1::ConsistencyResult::SplitBrain, false, Some(1)),
        ] {
            let mut report = report();
            report.set_result(result);
            report.checks[0].fails_calls = fails_calls;
            let failure = fail_unless_serving(&report).err();
            assert_eq!(failure.map(|it| it.exit_code()), expected, "{result:?}");
        }
    }

    #[test]
    fn json_report_has_check_data() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print_report(&report(), &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["result"], "no_quorum");
        assert_eq!(object["checks"][0]["check"], "quorum");
        assert_eq!(object["checks"][0]["data"]["margin"], -1);
    }
}
