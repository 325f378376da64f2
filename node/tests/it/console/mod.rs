//! The web console: who serves it, what it refuses, and its pages in browsers.

mod incident;

use std::path::Path;

use reckon_api::client::{Client, Options};
use reckon_engine::engine::FeatureLevel;
use reckon_testkit::{
    Ports, QUICK_RECLAIM, Store, add_past, command_line, copy_folder, eventually, three_nodes,
};
use tempfile::TempDir;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::process::{Child, Command};

use crate::clients::program;
use crate::security::store::SecureStore;

const INSTALL: &str = "npm install --silent --no-audit --no-fund --ignore-scripts --prefix .";
const LOCAL: &str = "host: localhost";

#[tokio::test]
async fn all_pages_work_in_chromium() {
    check_browser("chromium", "playwright-core@1.66.1 axe-core@4.14.2", "browser.mjs").await;
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn layout_and_script_work_in_firefox() {
    check_browser("firefox-esr", "puppeteer-core@26.3.0", "firefox.mjs").await;
}

async fn check_browser(browser: &str, packages: &str, file: &str) {
    let install = format!("{browser} --version && {INSTALL} {packages}");
    let folder = TempDir::with_prefix("reckon-").unwrap();
    copy_folder(&Path::new(env!("CARGO_MANIFEST_DIR")).join("tests/it/console"), folder.path());
    if !program::install(browser, Command::new("sh").args(["-c", &install]).current_dir(&folder))
        .await
    {
        return;
    }
    let reckon = command_line();
    let node = DevNode::start(&["--console-write"]).await;
    let (endpoint, _) = node.at_newest_level().await;
    let mut script = Command::new("node");
    script.arg(file).arg(format!("http://127.0.0.1:{}", node.http()));
    script.env("PROGRAM", reckon).env("RECKON_ENDPOINTS", endpoint);
    program::run(script.current_dir(&folder)).await;
}

#[tokio::test]
async fn dev_serves_only_local_readers_by_default() {
    let node = DevNode::start(&[]).await;
    assert!(node.log().contains(&format!("the console is at http://127.0.0.1:{}", node.http())));
    let replay = "POST /parked?name=billing&action=replay-all";
    for (request, headers, status, text) in [
        ("GET /streams", LOCAL, "200", "default-src 'none'"),
        ("GET /streams", LOCAL, "200", "cache-control: no-store"),
        ("GET /streams", "host: store.example", "403", "must be localhost"),
        ("GET /metrics", "host: store.example", "200", "reckon_"),
        ("GET /livez", "host: store.example", "200", "ok"),
        (replay, "host: localhost\r\norigin: http://localhost", "403", "is read-only"),
        (replay, "host: localhost\r\norigin: http://site.example", "403", "Origin is"),
    ] {
        let answer = fetch(node.http(), request, headers).await;
        assert!(answer[9..].starts_with(status) && answer.contains(text), "{request}: {answer}");
    }
}

#[tokio::test]
async fn pages_report_only_the_selected_removals() {
    let node = DevNode::start(&["--set", QUICK_RECLAIM, "--set", "node.data_dir=data"]).await;
    let (endpoint, client) = node.at_newest_level().await;
    add_past(&client, &endpoint, &node.folder.path().join("data")).await;
    for (path, expected) in [
        ("/search?type=Other", [false, false]),
        ("/search?type=deleted", [false, false]),
        ("/related?correlation=other", [false, false]),
        ("/search?tag=past-truncated-reclaimed-7", [true, false]),
        ("/related?correlation=past-scavenged-hidden-7", [true, false]),
        ("/search?where=event.data.n==1", [false, true]),
    ] {
        let page = fetch(node.http(), &format!("GET {path}"), LOCAL).await;
        assert_eq!(
            ["Old events were removed", "cannot tell"].map(|it| page.contains(it)),
            expected,
            "{path}"
        );
    }
}

#[tokio::test]
async fn pages_explain_filters_without_results() {
    let node = DevNode::start(&[]).await;
    for (page, text) in [
        ("/search?since=-1h&until=-2h", "since is `-1h`, must not be after until"),
        ("/search?prefix=orders-*", "is not a pattern"),
        ("/tail?from=1000", "The store was replaced or restored"),
    ] {
        let answer = fetch(node.http(), &format!("GET {page}"), LOCAL).await;
        assert!(answer.contains(text) && answer.contains("<form"), "{page}: {answer}");
    }
}

#[tokio::test]
async fn forms_and_members_remain_without_a_quorum() {
    let (mut store, _) = three_nodes(&[]).await;
    store.nodes.truncate(1);
    let ports = Ports::reserve();
    let port = ports.numbers[0];
    let _console = start_console(&store.nodes[0].endpoint(), port, "2s");
    for (page, text) in [
        ("/", "no quorum"),
        ("/streams", "<form"),
        ("/subscriptions", "<form"),
        ("/members", "last known members"),
    ] {
        eventually(page, || async {
            let answer = fetch(port, &format!("GET {page}"), LOCAL).await;
            (answer.contains(r#"role="alert""#) && answer.contains(text)).then_some(())
        })
        .await;
    }
}

#[tokio::test]
async fn overview_asks_restricted_reader_for_a_prefix() {
    let policy =
        "grants: [{to: {serviceAccount: shop/cart}, can: [stream/read], on: ['stream/carts-*']}]";
    let store = SecureStore::start(1, policy).await;
    let ports = Ports::reserve();
    let port = ports.numbers[0];
    let mut command = Command::new(command_line());
    command.args(["console", "--port", &port.to_string(), "-e", &store.node(0).endpoint()]);
    command.env("RECKON_CA_FILE", store.folder(0).join("..data/ca.crt"));
    command.env("RECKON_TOKEN", store.token("shop/cart")).stdout(std::process::Stdio::piped());
    let mut console = command.kill_on_drop(true).spawn().unwrap();
    let mut printed = tokio::io::BufReader::new(console.stdout.take().unwrap()).lines();
    let line = printed.next_line().await.unwrap().unwrap();
    let (_, token) = line.split_once("/?token=").unwrap();
    let cookie = format!("reckon-{port}={token}");
    let other_cookie = format!("{LOCAL}\r\ncookie: reckon-{port}=0");
    for (page, headers) in [("/", LOCAL), ("/?token=0", LOCAL), ("/streams", &other_cookie)] {
        assert!(fetch(port, &format!("GET {page}"), headers).await.starts_with("HTTP/1.1 403"));
    }
    assert!(fetch(port, &format!("GET /?token={token}"), LOCAL).await.contains(&cookie));
    let headers = format!("{LOCAL}\r\ncookie: other=1; {cookie}");
    for (page, text) in [("/", r#"action="/streams""#), ("/streams?prefix=carts-", "No streams")] {
        let answer = fetch(port, &format!("GET {page}"), &headers).await;
        assert!(answer.starts_with("HTTP/1.1 200") && answer.contains(text), "{page}: {answer}");
    }
}

#[tokio::test]
async fn secured_dev_has_no_console() {
    let folder = TempDir::with_prefix("reckon-").unwrap();
    let mut init = Command::new(command_line());
    init.args("security init secrets --audience reckon://dev/dev --node 127.0.0.1".split(' '));
    assert!(init.current_dir(&folder).output().await.unwrap().status.success());
    let setting = format!("security.dir={}/secrets/nodes/127.0.0.1", folder.path().display());
    let node = DevNode::start(&["--set", &setting]).await;
    assert!(fetch(node.http(), "GET /", LOCAL).await.starts_with("HTTP/1.1 404"));
    assert!(node.log().contains("the console is off, because the node has a security folder"));
}

#[tokio::test]
async fn run_has_no_console() {
    let store = Store::start(1);
    assert!(fetch(store.nodes[0].http, "GET /", LOCAL).await.starts_with("HTTP/1.1 404"));
}

/// A process of `reckon-node dev`.
struct DevNode {
    _process: Child,
    ports: Ports,
    folder: TempDir,
}

impl DevNode {
    async fn start(flags: &[&str]) -> Self {
        let (ports, folder) = (Ports::reserve(), TempDir::with_prefix("reckon-").unwrap());
        let log = std::fs::File::create(folder.path().join("log")).unwrap();
        let mut command = Command::new(env!("CARGO_BIN_EXE_reckon-node"));
        command.args(["dev", "--set", "protocols.kurrentdb_port=0", "--port"]);
        command.arg(ports.numbers[0].to_string()).args(flags).current_dir(&folder);
        command.stdout(log.try_clone().unwrap()).stderr(log).kill_on_drop(true);
        let node = Self { _process: command.spawn().unwrap(), ports, folder };
        eventually("the node is ready", || async {
            let is_ready = fetch(node.http(), "GET /readyz", LOCAL).await.ends_with("ok\n");
            (is_ready && node.log().contains("the node has started")).then_some(())
        })
        .await;
        node
    }

    async fn at_newest_level(&self) -> (String, Client) {
        let endpoint = format!("127.0.0.1:{}", self.ports.numbers[0]);
        let client = Client::new(Options::new([&endpoint])).unwrap();
        eventually("the feature level is raised", || async {
            let level = client.status(&endpoint).await.ok()?.feature_level;
            (level == FeatureLevel::NEWEST.number()).then_some(())
        })
        .await;
        (endpoint, client)
    }

    fn http(&self) -> u16 {
        self.ports.numbers[2]
    }

    fn log(&self) -> String {
        std::fs::read_to_string(self.folder.path().join("log")).unwrap()
    }
}

fn start_console(endpoint: &str, port: u16, timeout: &str) -> Child {
    let mut command = Command::new(command_line());
    command.args(["console", "--timeout", timeout, "-e", endpoint, "--port", &port.to_string()]);
    command.kill_on_drop(true).spawn().unwrap()
}

/// The whole response to one request.
pub async fn fetch(port: u16, request: &str, headers: &str) -> String {
    let connect = || async move { TcpStream::connect(("127.0.0.1", port)).await.ok() };
    let mut connection = eventually("the port is open", connect).await;
    let request = format!("{request} HTTP/1.1\r\n{headers}\r\nconnection: close\r\n\r\n");
    connection.write_all(request.as_bytes()).await.unwrap();
    let mut answer = String::new();
    connection.read_to_string(&mut answer).await.unwrap();
    answer
}
