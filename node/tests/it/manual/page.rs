//! Runs the commands of a page in their order, in a temporary folder.

use std::fs::{self, File};
use std::path::{Path, PathBuf};
use std::process::{Child, Command, Stdio};

use reckon_api::Reason;
use reckon_node::engine::FeatureLevel;
use reckon_testkit::{DEADLINE, NodeProcess, Store, command_line, eventually};
use tempfile::TempDir;

/// The starts of the commands that are left out, each with the reason.
const NOT_RUN: &str = include_str!("not_run.txt");

/// A page of the manual. Dropping it kills the commands that still run.
pub struct Page {
    text: String,
    /// The lines of the `sh` and `console` blocks that have not run yet.
    commands: String,
    /// The environment variables of the commands.
    variables: Vec<(&'static str, String)>,
    /// The commands that do not end, each with the file of its output.
    started: Vec<(Child, PathBuf)>,
    folder: TempDir,
}

impl Page {
    /// Opens a page or one of its sections, as [`read`] selects them. Commands without an address connect to `node`.
    pub fn open(path: &str, node: &NodeProcess) -> Self {
        let text = read(path);
        let commands = code_blocks(&text)
            .filter(|(language, _)| matches!(*language, "sh" | "console"))
            .flat_map(|(_, code)| code.split_inclusive('\n'))
            .map(|line| line.trim_start_matches("$ "))
            .filter(|line| !is_exception(line))
            .collect();
        let folder = TempDir::new().expect("a temporary folder");
        let variables = vec![("RECKON_ENDPOINTS", endpoint(node))];
        Self { text, commands, variables, started: Vec::new(), folder }
    }

    /// The working folder of the commands.
    pub fn folder(&self) -> &Path {
        self.folder.path()
    }

    /// The code blocks of a language.
    pub fn blocks(&self, language: &str) -> Vec<&str> {
        let blocks = code_blocks(&self.text).filter(|(other, _)| *other == language);
        blocks.map(|(_, code)| code).collect()
    }

    /// Replaces a part of the remaining commands. Fails the test if they do not contain it.
    pub fn change(&mut self, documented: &str, replacement: &str) {
        assert_contains(&self.commands, &[documented]);
        self.commands = self.commands.replace(documented, replacement);
    }

    /// Sets an environment variable for the remaining commands.
    pub fn set_variable(&mut self, name: &'static str, value: &str) {
        self.variables.push((name, value.to_owned()));
    }

    /// Removes the commands before `start`, and returns them.
    pub fn take_until(&mut self, start: &str) -> String {
        let end = self.commands.find(start).unwrap_or_else(|| panic!("the page has no `{start}`"));
        let rest = self.commands.split_off(end);
        std::mem::replace(&mut self.commands, rest)
    }

    /// Removes the next command, and returns it.
    pub fn take_line(&mut self) -> String {
        let line = self.take_until("\n");
        self.commands.remove(0);
        line
    }

    /// The commands that have not run yet.
    pub fn rest(&self) -> &str {
        &self.commands
    }

    /// Runs the commands before `start`. Returns their standard output.
    pub async fn run_until(&mut self, start: &str) -> String {
        let script = self.take_until(start);
        self.run(&script).await
    }

    /// Runs the remaining commands. Returns their standard output.
    pub async fn run_rest(&mut self) -> String {
        let script = std::mem::take(&mut self.commands);
        self.run(&script).await
    }

    /// Starts the next command, which does not end, and waits until it has printed `expected`.
    pub async fn start_next(&mut self, expected: &str) {
        let line = self.take_line();
        let log = self.spawn(&line);
        eventually(&format!("`{line}` prints `{expected}`"), || async {
            fs::read_to_string(&log).ok()?.contains(expected).then_some(())
        })
        .await;
    }

    /// Starts the next command, a `reckon-node dev`, with the ports of a node from [`prepare_dev_store`].
    pub async fn start_dev_node(&mut self, node: &NodeProcess) {
        let line = self.take_line();
        self.start_node(&format!("{line} --port {}", node.client), node).await;
    }

    /// Starts a command of `reckon-node`, and waits until it answers at the client port of the prepared `node`.
    pub async fn start_node(&mut self, line: &str, node: &NodeProcess) {
        node.use_memory(10);
        self.spawn(&format!("{line} --set 'node.cgroup_dir={}'", node.cgroup_dir().display()));
        eventually(&format!("`{line}` answers"), || async {
            let refusal = node.status().await.err();
            refusal.is_none_or(|it| Reason::of(&it) == Some(Reason::TlsRequired)).then_some(())
        })
        .await;
    }

    /// Runs commands until the first error, which fails the test.
    pub async fn run(&self, script: &str) -> String {
        assert!(!script.is_empty(), "there are no commands to run");
        let mut shell = tokio::process::Command::from(self.shell(script));
        let finished = tokio::time::timeout(DEADLINE * 3, shell.kill_on_drop(true).output()).await;
        let finished = finished.expect("the commands end").expect("a shell starts");
        let printed = String::from_utf8_lossy(&finished.stdout).into_owned();
        let errors = String::from_utf8_lossy(&finished.stderr);
        assert!(finished.status.success(), "{script}\n{printed}\n{errors}");
        printed
    }

    /// Starts a command in the background. Returns the file of its output.
    fn spawn(&mut self, line: &str) -> PathBuf {
        let log = self.folder().join(format!("started-{}.log", self.started.len()));
        let file = File::create(&log).expect("a log file");
        let mut shell = self.shell(&format!("exec {line}"));
        shell.stdout(file.try_clone().expect("a second handle")).stderr(file);
        self.started.push((shell.spawn().expect("a shell starts"), log.clone()));
        log
    }

    fn shell(&self, script: &str) -> Command {
        let program = command_line();
        let programs = program.parent().expect("a program is in a folder").display();
        let path = std::env::var("PATH").expect("a search path");
        let mut shell = Command::new("sh");
        shell
            .args(["-e", "-c", script])
            .current_dir(self.folder())
            .env("PATH", format!("{programs}:{path}"))
            .env("XDG_CONFIG_HOME", self.folder())
            .env_remove("RECKON_CONTEXTS_FILE")
            .env_remove("RECKON_CONTEXT")
            .envs(self.variables.clone())
            .stdin(Stdio::null());
        shell
    }
}

impl Drop for Page {
    #[allow(clippy::print_stderr, reason = "a failing test prints the output of its commands")]
    fn drop(&mut self) {
        for (child, log) in &mut self.started {
            let _ = child.kill();
            let _ = child.wait();
            if std::thread::panicking() {
                eprintln!("{}", fs::read_to_string(log).unwrap_or_default());
            }
        }
    }
}

/// The text of the page at this path of the repository, without its section "On Kubernetes", which `e2e/src/manual.rs`
/// runs. A path that ends with `#Title` selects the section `## Title`.
pub fn read(path: &str) -> String {
    let root = Path::new(env!("CARGO_MANIFEST_DIR")).join("..");
    let (file, title) = path.split_once('#').unwrap_or((path, ""));
    let text = fs::read_to_string(root.join(file)).expect("the page");
    let is_selected = |section: &&str| match title {
        "" => section.lines().next() != Some("On Kubernetes"),
        _ => section.lines().next() == Some(title),
    };
    let sections: Vec<&str> = text.split("\n## ").filter(is_selected).collect();
    assert!(!sections.is_empty(), "{file} has no section `{title}`");
    sections.join("\n## ")
}

/// The address of a node for clients.
pub fn endpoint(node: &NodeProcess) -> String {
    format!("127.0.0.1:{}", node.client)
}

/// Starts a store of one node, and opens a page for it.
pub async fn open_with_store(path: &str) -> (Store, Page) {
    let store = Store::start(1);
    wait_until_ready(&store.nodes[0]).await;
    let page = Page::open(path, &store.nodes[0]);
    (store, page)
}

/// Prepares one node with three consecutive ports, as `reckon-node dev` needs them.
pub fn prepare_dev_store() -> Store {
    Store::prepare(1, 1, &[])
}

/// Waits until a node accepts all requests. Some need the feature level that the leader raises after the formation.
pub async fn wait_until_ready(node: &NodeProcess) {
    eventually("the node is ready and has the newest feature level", || async {
        let status = node.status().await.ok()?;
        let is_newest = status.feature_level == FeatureLevel::NEWEST.number();
        (status.ready && status.activated && status.leader_id != 0 && is_newest).then_some(())
    })
    .await;
}

#[track_caller]
pub fn assert_contains(text: &str, expected: &[&str]) {
    for part in expected {
        assert!(text.contains(part), "no `{part}` in:\n{text}");
    }
}

/// The language and the code of each block.
fn code_blocks(text: &str) -> impl Iterator<Item = (&str, &str)> {
    text.split("```").skip(1).step_by(2).filter_map(|block| block.split_once('\n'))
}

fn is_exception(command: &str) -> bool {
    let mut listed = NOT_RUN.lines().filter_map(|line| line.split_once(" # "));
    listed.any(|(start, _)| command.starts_with(start.trim()))
}
