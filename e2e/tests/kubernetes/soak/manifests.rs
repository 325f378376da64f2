//! The resources of the soak: `charts/production`, with the functions that the example lacks.

use anyhow::Result;
use reckon_e2e::cluster::{PAUSE_IMAGE, PROVISIONER};
use reckon_testkit::S3Server;
use serde_json::{Value, json};

use super::record::CLICKS_KEPT;

pub const SOURCE: &str = "orders";
pub const STANDBY: &str = "orders-standby";
pub const RESTORED: &str = "orders-drill";

/// The subscription of the consumer, and that of the read model.
pub const SUBSCRIPTIONS: [&str; 2] = ["billing", "orders-v1"];

/// The `StatefulSet` and the account of the application.
pub const APPLICATION: &str = "checkout";

const STORE: &str = include_str!("../../../../charts/production/store/store.yaml");
const BILLING: &str = include_str!("../../../../charts/production/store/subscription.yaml");
const CLASS: &str = include_str!("../../../../charts/production/store/storage-class.yaml");

/// Short enough for many passes in a run.
const RETENTION_INTERVAL_MS: u64 = 45_000;

/// The size of each cache of a node. With the defaults, they would fill during the whole run, like a leak.
const CACHE_BYTES: u64 = 1 << 20;

/// The objects that the stores and subscriptions need.
pub fn prerequisites(master_key: &str, setup: &str) -> Result<Value> {
    let mut class: Value = serde_saphyr::from_str(CLASS)?;
    class["provisioner"] = json!(PROVISIONER);
    Ok(json!({ "apiVersion": "v1", "kind": "List", "items": [
        class,
        { "apiVersion": "v1", "kind": "ServiceAccount", "metadata": { "name": APPLICATION } },
        { "apiVersion": "v1", "kind": "Secret", "metadata": { "name": "master-keys" },
          "stringData": { "key-1": master_key } },
        { "apiVersion": "v1", "kind": "ConfigMap", "metadata": { "name": "orders-model" },
          "data": { "setup.sql": setup } },
    ] }))
}

pub fn source() -> Result<Value> {
    let mut store: Value = serde_saphyr::from_str(STORE)?;
    let spec = &mut store["spec"];
    spec["resources"]["requests"]["cpu"] = json!("200m");
    spec["backup"]["url"] = json!(S3Server::url());
    spec["backup"]["credentials"] = json!("backup-keys");
    spec["access"]["grants"][0]["scopes"] = json!(["stream/orders-*", "stream/clicks-*"]);
    spec["encryption"] =
        json!({ "masterKeySecret": "master-keys", "streams": [{ "prefix": "orders-" }] });
    let rule = json!({ "pattern": "clicks-*", "maxEvents": CLICKS_KEPT, "requireSnapshot": false });
    spec["retention"] = json!({ "rules": [rule] });
    spec["config"] = json!({
        "log": { "cache_bytes": CACHE_BYTES },
        "storage": { "cache_bytes": CACHE_BYTES, "retention_interval_ms": RETENTION_INTERVAL_MS },
    });
    Ok(store)
}

pub fn standby(source_id: &Value) -> Result<Value> {
    let mut store = source()?;
    store["metadata"]["name"] = json!(STANDBY);
    store["spec"]["restoreFrom"] = restore_from(source_id);
    store["spec"]["standby"] = json!({ "promote": false });
    Ok(store)
}

/// Without retention rules, so that it has exactly the events of the backup.
pub fn restored(origin_id: &Value) -> Value {
    json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore", "metadata": { "name": RESTORED },
        "spec": {
            "replicas": 1,
            "storage": { "size": "50Gi" },
            "encryption": { "masterKeySecret": "master-keys" },
            "restoreFrom": restore_from(origin_id),
        },
    })
}

fn restore_from(cluster_id: &Value) -> Value {
    json!({ "url": S3Server::url(), "credentials": "backup-keys", "clusterID": cluster_id })
}

pub fn subscriptions(store: &str) -> Result<Value> {
    let mut billing: Value = serde_saphyr::from_str(BILLING)?;
    billing["spec"]["storeRef"]["name"] = json!(store);
    let mut read_model = billing.clone();
    read_model["metadata"]["name"] = json!(SUBSCRIPTIONS[1]);
    read_model["spec"]["postgres"] = json!({
        "urlFrom": { "name": "shop-db-app", "key": "uri" },
        "trustedCertificates": { "secret": "shop-db-ca" },
        "schema": "orders_v1",
        "setupFrom": { "name": "orders-model", "key": "setup.sql" },
    });
    Ok(json!({ "apiVersion": "v1", "kind": "List", "items": [billing, read_model] }))
}

/// A pod that only has the sidecar. The writers connect to its loopback.
pub fn application(store: &str) -> Value {
    json!({
        "apiVersion": "apps/v1", "kind": "StatefulSet", "metadata": { "name": APPLICATION },
        "spec": {
            "selector": { "matchLabels": { "app": APPLICATION } },
            "template": {
                "metadata": { "labels": { "app": APPLICATION, "reckon.dev/store-client": store } },
                "spec": {
                    "serviceAccountName": APPLICATION,
                    "terminationGracePeriodSeconds": 3,
                    "containers": [{ "name": APPLICATION, "image": PAUSE_IMAGE }],
                },
            },
        },
    })
}
