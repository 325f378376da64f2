//! A `minio` server, behind a proxy for faults. Its user has the policy that the manual gives for EKS.

use std::net::{IpAddr, Ipv4Addr};
use std::path::PathBuf;
use std::process::Output;
use std::sync::Arc;

use http::request::Parts;
use serde_json::{Value, json};
use tokio::sync::watch;

use crate::fault_proxy::{FaultProxy, RequestFault};
use crate::folders::{only_folder, sorted_entries};
use crate::server_process::{ServerProcess, install_server, isolated_command};
use crate::{NodeProcess, eventually};

const KEY: &str = "AKEXAMPLE";
const SECRET: &str = "a-secret-of-tests";
const ROOT: &str = "root-of-tests";
const BUCKET: &str = "example-backups";
const PREFIX: &str = "orders/nested";

/// A running server with one bucket. Dropping it stops the server and deletes its objects.
#[derive(Debug)]
pub struct S3Server {
    programs: PathBuf,
    process: ServerProcess,
    proxy: FaultProxy,
    /// Whether a request was delayed since the last [`Self::delay`].
    has_delayed: watch::Sender<bool>,
}

impl S3Server {
    /// Starts a server on loopback. `None`: the test is skipped.
    pub async fn start() -> Option<Self> {
        Self::start_with("minio", Ipv4Addr::LOCALHOST.into()).await
    }

    /// Like [`Self::start`], with a version that ignores the conditions of writes.
    pub async fn start_old() -> Option<Self> {
        Self::start_with("old-minio", Ipv4Addr::LOCALHOST.into()).await
    }

    /// Starts a server whose proxy listens on an address that pods can reach.
    pub async fn start_at(host: impl Into<IpAddr>) -> Self {
        Self::start_with("minio", host.into()).await.expect("MinIO is installed")
    }

    async fn start_with(package: &str, host: IpAddr) -> Option<Self> {
        let programs = install_server(package)?;
        let process = ServerProcess::start(&programs.join("minio"), |command, port| {
            command.args(["server", "--address", &format!("127.0.0.1:{port}"), "objects"]);
            command.envs(["MINIO_ROOT_USER", "MINIO_ROOT_PASSWORD"].map(|name| (name, ROOT)));
            command.envs(
                ["MINIO_UPDATE", "MINIO_BROWSER", "MINIO_CALLHOME_ENABLE"]
                    .map(|name| (name, "off")),
            );
        })
        .await;
        let proxy = FaultProxy::start(host, process.address()).await;
        let server = Self { programs, process, proxy, has_delayed: watch::Sender::new(false) };
        for command in
            ["mb --ignore-existing BUCKET", &format!("admin user add own {KEY} {SECRET}")]
        {
            eventually(command, || async {
                server.run_client(command).status.success().then_some(())
            })
            .await;
        }
        server.set_policy(&documented_policy());
        server.administer(&format!("admin policy attach own nodes --user {KEY}"));
        Some(server)
    }

    pub fn url() -> String {
        format!("s3://{BUCKET}/{PREFIX}")
    }

    pub fn endpoint(&self) -> String {
        format!("http://{}", self.proxy.address)
    }

    /// The environment variables with the server's address and credentials.
    pub fn environment(&self) -> [(&'static str, String); 5] {
        [
            ("AWS_ENDPOINT", self.endpoint()),
            ("AWS_ALLOW_HTTP", "true".to_owned()),
            ("AWS_REGION", "us-east-1".to_owned()),
            ("AWS_ACCESS_KEY_ID", KEY.to_owned()),
            ("AWS_SECRET_ACCESS_KEY", SECRET.to_owned()),
        ]
    }

    /// Sets the server's address and credentials in the node's environment.
    pub fn configure(&self, node: &mut NodeProcess) {
        for (name, value) in self.environment() {
            node.set_variable(name, &value);
        }
        // As in a Secret that was made from a file.
        node.set_variable("AWS_SECRET_ACCESS_KEY", &format!("{SECRET}\n"));
    }

    /// Runs a command of `mc` as the administrator. `BUCKET` stands for the bucket.
    pub fn administer(&self, command: &str) {
        let ran = self.run_client(command);
        assert!(ran.status.success(), "{command}: {ran:?}");
    }

    /// Writes an object below [`Self::url`].
    pub fn write_object(&self, name: &str, contents: &str) {
        std::fs::write(self.process.folder().join("upload"), contents).expect("a file");
        self.administer(&format!("cp upload BUCKET/{PREFIX}/{name}"));
    }

    /// Lets the policy deny actions on the objects that match a pattern.
    pub fn deny(&self, actions: &[&str], pattern: &str) {
        let (mut policy, objects) =
            (documented_policy(), format!("arn:aws:s3:::{BUCKET}/{pattern}"));
        let denial = json!({"Effect": "Deny", "Action": actions, "Resource": objects});
        policy["Statement"].as_array_mut().expect("statements").push(denial);
        self.set_policy(&policy);
    }

    /// Replaces the rule that chooses the fault of each request.
    pub fn inject(&self, rule: impl Fn(&Parts) -> Option<RequestFault> + Send + Sync + 'static) {
        self.proxy.rule.send_replace(Arc::new(rule));
    }

    /// Delays requests with this method for sealed files, increments and archives until [`Self::release`].
    pub fn delay(&self, method: http::Method) {
        let has_delayed = self.has_delayed.clone();
        has_delayed.send_replace(false);
        self.inject(move |request| {
            let is_file = ["/files/", "/increments/", "/archives/"]
                .iter()
                .any(|it| request.uri.path().contains(it));
            (is_file && request.method == method).then(|| {
                has_delayed.send_replace(true);
                RequestFault::Delay
            })
        });
    }

    /// Returns when a request is delayed.
    pub async fn wait_for_delayed_request(&self) {
        self.has_delayed.subscribe().wait_for(|delayed| *delayed).await.expect("the server runs");
    }

    /// Ends all faults.
    pub fn release(&self) {
        self.inject(|_| None);
    }

    pub fn manifests(&self) -> Vec<PathBuf> {
        self.objects("manifests")
    }

    pub fn files(&self) -> Vec<PathBuf> {
        self.objects("files")
    }

    pub fn archive_objects(&self, epoch: u64) -> Vec<PathBuf> {
        self.objects(&format!("archives/{epoch}"))
    }

    /// The secret key, which must not appear in logs.
    pub const fn secret() -> &'static str {
        SECRET
    }

    /// The server has a folder for each object.
    fn objects(&self, folder: &str) -> Vec<PathBuf> {
        let prefix = self.process.folder().join("objects").join(BUCKET).join(PREFIX);
        sorted_entries(&only_folder(&prefix).join(folder))
    }

    fn set_policy(&self, policy: &Value) {
        std::fs::write(self.process.folder().join("policy"), policy.to_string()).expect("a file");
        self.administer("admin policy create own nodes policy");
    }

    fn run_client(&self, command: &str) -> Output {
        isolated_command(&self.programs.join("mc"), self.process.folder())
            .args(command.replace("BUCKET", &format!("own/{BUCKET}")).split(' '))
            .env("MC_HOST_own", format!("http://{ROOT}:{ROOT}@{}", self.process.address()))
            .envs([("MC_UPDATE", "off"), ("MINIO_UPDATE", "off")])
            .output()
            .expect("the client starts")
    }
}

fn documented_policy() -> Value {
    let page = concat!(env!("CARGO_MANIFEST_DIR"), "/../../operator/docs/clouds.md");
    let page = std::fs::read_to_string(page).expect("the page");
    let policy = page.split("```").find_map(|block| block.strip_prefix("json"));
    serde_json::from_str(policy.expect("the page has a policy")).expect("JSON")
}
