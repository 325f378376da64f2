//! Tests the KurrentDB protocol, with its real clients and with plain calls.

mod appends;
mod caller;
mod clients;
mod failover;
mod groups;
mod import;
mod malformed;
mod metadata;
mod probes;
mod reads;
mod records;
mod removed;
mod rights;

use reckon_api::v1;
use reckon_api::v1::cluster_client::ClusterClient;
use reckon_engine::engine::FeatureLevel;
use reckon_security::password::{self, PasswordHash};
use reckon_testkit::{NodeProcess, Store, eventually};
use serde_json::json;

use self::caller::Caller;
use crate::security::store::SecureStore;

const ENABLED: &str = "protocols.kurrentdb=true";

async fn one_node(settings: &[&str]) -> (Store, Caller) {
    let (store, _) = reckon_testkit::one_node(&[settings, &[ENABLED]].concat()).await;
    let caller = Caller::of(&store.nodes[0]);
    (store, caller)
}

/// A policy in which the user `checkout` may use the streams and groups of orders.
fn policy(password: &str, actions: &[&str]) -> String {
    let scopes = ["stream/order-*", "subscription/order-*", "subscription/$ce-order::*"];
    let grants = [json!({"to": {"user": "checkout"}, "can": actions, "on": scopes})];
    json!({"passwords": {"checkout": [PasswordHash::of(password.as_bytes())]}, "grants": grants})
        .to_string()
}

/// A store with that policy, the index of its leader, and the password.
async fn secure_store(size: usize) -> (SecureStore, usize, String) {
    let password = password::generate();
    let mut store =
        SecureStore::prepare(size, &policy(&password, &["stream/*", "subscription/*"]), &[ENABLED]);
    store.processes.nodes.iter_mut().for_each(NodeProcess::start);
    let leader = store.ready().await;
    eventually("the store has the newest level", || async {
        let status =
            ClusterClient::new(store.admin(leader)).status(v1::StatusRequest {}).await.ok()?;
        (status.get_ref().feature_level == FeatureLevel::NEWEST.number()).then_some(())
    })
    .await;
    (store, leader, password)
}
