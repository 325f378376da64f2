//! The pages about secured stores.

use std::fs;

use reckon_api::client::{Client, Credentials, Options};
use reckon_api::connect::tls::Tls;
use reckon_node::engine::FeatureLevel;
use reckon_security::policy::Policy;
use reckon_testkit::{Store, eventually};

use super::page::{Page, assert_contains, endpoint};

/// Starts the prepared nodes with the folder `secrets` of a page, and waits until they accept all requests.
async fn start_secured(store: &mut Store, page: &Page) {
    let secrets = page.folder().join("secrets");
    for node in &mut store.nodes {
        node.set(&format!("security.dir={}", secrets.join("nodes/127.0.0.1").display()));
        node.start();
    }
    let admin = secrets.join("clients/admin.pem");
    let tls = Tls::from_file(secrets.join("ca.crt")).expect("the CA certificate");
    let tls = tls.with_certificate_files(&admin, &admin).expect("the client certificate");
    let options = Options::new(store.nodes.iter().map(endpoint));
    let client =
        Client::with_credentials(options, Credentials::default().with_tls(tls)).expect("a client");
    for address in &client.options().endpoints {
        eventually("the node is ready and has the newest feature level", || async {
            let status = client.status(address).await.ok()?;
            let is_newest = status.feature_level == FeatureLevel::NEWEST.number();
            (status.ready && status.activated && status.leader_id != 0 && is_newest).then_some(())
        })
        .await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn security_commands_form_a_secured_store() {
    let mut store = Store::prepare(3, 3, &[]);
    let mut page = Page::open("node/docs/security.md", &store.nodes[0]);
    Policy::parse(&page.blocks("yaml").concat()).expect("the example is a valid policy");
    // The nodes share one host, and therefore one folder.
    page.change("store-1,store-2,store-3", "127.0.0.1");
    page.change("store-1:7430", &endpoint(&store.nodes[0]));
    page.change("|| echo", "2>&1 || echo");
    page.run_until("export RECKON_ENDPOINTS").await;
    start_secured(&mut store, &page).await;
    let expected = ["CERTIFICATE EXPIRY", "OrderPlaced", "[INSUFFICIENT_PERMISSIONS]"];
    assert_contains(&page.run_rest().await, &expected);
    let incomplete = "! reckon status 2>&1; ! reckon status --ca-file secrets/ca.crt 2>&1";
    assert_contains(&page.run(incomplete).await, &["[TLS_REQUIRED]", "[CREDENTIALS_REQUIRED]"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn token_commands_succeed() {
    let mut store = Store::prepare(1, 1, &[]);
    let mut page = Page::open("node/docs/tokens.md", &store.nodes[0]);
    let did = page.run_until("reckon token create").await;
    page.run("reckon security init secrets --audience reckon://shop/orders --node 127.0.0.1").await;
    let grants = page.blocks("yaml").concat().replace("did:key:z6Mk...", did.trim());
    let file = page.folder().join("secrets/nodes/127.0.0.1/access.yaml");
    let policy = fs::read_to_string(&file).expect("the policy");
    fs::write(file, policy.replace("grants:\n", &grants)).expect("a file");
    start_secured(&mut store, &page).await;
    page.set_variable("RECKON_CA_FILE", "secrets/ca.crt");
    page.set_variable("RECKON_CERTIFICATE_FILE", "secrets/clients/admin.pem");
    let printed = page.run_until("reckon token unrevoke").await;
    assert_contains(&printed, &["OrderPlaced", "laptop lost"]);
    page.run("env -u RECKON_CERTIFICATE_FILE reckon token verify - < app.token").await;
    eventually("the delegated token is refused", || async {
        let read = page.run("RECKON_TOKEN=$(cat job.token) reckon read orders-1 2>&1 || true");
        read.await.contains("[REVOKED]").then_some(())
    })
    .await;
    page.run_rest().await;
}
