//! Builds a node from its configuration, and runs it until a signal arrives or Raft fails.
//!
//! There are two runtimes: one for Raft and its peers, one for the load of clients. So a flood of reads does not delay
//! the heartbeats of the leader.

use std::ffi::OsString;
use std::fmt::Display;
use std::fs::File;
use std::io::Write as _;
use std::net::SocketAddr;
use std::sync::Arc;
use std::time::Duration;

use anyhow::Context as _;
use futures::TryFutureExt as _;
use reckon_api::proxy::LEADER_SERVICE;
use reckon_api::v1;
use reckon_backup::{BackupError, NewPlace, Repository};
use reckon_base::budget::Budget;
use reckon_base::environment::Environment;
use reckon_base::memory::{MemorySource as _, SystemMemory, Thresholds};
use reckon_base::metrics::Metrics;
use reckon_base::offload::Offload;
use reckon_base::supervise::supervise;
use reckon_base::{limits, task};
use reckon_engine::engine::FeatureLevel;
use reckon_engine::storage::Store;
use reckon_engine::{open_files, storage};
use reckon_health as health;
use reckon_health::http;
use reckon_health::raft::NodeProbes;
use reckon_log as log;
use reckon_log::files::{Directory, Disk, Space};
use reckon_member::node::Node;
use reckon_member::recovery::lost_catalogue::LostCatalogue;
use reckon_member::{formation, node, read_replica, shutdown};
use reckon_net::discovery::{self, Discovery};
use reckon_net::port::Port;
use reckon_net::security::acceptor::Side;
use reckon_net::security::{Security, acceptor};
use reckon_raft::{checkpointer, feature_level, intake, member, proposer};
use reckon_requests::{pipeline, routes};
use reckon_setup::{exposure, repair};
use tokio::net::TcpListener;
use tokio::runtime::Handle;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;
use tonic_health::ServingStatus;
use tonic_health::server::HealthReporter;

use crate::config::{Config, FormationConfig, FormationMode, HealthConfig, ProbeType};
use crate::runtimes::Runtimes;
use crate::{config, console, server};

/// Runs a node in this process until SIGTERM or SIGINT. Returns an error if Raft fails. `release_memory` returns memory
/// that the allocator keeps for reuse to the system.
pub fn until_signalled(config: Config, release_memory: fn()) -> anyhow::Result<()> {
    with_console(config, None, release_memory)
}

/// Like [`until_signalled`]. With `console`, the HTTP port also serves the web console.
pub fn with_console(
    config: Config,
    console: Option<reckon_console::Options>,
    release_memory: fn(),
) -> anyhow::Result<()> {
    let open_files = open_files::raise_limit();
    let runtimes = Runtimes::start()?;
    let memory = SystemMemory::new(config.node.cgroup_dir.clone(), release_memory);
    let (raft, upkeep) = (runtimes.raft.handle(), runtimes.upkeep.handle().clone());
    let outcome =
        runtimes.clients.block_on(serve(config, console, open_files, memory, raft, upkeep));
    runtimes.stop();
    outcome
}

async fn serve(
    config: Config,
    console: Option<reckon_console::Options>,
    open_files: u64,
    memory: SystemMemory,
    raft: &Handle,
    upkeep: Handle,
) -> anyhow::Result<()> {
    let mut signals = shutdown::Signals::install()?;
    // Ports are opened first: a port that is in use is the most common error, and nothing is changed yet.
    let http_port = bind("listen.http", config.listen.http)?;
    let client_port = bind("listen.client", config.listen.client)?;
    let peer_port = bind("listen.peer", config.listen.peer)?;

    let metrics = Metrics::new(&config.node.store_name);
    let reload_interval = Duration::from_millis(config.security.reload_interval_ms);
    let security =
        Security::start(&config.security.dir, &config.node.name, reload_interval, &metrics)
            .context("security.dir cannot be loaded")?;
    let connections_max = limits::client_connections_max(open_files);
    let admitted_max = limits::admitted_connections_max(connections_max);
    metrics.connections().set_limits(open_files, admitted_max);
    let admitted = metrics.connections().clients().clone();
    let starting = http::serve_during_start(&http_port, limits::PROBES_WAIT_FOR_START)?;
    let http_port = Port::new(http_port, limits::HTTP_CONNECTIONS_MAX);
    let peer_port = acceptor::accept(Port::for_peers(peer_port), Side::Peers, &security);
    let client_port = Port::with_admissions(client_port, connections_max, admitted_max, admitted)
        .with_further(bind_kurrentdb(&config));
    let client_port = acceptor::accept(client_port, Side::Clients, &security);
    let memory_limit = memory.limit().unwrap_or(u64::MAX);
    let archives = open_location("archive.url", &config.archive.url, &config)?;
    let backups = open_location("backup.continuous_url", &config.backup.continuous_url, &config)?;
    let locations = archives.iter().cloned().chain(backups).collect();
    let environment = Environment {
        dial: Arc::new(security.clone()),
        memory: Arc::new(memory),
        budget: Budget::new(match config.limits.budget_bytes {
            0 => memory_limit / 8 * limits::BUDGET_MEMORY_EIGHTHS,
            bytes => bytes,
        }),
        offload: Offload::pool_within(memory_limit),
        raft_runtime: Some(raft.clone()),
        ..Environment::system()
    };
    let secret = std::env::var_os(discovery::SECRET_VARIABLE).map(OsString::into_encoded_bytes);
    let found = config::discovery::create(&config, secret.as_deref(), &environment, &metrics)?;
    let lost = run_by_operator(&config).then(|| LostCatalogue {
        folder: config.node.data_dir.clone(),
        peer_address: config.advertised_peer(),
        discovery: Arc::clone(&found.discovery),
        environment: environment.clone(),
    });
    let options = |disk| {
        node_options(&config, &metrics, environment, security, found.discovery, disk, memory_limit)
    };
    // `stop` ends the service of clients; `closed` ends that of peers and probes, once Raft has stopped.
    let stop = CancellationToken::new();
    let closed = CancellationToken::new();
    let peers = |node| raft.spawn(server::peers(peer_port, node, archives.clone(), closed.clone()));
    let opening = create_node(&config, locations, memory_limit, options, upkeep.clone())
        .and_then(|node| open_node(node, peers, &closed));
    let (node, peers) = tokio::select! {
        opened = opening.or_else(|error| give_up_volume(lost, error)) => opened?,
        // No request was served yet; the next start replays the log again.
        () = signals.received() => return Ok(()),
    };
    drop(starting);

    let probes = NodeProbes::new(node.clone());
    let http = tokio::spawn(http::serve(
        console.and_then(|options| console::pages(&config, options)).unwrap_or_default(),
        http_port,
        metrics.clone(),
        Arc::new(probes.clone()),
        closed.clone(),
    ));
    reckon_member::keys::folder::watch(&config.encryption.master_keys_dir, &node, &metrics).await;
    let (health, health_service) = tonic_health::server::health_reporter();
    let clients = tokio::spawn(server::clients(
        client_port,
        node.clone(),
        metrics.clone(),
        server_options(&config, archives),
        health_service,
        stop.clone(),
    ));
    task::spawn(report_health(node.clone(), health));
    task::spawn_on(&upkeep, health::raft::observe(node.clone(), probes, metrics.clone()));
    if let Some(task) = found.task {
        let running = supervise("discovery", metrics.clone(), move || task.clone().run());
        task::spawn_on(&upkeep, running);
    }
    start_formation(&config.formation, &node, &upkeep);
    log_start(&config, &node, open_files, admitted_max);

    let ended = shutdown::wait(&node, &mut signals).await;
    let until = Instant::now() + Duration::from_millis(config.shutdown.drain_ms);
    let last_request = async {
        stop.cancel();
        log_server_end("clients", clients.await);
    };
    shutdown::drain(&node, until, last_request).await;
    closed.cancel();
    let rest = async {
        log_server_end("peers", peers.await);
        log_server_end("http", http.await);
    };
    // Raft has stopped, so a connection that is still open has nothing to send.
    let _ = tokio::time::timeout(limits::CONNECTIONS_CLOSE_TIMEOUT, rest).await;
    ended
}

fn log_start(config: &Config, node: &Node, open_files: u64, admitted_max: usize) {
    tracing::info!(
        version = env!("CARGO_PKG_VERSION"),
        volume_id = node.volume_id(),
        client = %config.listen.client,
        peer = %config.listen.peer,
        http = %config.listen.http,
        open_files_max = open_files,
        client_connections_max = admitted_max,
        "the node has started"
    );
}

/// Closes the store's folders of archives and of the continuous backup to other users.
fn close_locations(locations: &[Repository], store: &Store) {
    let Some(identity) = store.identity() else { return };
    for location in locations {
        location.folder(&identity.cluster_id).close_to_other_users();
    }
}

async fn create_node(
    config: &Config,
    locations: Vec<Repository>,
    memory: u64,
    options: impl FnOnce(Arc<dyn Disk>) -> node::Options,
    upkeep: Handle,
) -> anyhow::Result<Node> {
    let (store, disk) = open_volume(config, memory).await.context("the volume cannot be opened")?;
    let new_place = detect_copy(config, &store);
    let mut options = options(disk);
    exposure::protect_data(&config.node.data_dir, options.security.current().is_some())
        .context("the data folder cannot record that it is secured")?;
    close_locations(&locations, &store);
    options.member.log.is_copy = new_place.is_some();
    let node = Node::new(options, store, upkeep);
    *node.keys().new_place.lock() = new_place;
    Ok(node)
}

/// The task of a gRPC server.
type ServerTask = JoinHandle<anyhow::Result<()>>;

/// Opens a node beside its server for peers, which `closed` ends.
async fn open_node(
    node: Node,
    serve_peers: impl FnOnce(Node) -> ServerTask,
    closed: &CancellationToken,
) -> anyhow::Result<(Node, ServerTask)> {
    let peers = serve_peers(node.clone());
    if let Err(error) = node.open().await {
        // The server would keep the volume locked, which may have to be set aside.
        closed.cancel();
        let _ = tokio::time::timeout(limits::CONNECTIONS_CLOSE_TIMEOUT, peers).await;
        return Err(error).context("the node cannot start");
    }
    check_role(&node)?;
    reckon_member::fitness::warn_if_moved(&node);
    Ok((node, peers))
}

/// Always fails, so that the status of the pod shows the damage. `lost` is `None` without an operator.
async fn give_up_volume<T>(lost: Option<LostCatalogue>, error: anyhow::Error) -> anyhow::Result<T> {
    let Some(lost) = lost.filter(|_| repair::has_lost_catalogue(&error)) else { return Err(error) };
    write_termination_message(&format!("{error:#}"));
    let Some(name) = lost.set_aside().await else { return Err(error) };
    anyhow::bail!(
        "{error:#}. The other voters serve, so the data is set aside as {name}, and the pod joins as a new member"
    );
}

/// Shows an error in the status of the pod, unless it has one. Only the kubelet creates this file.
pub fn write_termination_message(error: &str) {
    if let Ok(mut file) = File::options().write(true).open("/dev/termination-log")
        && file.metadata().is_ok_and(|it| it.len() == 0)
    {
        let _ = file.write_all(error.as_bytes());
    }
}

/// Refuses to run a read replica without its limit of the lag.
fn check_role(node: &Node) -> anyhow::Result<()> {
    let Some(metrics) = node.member().map(|member| member.metrics()) else { return Ok(()) };
    let is_listed =
        metrics.membership_config.get_node(&metrics.id).is_some_and(|it| it.read_replica);
    anyhow::ensure!(
        node.is_read_replica() || !is_listed,
        "the data folder is that of a read replica: set formation.mode to `replica`, or use an empty data folder"
    );
    Ok(())
}

/// Starts the tasks that change the membership without an operator.
fn start_formation(formation: &FormationConfig, node: &Node, upkeep: &Handle) {
    let (discovery, cluster_id) =
        (Arc::clone(&node.options().discovery), formation.cluster_id.clone());
    match formation.mode {
        FormationMode::Operator => {}
        FormationMode::Expect => {
            task::spawn_on(
                upkeep,
                formation::form(node.clone(), discovery, formation.expect, cluster_id),
            );
        }
        FormationMode::Replica => {
            task::spawn_on(upkeep, read_replica::follow(node.clone(), cluster_id));
        }
    }
    task::spawn_on(upkeep, read_replica::remove_silent(node.clone()));
}

fn log_server_end<E: Display>(server: &str, ended: Result<Result<(), E>, tokio::task::JoinError>) {
    match ended {
        Ok(Ok(())) => {}
        Ok(Err(error)) => tracing::warn!(%error, server, "a server ended with an error"),
        Err(error) => tracing::warn!(%error, server, "a server ended with a panic"),
    }
}

/// Opens the volume. Waits while another process has it open: after a forced deletion of a pod its process may still
/// close its files. An error would cost the new pod a restart with backoff.
async fn open_volume(config: &Config, memory: u64) -> anyhow::Result<(Store, Arc<dyn Disk>)> {
    let give_up = Instant::now() + limits::VOLUME_WAIT;
    let options = storage::Options {
        cache_bytes: config.storage.cache_bytes.min(memory / limits::BLOCK_CACHE_MEMORY_PART),
    };
    let store = loop {
        let (folder, options) = (config.node.data_dir.clone(), options.clone());
        let opened = tokio::task::spawn_blocking(move || {
            Store::open_folder(&folder, &options, uuid::Uuid::new_v4)
        })
        .await?;
        match opened {
            Err(error) if error.retryable() && Instant::now() < give_up => {
                tracing::info!(%error, "waiting for the volume");
                tokio::time::sleep(VOLUME_RETRY).await;
            }
            opened => break opened?,
        }
    };
    if config.storage.salvage_older_indexes {
        tracing::warn!(
            "storage.salvage_older_indexes is set: retention is off, and a damaged index can cause wrong answers"
        );
        store.digest_checks().salvage_runs();
    }
    let folder = config.node.data_dir.join(storage::LOG_FOLDER);
    let disk = tokio::task::spawn_blocking(move || Directory::open(&folder)).await??;
    Ok((store, Arc::new(disk)))
}

const VOLUME_RETRY: Duration = Duration::from_millis(100);

/// Returns the place of the data folder if the folder is a copy.
fn detect_copy(config: &Config, store: &Store) -> Option<NewPlace> {
    // Addresses may change, and so may the default name.
    let is_name = |peer: &&str| peer.parse::<SocketAddr>().is_err();
    let host =
        Some(config.advertise.peer.as_str()).filter(is_name).and_then(|peer| peer.rsplit_once(':'));
    let host = host.map(|(host, _port)| host.to_owned());
    match NewPlace::detect(&config.node.data_dir, store.volume_id().to_string(), host) {
        Ok(place) => place.inspect(|_| tracing::warn!("the data folder is a copy, or was moved")),
        Err(error) => {
            tracing::warn!(%error, "the place of the data folder cannot be recorded");
            None
        }
    }
}

/// Checks the URL in a setting. Does not connect yet.
fn open_location(field: &str, url: &str, config: &Config) -> anyhow::Result<Option<Repository>> {
    if url.is_empty() {
        return Ok(None);
    }
    match Repository::open(url, &config.node.data_dir) {
        Err(BackupError::Url(why)) => anyhow::bail!("{field} is not valid: {why}"),
        opened => Ok(Some(opened?)),
    }
}

fn bind(field: &str, address: SocketAddr) -> anyhow::Result<TcpListener> {
    reckon_api::listen(address)
        .with_context(|| format!("{field}: cannot listen on the address {address}"))
}

/// The further port for clients of KurrentDB, if it is wanted and free.
fn bind_kurrentdb(config: &Config) -> Option<TcpListener> {
    let port = Some(config.protocols.kurrentdb_port)
        .filter(|port| config.protocols.kurrentdb && *port != 0)?;
    let bound = bind("protocols.kurrentdb_port", SocketAddr::new(config.listen.client.ip(), port));
    bound
        .inspect_err(|error| {
            tracing::info!("{error:#}; clients of KurrentDB can use the client port");
        })
        .ok()
}

/// `memory` is the node's memory limit in bytes. The indexes over small events take about as much memory as the events,
/// and caches take more. So the limits are parts of it: a store must refuse appends before the kernel kills it.
fn node_options(
    config: &Config,
    metrics: &Metrics,
    environment: Environment,
    security: Security,
    discovery: Arc<dyn Discovery>,
    disk: Arc<dyn Disk>,
    memory: u64,
) -> node::Options {
    let start_time_us = (environment.clock)();
    let fsyncs = metrics.clone();
    let space = disk.space().ok();
    let log_file_bytes = file_bytes(config.log.file_bytes, space);
    let seal_bytes = config.storage.seal_bytes.min(memory / limits::SEAL_MEMORY_PART);
    let seal_bytes = file_bytes(seal_bytes, space);
    let millis = Duration::from_millis;
    let backup = Some(&config.backup).filter(|backup| !backup.continuous_url.is_empty());
    node::Options {
        name: config.node.name.clone(),
        pod_uid: config.node.pod_uid.clone(),
        client_address: config.advertised_client(),
        peer_address: config.advertised_peer(),
        expect: match config.formation.mode {
            FormationMode::Expect => config.formation.expect,
            FormationMode::Operator | FormationMode::Replica => 0,
        },
        replica_lag_max: (config.formation.mode == FormationMode::Replica)
            .then(|| millis(config.replica.lag_ms_max)),
        discovery,
        continuous_backup_url: backup.map(|backup| backup.continuous_url.clone()),
        soft_deletion: if config.backup.soft_deletion {
            reckon_backup::SoftDeletion::Possible
        } else {
            reckon_backup::SoftDeletion::Off
        },
        promotion_quiet_time: promotion_quiet_time(),
        simulated_location: None,
        scrub_interval: millis(config.storage.scrub_interval_ms),
        member: member::Options {
            disk,
            log: log::Options {
                file_bytes: log_file_bytes,
                cache_bytes: config.log.cache_bytes.min(memory / limits::LOG_CACHE_MEMORY_PART),
                on_fsync: Arc::new(move |took| fsyncs.observe_fsync(took)),
                offload: environment.offload.clone(),
                ..log::Options::default()
            },
            retain_bytes: config.log.retain_bytes,
            peer_address: config.advertised_peer(),
            checkpointer: checkpointer::Options {
                seal_bytes,
                interval: millis(config.storage.checkpoint_interval_ms),
                backup_interval: backup.map(|backup| millis(backup.continuous_interval_ms)),
            },
            fetch_bytes_per_second_max: config.storage.fetch_bytes_per_second_max,
            checkpoint_message_bytes_max: limits::CHECKPOINT_MESSAGE_BYTES_MAX,
            reclaim_after: millis(config.storage.reclaim_after_ms),
            election_timeout_min: millis(config.raft.election_timeout_ms_min),
            election_timeout_max: millis(config.raft.election_timeout_ms_max),
            heartbeat_interval: millis(config.raft.heartbeat_ms),
            intake: intake::Options {
                unsealed_bytes_max: config
                    .limits
                    .unsealed_bytes_max
                    .min(memory / limits::UNSEALED_MEMORY_PART),
                log_file_bytes,
                sealed_file_bytes: seal_bytes,
                disk_margin_bytes: limits::DISK_MARGIN_BYTES,
            },
            proposer: proposer::Options {
                group_bytes_max: config.limits.group_bytes_max,
                group_commands_max: config.limits.group_commands_max,
                groups_in_flight_max: config.limits.groups_in_flight_max,
            },
            level: feature_level::Options {
                newest: FeatureLevel::NEWEST,
                automatic: !config.updates.hold_feature_level && !run_by_operator(config),
                voters_min: config.formation.expect as usize,
            },
            environment,
            metrics: metrics.storage().clone(),
        },
        security,
        start_time_us,
    }
}

/// Whether an operator forms and upgrades the store. Only pods have a UID; a node without one is managed by hand.
fn run_by_operator(config: &Config) -> bool {
    config.formation.mode == FormationMode::Operator && !config.node.pod_uid.is_empty()
}

/// The size of log files or sealed files on this disk. There are always two log files, and space for more, and to
/// rewrite a sealed file, stays free. So files are smaller on a small disk.
fn file_bytes(configured: u64, disk: Option<Space>) -> u64 {
    let part = disk.map_or(u64::MAX, |disk| disk.total_bytes / limits::LOG_FILE_DISK_PART);
    configured.min(part.max(limits::LOG_FILE_BYTES_MIN))
}

fn server_options(config: &Config, archives: Option<Repository>) -> server::Options {
    server::Options {
        requests: pipeline::Options {
            request_timeout: Duration::from_millis(config.limits.request_timeout_ms),
            appends_in_flight_max: config.limits.appends_in_flight_max,
            condition_work_max: config.limits.condition_work_max,
        },
        data: server::DataOptions {
            subscription_health_interval: Duration::from_millis(
                config.subscriptions.health_interval_ms,
            ),
            retention_interval: Duration::from_millis(config.storage.retention_interval_ms),
            archives,
        },
        health: health_settings(&config.health),
        kurrentdb: config.protocols.kurrentdb.then(|| reckon_kurrentdb::Options {
            address: config.protocols.kurrentdb_address.parse().ok(),
            accept_incomplete: config.protocols.kurrentdb_accept_incomplete,
        }),
    }
}

fn health_settings(config: &HealthConfig) -> health::settings::Settings {
    let millis = Duration::from_millis;
    health::settings::Settings {
        probe_interval: millis(config.probe_interval_ms),
        probe_timeout: millis(config.probe_timeout_ms),
        probe_failures: config.probe_failures,
        probe_type: match config.probe_type {
            ProbeType::Ping => v1::ProbeType::Ping,
            ProbeType::Rpc => v1::ProbeType::Rpc,
            ProbeType::Store => v1::ProbeType::Store,
        },
        consistency_interval: millis(config.consistency_interval_ms),
        memory_interval: millis(config.memory_interval_ms),
        memory_thresholds: Thresholds {
            elevated_percent: config.memory_elevated_percent,
            critical_percent: config.memory_critical_percent,
        },
    }
}

/// Reports the node's readiness as the health of each service, and whether it leads.
async fn report_health(node: Node, health: HealthReporter) {
    let status = |serves| if serves { ServingStatus::Serving } else { ServingStatus::NotServing };
    let mut shown = None;
    loop {
        // The pods of a closed store stay ready, so that their clients get the reason.
        let ready = node.takes_calls().is_ok() && !node.is_replaced();
        let leads = ready && node.member().is_some_and(|member| member.leads());
        if shown.replace((ready, leads)) != Some((ready, leads)) {
            // The empty name is the whole node.
            for service in [""].iter().chain(routes::SERVICES) {
                health.set_service_status(service, status(ready)).await;
            }
            health.set_service_status(LEADER_SERVICE, status(leads)).await;
        }
        tokio::time::sleep(limits::HEALTH_REPORT_INTERVAL).await;
    }
}

/// Only a debug build can shorten this time: a source that is alive needs all of it to notice the promotion.
fn promotion_quiet_time() -> Duration {
    let of_test = std::env::var("TEST_PROMOTION_QUIET_MS").ok().filter(|_| cfg!(debug_assertions));
    of_test
        .and_then(|it| it.parse().ok())
        .map_or(limits::PROMOTION_QUIET_TIME, Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn log_files_are_smaller_on_a_small_disk() {
        const MIB: u64 = 1 << 20;
        let disk = |total_bytes| Some(Space { total_bytes, available_bytes: total_bytes });
        for (configured, disk, expected) in [
            (64 * MIB, disk(10_240 * MIB), 64 * MIB),
            (64 * MIB, disk(512 * MIB), 32 * MIB),
            (64 * MIB, disk(200 * MIB), 16 * MIB),
            (16 * MIB, disk(100 * MIB), 16 * MIB),
            (64 * MIB, None, 64 * MIB),
        ] {
            assert_eq!(file_bytes(configured, disk), expected, "{configured} on {disk:?}");
        }
    }
}
