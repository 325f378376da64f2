//! Tests of complete reconciles of subscriptions, with a simulated API server and a simulated store that serves the
//! real protocol on loopback.

mod reconciles;
mod registration;
mod sinks;

use std::sync::Arc;
use std::time::Duration;

use k8s_openapi::api::coordination::v1::Lease;
use kube::Api;
use reckon_api::v1;
use reckon_crds::{EventStore, Subscription};
use reckon_operator::lease::{Candidate, Leadership};
use reckon_operator::metrics::Metrics;
use reckon_operator::nodes::Nodes;
use reckon_operator::store::controller;
use reckon_operator::store::resources::PodDefaults;
use reckon_operator::subscription;
use reckon_operator::subscription::controller::{Context, Error, reconcile};
use serde_json::{Value, json};

use crate::support::api_server::ApiServer;
use crate::support::nodes::FakeStore;
use crate::support::subscriptions::FakeSubscriptions;

const OURS: &str = "/apis/reckon.dev/v1alpha1/namespaces/shop";
const DEPLOYMENT: &str = "/apis/apps/v1/namespaces/shop/deployments/billing-sink";
const ACCOUNT: &str = "/api/v1/namespaces/shop/serviceaccounts/billing-sink";
const SECRET: &str = "/api/v1/namespaces/shop/secrets/billing";
const STORE_POD: &str = "/api/v1/namespaces/shop/pods/orders-0";
const SINK_POD: &str = "/api/v1/namespaces/shop/pods/billing-sink-1";
const EVENTS: &str = "/apis/events.k8s.io/v1/namespaces/shop/events";

/// The operator's image for nodes.
const NODE_IMAGE: &str = "reckon.dev/node:1";

/// A limit that no step of these tests reaches.
const RECONCILES_MAX: usize = 100;

/// An interval that is longer than any test.
const NEVER: Duration = Duration::from_hours(1_000);

struct Cluster {
    server: ApiServer,
    store: FakeStore,
    operator: Arc<controller::Context>,
    context: Arc<Context>,
}

impl Cluster {
    /// A ready store, and an operator that refreshes numbers at this interval.
    async fn refreshing(refresh: Duration) -> Self {
        let server = ApiServer::default();
        let store = FakeStore::start(1, &server).await;
        let operator = operator(&server, &store, Leadership::forever(), NODE_IMAGE);
        let context = context(Arc::clone(&operator), refresh);
        let cluster = Self { server, store, operator, context };
        cluster.server.create(&path("eventstores", "orders"), store_resource());
        cluster.wait_until_store_is_ready().await;
        cluster
    }

    async fn new() -> Self {
        Self::refreshing(NEVER).await
    }

    async fn wait_until_store_is_ready(&self) {
        for _ in 0..RECONCILES_MAX {
            let store = self.get("eventstores", "orders").expect("a store");
            if condition_in(&store, "Ready").is_some_and(|ready| ready["status"] == "True") {
                return;
            }
            let store: EventStore = serde_json::from_value(store).expect("an EventStore");
            let reconciled = controller::reconcile(Arc::new(store), Arc::clone(&self.operator));
            reconciled.await.expect("a reconcile");
            self.server.run_controllers("shop", |pod| self.store.joined(pod));
        }
        panic!("the store does not become ready");
    }

    fn subscriptions(&self) -> &FakeSubscriptions {
        &self.store.subscriptions
    }

    fn get(&self, plural: &str, name: &str) -> Option<Value> {
        self.server.get(&path(plural, name))
    }

    /// Creates the default subscription of these tests, with these additional fields.
    fn subscribe(&self, fields: Value) {
        self.subscribe_as("billing", "2026-01-01T00:00:00Z", fields);
    }

    fn subscribe_as(&self, name: &str, created: &str, fields: Value) {
        let mut spec =
            json!({ "storeRef": { "name": "orders" }, "selector": { "stream": "orders-1" } });
        let Value::Object(fields) = fields else { panic!("not fields: {fields}") };
        for (name, value) in fields {
            spec[name.as_str()] = value;
        }
        self.server.create(
            &path("subscriptions", name),
            json!({
                "apiVersion": "reckon.dev/v1alpha1",
                "kind": "Subscription",
                "metadata": { "name": name, "creationTimestamp": created },
                "spec": spec,
            }),
        );
    }

    fn change(&self, change: impl FnOnce(&mut Value)) {
        self.server.change(&path("subscriptions", "billing"), change);
    }

    fn subscription(&self) -> Option<Value> {
        self.get("subscriptions", "billing")
    }

    async fn try_step(&self, name: &str) -> Result<(), Error> {
        let subscription = self.get("subscriptions", name).expect("a subscription to reconcile");
        let subscription: Subscription = serde_json::from_value(subscription).expect("one of ours");
        reconcile(Arc::new(subscription), Arc::clone(&self.context)).await.map(drop)
    }

    async fn step(&self) {
        self.try_step("billing").await.expect("a reconcile");
    }

    /// Reconciles until a reconcile writes nothing, or the resource is deleted.
    async fn settle(&self) {
        for _ in 0..RECONCILES_MAX {
            let before = self.server.writes();
            if self.subscription().is_none() {
                return;
            }
            self.step().await;
            if self.server.writes() == before {
                return;
            }
        }
        panic!("the subscription does not settle: {:#}", self.subscription().unwrap_or_default());
    }

    fn condition(&self, type_: &str) -> Value {
        let subscription = self.subscription().expect("a subscription");
        condition_in(&subscription, type_).unwrap_or_default()
    }

    #[track_caller]
    fn expect(&self, type_: &str, status: &str, reason: &str) {
        let condition = self.condition(type_);
        assert_eq!(
            (condition["status"].as_str(), condition["reason"].as_str()),
            (Some(status), Some(reason)),
            "{type_}: {condition:#}"
        );
        let generation =
            self.subscription().expect("a subscription")["metadata"]["generation"].clone();
        assert_eq!(condition["observedGeneration"], generation);
    }

    /// The type and reason of all events.
    fn events(&self) -> Vec<(String, String)> {
        let text =
            |event: &Value, field: &str| event[field].as_str().unwrap_or_default().to_owned();
        let events = self.server.list(EVENTS);
        events.iter().map(|event| (text(event, "type"), text(event, "reason"))).collect()
    }

    #[track_caller]
    fn expect_event(&self, type_: &str, reason: &str) {
        let events = self.events();
        assert!(events.contains(&(type_.to_owned(), reason.to_owned())), "{reason}: {events:?}");
    }

    fn set_cloud_role(&self, role: &str) {
        self.server.change(&path("eventstores", "orders"), |store| {
            store["spec"]["serviceAccount"] = json!({ "annotations": { "role": role } });
        });
    }

    /// Simulates the rollout of the sink's deployment.
    fn roll_out(&self) {
        self.server.roll_out_deployments("shop");
    }
}

/// No watch reports the changes of the store here, so each reconcile locates it.
fn context(operator: Arc<controller::Context>, refresh: Duration) -> Arc<Context> {
    let mut context = Context::new(operator, refresh);
    context.store_age_max = Duration::ZERO;
    Arc::new(context)
}

fn operator(
    server: &ApiServer,
    store: &FakeStore,
    leadership: Leadership,
    node_image: &str,
) -> Arc<controller::Context> {
    Arc::new(controller::Context::new(
        server.client(),
        Nodes::by_address_on(store.port),
        leadership,
        Arc::new(Metrics::default()),
        PodDefaults::of_image(node_image),
        "test".to_owned(),
    ))
}

fn path(plural: &str, name: &str) -> String {
    format!("{OURS}/{plural}/{name}")
}

fn store_resource() -> Value {
    json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "EventStore",
        "metadata": { "name": "orders" },
        "spec": { "replicas": 1, "storage": { "size": "1Gi" } },
    })
}

fn condition_in(object: &Value, type_: &str) -> Option<Value> {
    let conditions = object["status"]["conditions"].as_array()?;
    conditions.iter().find(|condition| condition["type"] == type_).cloned()
}

fn sink() -> Value {
    json!({ "sink": {
        "service": { "name": "billing" },
        "headersFrom": [
            { "name": "Authorization", "secretKeyRef": { "name": "billing", "key": "token" } },
        ],
    } })
}

fn secret(token: &str) -> Value {
    json!({ "metadata": { "name": "billing" }, "data": { "token": token } })
}
