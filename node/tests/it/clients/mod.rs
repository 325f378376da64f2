//! Tests the packages in `node/clients` as a user gets them: installed in a project outside the checkout.

pub mod program;
mod rust;

use std::fs;
use std::path::{Path, PathBuf};

use reckon_engine::engine::FeatureLevel;
use reckon_security::files;
use reckon_testkit::{Store, copy_folder, eventually};
use serde_json::json;
use tempfile::TempDir;
use tokio::process::Command;

use crate::security::store::SecureStore;

/// The environment variable with the folder `node/clients` of an earlier release. `.ci/release` sets it.
const EARLIER_VARIABLE: &str = "EARLIER_RECKON_CLIENTS";
const ACCOUNT: &str = "shop/orders";
const ORDERS_OUTPUT: &str =
    "placed orders-1\nrefused: orders-1 is at version 0\npaid orders-1\nbill for orders-1\n";

macro_rules! package_tests {
    ($language:ident, $example:literal) => {
        mod $language {
            #[tokio::test]
            async fn package_survives_a_killed_leader() {
                super::check_package(stringify!($language)).await;
            }

            #[tokio::test]
            async fn package_passes_the_shared_cases() {
                super::check_cases(stringify!($language)).await;
            }

            #[tokio::test]
            #[ignore = "`.ci/run release` runs it"]
            async fn package_installs_from_a_git_url() {
                super::check_git_install(stringify!($language)).await;
            }

            #[tokio::test]
            #[ignore = "needs EARLIER_RECKON_CLIENTS, the folder node/clients of an earlier release"]
            async fn earlier_package_works_with_this_node() {
                super::check_earlier_package(stringify!($language)).await;
            }

            #[test]
            fn readme_contains_the_example() {
                super::check_readme(stringify!($language), $example);
            }
        }
    };
}

package_tests!(go, "examples/orders/main.go");
package_tests!(python, "examples/orders.py");
package_tests!(typescript, "examples/orders.ts");

#[tokio::test]
async fn application_of_the_readme_runs() {
    let Some(project) = Project::install("python", &[]).await else { return };
    let target = Target::plain(1).await;
    let (_, code) = include_str!("../../../../README.md").split_once("```python\n").unwrap();
    let code = code.split_once("```").unwrap().0.replace("reckon://127.0.0.1", &target.url);
    fs::write(project.0.path().join("orders.py"), code).unwrap();
    let printed = program::run(&mut project.command("orders", &target)).await;
    assert_eq!(
        printed,
        "0 OrderPlaced {'total': 120}\n1 OrderPaid {'amount': 120}\nbill for orders-1\n"
    );
}

#[tokio::test]
#[ignore = "`.ci/run release` runs it"]
async fn generated_java_survives_a_killed_leader() {
    let folder = TempDir::with_prefix("reckon-").unwrap();
    let node = Path::new(env!("CARGO_MANIFEST_DIR"));
    copy_folder(&node.join("tests/it/clients/java"), folder.path());
    copy_folder(&node.join("proto"), &folder.path().join("proto"));
    let (_, retries) =
        include_str!("../../../docs/clients.md").split_once("```json retries.json").unwrap();
    fs::write(folder.path().join("retries.json"), retries.split_once("```").unwrap().0).unwrap();
    program::run(Command::new("sh").args(["-e", "install.sh"]).current_dir(&folder)).await;

    let mut store = Store::lived(3, &[]).await;
    let leader = store.at_newest_level().await;
    let follower = store.nodes[(leader + 1) % 3].endpoint();
    let mut java = Command::new("java");
    java.args(["-ea", "-cp", ".:lib/*", "Orders", &follower]).current_dir(&folder);
    program::run_with_killed_leader(&mut java, || store.nodes[leader].kill()).await;
}

async fn check_package(language: &str) {
    let Some(project) = Project::install(language, &[]).await else { return };
    // Each program needs a store without events.
    project.check_orders(Target::plain(1).await).await;
    project.check_orders(Target::secure(1).await).await;
    project.check_scenario(Target::of(Store::lived(3, &[]).await).await).await;
    project.check_scenario(Target::secure(3).await).await;
}

/// Runs `service-cases.json`. The package starts the node with its own fixture.
async fn check_cases(language: &str) {
    let make = sources(language).join("make");
    if program::install(language, Command::new(&make).arg("tools")).await {
        let node = env!("CARGO_BIN_EXE_reckon-node");
        program::run(Command::new(&make).arg("cases").env("TEST_RECKON_NODE", node)).await;
    }
}

async fn check_git_install(language: &str) {
    let Some(project) = Project::install(language, &["git"]).await else { return };
    project.check_orders(Target::plain(1).await).await;
}

async fn check_earlier_package(language: &str) {
    let clients = PathBuf::from(std::env::var_os(EARLIER_VARIABLE).expect(EARLIER_VARIABLE));
    let installed = Project::install_from(&clients.join(language), language, &[]).await;
    let project = installed.expect("the earlier package can be installed");
    project.check_orders(Target::plain(1).await).await;
    project.check_scenario(Target::plain(3).await).await;
    project.check_scenario(Target::secure(3).await).await;
}

fn check_readme(language: &str, example: &str) {
    let read = |file| fs::read_to_string(sources(language).join(file)).unwrap();
    let block = format!("\n{}```\n", read(example));
    assert!(read("README.md").contains(&block), "the README of {language} differs from {example}");
}

fn sources(language: &str) -> PathBuf {
    Path::new(env!("CARGO_MANIFEST_DIR")).join("clients").join(language)
}

/// A folder with an installed package, and with the programs `orders` and `scenario`.
struct Project(TempDir);

impl Project {
    async fn install(language: &str, arguments: &[&str]) -> Option<Self> {
        Self::install_from(&sources(language), language, arguments).await
    }

    async fn install_from(package: &Path, language: &str, arguments: &[&str]) -> Option<Self> {
        let folder = TempDir::with_prefix("reckon-").unwrap();
        let mut make = Command::new(package.join("make"));
        make.arg("install").arg(folder.path()).args(arguments);
        program::install(language, &mut make).await.then_some(Self(folder))
    }

    async fn check_orders(&self, target: Target) {
        assert_eq!(program::run(&mut self.command("orders", &target)).await, ORDERS_OUTPUT);
    }

    async fn check_scenario(&self, mut target: Target) {
        let mut scenario = self.command("scenario", &target);
        let kill_leader = || target.store.nodes[target.leader].kill();
        program::run_with_killed_leader(&mut scenario, kill_leader).await;
    }

    fn command(&self, program: &str, target: &Target) -> Command {
        let mut command = Command::new(self.0.path().join(program));
        command.arg(&target.url).current_dir(&self.0);
        command
    }
}

/// A store at the newest feature level.
struct Target {
    store: Store,
    leader: usize,
    url: String,
}

impl Target {
    async fn plain(size: usize) -> Self {
        Self::of(Store::start(size)).await
    }

    async fn of(store: Store) -> Self {
        let leader = store.at_newest_level().await;
        let url = format!("reckon://{}", program::addresses(&store, leader));
        Self { store, leader, url }
    }

    /// With TLS, and a token file with all rights.
    async fn secure(size: usize) -> Self {
        let policy = json!({"grants": [{"to": {"serviceAccount": ACCOUNT}, "can": ["*"]}]});
        let store = SecureStore::start(size, &policy.to_string()).await;
        for index in 0..size {
            eventually("the node has the newest level", || async {
                let level = store.status(index).await.ok()?.feature_level;
                (level == FeatureLevel::NEWEST.number()).then_some(())
            })
            .await;
        }
        let [ca, token] = ["crt", "token"].map(|ending| store.node(0).data.with_extension(ending));
        fs::write(&ca, &store.files[files::AUTHORITIES]).unwrap();
        fs::write(&token, store.token(ACCOUNT)).unwrap();
        let leader = store.ready().await;
        let hosts = program::addresses(&store.processes, leader);
        let url =
            format!("reckons://{hosts}?ca_file={}&token_file={}", ca.display(), token.display());
        Self { store: store.processes, leader, url }
    }
}
