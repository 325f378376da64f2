//! Starts, kills and restarts real node processes on loopback. Their volumes survive restarts.

#![allow(clippy::print_stderr, reason = "a failing test prints the end of its nodes' logs")]

use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};
use std::time::{Duration, Instant};

use reckon_api::client::{Client, Options};
use reckon_api::v1;
use reckon_api::v1::backups_client::BackupsClient;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_api::v1::health_client::HealthClient;
use reckon_api::v1::peer_client::PeerClient;
use reckon_api::v1::streams_client::StreamsClient;
use reckon_api::v1::subscriptions_client::SubscriptionsClient;
use reckon_engine::engine::FeatureLevel;
use rustix::process::{WaitId, WaitIdOptions, waitid};
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tonic::transport::{Channel, Endpoint};

use crate::ports::Ports;
use crate::programs::node_program;

/// How long a test waits for a condition before it fails. No test measures time with it.
pub const DEADLINE: Duration = Duration::from_mins(1);

/// The pause between two attempts of [`eventually`].
const POLL_PAUSE_MIN: Duration = Duration::from_millis(20);
const POLL_PAUSE_MAX: Duration = Duration::from_millis(150);

/// One node. Its volume survives a restart of the process.
#[derive(Debug)]
pub struct NodeProcess {
    pub name: String,
    pub client: u16,
    pub peer: u16,
    pub http: u16,
    pub data: PathBuf,
    /// The program of the next start. By default the `reckon-node` that was built with the test.
    pub program: PathBuf,
    peers: Vec<u16>,
    expect: usize,
    /// Additional settings, as `path=value`.
    pub settings: Vec<String>,
    /// Additional environment variables.
    environment: Vec<(String, String)>,
    /// The soft and the hard limit on open files. `None` inherits the limits of the test.
    open_files: Option<(u32, u32)>,
    child: Option<Child>,
    _ports: Ports,
}

impl NodeProcess {
    /// A node with its volume in `folder`. It discovers the peer ports `peers`, and `expect` nodes form its store.
    pub(crate) fn new(
        folder: &Path,
        index: usize,
        ports: Ports,
        peers: &[u16],
        expect: usize,
    ) -> Self {
        let [client, peer, http] = ports.numbers;
        Self {
            name: format!("node-{index}"),
            client,
            peer,
            http,
            data: folder.join(format!("node-{index}")),
            program: node_program(),
            peers: peers.to_vec(),
            expect,
            settings: Vec::new(),
            environment: Vec::new(),
            open_files: None,
            child: None,
            _ports: ports,
        }
    }

    pub(crate) const fn is_started(&self) -> bool {
        self.child.is_some()
    }

    /// Starts the process on its volume.
    pub fn start(&mut self) {
        assert!(self.child.is_none(), "{} runs already", self.name);
        if !self.cgroup_dir().exists() {
            self.use_memory(10);
        }
        std::fs::create_dir_all(&self.data).expect("a data folder");
        let log = std::fs::OpenOptions::new()
            .create(true)
            .append(true)
            .open(self.data.with_extension("log"))
            .expect("a log file");
        let addresses: Vec<String> =
            self.peers.iter().map(|port| format!("\"127.0.0.1:{port}\"")).collect();
        let mut command = match self.open_files {
            None => Command::new(&self.program),
            Some((soft, hard)) => {
                let limited =
                    format!("ulimit -Sn {soft} && ulimit -Hn {hard} && exec \"$0\" \"$@\"");
                let mut shell = Command::new("sh");
                shell.args(["-c", &limited]).arg(&self.program);
                shell
            }
        };
        command.arg("run");
        // Earlier versions do not have this setting.
        if self.program == node_program() {
            command.args(["--set", &format!("node.cgroup_dir={}", self.cgroup_dir().display())]);
        }
        let child = command
            .args(["--set", &format!("node.name={}", self.name)])
            .args(["--set", &format!("node.data_dir={}", self.data.display())])
            .args(["--set", &format!("listen.client=127.0.0.1:{}", self.client)])
            .args(["--set", &format!("listen.peer=127.0.0.1:{}", self.peer)])
            .args(["--set", &format!("listen.http=127.0.0.1:{}", self.http)])
            .args(["--set", &format!("advertise.client=127.0.0.1:{}", self.client)])
            .args(["--set", &format!("advertise.peer=127.0.0.1:{}", self.peer)])
            .args(["--set", "formation.mode=expect"])
            .args(["--set", &format!("formation.expect={}", self.expect)])
            .args(["--set", "discovery.mode=static"])
            .args(["--set", &format!("discovery.static=[{}]", addresses.join(","))])
            .args(["--set", "log.file_bytes=16777216"])
            .args(self.settings.iter().flat_map(|setting| ["--set", setting]))
            .envs(self.environment.iter().map(|(name, value)| (name, value)))
            .stdin(Stdio::null())
            .stdout(log.try_clone().expect("a second handle"))
            .stderr(log)
            .spawn()
            .expect("the node's binary starts");
        self.child = Some(child);
    }

    /// Adds a setting, as `path=value`. It takes effect at the next start.
    pub fn set(&mut self, setting: &str) {
        self.settings.push(setting.to_owned());
    }

    /// Adds an environment variable. It takes effect at the next start.
    pub fn set_variable(&mut self, name: &str, value: &str) {
        self.environment.push((name.to_owned(), value.to_owned()));
    }

    /// Sets the memory usage that the node reads, in percent of its limit. Without this, tests would depend on the
    /// memory of the machine.
    pub fn use_memory(&self, percent: u64) {
        const LIMIT: u64 = 2 << 30;
        let folder = self.cgroup_dir();
        std::fs::create_dir_all(&folder).expect("a folder");
        for (file, text) in [
            ("memory.max", LIMIT.to_string()),
            ("memory.stat", "active_file 0\ninactive_file 0\n".to_owned()),
            ("memory.current", (LIMIT / 100 * percent).to_string()),
        ] {
            // The node may read the file at any time, so it is replaced as a whole.
            let new = folder.join("new");
            std::fs::write(&new, text).expect("a file");
            std::fs::rename(&new, folder.join(file)).expect("the file is replaced");
        }
    }

    /// The folder with the files of the node's control group.
    pub fn cgroup_dir(&self) -> PathBuf {
        self.data.with_extension("cgroup")
    }

    /// Sets the soft and the hard limit on open files. They take effect at the next start.
    pub fn limit_open_files(&mut self, soft: u32, hard: u32) {
        self.open_files = Some((soft, hard));
    }

    /// Sends SIGKILL, and waits for the end of the process. The process cannot write anything more.
    pub fn kill(&mut self) {
        let mut child = self.child.take().expect("a running process");
        child.kill().expect("the process can be killed");
        child.wait().expect("the process ends");
    }

    /// Sends SIGSTOP: the process keeps its connections but does not answer.
    pub fn pause(&self) {
        self.signal(rustix::process::Signal::STOP);
        // The other threads run until the one that receives the signal is scheduled.
        let pid = rustix::process::Pid::from_child(self.child.as_ref().expect("a running process"));
        let changes = WaitIdOptions::STOPPED | WaitIdOptions::EXITED | WaitIdOptions::NOWAIT;
        waitid(WaitId::Pid(pid), changes).expect("the process stops");
    }

    /// Sends SIGCONT. It has no effect on a process that is not paused.
    pub fn resume(&self) {
        self.signal(rustix::process::Signal::CONT);
    }

    fn signal(&self, signal: rustix::process::Signal) {
        let child = self.child.as_ref().expect("a running process");
        let pid = rustix::process::Pid::from_child(child);
        rustix::process::kill_process(pid, signal).expect("a signal");
    }

    /// Sends SIGTERM, and waits for the end of the process. Returns whether it exited with code 0.
    pub fn terminate(&mut self) -> bool {
        let mut child = self.child.take().expect("a running process");
        let pid = rustix::process::Pid::from_child(&child);
        rustix::process::kill_process(pid, rustix::process::Signal::TERM).expect("a signal");
        child.wait().expect("the process ends").success()
    }

    /// Waits until the process exits without a signal from the test. Returns whether it exited with code 0.
    pub async fn wait_for_exit(&mut self) -> bool {
        let mut child = self.child.take().expect("a running process");
        let pid = rustix::process::Pid::from_child(&child);
        let ended = tokio::task::spawn_blocking(move || child.wait());
        let Ok(status) = tokio::time::timeout(DEADLINE, ended).await else {
            // The blocking task waits for the process: without the kill, the test would hang instead of failing.
            let _ = rustix::process::kill_process(pid, rustix::process::Signal::KILL);
            panic!("{} did not exit within {DEADLINE:?}", self.name);
        };
        status.expect("waiting does not panic").expect("the process can be waited for").success()
    }

    /// Starts the process again if it has ended by itself.
    pub fn restart_if_exited(&mut self) {
        let child = self.child.as_mut().expect("a started process");
        if child.try_wait().expect("the process can be waited for").is_some() {
            self.child = None;
            self.start();
        }
    }

    /// Fails the test at once when the process has exited.
    pub(crate) fn check_alive(&self) {
        if let Some(child) = &self.child {
            let pid = rustix::process::Pid::from_child(child);
            let options = rustix::process::WaitIdOptions::EXITED
                | rustix::process::WaitIdOptions::NOHANG
                | rustix::process::WaitIdOptions::NOWAIT;
            let ended = rustix::process::waitid(rustix::process::WaitId::Pid(pid), options);
            assert!(matches!(ended, Ok(None)), "{} has exited unexpectedly", self.name);
        }
    }

    /// Waits until the node has the newest feature level, which the leader raises after the formation.
    pub async fn at_newest_level(&self) {
        eventually("the feature level is raised", || async {
            let level = self.status().await.ok()?.feature_level;
            (level == FeatureLevel::NEWEST.number()).then_some(())
        })
        .await;
    }

    /// The HTTP answer with its metrics.
    pub async fn metrics(&self) -> String {
        let mut stream = TcpStream::connect(("127.0.0.1", self.http)).await.unwrap();
        stream.write_all(b"GET /metrics HTTP/1.0\r\n\r\n").await.unwrap();
        let mut text = String::new();
        stream.read_to_string(&mut text).await.unwrap();
        text
    }

    /// The number of reads and appends that it has executed as items of multiplexed calls.
    pub async fn multiplexed_items(&self) -> u64 {
        let metrics = self.metrics().await;
        let name = "reckon_multiplexed_items_total{outcome=\"executed\"";
        let line = metrics.lines().find(|line| line.starts_with(name)).unwrap();
        line.rsplit_once(' ').unwrap().1.parse().unwrap()
    }

    /// Writes a checkpoint, and waits until it is complete.
    pub async fn write_checkpoint(&self) {
        let request = v1::CheckpointRequest { wait: true };
        self.cluster().checkpoint(request).await.expect("a checkpoint");
    }

    /// The size of the sealed record files.
    pub fn records_bytes(&self) -> u64 {
        let files = std::fs::read_dir(self.data.join("records")).expect("a folder of the volume");
        // A file may be deleted meanwhile.
        files.filter_map(|file| Some(file.ok()?.metadata().ok()?.len())).sum()
    }

    /// The address for clients.
    pub fn endpoint(&self) -> String {
        format!("127.0.0.1:{}", self.client)
    }

    /// A client of this node only. Its reads return the events that remain.
    pub fn connect(&self) -> Client {
        Client::new(Options { follow_health: false, ..Options::new([self.endpoint()]) })
            .expect("an address")
            .accept_incomplete()
    }

    pub fn channel(&self) -> Channel {
        channel(self.client)
    }

    pub fn streams(&self) -> StreamsClient<Channel> {
        StreamsClient::new(self.channel())
    }

    pub fn cluster(&self) -> ClusterClient<Channel> {
        ClusterClient::new(self.channel())
    }

    pub fn backups(&self) -> BackupsClient<Channel> {
        BackupsClient::new(self.channel())
    }

    pub fn health(&self) -> HealthClient<Channel> {
        HealthClient::new(self.channel())
    }

    pub fn subscriptions(&self) -> SubscriptionsClient<Channel> {
        SubscriptionsClient::new(self.channel())
    }

    /// A client of the API between members.
    pub fn peers(&self) -> PeerClient<Channel> {
        PeerClient::new(channel(self.peer))
    }

    pub async fn status(&self) -> Result<v1::StatusResponse, tonic::Status> {
        Ok(self.cluster().status(v1::StatusRequest {}).await?.into_inner())
    }
}

fn channel(port: u16) -> Channel {
    Endpoint::from_shared(format!("http://127.0.0.1:{port}"))
        .expect("an address")
        .connect_timeout(Duration::from_secs(1))
        .connect_lazy()
}

impl Drop for NodeProcess {
    fn drop(&mut self) {
        if let Some(mut child) = self.child.take() {
            let _ = child.kill();
            let _ = child.wait();
        }
        if std::thread::panicking() {
            let log = std::fs::read_to_string(self.data.with_extension("log")).unwrap_or_default();
            let tail: Vec<&str> = log.lines().rev().take(40).collect();
            eprintln!("--- last log lines of {}:", self.name);
            for line in tail.into_iter().rev() {
                eprintln!("{line}");
            }
        }
    }
}

/// Repeats `attempt` until it returns a value. Fails the test after [`DEADLINE`]; `what` names the condition.
pub async fn eventually<T, F>(what: &str, mut attempt: impl FnMut() -> F) -> T
where
    F: Future<Output = Option<T>>,
{
    let give_up = Instant::now() + DEADLINE;
    loop {
        let started = Instant::now();
        if let Some(value) = attempt().await {
            return value;
        }
        assert!(Instant::now() < give_up, "timed out after {DEADLINE:?} waiting for: {what}");
        // An attempt that starts a program would otherwise occupy a processor for the whole wait.
        tokio::time::sleep((3 * started.elapsed()).clamp(POLL_PAUSE_MIN, POLL_PAUSE_MAX)).await;
    }
}
