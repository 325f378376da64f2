//! The deployment and the account of a sink.

use super::*;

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
