//! Tests of complete reconciles of subscriptions, with a simulated API server and a simulated store that serves the
//! real protocol on loopback.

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

#[tokio::test]
async fn subscription_is_registered_and_reported() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "poolSize": 4, "name": "invoices" }));
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);
    let definition = cluster.subscriptions().definition("invoices").expect("a registration");
    assert_eq!(definition.pool_size, 4);
    cluster.expect("Ready", "True", "Registered");
    cluster.expect("Registered", "True", "Registered");
    cluster.expect("Stalled", "False", "Registered");
    cluster.expect("Reconciling", "False", "Registered");
    cluster.expect("Delivering", "False", "NoConsumers");
    assert_eq!(cluster.condition("SinkReady"), Value::Null, "no sink is specified");
    let subscription = cluster.subscription().unwrap();
    let status = &subscription["status"];
    assert_eq!(status["key"], "key-of-invoices");
    assert_eq!(status["type"], "stream");
    assert_eq!(status["mode"], "Idle");
    assert_eq!(status["checkpoint"]["position"], 7);
    assert_eq!(status["observedGeneration"], subscription["metadata"]["generation"]);
    assert_eq!(subscription["metadata"]["finalizers"], json!(["reckon.dev/subscription"]));
    cluster.expect_event("Normal", "Registered");
    cluster.expect_event("Normal", "Ready");
    assert!(cluster.server.get(DEPLOYMENT).is_none());
}

#[tokio::test]
async fn missing_store_is_reported() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "storeRef": { "name": "payments" } }));
    cluster.settle().await;
    cluster.expect("Ready", "False", "StoreNotFound");
    cluster.expect("Stalled", "False", "StoreNotFound");
    cluster.expect_event("Warning", "StoreNotFound");
}

fn health(lag_events: u64) -> v1::SubscriptionHealth {
    v1::SubscriptionHealth {
        name: "billing".to_owned(),
        lag_events,
        lag_ms: 1_500,
        consumers: 2,
        standby: 1,
        in_flight: 3,
        mode: v1::SubscriptionMode::Live.into(),
        ..v1::SubscriptionHealth::default()
    }
}

#[tokio::test]
async fn numbers_are_written_once_per_interval() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().set_health(health(1_234));
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let status = cluster.subscription().unwrap()["status"].clone();
    assert_eq!(status["lagEvents"], 1_200);
    assert_eq!(status["lagSeconds"], 2);
    assert_eq!(status["consumers"], 3);
    assert_eq!(status["inFlight"], 3);
    cluster.expect("Delivering", "True", "Live");
    let before = cluster.server.writes();
    for lag in [5, 77, 5_000] {
        cluster.subscriptions().set_health(health(lag));
        cluster.step().await;
    }
    assert_eq!(cluster.server.writes(), before);

    let cluster = Cluster::refreshing(Duration::ZERO).await;
    cluster.subscriptions().set_health(health(1_234));
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let before = cluster.server.writes();
    // The rounded value has not changed.
    cluster.subscriptions().set_health(health(1_299));
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before);
    cluster.subscriptions().set_health(health(1_300));
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before + 1);
    assert_eq!(cluster.subscription().unwrap()["status"]["lagEvents"], 1_300);
}

#[tokio::test]
async fn changes_in_the_store_are_reverted() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let wanted = cluster.subscriptions().definition("billing").unwrap();
    cluster.subscriptions().put(v1::SubscriptionDefinition { pool_size: 9, ..wanted.clone() });
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing"), Some(wanted.clone()));
    cluster.expect_event("Normal", "Updated");

    cluster.subscriptions().forget("billing");
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing"), Some(wanted));
    cluster.expect_event("Warning", "RegisteredAgain");
    cluster.expect("Ready", "True", "Registered");
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update", "Create"]);
}

#[tokio::test]
async fn changed_specification_updates_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.change(|subscription| subscription["spec"]["ackTimeout"] = json!("1m"));
    cluster.settle().await;
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().ack_timeout_ms, 60_000);
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update"]);
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn existing_subscription_is_adopted_or_reported_as_conflict() {
    let cluster = Cluster::new().await;
    let kind = v1::selector::Kind::Stream("orders-1".to_owned());
    let existing = v1::SubscriptionDefinition {
        name: "billing".to_owned(),
        selector: Some(v1::Selector { kind: Some(kind) }),
        ..v1::SubscriptionDefinition::default()
    };
    cluster.subscriptions().put(existing.clone());
    cluster.subscribe(json!({}));
    cluster.settle().await;
    assert!(
        cluster.subscriptions().changes().is_empty(),
        "an equal subscription is adopted without changes"
    );
    cluster.expect("Ready", "True", "Registered");

    let key_expression = "event.data.customer".to_owned();
    cluster.subscriptions().put(v1::SubscriptionDefinition { key_expression, ..existing });
    cluster.settle().await;
    cluster.expect("Ready", "False", "Conflict");
    cluster.expect("Stalled", "True", "Conflict");
    let message = cluster.condition("Registered")["message"].clone();
    assert!(message.as_str().unwrap().contains("keyExpression cannot be changed"), "{message}");
    cluster.expect_event("Warning", "Conflict");
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    assert!(cluster.subscription().is_none());
    assert!(
        cluster.subscriptions().definition("billing").is_some(),
        "a foreign subscription is kept"
    );
    assert!(cluster.subscriptions().changes().is_empty());
}

#[tokio::test]
async fn refused_definition_stalls_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().set_refuses(true);
    cluster.subscribe(json!({ "keyExpression": "(" }));
    let error = cluster.try_step("billing").await.expect_err("a refusal");
    assert!(!error.retryable());
    cluster.expect("Ready", "False", "Refused");
    cluster.expect("Stalled", "True", "Refused");
    let message = cluster.condition("Registered")["message"].clone();
    assert!(message.as_str().unwrap().contains("INVALID_EXPRESSION"), "{message}");
    // It can be deleted although it was never registered.
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    assert!(cluster.subscription().is_none());
}

#[tokio::test]
async fn ignored_update_is_retried_with_backoff() {
    let cluster = Cluster::new().await;
    cluster.subscriptions().force_pool_size_one();
    cluster.subscribe(json!({ "poolSize": 4 }));
    for change in ["Create", "Update"] {
        let error = cluster.try_step("billing").await.expect_err("a failure with a backoff");
        assert!(error.retryable());
        assert_eq!(cluster.subscriptions().changes().last(), Some(&change));
        cluster.expect("Ready", "False", "Refused");
        let message = cluster.condition("Registered")["message"].clone();
        assert!(message.as_str().unwrap().contains("poolSize"), "{message}");
    }
}

#[tokio::test]
async fn older_of_two_resources_keeps_the_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "poolSize": 2 }));
    cluster.settle().await;
    let later = "2026-01-02T00:00:00Z";
    for pool_size in [2, 3] {
        cluster.subscribe_as("again", later, json!({ "name": "billing", "poolSize": pool_size }));
        for _ in 0..3 {
            cluster.try_step("again").await.unwrap();
            let again = cluster.get("subscriptions", "again").unwrap();
            assert_eq!(condition_in(&again, "Stalled").unwrap()["reason"], "NameTaken");
            assert_eq!(again["status"]["key"], Value::Null);
        }
        cluster.server.delete(&path("subscriptions", "again"));
        cluster.try_step("again").await.unwrap();
        assert!(cluster.get("subscriptions", "again").is_none());
    }
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().pool_size, 2);
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);

    // The newer resource gets the subscription after the older one is deleted.
    cluster.subscribe_as("again", later, json!({ "name": "billing", "poolSize": 3 }));
    cluster.try_step("again").await.unwrap();
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    cluster.try_step("again").await.unwrap();
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Update"]);
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().pool_size, 3);
}

#[tokio::test]
async fn sink_follows_the_credentials_of_the_collector() {
    const COLLECTOR: &str = "/api/v1/namespaces/shop/secrets/collector";
    let cluster = Cluster::new().await;
    let otlp = json!({ "endpoint": "http://collector:4318", "credentials": "collector" });
    cluster.server.change(&path("eventstores", "orders"), |store| {
        store["spec"]["monitoring"] = json!({ "otlp": otlp });
    });
    let mut credentials = secret("b25l");
    credentials["metadata"]["name"] = json!("collector");
    cluster.server.create(COLLECTOR, credentials);
    cluster.server.create(SECRET, secret("b25l"));
    cluster.subscribe(sink());
    cluster.settle().await;
    let template = || cluster.server.get(DEPLOYMENT).unwrap()["spec"]["template"].clone();
    let before = template();
    cluster.server.change(COLLECTOR, |secret| secret["data"]["token"] = json!("dHdv"));
    cluster.settle().await;
    assert_ne!(template()["metadata"]["annotations"], before["metadata"]["annotations"]);
}

#[tokio::test]
async fn sink_is_deployed_and_follows_its_secrets() {
    let cluster = Cluster::new().await;
    cluster.subscribe(sink());
    cluster.settle().await;
    cluster.expect("Registered", "True", "Registered");
    cluster.expect("SinkReady", "False", "SecretNotFound");
    cluster.expect("Ready", "False", "SecretNotFound");
    assert!(cluster.server.get(DEPLOYMENT).is_none());

    cluster.server.create(SECRET, secret("b25l"));
    cluster.settle().await;
    cluster.expect("SinkReady", "False", "SinkStarting");
    cluster.roll_out();
    cluster.settle().await;
    cluster.expect("SinkReady", "True", "SinkReady");
    cluster.expect("Ready", "True", "Registered");
    let template = || cluster.server.get(DEPLOYMENT).unwrap()["spec"]["template"].clone();
    let before = template();
    assert!(!before.to_string().contains("b25l"));

    cluster.server.change(SECRET, |secret| secret["data"]["token"] = json!("dHdv"));
    cluster.settle().await;
    assert_ne!(template()["metadata"]["annotations"], before["metadata"]["annotations"]);
    cluster.expect("SinkReady", "False", "SinkStarting");
    cluster.roll_out();
    // Other keys of the Secret do not matter.
    let settled = template();
    cluster.server.change(SECRET, |secret| secret["data"]["other"] = json!("dGhyZWU="));
    cluster.settle().await;
    assert_eq!(template(), settled);
    cluster.expect("Ready", "True", "Registered");

    cluster.server.delete(DEPLOYMENT);
    cluster.settle().await;
    assert!(cluster.server.get(DEPLOYMENT).is_some(), "a deleted deployment is created again");

    cluster.change(|subscription| {
        subscription["spec"].as_object_mut().unwrap().remove("sink");
    });
    cluster.settle().await;
    assert!(cluster.server.get(DEPLOYMENT).is_none());
    assert_eq!(cluster.condition("SinkReady"), Value::Null);
    assert_eq!(cluster.subscriptions().definition("billing").unwrap().sink, None);
}

/// Creates a pod of the sink's deployment that exited with this error.
fn exit_sink(cluster: &Cluster, error: &str) {
    let terminated = json!({ "exitCode": 1, "message": format!("error: {error}") });
    let container = json!({
        "name": "sink", "image": "", "imageID": "", "ready": false, "restartCount": 1,
        "state": {}, "lastState": { "terminated": terminated },
    });
    let deployment = cluster.server.get(DEPLOYMENT).expect("a deployment");
    let mut metadata = deployment["spec"]["template"]["metadata"].clone();
    metadata["name"] = json!("billing-sink-1");
    let pod = json!({ "metadata": metadata, "status": { "containerStatuses": [container] } });
    cluster.server.create(SINK_POD, pod);
}

#[tokio::test]
async fn error_of_an_exited_sink_is_reported() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    exit_sink(&cluster, "no certificate authority is known");
    cluster.settle().await;
    cluster.expect("SinkReady", "False", "SinkStuck");
    let message = cluster.condition("SinkReady")["message"].to_string();
    assert!(message.contains("no certificate authority"), "{message}");
}

#[tokio::test]
async fn gone_sink_has_no_pods_until_changed() {
    let mut cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let replicas =
        |cluster: &Cluster| cluster.server.get(DEPLOYMENT).unwrap()["spec"]["replicas"].clone();
    assert_eq!(replicas(&cluster), 1);
    exit_sink(&cluster, "its sink is gone permanently: 410 Gone");
    cluster.settle().await;
    assert_eq!(replicas(&cluster), 0);
    cluster.expect("SinkReady", "False", "SinkGone");
    cluster.expect("Stalled", "True", "SinkGone");

    // Another operator finds the answer in the status.
    cluster.server.delete(SINK_POD);
    cluster.context = context(Arc::clone(&cluster.operator), NEVER);
    cluster.settle().await;
    assert_eq!(replicas(&cluster), 0);
    cluster.expect("SinkReady", "False", "SinkGone");

    cluster.change(|subscription| subscription["spec"]["sink"]["url"] = json!("http://b"));
    cluster.settle().await;
    assert_eq!(replicas(&cluster), 1);
    cluster.expect("SinkReady", "False", "SinkStarting");
}

#[tokio::test]
async fn sink_runs_the_image_of_the_store() {
    let cluster = Cluster::new().await;
    cluster.server.change(&path("eventstores", "orders"), |store| {
        store["spec"]["image"] = json!("reckon.dev/node:2");
    });
    cluster.server.change(STORE_POD, |pod| pod["spec"] = json!({}));
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let deployment = cluster.server.get(DEPLOYMENT).unwrap();
    let container = &deployment["spec"]["template"]["spec"]["containers"][0];
    assert_eq!(container["image"], "reckon.dev/node:2");
}

#[tokio::test]
async fn sink_is_upgraded_after_its_store() {
    let mut cluster = Cluster::new().await;
    let run = |cluster: &Cluster, image: &str| {
        let spec = json!({ "containers": [{ "name": "node", "image": image }] });
        cluster.server.change(STORE_POD, |pod| pod["spec"] = spec);
    };
    let image = |cluster: &Cluster| {
        let deployment = cluster.server.get(DEPLOYMENT).expect("a deployment");
        deployment["spec"]["template"]["spec"]["containers"][0]["image"].clone()
    };
    run(&cluster, NODE_IMAGE);
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    assert_eq!(image(&cluster), NODE_IMAGE);

    let next = "reckon.dev/node:2";
    let operator = operator(&cluster.server, &cluster.store, Leadership::forever(), next);
    cluster.context = context(operator, NEVER);
    cluster.settle().await;
    assert_eq!(image(&cluster), NODE_IMAGE, "the store is not upgraded yet");
    run(&cluster, next);
    cluster.settle().await;
    assert_eq!(image(&cluster), next);
}

#[tokio::test]
async fn sink_account_has_annotations_of_the_store() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let template = || cluster.server.get(DEPLOYMENT).unwrap()["spec"]["template"].clone();
    assert_eq!(template()["spec"]["serviceAccountName"], Value::Null);
    assert_eq!(cluster.server.get(ACCOUNT), None);
    for role in ["one", "another"] {
        let before = template();
        cluster.set_cloud_role(role);
        cluster.settle().await;
        let account = cluster.server.get(ACCOUNT).unwrap();
        assert_eq!(account["metadata"]["annotations"]["role"], role);
        assert_eq!(account["metadata"]["ownerReferences"][0]["kind"], "Subscription");
        assert_eq!(template()["spec"]["serviceAccountName"], "billing-sink");
        assert_ne!(template(), before, "the pods are replaced");
    }
}

#[tokio::test]
async fn foreign_account_is_neither_changed_nor_used() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    cluster.server.create(ACCOUNT, json!({ "metadata": { "name": "billing-sink" } }));
    let objects = || [ACCOUNT, DEPLOYMENT].map(|path| cluster.server.get(path));
    let before = objects();
    cluster.set_cloud_role("one");
    cluster.try_step("billing").await.unwrap_err();
    assert_eq!(objects(), before);
    let condition = cluster.condition("SinkReady").to_string();
    assert!(condition.contains("ServiceAccount billing-sink"), "{condition}");
}

#[tokio::test]
async fn account_precedes_grant_and_deployment() {
    let cluster = Cluster::new().await;
    let store = path("eventstores", "orders");
    cluster.server.change(&store, |it| it["status"]["security"]["tls"] = json!(true));
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.step().await;
    assert!(cluster.server.get(ACCOUNT).is_some() && cluster.server.get(DEPLOYMENT).is_none());
    cluster.server.change(&store, |it| it["status"]["security"]["sinks"] = json!(["billing"]));
    cluster.step().await;
    assert!(cluster.server.get(DEPLOYMENT).is_some());
}

#[tokio::test]
async fn foreign_deployment_is_not_changed() {
    let cluster = Cluster::new().await;
    let theirs = json!({ "metadata": { "name": "billing-sink" }, "spec": { "replicas": 7, "selector": {}, "template": {} } });
    cluster.server.create(DEPLOYMENT, theirs);
    let before = cluster.server.get(DEPLOYMENT);
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    cluster.expect("SinkReady", "False", "SinkNameTaken");
    cluster.expect("Stalled", "True", "SinkNameTaken");
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    assert!(cluster.subscription().is_none());
    assert_eq!(cluster.server.get(DEPLOYMENT), before);
}

/// `kubectl delete --cascade=orphan` adds the finalizer `orphan`.
#[tokio::test]
async fn subscription_deleted_alone_keeps_its_sink() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    cluster.change(|subscription| {
        subscription["metadata"]["finalizers"].as_array_mut().unwrap().push(json!("orphan"));
    });
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    let finalizers = cluster.subscription().unwrap()["metadata"]["finalizers"].clone();
    assert_eq!(finalizers, json!(["orphan"]));
    assert!(cluster.subscriptions().definition("billing").is_some());

    // Kubernetes removes the owner of the deployment. The next subscription of this name adopts it.
    let disown = |deployment: &mut Value| deployment["metadata"]["ownerReferences"] = Value::Null;
    cluster.server.change(DEPLOYMENT, disown);
    cluster.change(|subscription| subscription["metadata"]["finalizers"] = json!([]));
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let owner = cluster.server.get(DEPLOYMENT).unwrap()["metadata"]["ownerReferences"][0].clone();
    assert_eq!(owner["uid"], cluster.subscription().unwrap()["metadata"]["uid"]);
}

#[tokio::test]
async fn deletion_follows_the_deletion_policy() {
    for (policy, kept) in [("Delete", false), ("Retain", true)] {
        let cluster = Cluster::new().await;
        cluster.subscribe(json!({ "deletionPolicy": policy, "sink": { "url": "http://a" } }));
        cluster.settle().await;
        assert!(cluster.server.get(DEPLOYMENT).is_some());
        cluster.server.delete(&path("subscriptions", "billing"));
        assert!(cluster.subscription().is_some(), "the finalizer delays the deletion");
        cluster.settle().await;
        assert!(cluster.subscription().is_none());
        assert_eq!(cluster.subscriptions().definition("billing").is_some(), kept, "{policy}");
        assert!(cluster.server.get(DEPLOYMENT).is_none());
    }
}

#[tokio::test]
async fn deletion_waits_only_for_existing_stores() {
    for gone in [true, false] {
        let cluster = Cluster::new().await;
        cluster.subscribe(json!({}));
        cluster.settle().await;
        cluster.subscriptions().set_unreachable(true);
        cluster.server.delete(&path("subscriptions", "billing"));
        cluster.settle().await;
        cluster.expect("Ready", "False", "Deleting");
        let message = cluster.condition("Ready")["message"].clone();
        assert!(message.as_str().unwrap().contains("No leader is known"), "{message}");

        // The finalizer keeps the store until its pods have stopped.
        cluster.server.delete(&path("eventstores", "orders"));
        if gone {
            cluster.server.change(&path("eventstores", "orders"), |store| {
                store["metadata"]["finalizers"] = json!([]);
            });
            assert!(cluster.get("eventstores", "orders").is_none());
        }
        cluster.settle().await;
        assert!(cluster.subscription().is_none());
        assert!(!cluster.subscriptions().changes().contains(&"Delete"));
    }
}

#[tokio::test]
async fn unreachable_store_makes_ready_unknown() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.subscriptions().set_unreachable(true);
    cluster.settle().await;
    cluster.expect("Ready", "Unknown", "StoreUnready");
    cluster.expect("Stalled", "False", "StoreUnready");
    cluster.expect_event("Warning", "StoreUnready");
    assert_eq!(cluster.subscription().unwrap()["status"]["key"], "key-of-billing");
    cluster.subscriptions().set_unreachable(false);
    cluster.settle().await;
    cluster.expect("Ready", "True", "Registered");
    assert_eq!(cluster.subscriptions().changes(), ["Create"]);
}

#[tokio::test]
async fn node_of_another_store_gets_no_changes() {
    let cluster = Cluster::new().await;
    cluster.server.change(&path("eventstores", "orders"), |store| {
        store["status"]["clusterID"] = json!("another-store");
    });
    cluster.subscribe(json!({}));
    cluster.settle().await;
    cluster.expect("Ready", "Unknown", "StoreUnready");
    assert!(cluster.subscriptions().changes().is_empty());
}

#[tokio::test]
async fn replica_without_lease_changes_nothing() {
    let mut cluster = Cluster::new().await;
    let leases: Api<Lease> = Api::namespaced(cluster.server.client(), "reckon");
    let (_candidate, standby) = Candidate::new(leases, "operator".into(), "second".into());
    let operator = operator(&cluster.server, &cluster.store, standby, NODE_IMAGE);
    cluster.context = context(operator, NEVER);
    cluster.subscribe(json!({}));
    let before = cluster.server.writes();
    cluster.step().await;
    assert_eq!(cluster.server.writes(), before);
    assert!(cluster.subscriptions().changes().is_empty());
    let finalizer = subscription::observe::FINALIZER;
    assert!(!cluster.subscription().unwrap().to_string().contains(finalizer));
}

#[tokio::test]
async fn first_status_of_new_subscription_is_ready() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.step().await;
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn refresh_reads_no_single_object_again() {
    let mut cluster = Cluster::new().await;
    Arc::get_mut(&mut cluster.context).unwrap().store_age_max = NEVER;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    for path in [&path("subscriptions", "billing"), &path("eventstores", "orders"), DEPLOYMENT] {
        cluster.server.forbid(path);
    }
    cluster.try_step("billing").await.unwrap();
    cluster.expect("Ready", "True", "Registered");
}

#[tokio::test]
async fn late_watch_registers_no_deleted_subscription() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({}));
    cluster.settle().await;
    let watched = serde_json::from_value(cluster.subscription().unwrap()).unwrap();
    cluster.server.delete(&path("subscriptions", "billing"));
    cluster.settle().await;
    reconcile(Arc::new(watched), Arc::clone(&cluster.context)).await.unwrap();
    assert_eq!(cluster.subscriptions().changes(), ["Create", "Delete"]);
}

#[tokio::test]
async fn only_changed_objects_are_applied_again() {
    let cluster = Cluster::new().await;
    cluster.subscribe(json!({ "sink": { "url": "http://a" } }));
    cluster.settle().await;
    let uid = cluster.subscription().unwrap()["metadata"]["uid"].take();
    let count_writes = async || {
        let before = cluster.server.writes();
        cluster.context.sinks.forget(uid.as_str().unwrap());
        cluster.step().await;
        cluster.server.writes() - before
    };
    // The status of the deployment has changed its version.
    count_writes().await;
    assert_eq!(count_writes().await, 0);
    cluster.server.change(DEPLOYMENT, |it| it["metadata"]["labels"]["team"] = json!("shop"));
    assert_eq!(count_writes().await, 1);
}
