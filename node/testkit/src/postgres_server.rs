//! Debian's PostgreSQL, set up as by CloudNativePG: TLS with a private CA, and a role `app` that owns the database `app`.

use std::ffi::OsStr;
use std::fs::{self, File};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::os::unix::process::CommandExt as _;
use std::path::{Path, PathBuf};
use std::process::{Child, Command};
use std::sync::OnceLock;

use rustix::process::{Pid, Signal, geteuid, kill_process};
use tempfile::TempDir;

use crate::server_process::isolated_command;
use crate::{Ports, eventually, report_skip};

/// The server refuses to run as root.
const UNPRIVILEGED_ID: u32 = 65_534;

/// Prints a new data folder as an archive.
const CREATE_TEMPLATE: &str = r#"
"$1/initdb" --no-sync --encoding UTF8 --locale C --username postgres data >&2
echo 'host all all all scram-sha-256' > data/pg_hba.conf
printf '%s\n' "CREATE USER app PASSWORD 'secret'" 'CREATE DATABASE app OWNER app' | "$1/postgres" --single -F -D data postgres >&2
tar --create --remove-files data
"#;

const CREATE_FROM_TEMPLATE: &str = r#"
tar --extract
create='openssl req -x509 -newkey ec -pkeyopt ec_paramgen_curve:P-256 -nodes'
$create -subj /CN=ca -keyout ca.key -out ca.crt
$create -subj /CN=db -keyout data/server.key -out data/server.crt -CA ca.crt -CAkey ca.key \
    -addext basicConstraints=CA:FALSE -addext "subjectAltName=DNS:$1"
"#;

/// Dropping it stops the server and deletes its folder.
#[derive(Debug)]
pub struct PostgresServer {
    pub address: SocketAddr,
    programs: PathBuf,
    child: Option<Child>,
    folder: TempDir,
    _ports: Ports,
}

impl PostgresServer {
    /// `None`: the test is skipped.
    pub async fn start() -> Option<Self> {
        Self::start_at(Ipv4Addr::LOCALHOST.into(), "localhost").await
    }

    /// `name` is the one in the certificate.
    pub async fn start_at(address: IpAddr, name: &str) -> Option<Self> {
        let versions = fs::read_dir("/usr/lib/postgresql").into_iter().flatten().flatten();
        let newest =
            versions.map(|it| it.path().join("bin")).filter(|it| it.join("initdb").exists()).max();
        let Some(programs) = std::env::var_os("POSTGRES_BIN").map(PathBuf::from).or(newest) else {
            report_skip("the Debian package postgresql is not installed");
            return None;
        };
        let (folder, ports) = (TempDir::with_prefix("reckon-").unwrap(), Ports::reserve());
        std::os::unix::fs::chown(&folder, geteuid().is_root().then_some(UNPRIVILEGED_ID), None)
            .unwrap();
        let mut server = Self {
            address: (address, ports.numbers[0]).into(),
            programs,
            child: None,
            folder,
            _ports: ports,
        };
        server.create_files(name);
        server.restart().await;
        Some(server)
    }

    /// Ends the server without a checkpoint, and waits for its recovery.
    pub async fn restart(&mut self) {
        self.kill();
        let log =
            File::options().create(true).append(true).open(self.folder.path().join("log")).unwrap();
        let (host, port) = (self.address.ip().to_string(), self.address.port().to_string());
        let mut command = self.command(&self.programs.join("postgres"));
        command.args(["-D", "data", "-F", "-k", "", "--ssl=on", "-h", &host, "-p", &port]);
        self.child = Some(command.stderr(log).spawn().unwrap());
        self.wait_for("SELECT 1", "1").await;
    }

    pub fn url(&self) -> String {
        format!("postgresql://app:secret@{}/app", self.address)
    }

    pub fn ca_file(&self) -> PathBuf {
        self.folder.path().join("ca.crt")
    }

    /// Runs statements as `app`. Returns a line for each row, with `|` between its values.
    pub async fn query(&self, statements: &str) -> String {
        self.try_query(statements).await.unwrap_or_else(|error| panic!("{statements}: {error}"))
    }

    pub async fn wait_for(&self, statement: &str, expected: &str) {
        eventually(&format!("`{statement}` returns `{expected}`"), || async {
            self.try_query(statement).await.ok().filter(|rows| rows == expected)
        })
        .await;
    }

    /// The statements with which `pg_dump` replaces the contents of the database.
    pub fn dump(&self) -> String {
        let mut command = self.command(&self.programs.join("pg_dump"));
        let ran = command
            .args(["--clean", "--inserts", &self.url()])
            .env("PGSSLMODE", "disable")
            .output()
            .unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        // A query cannot contain commands of `psql`.
        String::from_utf8_lossy(&ran.stdout).replace("\n\\", "\n--")
    }

    /// As [`Self::query`], but returns the message of an error.
    pub async fn try_query(&self, statements: &str) -> Result<String, String> {
        let mut psql = tokio::process::Command::from(self.command(&self.programs.join("psql")));
        let ran = psql
            .args([&self.url(), "-Atqc", statements])
            .env("PGSSLMODE", "disable")
            .output()
            .await
            .unwrap();
        let text = |bytes| String::from_utf8_lossy(bytes).trim_end().to_owned();
        if ran.status.success() { Ok(text(&ran.stdout)) } else { Err(text(&ran.stderr)) }
    }

    /// `initdb` takes longer than most tests, so it runs once for all servers of a test program.
    fn create_files(&self, name: &str) {
        static TEMPLATE: OnceLock<Vec<u8>> = OnceLock::new();
        let template =
            TEMPLATE.get_or_init(|| self.run_script(CREATE_TEMPLATE, self.programs.as_ref(), &[]));
        self.run_script(CREATE_FROM_TEMPLATE, name.as_ref(), template);
    }

    /// Returns its standard output.
    fn run_script(&self, script: &str, argument: &OsStr, input: &[u8]) -> Vec<u8> {
        let file = self.folder.path().join("input");
        fs::write(&file, input).unwrap();
        let mut shell = self.command("sh".as_ref());
        shell.args(["-ec", script, "sh"]).arg(argument).stdin(File::open(file).unwrap());
        let ran = shell.output().unwrap();
        assert!(ran.status.success(), "{}", String::from_utf8_lossy(&ran.stderr));
        ran.stdout
    }

    fn command(&self, program: &Path) -> Command {
        let mut command = isolated_command(program, self.folder.path());
        if geteuid().is_root() {
            command.uid(UNPRIVILEGED_ID).gid(UNPRIVILEGED_ID);
        }
        command
    }

    fn kill(&mut self) {
        if let Some(mut child) = self.child.take() {
            // SIGKILL would leave shared memory behind.
            let _ = kill_process(Pid::from_child(&child), Signal::QUIT);
            let _ = child.wait();
        }
    }
}

impl Drop for PostgresServer {
    #[allow(clippy::print_stderr, reason = "the log explains a failed test")]
    fn drop(&mut self) {
        self.kill();
        if std::thread::panicking() {
            let log = fs::read_to_string(self.folder.path().join("log")).unwrap_or_default();
            eprintln!("{}", &log[log.floor_char_boundary(log.len().saturating_sub(2_000))..]);
        }
    }
}
