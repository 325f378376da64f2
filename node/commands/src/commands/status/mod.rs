//! `reckon status`.
//!
//! The *feature level* is a replicated number: members use a new command only when the store has reached the level of
//! this command.

mod agreement;
mod scrub;
mod security;

use std::time::Duration;

use clap::ValueEnum;
use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};
use serde::Serialize;
use tokio::time::{Instant, timeout_at};

use self::agreement::{Agreement, print_agreement, read_agreement};
use self::scrub::{PrintedScrub, describe_last_pass, describe_problems};
use self::security::{PrintedSecurity, print_security};
use crate::commands::backup::{PrintedContinuous, PrintedStandby};
use crate::failure::Failure;
use crate::output::member_health::PrintedMemberHealth;
use crate::output::progress::ProgressLine;
use crate::output::report::{self, PrintedReport};
use crate::output::words::{id_or_dash, role};
use crate::output::{self, Output};

/// An endpoint and its answer.
pub type Answer = (String, Result<v1::StatusResponse, Error>);

/// Show the state of each endpoint, and whether the members of the store agree.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon status -e orders-0.orders-peers:7430 -e orders-1.orders-peers:7430
  reckon status --wait healthy --timeout 30s
  reckon status --output json | jq '.endpoints[] | {endpoint, role, ready}'")]
pub struct Status {
    /// Wait for this result before showing the state, at most for --timeout.
    #[arg(long, value_enum, value_name = "RESULT")]
    wait: Option<Wanted>,
}

/// The results that `--wait` accepts.
#[derive(Debug, Clone, Copy, PartialEq, Eq, ValueEnum)]
enum Wanted {
    /// All members answer and all checks succeed.
    Healthy,
}

impl Status {
    /// Fails if no endpoint or only fenced members answer, or if the store does not reach the wanted state in time.
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        if let Some(Wanted::Healthy) = self.wait {
            wait_until_healthy(client).await?;
        }
        let answers = read_statuses(client).await;
        let has_member = nodes(&answers).any(|node| node.node_id != 0 && node.fence.is_none());
        let agreement =
            if has_member { read_agreement(client, &answers).await } else { Agreement::default() };
        print_status(&answers, &agreement, output)?;
        output.flush()?;
        Failure::unless_answered(&answers)?;
        let mut stores: Vec<_> = nodes(&answers).map(|node| node.cluster_id.as_str()).collect();
        stores.retain(|id| !id.is_empty());
        if let Some(other) = stores.iter().find(|id| **id != stores[0]) {
            let first = stores[0];
            let message = format!("the endpoints belong to different stores, {first} and {other}");
            if self.wait.is_some() {
                return Err(Failure::usage(message));
            }
            output.notice(&message)?;
        }
        if !has_member && nodes(&answers).any(|node| node.fence.is_some()) {
            let message = "all members that answer are fenced".to_owned();
            return Err(Failure::refused(Reason::Fenced, message));
        }
        Ok(())
    }
}

/// Waits until an endpoint is a member of a store. After the deadline, returns the states of empty nodes too.
async fn read_statuses(client: &Client) -> Vec<Answer> {
    let until = Instant::now() + client.options().deadline;
    loop {
        let endpoints = &client.options().endpoints;
        let answers = client.ask_when_up(endpoints, |endpoint| client.status(endpoint)).await;
        let is_forming = nodes(&answers).map(|node| node.node_id).max() == Some(0)
            && nodes(&answers).all(|node| node.standby.is_none());
        if !is_forming || Instant::now() + POLL_INTERVAL >= until {
            return answers;
        }
        tokio::time::sleep(POLL_INTERVAL).await;
    }
}

/// The nodes that have answered.
fn nodes(answers: &[Answer]) -> impl Iterator<Item = &v1::StatusResponse> {
    answers.iter().filter_map(|(_, answer)| answer.as_ref().ok())
}

/// Repeats the checks of all members until they succeed, or until the deadline.
async fn wait_until_healthy(client: &Client) -> Result<(), Failure> {
    let waited = client.options().deadline;
    let until = Instant::now() + waited;
    let check = || client.check_now(v1::CheckNowRequest::default());
    let mut progress = ProgressLine::start();
    // The first check has the same deadline, and its error says more than a timeout.
    let mut checked = check().await;
    loop {
        let last = match checked {
            Ok(answer) => {
                let report = answer.report.unwrap_or_default();
                if report.result() == v1::ConsistencyResult::Healthy {
                    return Ok(());
                }
                format!("{}: {}", report::result(report.result()), report::reasons(&report))
            }
            // The store may not be formed yet.
            Err(error) if error.reason() == Some(Reason::NotInitialised) => error.to_string(),
            Err(error) => return Err(error.into()),
        };
        progress.show(|| format!("waiting for a healthy store: {last}"));
        let next = async {
            tokio::time::sleep(POLL_INTERVAL).await;
            client.leave_stalled(&client.statuses().await);
            check().await
        };
        let Ok(next) = timeout_at(until, next).await else {
            return Err(Failure::WaitTimeout { wanted: "healthy", waited, last });
        };
        checked = next;
    }
}

/// The pause between two checks.
const POLL_INTERVAL: Duration = Duration::from_millis(200);

#[derive(Debug, Serialize)]
struct PrintedStatus<'a> {
    endpoint: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(flatten)]
    node: Option<PrintedNode<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedNode<'a> {
    name: &'a str,
    node_id: u64,
    cluster_id: &'a str,
    volume_id: &'a str,
    epoch: u64,
    role: &'static str,
    term: u64,
    leader_id: u64,
    last_log_index: u64,
    committed_index: u64,
    applied_index: u64,
    events: u64,
    streams: u64,
    ready: bool,
    activated: bool,
    version: &'a str,
    client_address: &'a str,
    peer_address: &'a str,
    bytes: std::collections::BTreeMap<&'a str, u64>,
    start_time_us: u64,
    seal: u64,
    sealed_position: u64,
    digest: &'a str,
    fenced_files: &'a [String],
    #[serde(skip_serializing_if = "Option::is_none")]
    scrub: Option<PrintedScrub>,
    feature_level: u32,
    feature_level_max: u32,
    #[serde(skip_serializing_if = "Option::is_none")]
    security: Option<PrintedSecurity<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    fence: Option<PrintedFence<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    stall: Option<&'a str>,
    #[serde(skip_serializing_if = "Option::is_none")]
    continuous_backup: Option<PrintedContinuous<'a>>,
    #[serde(skip_serializing_if = "Option::is_none")]
    standby: Option<PrintedStandby<'a>>,
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    replaced: bool,
    #[serde(skip_serializing_if = "str::is_empty")]
    successor: &'a str,
}

#[derive(Debug, Serialize)]
struct PrintedFence<'a> {
    reason: &'a str,
    at_us: u64,
}

impl<'a> From<&'a v1::StatusResponse> for PrintedNode<'a> {
    fn from(status: &'a v1::StatusResponse) -> Self {
        Self {
            name: &status.pod_name,
            node_id: status.node_id,
            cluster_id: &status.cluster_id,
            volume_id: &status.volume_id,
            epoch: status.epoch,
            role: role(status.role()),
            term: status.term,
            leader_id: status.leader_id,
            last_log_index: status.last_log_index,
            committed_index: status.committed_index,
            applied_index: status.applied_index,
            events: status.events,
            streams: status.streams,
            ready: status.ready,
            activated: status.activated,
            version: &status.version,
            client_address: &status.client_address,
            peer_address: &status.peer_address,
            bytes: status.bytes.iter().map(|(part, bytes)| (part.as_str(), *bytes)).collect(),
            start_time_us: status.start_time_us,
            seal: status.seal,
            sealed_position: status.sealed_position,
            digest: &status.digest,
            fenced_files: &status.fenced_files,
            scrub: status.scrub.map(PrintedScrub::from),
            feature_level: store_level(status),
            feature_level_max: newest_supported_level(status),
            security: status.security.as_ref().map(PrintedSecurity::from),
            stall: status.stall.as_ref().map(|stall| stall.message.as_str()),
            continuous_backup: status.continuous_backup.as_ref().map(PrintedContinuous::from),
            standby: status.standby.as_ref().map(PrintedStandby::from),
            replaced: status.replaced,
            successor: &status.successor,
            fence: status
                .fence
                .as_ref()
                .map(|it| PrintedFence { reason: &it.reason, at_us: it.at_us }),
        }
    }
}

/// The feature level of a node's store, or 0 without a store and for a fenced member, which does not report it.
/// Versions without feature levels report none; they have level 1.
fn store_level(status: &v1::StatusResponse) -> u32 {
    if status.node_id == 0 || status.fence.is_some() { 0 } else { status.feature_level.max(1) }
}

/// The newest feature level that a node supports.
fn newest_supported_level(status: &v1::StatusResponse) -> u32 {
    status.feature_level_max.max(1)
}

fn print_status(
    answers: &[Answer],
    agreement: &Agreement,
    output: &mut Output,
) -> Result<(), Failure> {
    if output.is_json() {
        let endpoints: Vec<_> = answers
            .iter()
            .map(|(endpoint, answer)| PrintedStatus {
                endpoint,
                error: answer.as_ref().err().map(ToString::to_string),
                node: answer.as_ref().ok().map(PrintedNode::from),
            })
            .collect();
        let members = agreement.health.as_ref().map(|health| health.members.iter());
        let health =
            members.map(|members| members.map(PrintedMemberHealth::from).collect::<Vec<_>>());
        return output.json(&serde_json::json!({
            "endpoints": endpoints,
            "consistency": agreement.report.as_ref().map(PrintedReport::from),
            "check_error": agreement.check_error,
            "health": health,
        }));
    }
    let rows = answers.iter().filter_map(|(endpoint, answer)| {
        let status = answer.as_ref().ok()?;
        Some(vec![
            endpoint.clone(),
            id_or_dash(status.node_id),
            match (&status.fence, &status.standby) {
                (Some(_), _) => "fenced",
                (None, Some(_)) => "standby",
                (None, None) => role(status.role()),
            }
            .to_owned(),
            status.term.to_string(),
            id_or_dash(status.leader_id),
            status.committed_index.to_string(),
            status.applied_index.to_string(),
            status.events.to_string(),
            status.streams.to_string(),
            yes_or_no(status.ready),
            status.version.clone(),
            id_or_dash(store_level(status).into()),
            describe_last_pass(status.scrub),
        ])
    });
    let rows: Vec<_> = rows.collect();
    if !rows.is_empty() {
        output.table(
            &[
                "ENDPOINT",
                "NODE",
                "ROLE",
                "TERM",
                "LEADER",
                "COMMITTED",
                "APPLIED",
                "EVENTS",
                "STREAMS",
                "READY",
                "VERSION",
                "LEVEL",
                "SCRUBBED",
            ],
            &["NODE", "TERM", "LEADER", "COMMITTED", "APPLIED", "EVENTS", "STREAMS", "LEVEL"],
            rows,
        )?;
    }
    print_security(answers, output)?;
    for (endpoint, answer) in answers {
        match answer {
            Ok(status) => {
                describe_problems(endpoint, status).try_for_each(|it| output.line(&it))?;
            }
            Err(error) => output.line(&error.to_string())?,
        }
    }
    for node in nodes(answers) {
        if let Some(stall) = &node.stall {
            let why = output::escape_control(&stall.message);
            output.line(&format!("node {} cannot advance: {why}", node.node_id))?;
        }
        if let Some(backup) = &node.continuous_backup {
            output.line(&PrintedContinuous::from(backup).line())?;
        }
        if let Some(standby) = &node.standby {
            output.line(&PrintedStandby::from(standby).line())?;
        }
        if let Some(fence) = &node.fence {
            let (since, why) = (output::time(fence.at_us), output::escape_control(&fence.reason));
            output.line(&format!("node {} is fenced since {since}: {why}", node.node_id))?;
        }
    }
    print_available_level(answers, output)?;
    print_agreement(agreement, output)
}

/// Prints a notice if a node supports a newer feature level than the store has.
fn print_available_level(answers: &[Answer], output: &mut Output) -> Result<(), Failure> {
    let members = || nodes(answers).filter(|status| status.node_id != 0);
    let Some(level) = members().map(store_level).max().filter(|level| *level > 0) else {
        return Ok(());
    };
    let newest = members().map(newest_supported_level).max().unwrap_or(level);
    if newest <= level {
        return Ok(());
    }
    let old = members().filter(|status| newest_supported_level(status) <= level);
    let old: Vec<String> = old.map(|status| status.node_id.to_string()).collect();
    let why = if old.is_empty() {
        "it is held back, or will be raised soon".to_owned()
    } else {
        format!("these nodes do not support it: {}", old.join(", "))
    };
    output.line(&format!("The feature level is {level}, and {newest} is available: {why}"))
}

fn yes_or_no(value: bool) -> String {
    if value { "yes" } else { "no" }.to_owned()
}

#[cfg(test)]
mod tests {
    use reckon_api::client::Options;
    use reckon_api::testing::{Checkup, Said};

    use super::*;
    use crate::format::Format;

    fn answers() -> Vec<Answer> {
        let node = v1::StatusResponse {
            node_id: 1,
            role: v1::Role::Leader.into(),
            term: 4,
            leader_id: 1,
            committed_index: 12,
            applied_index: 12,
            events: 9,
            streams: 2,
            ready: true,
            version: "0.2.0".to_owned(),
            feature_level: 2,
            feature_level_max: 2,
            scrub: Some(v1::ScrubStatus {
                completed_us: 1,
                age_ms: 7_300_000,
                ..Default::default()
            }),
            ..Default::default()
        };
        let gone = Error::Unreachable {
            endpoint: "b:7430".to_owned(),
            message: "connection refused".to_owned(),
        };
        vec![("a:7430".to_owned(), Ok(node)), ("b:7430".to_owned(), Err(gone))]
    }

    #[test]
    fn unreachable_endpoints_are_listed_below_the_table() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print_status(&answers(), &Agreement::default(), &mut output).unwrap();
        assert_eq!(
            written.text(),
            "ENDPOINT  NODE  ROLE    TERM  LEADER  COMMITTED  APPLIED  EVENTS  STREAMS  READY  VERSION  LEVEL  SCRUBBED\n\
             a:7430       1  leader     4       1         12       12       9        2  yes    0.2.0        2  2h ago\n\
             b:7430 is not reachable: connection refused\n"
        );
    }

    #[test]
    fn fenced_member_is_shown_without_a_level() {
        let fence =
            Some(v1::FenceStatus { reason: "stale volume".to_owned(), ..Default::default() });
        let node =
            v1::StatusResponse { node_id: 2, fence, feature_level_max: 6, ..Default::default() };
        let (mut output, written) = Output::to_memory(Format::Text);
        print_status(&[("a:7430".to_owned(), Ok(node))], &Agreement::default(), &mut output)
            .unwrap();
        let text = written.text();
        let lines: Vec<_> = text.lines().collect();
        assert!(lines[1].contains(" fenced ") && lines[1].ends_with('-'), "{text}");
        assert_eq!(lines[2..], ["node 2 is fenced since 1970-01-01T00:00:00.000Z: stale volume"]);
    }

    fn member(node_id: u64, feature_level: u32, feature_level_max: u32) -> Answer {
        let status =
            v1::StatusResponse { node_id, feature_level, feature_level_max, ..Default::default() };
        (format!("node-{node_id}:7430"), Ok(status))
    }

    #[test]
    fn newer_feature_level_is_shown_with_the_reason() {
        for (answers, expected) in [
            (vec![member(1, 2, 2), member(2, 2, 2)], ""),
            (vec![member(0, 0, 2)], ""),
            (
                vec![member(1, 1, 2), member(2, 1, 2)],
                "The feature level is 1, and 2 is available: it is held back, or will be raised soon\n",
            ),
            (
                vec![member(1, 1, 2), member(2, 0, 0)],
                "The feature level is 1, and 2 is available: these nodes do not support it: 2\n",
            ),
        ] {
            let (mut output, written) = Output::to_memory(Format::Text);
            print_available_level(&answers, &mut output).unwrap();
            assert_eq!(written.text(), expected);
        }
    }

    async fn waited(answers: &[Said], limit: Duration) -> (Result<(), Failure>, usize) {
        let server = Checkup::start(answers.iter().copied()).await;
        let options = Options { deadline: limit, ..Options::new([server.address.to_string()]) };
        let ended = wait_until_healthy(&Client::new(options).unwrap()).await;
        (ended, server.left())
    }

    #[tokio::test]
    async fn wait_ends_when_the_store_is_healthy() {
        use v1::ConsistencyResult::{Degraded, Healthy, NoQuorum};
        let answers =
            [Err(Reason::NotInitialised), Ok(NoQuorum), Ok(Degraded), Ok(Healthy), Ok(Degraded)];
        let (ended, left) = waited(&answers, Duration::from_mins(1)).await;
        ended.unwrap();
        assert_eq!(left, 1, "no check follows the healthy one");
    }

    #[tokio::test]
    async fn wait_timeout_reports_the_last_result() {
        let answers = [Ok(v1::ConsistencyResult::Degraded)];
        let (ended, _) = waited(&answers, Duration::from_secs(1)).await;
        let failure = ended.unwrap_err().to_string();
        assert!(failure.contains("not healthy after 1000 ms: degraded: it is"), "{failure}");
    }

    #[tokio::test]
    async fn permanent_refusal_ends_the_wait() {
        let (ended, left) = waited(
            &[Err(Reason::WrongStore), Ok(v1::ConsistencyResult::Healthy)],
            Duration::from_mins(1),
        )
        .await;
        assert!(matches!(ended, Err(Failure::Client(_))), "{ended:?}");
        assert_eq!(left, 1);
    }

    #[test]
    fn json_lists_reachable_and_unreachable_endpoints() {
        let (mut output, written) = Output::to_memory(Format::Json);
        let report = Some(v1::ConsistencyReport {
            result: v1::ConsistencyResult::Degraded.into(),
            ..Default::default()
        });
        print_status(&answers(), &Agreement { report, ..Agreement::default() }, &mut output)
            .unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["endpoints"][0]["role"], "leader");
        assert_eq!(object["endpoints"][0]["feature_level"], 2);
        assert_eq!(object["endpoints"][0]["scrub"]["age_ms"], 7_300_000);
        assert_eq!(object["endpoints"][1]["endpoint"], "b:7430");
        assert!(object["endpoints"][1]["error"].as_str().unwrap().contains("refused"));
        assert_eq!(object["consistency"]["result"], "degraded");
    }
}
