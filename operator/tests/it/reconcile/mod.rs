//! Tests of complete reconciles of stores, with a simulated API server and simulated nodes that serve the real protocol
//! on loopback.

mod backups;
mod configuration;
mod members;
mod meshes;
mod mistakes;
mod objects;
mod provisioning;
mod retention;
mod rollouts;
mod security;
mod velero;
mod versions;
mod volumes;

use std::sync::Arc;

use reckon_crds::EventStore;
use reckon_operator::lease::Leadership;
use reckon_operator::metrics::Metrics;
use reckon_operator::nodes::Nodes;
use reckon_operator::store::controller::{Context, Error, reconcile};
use reckon_operator::store::resources::PodDefaults;
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::nodes::FakeStore;

const STORE: &str = "/apis/reckon.dev/v1alpha1/namespaces/shop/eventstores/orders";
const SET: &str = "/apis/apps/v1/namespaces/shop/statefulsets/orders";
/// The Secret in `spec.backup.credentials`.
const SECRET: &str = "/api/v1/namespaces/shop/secrets/backup-keys";
const PODS: &str = "/api/v1/namespaces/shop/pods";
const CLAIMS: &str = "/api/v1/namespaces/shop/persistentvolumeclaims";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";

/// A limit that no step of these tests reaches.
const RECONCILES_MAX: usize = 200;

struct Cluster {
    server: ApiServer,
    nodes: FakeStore,
    context: Arc<Context>,
}

impl Cluster {
    async fn with(spec: Value) -> Self {
        let server = ApiServer::default();
        server.create(
            STORE,
            json!({
                "apiVersion": "reckon.dev/v1alpha1",
                "kind": "EventStore",
                "metadata": { "name": "orders" },
                "spec": spec,
            }),
        );
        if server.get(STORE).is_some_and(|store| store["spec"]["backup"].is_object()) {
            server.create(SECRET, json!({ "metadata": { "name": "backup-keys" } }));
        }
        let nodes = FakeStore::start(5, &server).await;
        let context = Self::operator(&server, &nodes);
        Self { server, nodes, context }
    }

    fn operator(server: &ApiServer, nodes: &FakeStore) -> Arc<Context> {
        let mut context = Context::new(
            server.client(),
            Nodes::by_address_on(nodes.port),
            Leadership::forever(),
            Arc::new(Metrics::default()),
            PodDefaults::of_image("reckon.dev/node:1"),
            "test".to_owned(),
        );
        context.commit_delay = std::time::Duration::ZERO;
        Arc::new(context)
    }

    fn store(&self) -> Option<Value> {
        self.server.get(STORE)
    }

    /// Runs one reconcile, then the other controllers.
    async fn step(&self) {
        self.try_step().await.expect("a reconcile");
    }

    /// Runs one reconcile, which may fail, then the other controllers.
    async fn try_step(&self) -> Result<(), Error> {
        let store = self.store().expect("a store to reconcile");
        let store: EventStore = serde_json::from_value(store).expect("an EventStore");
        let done = reconcile(Arc::new(store), Arc::clone(&self.context)).await;
        self.server.run_controllers("shop", |pod| self.nodes.joined(pod));
        done.map(drop)
    }

    /// Reconciles until a condition holds.
    async fn reconcile_until(&self, what: &str, is_reached: impl Fn(&Self) -> bool) {
        for _ in 0..RECONCILES_MAX {
            if is_reached(self) {
                return;
            }
            self.step().await;
        }
        panic!("this condition was not reached: {what}\n{:#}", self.store().unwrap_or_default());
    }

    fn condition(&self, type_: &str) -> Option<Value> {
        let store = self.store()?;
        let conditions = store["status"]["conditions"].as_array()?;
        conditions.iter().find(|condition| condition["type"] == type_).cloned()
    }

    /// Whether the store is ready with its latest specification.
    fn ready(&self) -> bool {
        let generation = self.store().expect("a store")["metadata"]["generation"].clone();
        self.condition("Ready").is_some_and(|ready| {
            ready["status"] == "True" && ready["observedGeneration"] == generation
        })
    }

    fn roles(&self) -> Vec<String> {
        let pods = self.server.list(PODS);
        let role =
            |pod: &Value| pod["metadata"]["labels"]["reckon.dev/role"].as_str().map(str::to_owned);
        pods.iter().map(|pod| role(pod).unwrap_or_default()).collect()
    }

    fn event_reasons(&self) -> Vec<String> {
        let events = self.server.list(EVENTS);
        events.iter().map(|event| event["reason"].as_str().unwrap_or_default().to_owned()).collect()
    }

    fn reason(&self, type_: &str) -> String {
        let condition = self.condition(type_).expect("a condition");
        condition["reason"].as_str().expect("a reason").to_owned()
    }

    /// Checks that these events were published.
    #[track_caller]
    fn expect_events(&self, reasons: &[&str]) {
        let published = self.event_reasons();
        for reason in reasons {
            assert!(
                published.iter().any(|seen| seen == reason),
                "{reason} is not among {published:?}"
            );
        }
    }

    fn pod(&self, name: &str) -> Value {
        self.server.get(&format!("{PODS}/{name}")).expect("a pod")
    }

    /// Adds the status of a container to a list of a pod, until the next step has ended.
    fn report_container(&self, pod: &str, list: &str, name: &str, state: &Value) {
        let status = json!([{
            "name": name, "image": "", "imageID": "", "ready": false, "restartCount": 0, "state": state,
        }]);
        self.server.change(&format!("{PODS}/{pod}"), |pod| pod["status"][list] = status);
    }

    fn pod_uids(&self) -> Vec<Value> {
        self.server.list(PODS).iter().map(|pod| pod["metadata"]["uid"].clone()).collect()
    }

    /// Whether the condition has this reason.
    fn has_reason(&self, type_: &str, reason: &str) -> bool {
        self.condition(type_).is_some_and(|condition| condition["reason"] == reason)
    }
}

fn three_replicas() -> Value {
    json!({ "replicas": 3, "storage": { "size": "1Gi" } })
}
