//! A store of three nodes that run as ordinary processes on loopback, without an operator. For machines that cannot run
//! a cluster.

use std::{
    fs,
    os::unix::fs::DirBuilderExt as _,
    path::{Path, PathBuf},
    process::Command,
};

use anyhow::{Context, Result};
use reckon_api::{
    Client,
    client::{Credentials, Options},
    connect::tls::Tls,
};
use reckon_e2e_launcher::ports::free_ports;

use crate::{
    cache::Cache, command::run, images::Programs, master_key, processes::Processes,
    progress::Progress,
};

const NODES: usize = 3;

/// Each node has one port for clients, one for peers and one for HTTP.
const PORTS_PER_NODE: usize = 3;

/// The host of all nodes. So they share one certificate and one security folder.
const HOST: &str = "127.0.0.1";

/// The running nodes. Dropping it kills them and deletes their data, except after [`Self::leave_running`].
#[derive(Debug)]
pub struct Loopback {
    cache: Cache,
    folder: PathBuf,
    programs: Programs,
    processes: Processes,
    ports: Vec<u16>,
    keep_running: bool,
}

impl Loopback {
    /// Starts the nodes with empty data folders and a new certificate authority.
    pub fn start(cache: &Cache) -> Result<Self> {
        let programs = Programs::beside_this_program()?;
        let folder = cache.loopback();
        fs::create_dir_all(&folder)?;
        let loopback = Self {
            cache: cache.clone(),
            processes: Processes::of(&folder),
            folder,
            programs,
            ports: free_ports(NODES * PORTS_PER_NODE)?,
            keep_running: false,
        };
        let secrets = loopback.secrets().display().to_string();
        let init =
            ["security", "init", &secrets, "--audience=reckon://demo/orders", "--node", HOST];
        run(loopback.programs.path("reckon")?, &init)?;
        fs::DirBuilder::new().mode(0o700).create(loopback.master_keys())?;
        fs::write(loopback.master_keys().join("key-1"), master_key::generate()?)?;
        for number in 0..NODES {
            loopback.start_node(number)?;
        }
        Ok(loopback)
    }

    /// Kills the nodes of an earlier run and deletes their data. Returns whether there was anything to remove.
    pub fn remove(cache: &Cache) -> Result<bool> {
        let folder = cache.loopback();
        if !folder.exists() {
            return Ok(false);
        }
        Processes::of(&folder).kill_all()?;
        fs::remove_dir_all(&folder)?;
        Ok(true)
    }

    /// Keeps the nodes running after this process has ended.
    pub fn leave_running(mut self) {
        self.keep_running = true;
    }

    /// The client addresses of the nodes.
    #[must_use]
    pub fn endpoints(&self) -> Vec<String> {
        (0..NODES).map(|number| self.address(number, 0)).collect()
    }

    /// Creates a client with all rights.
    pub fn client(&self) -> Result<Client> {
        let [(_, authority), (_, certificate)] = self.credentials();
        let tls = Tls::from_file(authority)?.with_certificate(&fs::read(certificate)?)?;
        let credentials = Credentials::default().with_tls(tls);
        Ok(Client::with_credentials(Options::new(self.endpoints()), credentials)?)
    }

    /// The environment variables with which the command line has all rights.
    #[must_use]
    pub fn credentials(&self) -> [(&'static str, String); 2] {
        [("RECKON_CA_FILE", "ca.crt"), ("RECKON_CERTIFICATE_FILE", "clients/admin.pem")]
            .map(|(name, file)| (name, self.secrets().join(file).display().to_string()))
    }

    /// The path of a program, for commands that a user can run.
    #[must_use]
    pub fn program(&self, name: &str) -> PathBuf {
        self.programs.path(name).map_or_else(|_| name.into(), Path::to_owned)
    }

    /// Kills a node with SIGKILL: it cannot flush data or notify its peers.
    pub fn kill(&self, node: &str) -> Result<()> {
        self.processes.kill(node)
    }

    /// Restarts a killed node with its data.
    pub fn restart(&self, node: &str) -> Result<()> {
        let number = (0..NODES).find(|number| name(*number) == node);
        self.start_node(number.with_context(|| format!("there is no node {node}"))?)
    }

    fn start_node(&self, number: usize) -> Result<()> {
        let peers: Vec<String> = (0..NODES).map(|other| self.address(other, 1)).collect();
        let name = name(number);
        let security = self.secrets().join("nodes").join(HOST);
        let keys = self.master_keys();
        let mut command = Command::new(self.programs.path("reckon-node")?);
        command
            .arg("run")
            .args(["--name", &name])
            .arg("--data-dir")
            .arg(self.folder.join(&name))
            .args(["--listen-client", &self.address(number, 0)])
            .args(["--listen-peer", &self.address(number, 1)])
            .args(["--listen-http", &self.address(number, 2)])
            .args(["--set", &format!("security.dir={}", security.display())])
            .args(["--set", &format!("encryption.master_keys_dir={}", keys.display())])
            .args(["--set", "formation.mode=expect"])
            .args(["--set", &format!("formation.expect={NODES}")])
            .args(["--set", "discovery.mode=static"])
            .args(["--set", &format!("discovery.static={}", peers.join(","))]);
        self.processes.spawn(&name, &mut command)
    }

    /// The folder that `reckon security init` creates.
    fn secrets(&self) -> PathBuf {
        self.folder.join("secrets")
    }

    fn master_keys(&self) -> PathBuf {
        self.secrets().join("master-keys")
    }

    fn address(&self, node: usize, port: usize) -> String {
        format!("{HOST}:{}", self.ports[node * PORTS_PER_NODE + port])
    }
}

impl Drop for Loopback {
    fn drop(&mut self) {
        if self.keep_running {
            return;
        }
        if let Err(error) = Self::remove(&self.cache) {
            Progress::start().print(format_args!("cannot remove the nodes: {error:#}"));
        }
    }
}

fn name(number: usize) -> String {
    format!("node-{number}")
}
