//! The first run of Reckon: an event in a store of three nodes survives the loss of the leader.

use std::fs::{self, File};
use std::io::{self, Write};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use crate::ports::free_ports;

const NAMES: [&str; 3] = ["node-1", "node-2", "node-3"];
const DATA: &str = r#"{"total": 120}"#;
/// How long a command waits for the store, which may share the machine with a build.
const TIMEOUT: &str = "2m";

/// Runs the tour with `reckon-node` and `reckon` of the folder `programs`. Creates the folder `data`, and removes it
/// after a success.
pub fn run(programs: &Path, data: &Path, output: &mut dyn Write) -> io::Result<()> {
    fs::create_dir(data)?;
    show_failover(programs, data, output).map_err(|error| {
        let lines = NAMES.map(|name| format!("{name}: {}", last_log_line(data, name))).join("\n");
        let folder = data.display();
        io::Error::other(format!(
            "{error}\nThe logs of the nodes are in {folder}, and end with:\n{lines}"
        ))
    })?;
    fs::remove_dir_all(data)
}

fn show_failover(programs: &Path, data: &Path, output: &mut dyn Write) -> io::Result<()> {
    let ports = free_ports(2 * NAMES.len())?;
    let addresses: Vec<_> = ports.iter().map(|port| format!("127.0.0.1:{port}")).collect();
    let (clients, peers) = addresses.split_at(NAMES.len());
    let mut nodes = Vec::new();
    for (index, name) in NAMES.into_iter().enumerate() {
        let mut node = command(programs, "reckon-node");
        node.args(["run", "--name", name, "--data-dir"]).arg(data.join(name));
        node.args(["--listen-client", &clients[index], "--listen-peer", &peers[index]]);
        node.args(["--listen-http=127.0.0.1:0", "--set=formation.mode=expect"]);
        node.arg(format!("--set=formation.expect={}", NAMES.len()));
        node.arg("--set=discovery.mode=static").arg(format!("--set=discovery.static={peers:?}"));
        node.stderr(File::create(log_path(data, name))?);
        nodes.push(Node { name, process: node.spawn()? });
    }
    let reckon = |arguments: &[&str]| call(programs, clients, arguments);
    let formed = reckon(&["status", "--wait", "healthy"]);
    nodes.iter_mut().try_for_each(Node::check_running)?;
    formed?;
    writeln!(output, "Three nodes have formed a store.")?;

    writeln!(output, "$ reckon append orders-1 --type OrderPlaced --data '{DATA}'")?;
    let appended = reckon(&["append", "orders-1", "--type", "OrderPlaced", "--data", DATA])?;
    write!(output, "{appended}")?;

    let members = reckon(&["members"])?;
    let row = members.lines().find(|row| row.contains(" leader ")).unwrap_or_default();
    let leader = nodes.iter().position(|node| row.contains(node.name));
    let leader = leader.ok_or_else(|| io::Error::other(format!("no member leads:\n{members}")))?;
    drop(nodes.remove(leader));
    writeln!(output, "The leader is killed. The other two nodes elect a new one.")?;

    writeln!(output, "$ reckon read orders-1")?;
    let events = reckon(&["read", "orders-1"])?;
    write!(output, "{events}")?;
    if events.contains(DATA) { Ok(()) } else { Err(io::Error::other("the event is missing")) }
}

/// A running node. Dropping it kills the process.
struct Node {
    name: &'static str,
    process: Child,
}

impl Node {
    fn check_running(&mut self) -> io::Result<()> {
        let Some(status) = self.process.try_wait()? else { return Ok(()) };
        Err(io::Error::other(format!("{} has ended with {status}", self.name)))
    }
}

impl Drop for Node {
    fn drop(&mut self) {
        drop(self.process.kill());
        drop(self.process.wait());
    }
}

fn log_path(data: &Path, name: &str) -> PathBuf {
    data.join(format!("{name}.log"))
}

fn last_log_line(data: &Path, name: &str) -> String {
    let log = fs::read_to_string(log_path(data, name)).unwrap_or_default();
    log.lines().last().unwrap_or_default().to_owned()
}

/// Runs a command of `reckon`, and returns its output.
fn call(programs: &Path, endpoints: &[String], arguments: &[&str]) -> io::Result<String> {
    let mut reckon = command(programs, "reckon");
    reckon.args(arguments).args(["--timeout", TIMEOUT]);
    let ended = reckon.env("RECKON_ENDPOINTS", endpoints.join(",")).output()?;
    if !ended.status.success() {
        let errors = String::from_utf8_lossy(&ended.stderr);
        return Err(io::Error::other(format!("reckon {}: {}", arguments[0], errors.trim_end())));
    }
    Ok(String::from_utf8_lossy(&ended.stdout).into_owned())
}

/// A program without the user's environment, whose variables could select a real store.
fn command(programs: &Path, name: &str) -> Command {
    let mut command = Command::new(programs.join(name));
    command.env_clear().stdin(Stdio::null());
    command
}
