//! Tests `spec.postgres` of a subscription and the Job of a move, with the Service and the Secrets that CloudNativePG
//! would create.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use reckon_e2e::manual::{MOVING, READ_MODELS};
use reckon_e2e::wait::wait_until;
use reckon_testkit::{PostgresServer, append};
use serde_json::{Value, json};

use crate::manual::Reader;
use crate::suite::{Fixture, READY_LIMIT};

pub async fn documented_resource_fills_a_table(fixture: Arc<Fixture>) -> Result<()> {
    fixture.apply_store("orders", 1)?;
    let database = start_database(&fixture).await?;
    let setup = documented_setup()?;
    let folder = tempfile::tempdir()?;
    std::fs::write(folder.path().join("setup.sql"), setup)?;
    Reader::in_folder(&fixture, folder.path()).await?.run_page(&READ_MODELS).await?;

    let (client, _endpoint) = fixture.client("orders").await?;
    let mut order = append(
        "orders-1",
        &uuid::Uuid::new_v4().to_string(),
        r#"{"customer": "Ada", "total": 120}"#,
    );
    "OrderPlaced".clone_into(&mut order.appends[0].events[0].event_type);
    client.append(order).await?;
    database.wait_for("TABLE orders_v1.orders", "orders-1|Ada|120|f").await;
    let encrypted = "SELECT bool_and(ssl) FROM pg_stat_ssl JOIN pg_stat_activity USING (pid) WHERE application_name ^@ 'reckon'";
    ensure!(database.query(encrypted).await == "t", "the sink connects without TLS");

    let in_cents =
        json!({ "data": { "setup.sql": setup.replace("::numeric", "::numeric * 100") } });
    let patch = format!("--patch={in_cents}");
    fixture.kubectl(&["patch", "configmap/orders-model", "--type=merge", &patch]).await?;
    wait_until("the totals are rebuilt", READY_LIMIT, || async {
        Ok((database.query("TABLE orders_v1.orders").await == "orders-1|Ada|12000|f").then_some(()))
    })
    .await?;
    database.wait_for("SELECT count(*) FROM pg_namespace WHERE nspname ^@ 'reckon'", "0").await;
    fixture.kubectl(&["wait", "--for=condition=Ready", "rsub/orders-v1", "--timeout=2m"]).await?;

    // Only a new pod connects with the new password.
    fixture
        .kubernetes
        .apply(&fixture.namespace, &login(&fixture, &database, "wrong").to_string())?;
    let refused =
        r#"--for=jsonpath={.status.conditions[?(@.type=="Ready")].reason}=DatabaseRefused"#;
    fixture.kubectl(&["wait", refused, "rsub/orders-v1", "--timeout=2m"]).await.map(drop)
}

pub async fn documented_job_moves_a_table(fixture: Arc<Fixture>) -> Result<()> {
    let database = start_database(&fixture).await?;
    let table = "CREATE TABLE messages AS SELECT n AS global_position, n - 1 AS position, 'orders-1' AS stream_name,
        'Placed' AS type, timestamp '2024-01-01' AS time, '{}'::jsonb AS data, NULL::jsonb AS metadata,
        gen_random_uuid() AS id FROM generate_series(1, 3) n";
    database.query(table).await;
    fixture.ready_store("orders", 1).await?;
    let folder = tempfile::tempdir()?;
    let printed = Reader::in_folder(&fixture, folder.path()).await?.run_page(&MOVING).await?;
    ensure!(printed.contains("3 events compared, every stream equals the source"), "{printed}");
    Ok(())
}

/// The file `setup.sql` of the guide.
pub fn documented_setup() -> Result<&'static str> {
    let guide = include_str!("../../../node/docs/read-models.md");
    let (_, rest) = guide.split_once("```sql").context("the guide has no setup")?;
    Ok(rest.split("```").next().unwrap_or_default())
}

/// Starts the cluster `shop-db`.
pub async fn start_database(fixture: &Fixture) -> Result<PostgresServer> {
    let address = fixture.local_cluster()?.machine_address();
    let database = PostgresServer::start_at(address.into(), &database_host(fixture))
        .await
        .context("PostgreSQL is not installed")?;
    let port = database.address.port();
    let objects = json!({ "apiVersion": "v1", "kind": "List", "items": [
        login(fixture, &database, "secret"),
        secret("shop-db-ca", "ca.crt", &std::fs::read_to_string(database.ca_file())?),
        { "apiVersion": "v1", "kind": "Service", "metadata": { "name": "shop-db-rw" },
          "spec": { "clusterIP": "None", "ports": [{ "port": port }] } },
        { "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
          "metadata": { "name": "shop-db-rw", "labels": { "kubernetes.io/service-name": "shop-db-rw" } },
          "ports": [{ "port": port }], "endpoints": [{ "addresses": [address.to_string()] }] },
    ] });
    fixture.kubernetes.apply(&fixture.namespace, &objects.to_string())?;
    Ok(database)
}

fn database_host(fixture: &Fixture) -> String {
    format!("shop-db-rw.{}", fixture.namespace)
}

fn login(fixture: &Fixture, database: &PostgresServer, password: &str) -> Value {
    let host = database_host(fixture);
    let url = format!("postgresql://app:{password}@{host}:{}/app", database.address.port());
    secret("shop-db-app", "uri", &url)
}

fn secret(name: &str, key: &str, value: &str) -> Value {
    json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": { key: value } })
}
