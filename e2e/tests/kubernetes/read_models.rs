//! Tests `spec.postgres` of a subscription, with the Service and the Secrets that CloudNativePG would create.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use reckon_e2e::{manual::READ_MODELS, wait::wait_until};
use reckon_testkit::{PostgresServer, append};
use serde_json::json;

use crate::manual::Reader;
use crate::suite::{Fixture, READY_LIMIT};

pub async fn documented_resource_fills_a_table(fixture: Arc<Fixture>) -> Result<()> {
    let (host, address) =
        (format!("shop-db-rw.{}", fixture.namespace), fixture.local_cluster()?.machine_address());
    fixture.apply_store("orders", 1)?;
    let database = PostgresServer::start_at(address.into(), &host)
        .await
        .context("PostgreSQL is not installed")?;
    let port = database.address.port();
    let secret = |name: &str, data| json!({ "apiVersion": "v1", "kind": "Secret", "metadata": { "name": name }, "stringData": data });
    let login = |password: &str| {
        secret(
            "shop-db-app",
            json!({ "uri": format!("postgresql://app:{password}@{host}:{port}/app") }),
        )
    };
    let objects = json!({ "apiVersion": "v1", "kind": "List", "items": [
        login("secret"),
        secret("shop-db-ca", json!({ "ca.crt": std::fs::read_to_string(database.ca_file())? })),
        { "apiVersion": "v1", "kind": "Service", "metadata": { "name": "shop-db-rw" },
          "spec": { "clusterIP": "None", "ports": [{ "port": port }] } },
        { "apiVersion": "discovery.k8s.io/v1", "kind": "EndpointSlice", "addressType": "IPv4",
          "metadata": { "name": "shop-db-rw", "labels": { "kubernetes.io/service-name": "shop-db-rw" } },
          "ports": [{ "port": port }], "endpoints": [{ "addresses": [address.to_string()] }] },
    ] });
    fixture.kubernetes.apply(&fixture.namespace, &objects.to_string())?;
    let (_, setup) = include_str!("../../../node/docs/read-models.md")
        .split_once("```sql")
        .context("no setup")?;
    let setup = setup.split("```").next().unwrap_or_default();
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
    fixture.kubernetes.apply(&fixture.namespace, &login("wrong").to_string())?;
    let refused =
        r#"--for=jsonpath={.status.conditions[?(@.type=="Ready")].reason}=DatabaseRefused"#;
    fixture.kubectl(&["wait", refused, "rsub/orders-v1", "--timeout=2m"]).await.map(drop)
}
