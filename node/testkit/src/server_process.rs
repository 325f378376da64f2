//! Installs and runs the servers of other projects.

use std::net::{Ipv4Addr, SocketAddr};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use tempfile::TempDir;
use tokio::net::TcpStream;

use crate::{Ports, eventually, report_skip};

/// Returns the folder with the programs of a server that the script `install` knows. `None`: the test is skipped.
pub fn install_server(name: &str) -> Option<PathBuf> {
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/install");
    let ran = Command::new(script).arg(name).output().expect("the script starts");
    if !ran.status.success() {
        report_skip(&format!("{name} is not installed: {}", String::from_utf8_lossy(&ran.stderr)));
        return None;
    }
    Some(String::from_utf8(ran.stdout).expect("a path").trim_end().into())
}

/// A server on loopback. Dropping it stops the server and deletes its folder.
#[derive(Debug)]
pub struct ServerProcess {
    child: Child,
    folder: TempDir,
    ports: Ports,
}

impl ServerProcess {
    /// Runs a program in a new folder, and waits until it listens on the port that `configure` receives.
    pub async fn start(program: &Path, configure: impl FnOnce(&mut Command, u16)) -> Self {
        let (folder, ports) = (TempDir::new().expect("a temporary folder"), Ports::reserve());
        let log = std::fs::File::create(folder.path().join("log")).expect("a log file");
        let mut command = isolated_command(program, folder.path());
        command.stdout(log.try_clone().expect("a log file")).stderr(log);
        configure(&mut command, ports.numbers[0]);
        let server = Self { child: command.spawn().expect("the server starts"), folder, ports };
        eventually("the server listens", || async {
            TcpStream::connect(server.address()).await.ok()
        })
        .await;
        server
    }

    pub fn address(&self) -> SocketAddr {
        (Ipv4Addr::LOCALHOST, self.ports.numbers[0]).into()
    }

    pub fn folder(&self) -> &Path {
        self.folder.path()
    }
}

impl Drop for ServerProcess {
    #[allow(clippy::print_stderr, reason = "the log explains a failed test")]
    fn drop(&mut self) {
        let _ = self.child.kill();
        let _ = self.child.wait();
        if std::thread::panicking() {
            eprintln!("{}", std::fs::read_to_string(self.folder().join("log")).unwrap_or_default());
        }
    }
}

/// A command without the variables and configuration files of the user.
pub(crate) fn isolated_command(program: &Path, folder: &Path) -> Command {
    let mut command = Command::new(program);
    command.env_clear().env("PATH", std::env::var_os("PATH").unwrap_or_default());
    command.env("HOME", folder).current_dir(folder).stdin(Stdio::null());
    command
}
