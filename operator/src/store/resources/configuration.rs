//! The configuration of the nodes, and their service account.

use k8s_openapi::api::core::v1::{ConfigMap, ServiceAccount};
use k8s_openapi::apimachinery::pkg::apis::meta::v1::ObjectMeta;
use kube::ResourceExt;
use reckon_crds::{EventStore, pods};
use serde_json::{Map, Value, json};

use super::{Names, metadata, monitoring};

/// The name of the configuration file, in the `ConfigMap` and where it is mounted.
pub const NODE_YAML: &str = "node.yaml";

/// Why the objects of a store cannot be built.
#[derive(Debug, thiserror::Error)]
pub enum Error {
    /// The configuration cannot be written as YAML.
    #[error("spec.config cannot be written as YAML: {0}")]
    Configuration(String),
}

/// The configuration file: `spec.config`, overridden by the settings that the operator controls.
pub fn node_yaml(store: &EventStore) -> Result<String, Error> {
    let name = store.name_any();
    let namespace = store.namespace().unwrap_or_default();
    let service = pods::domain(&name, &namespace);
    let operator_settings = json!({
        "formation": { "mode": "operator" },
        "discovery": { "mode": "dns", "dns": { "service": service } },
        "node": { "data_dir": "/data" },
    });
    let mut merged = Value::Object(store.spec.config.clone());
    merge(&mut merged, operator_settings);
    serde_saphyr::to_string(&merged).map_err(|error| Error::Configuration(error.to_string()))
}

/// Merges `over` into `base`, object by object.
fn merge(base: &mut Value, over: Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                merge(base.entry(key).or_insert(Value::Object(Map::new())), value);
            }
        }
        (base, over) => *base = over,
    }
}

/// The digest of a configuration. It must never change between versions: otherwise an upgrade of the operator would
/// restart all pods.
pub fn digest(configuration: &[u8]) -> String {
    format!("{:08x}", crc32c::crc32c(configuration))
}

pub fn config_map(store: &EventStore, yaml: String) -> ConfigMap {
    ConfigMap {
        metadata: metadata(store, Names::configuration(&store.name_any())),
        data: Some(
            [(NODE_YAML.to_owned(), yaml)].into_iter().chain(monitoring::file(store)).collect(),
        ),
        ..ConfigMap::default()
    }
}

/// The service account of the nodes. It has no token, because nodes never call the API server.
pub fn service_account(store: &EventStore) -> ServiceAccount {
    let annotations = store.spec.service_account.annotations.clone();
    ServiceAccount {
        metadata: ObjectMeta {
            annotations: Some(annotations).filter(|map| !map.is_empty()),
            ..metadata(store, store.name_any())
        },
        automount_service_account_token: Some(false),
        ..ServiceAccount::default()
    }
}
