//! Installs and runs a program that uses a client in another language.

use std::process::Stdio;
use std::time::Duration;

use reckon_testkit::{Store, report_skip};
use tokio::io::{AsyncBufReadExt as _, AsyncWriteExt as _, BufReader};
use tokio::process::Command;

/// Ends a program that hangs. It is shorter than the validity of its token.
const TIMEOUT: Duration = Duration::from_mins(9);

/// Runs the command that installs a client. False: it failed, and the test is to be skipped.
pub async fn install(language: &str, command: &mut Command) -> bool {
    let output = command.output().await.unwrap();
    if !output.status.success() {
        let said = String::from_utf8_lossy(&[output.stdout, output.stderr].concat()).into_owned();
        report_skip(&format!("the {language} client cannot be installed:\n{said}"));
    }
    output.status.success()
}

/// The addresses of all nodes for a URL. The leader is the first, so that its end breaks the client's connection.
pub fn addresses(store: &Store, leader: usize) -> String {
    let nodes = store.nodes.iter().cycle().skip(leader).take(store.nodes.len());
    nodes.map(reckon_testkit::NodeProcess::endpoint).collect::<Vec<_>>().join(",")
}

/// Runs a program that must succeed, and returns its standard output.
pub async fn run(command: &mut Command) -> String {
    let ended = tokio::time::timeout(TIMEOUT, command.kill_on_drop(true).output()).await;
    let output = ended.expect("the program ends").unwrap();
    let printed = String::from_utf8(output.stdout).unwrap();
    let said = String::from_utf8_lossy(&output.stderr);
    let status = output.status;
    assert!(status.success(), "{:?} has failed with {status}:\n{printed}{said}", command.as_std());
    printed
}

/// Runs a scenario that must succeed. It prints `kill the leader`, and continues after a line on its standard input.
pub async fn run_with_killed_leader(command: &mut Command, kill_leader: impl FnOnce()) {
    command.stdin(Stdio::piped()).stdout(Stdio::piped()).kill_on_drop(true);
    let mut scenario = command.spawn().unwrap();
    let mut kill_leader = Some(kill_leader);
    let running = async {
        let mut lines = BufReader::new(scenario.stdout.take().unwrap()).lines();
        while let Some(line) = lines.next_line().await.unwrap() {
            if line == "kill the leader" {
                kill_leader.take().expect("a scenario asks once")();
                scenario.stdin.as_mut().unwrap().write_all(b"\n").await.unwrap();
            }
        }
        scenario.wait().await.unwrap()
    };
    let ended = tokio::time::timeout(TIMEOUT, running).await;
    let command = command.as_std();
    assert!(ended.expect("the scenario ends").success(), "{command:?} has failed");
    assert!(kill_leader.is_none(), "{command:?} has not asked to kill the leader");
}
