//! Further object stores, and a slow link. `.ci/run release neighbours` runs these tests.

use object_store::ClientOptions;
use object_store::azure::{AzureAccessKey, AzureAuthorizer, AzureCredential};
use object_store::client::{HttpConnector as _, HttpRequestBody, ReqwestConnector};
use reckon_api::v1;
use reckon_testkit::{RequestFault, S3Server, ServerProcess, eventually, install_server, reckon};

use super::abilities::check_lock_and_owner;
use super::cycle::{Bucket, Location};
use super::support::{EVENTS_PER_APPEND, append_large_file, append_request, back_up, noise, send};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn old_minio_passes_cycle_with_each_bucket() {
    for bucket in [Bucket::Plain, Bucket::Versioned, Bucket::Locked] {
        let Some(server) = S3Server::start_old().await else { return };
        Location::in_minio(&server, bucket).run_cycle().await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn old_minio_keeps_held_lock_and_owner() {
    let Some(server) = S3Server::start_old().await else { return };
    check_lock_and_owner(&server).await;
}

/// Covers neither the sign-in of Google nor its preconditions.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn google_client_passes_cycle_with_minio() {
    let Some(server) = S3Server::start().await else { return };
    // The client escapes a hyphen in the name of a bucket, and MinIO then refuses the request.
    server.administer("mb own/public");
    server.administer("anonymous set public own/public");
    let key = r#"{"private_key":"","private_key_id":"","client_email":"","disable_oauth":true}"#;
    let variables = vec![
        ("GOOGLE_BASE_URL", server.endpoint()),
        ("GOOGLE_ALLOW_HTTP", "true".to_owned()),
        ("GOOGLE_SKIP_SIGNATURE", "true".to_owned()),
        ("GOOGLE_SERVICE_ACCOUNT_KEY", key.to_owned()),
    ];
    let url = "gs://public/orders".to_owned();
    Location { url, variables, is_versioned: false }.run_cycle().await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn azurite_passes_cycle() {
    let Some(programs) = install_server("azurite") else { return };
    let (account, key) = ("tests", "a2V5LW9mLXRlc3Rz");
    let server = ServerProcess::start(&programs.join("azurite-blob"), |command, port| {
        command.args(["--blobHost", "127.0.0.1", "--blobPort", &port.to_string()]);
        command.args(["--disableTelemetry", "--skipApiVersionCheck", "--silent"]);
        command.env("AZURITE_ACCOUNTS", format!("{account}:{key}"));
    })
    .await;
    let endpoint = format!("http://{}/{account}", server.address());
    let request = http::Request::put(format!("{endpoint}/backups?restype=container"));
    let mut request = request.body(HttpRequestBody::empty()).unwrap();
    let credential = AzureCredential::AccessKey(AzureAccessKey::try_new(key).unwrap());
    AzureAuthorizer::new(&credential, account).try_authorize(&mut request).unwrap();
    reckon_api::connect::tls::install_provider();
    let client = ReqwestConnector::default().connect(&ClientOptions::new().with_allow_http(true));
    assert_eq!(client.unwrap().execute(request).await.unwrap().status(), 201);

    let variables = vec![
        ("AZURE_STORAGE_ENDPOINT", endpoint),
        ("AZURE_ALLOW_HTTP", "true".to_owned()),
        ("AZURE_STORAGE_ACCOUNT_NAME", account.to_owned()),
        ("AZURE_STORAGE_ACCOUNT_KEY", key.to_owned()),
    ];
    Location { url: "az://backups/orders".to_owned(), variables, is_versioned: false }
        .run_cycle()
        .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn backup_succeeds_on_slow_link() {
    let Some(server) = S3Server::start().await else { return };
    let store = Location::in_minio(&server, Bucket::Plain).start_store().await;
    append_large_file(&store.nodes[0]).await;
    // A part takes 35 s.
    server.inject(|_| Some(RequestFault::Throttle(240_000)));
    back_up(&store.nodes[0], &S3Server::url()).await.expect("a backup");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn backup_fails_on_stalled_link() {
    let Some(server) = S3Server::start().await else { return };
    let store = Location::in_minio(&server, Bucket::Plain).start_store().await;
    server.delay(http::Method::PUT);
    let error = back_up(&store.nodes[0], &S3Server::url()).await.expect_err("a timeout");
    assert!(error.message().contains("sent nothing"), "{error}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "a check before a release"]
async fn retention_rule_archives_on_slow_link() {
    let Some(server) = S3Server::start().await else { return };
    let mut store = Location::in_minio(&server, Bucket::Plain).start_store().await;
    send(&store.nodes[0], append_request("large", noise)).await.expect("an append");
    store.nodes[0].kill();
    store.nodes[0].set("storage.retention_interval_ms=1000");
    store.nodes[0].start();
    store.ready().await;
    // The first object takes 35 s.
    server.inject(|_| Some(RequestFault::Throttle(120_000)));
    let rules = store.nodes[0].data.with_extension("yaml");
    std::fs::write(
        &rules,
        "rules: [{pattern: large, max_events: 1, require_snapshot: false, archive: true}]",
    )
    .unwrap();
    reckon(&store.nodes[0], &["retention", "set", "--file", rules.to_str().unwrap()]);
    let client = store.connect();
    eventually("the rule has archived events", || async {
        let request = v1::GetStreamRequest { stream_id: "large".to_owned(), consistency: None };
        (client.get_stream(request).await.ok()?.events < EVENTS_PER_APPEND).then_some(())
    })
    .await;
}
