//! The pages that start their own nodes: the README, the tutorial and the installation.

use reckon_e2e_launcher::tour;
use reckon_testkit::{Store, command_line};
use tempfile::TempDir;

use super::page::{Page, assert_contains, endpoint, prepare_dev_store, read, wait_until_ready};

#[test]
fn tour_prints_what_the_readme_shows() {
    let (folder, mut printed) = (TempDir::new().unwrap(), Vec::new());
    let data = folder.path().join("tour");
    tour::run(command_line().parent().unwrap(), &data, &mut printed).unwrap();
    assert!(!data.exists());
    // The times differ.
    let without_digits = |text: &str| text.replace(|it: char| it.is_ascii_digit(), "0");
    let block = format!("```text\n{}```", String::from_utf8(printed).unwrap());
    assert_contains(&without_digits(&read("README.md")), &[&without_digits(&block)]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn first_commands_of_readme_succeed() {
    let store = prepare_dev_store();
    let node = &store.nodes[0];
    let mut page = Page::open("README.md", node);
    page.change("target/quick/", "");
    page.start_dev_node(node).await;
    wait_until_ready(node).await;
    assert_contains(&page.run_until("reckon read-all --follow").await, &["carts-1"]);
    page.start_next("ItemAdded").await;
    assert_eq!(page.rest(), "", "the test runs all commands that need no cluster");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tutorial_commands_succeed() {
    let store = prepare_dev_store();
    let mut page = Page::open("node/docs/tutorial.md", &store.nodes[0]);
    page.change("target/quick/", "");
    page.start_dev_node(&store.nodes[0]).await;
    wait_until_ready(&store.nodes[0]).await;
    let printed = page.run_rest().await;
    assert_eq!(printed.matches("refused\n").count(), 2, "{printed}");
    assert_contains(&printed, &["bill for orders-1\n", "bill for orders-2\n"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn installation_commands_form_stores() {
    let single = prepare_dev_store();
    let three = Store::prepare(3, 3, &[]);
    let mut page = Page::open("node/docs/install.md", &single.nodes[0]);
    page.change("/var/lib/reckon", "single");
    page.start_dev_node(&single.nodes[0]).await;
    wait_until_ready(&single.nodes[0]).await;

    let names = ["store-1", "store-2", "store-3"];
    // The nodes share one host, and therefore one security folder.
    page.change("store-1,store-2,store-3", "127.0.0.1");
    page.run_until("reckon-node run").await;
    let mut file =
        page.blocks("yaml")[0].replace("/etc/reckon/security", "secrets/nodes/127.0.0.1");
    for (name, node) in names.iter().zip(&three.nodes) {
        let documented = format!("{name}:7431");
        assert_contains(&file, &[documented.as_str()]);
        file = file.replace(&documented, &format!("127.0.0.1:{}", node.peer));
    }
    std::fs::write(page.folder().join("reckon.yaml"), file).expect("a file");
    let line = page.take_line();
    for (name, node) in names.iter().zip(&three.nodes) {
        // The nodes share one machine, so each needs its own name, folder and ports.
        let command = format!(
            "{line} --name {name} --data-dir {name} --listen-client 127.0.0.1:{} \
             --listen-peer 127.0.0.1:{} --listen-http 127.0.0.1:{}",
            node.client, node.peer, node.http
        );
        page.start_node(&command, node).await;
    }
    page.change("store-1:7430", &endpoint(&three.nodes[0]));
    assert_contains(&page.run_rest().await, &names);
}

/// `ring` watches this variable, so tests would build the command line with all its dependencies again.
#[test]
fn nested_cargo_lacks_folder_of_build_script() {
    let cargo = reckon_e2e_launcher::cargo();
    let is_removed = cargo.get_envs().any(|(name, value)| name == "OUT_DIR" && value.is_none());
    assert_eq!(is_removed, std::env::var_os("OUT_DIR").is_some());
}
