//! `cargo demo`: starts a cluster and a store, appends events, kills the leader, and checks that no event and no
//! delivery was lost.

mod commands;
mod data;
#[cfg(feature = "kubernetes")]
mod kubernetes;
mod loopback;

use std::{
    sync::Arc,
    time::{Duration, Instant},
};

use anyhow::{Context, Result, bail, ensure};
use clap::{Parser, Subcommand, ValueEnum};
use reckon_api::{Client, v1::MembersResponse};
use reckon_e2e_launcher::CONTEXT_VARIABLE;
use tokio::signal::unix::{SignalKind, signal};

// Where the demonstration runs without `--loopback`.
#[cfg(feature = "kubernetes")]
use self::kubernetes as default_place;
#[cfg(not(feature = "kubernetes"))]
use self::loopback as default_place;
use crate::{
    cache::Cache,
    progress::Progress,
    report::Report,
    wait::wait_until,
    workload::{
        Ledger, RunningConsumer, check, check_selections, is_user_event, read_everything,
        start_writers,
    },
};

/// Writers that run in addition to the feed of Kubernetes Events.
const WRITERS: usize = 4;

/// The number of acknowledged appends to wait for before the first kill and after each kill.
const APPENDS_BETWEEN_KILLS: u64 = 200;

/// Limit for a store to become ready on a busy machine.
const READY_LIMIT: Duration = Duration::from_mins(3);

/// Limit for the last deliveries. The consumer runs all the time, so few events are left at the end.
const DELIVERY_LIMIT: Duration = Duration::from_secs(30);

/// Limit for the election of a new leader: several times the longest expected election.
const LEADER_LIMIT: Duration = Duration::from_mins(1);

/// Runs Reckon on a Kubernetes cluster on this machine: starts a store with three nodes, kills its leader, and checks
/// that no event was lost.
#[derive(Debug, Parser)]
#[cfg_attr(
    not(feature = "kubernetes"),
    allow(dead_code, reason = "two of the flags concern only clusters")
)]
#[command(name = "cargo demo", bin_name = "cargo demo", version)]
pub struct Arguments {
    #[command(subcommand)]
    action: Option<Action>,

    /// Output format of the result.
    #[arg(long, value_enum, default_value_t)]
    output: Output,

    /// Use an existing cluster: the name of a context in your kubeconfig. The cluster must be able to pull Reckon's
    /// images.
    #[arg(long, global = true, value_name = "NAME", env = CONTEXT_VARIABLE)]
    context: Option<String>,

    /// Start three processes on loopback instead of a Kubernetes cluster. This needs neither root nor Go, and builds
    /// only a part of Reckon.
    #[arg(long, global = true, conflicts_with = "context")]
    loopback: bool,

    /// Number of times to kill the leader.
    #[arg(long, value_name = "N", default_value_t = 1)]
    kills: u32,

    /// Keep the cluster running even if the demonstration fails.
    #[arg(long)]
    keep: bool,
}

#[cfg(feature = "kubernetes")]
impl Arguments {
    /// The context of an existing cluster.
    fn context(&self) -> Option<&str> {
        self.context.as_deref().filter(|context| !context.is_empty())
    }
}

#[derive(Clone, Copy, Debug, Subcommand)]
enum Action {
    /// Remove everything that earlier demonstrations left running, on this machine or in the cluster of `--context`.
    /// With `--loopback`: only the three processes and their data.
    Down,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, ValueEnum)]
enum Output {
    /// Text.
    #[default]
    Text,
    /// One JSON object, on the last line of standard output.
    Json,
}

/// Runs the demonstration. A signal ends it with an error. After an error, everything that it created is removed.
pub async fn run(arguments: Arguments) -> Result<()> {
    let mut terminated = signal(SignalKind::terminate())?;
    let mut hung_up = signal(SignalKind::hangup())?;
    tokio::select! {
        outcome = perform(arguments) => outcome,
        _ = tokio::signal::ctrl_c() => bail!("the demonstration was interrupted"),
        _ = terminated.recv() => bail!("the demonstration was terminated"),
        _ = hung_up.recv() => bail!("the terminal was closed"),
    }
}

async fn perform(arguments: Arguments) -> Result<()> {
    let progress = Progress::start();
    let cache = Cache::locate()?;
    match arguments.action {
        Some(Action::Down) if arguments.loopback => {
            return loopback::remove(&arguments, &cache, progress).await;
        }
        Some(Action::Down) => return default_place::remove(&arguments, &cache, progress).await,
        None => {}
    }
    let report = if arguments.loopback {
        loopback::demonstrate(&arguments, &cache, progress).await?
    } else {
        default_place::demonstrate(&arguments, &cache, progress).await?
    };
    match arguments.output {
        Output::Text => report.print_text()?,
        Output::Json => report.print_json()?,
    }
    match report.consumed.missing {
        0 => Ok(()),
        missing => bail!("{missing} events were not delivered to the consumer"),
    }
}

/// A running store, whose nodes can be killed.
trait Deployment {
    /// Kills a node by its name. It cannot flush data or notify its peers.
    async fn kill(&self, node: &str) -> Result<()>;
    /// Waits until a killed node runs again, and restarts it if nothing else does.
    async fn restore(&self, node: &str) -> Result<()>;
}

/// Appends events while leaders are killed. Returns the longest time without an acknowledged append around a kill.
async fn write_and_kill(
    deployment: &impl Deployment,
    client: &Client,
    ledger: &Arc<Ledger>,
    kills: u32,
    progress: Progress,
) -> Result<Duration> {
    let mut writers = start_writers(client, ledger, "writer", WRITERS);
    let worst = writers.during(kill_leaders(deployment, client, ledger, kills, progress)).await?;
    writers.finish().await?;
    Ok(worst)
}

async fn kill_leaders(
    deployment: &impl Deployment,
    client: &Client,
    ledger: &Ledger,
    kills: u32,
    progress: Progress,
) -> Result<Duration> {
    let mut worst = Duration::ZERO;
    wait_for_appends(ledger, APPENDS_BETWEEN_KILLS).await?;
    for kill in 1..=kills {
        let before = client.members().await.context("cannot read the members of the store")?;
        let leader = leader_name(&before)?;
        let killed = Instant::now();
        deployment.kill(&leader).await?;
        wait_until("the store has a new leader", LEADER_LIMIT, || async {
            let members = client.members().await?;
            Ok((members.term > before.term).then_some(()))
        })
        .await?;
        wait_for_appends(ledger, APPENDS_BETWEEN_KILLS).await?;
        let leaderless = ledger.longest_append_gap(killed, Instant::now());
        progress.print(format_args!(
            "killed the leader {leader} ({kill} of {kills}): {:.2} s without an acknowledged append",
            leaderless.as_secs_f64()
        ));
        worst = worst.max(leaderless);
        deployment.restore(&leader).await?;
        wait_for_appends(ledger, APPENDS_BETWEEN_KILLS).await?;
    }
    Ok(worst)
}

/// Waits until `more` further appends are acknowledged.
async fn wait_for_appends(ledger: &Ledger, more: u64) -> Result<()> {
    let goal = ledger.counts().acknowledged + more;
    wait_until("further appends are acknowledged", LEADER_LIMIT, || async {
        Ok((ledger.counts().acknowledged >= goal).then_some(()))
    })
    .await
}

/// The name of the leader's pod or process.
fn leader_name(members: &MembersResponse) -> Result<String> {
    let listed = members.membership.as_ref().map_or_default(|it| it.members.as_slice());
    let leader = listed.iter().find(|member| member.node_id == members.leader_id);
    Ok(leader.context("the store has no leader")?.name.clone())
}

async fn verify_events(
    client: &Client,
    credentials: &[(&str, String)],
    ledger: &Ledger,
    consuming: RunningConsumer,
    leaderless: Duration,
    kills: u32,
    progress: Progress,
) -> Result<Report> {
    let events = read_everything(client).await?;
    let verified = check(&events, ledger)?;
    ensure!(verified.read_back > 0, "no event was read back");
    let counts = ledger.counts();
    progress
        .print("read all events: each acknowledged event exists once, in order and without gaps");
    let selection = check_selections(client, &events).await?;
    progress
        .print("read events by type and tag, and by time: the results are complete and correct");
    let expected: Vec<_> = events.iter().filter(|event| is_user_event(event)).collect();
    let consumed = consuming.finish(&expected, DELIVERY_LIMIT).await?;
    ensure!(consumed.delivered > 0, "no event was delivered to the consumer");
    progress.print(format_args!(
        "consumed {} events, each stream in order; {} were redelivered, {} are missing",
        consumed.delivered, consumed.redelivered, consumed.missing
    ));
    let executed = commands::run_all(client, credentials, &events).await?;
    progress.print("aggregated a stream, found the causes of an event, and saved a snapshot");
    progress.print("rejected an invalid event, upcast events, derived a stream, and erased a key");
    Ok(Report {
        seconds_total: progress.elapsed().as_secs_f64(),
        written: counts.written,
        acknowledged: counts.acknowledged,
        read_back: verified.read_back,
        selection,
        consumed,
        leaderless_seconds_worst: leaderless.as_secs_f64(),
        kills,
        executed,
        next_commands: Vec::new(),
    })
}
