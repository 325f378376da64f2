//! A wrong manifest harms only itself, and a revert undoes it.

use kube::api::ObjectMeta;
use reckon_operator::uninstall::remove_finalizers;
use reckon_operator::unreadable;

use super::*;

fn add_label_without_quotes(store: &mut Value) {
    let client = json!({ "podSelector": { "matchLabels": { "access": true } } });
    store["spec"]["networkPolicy"] = json!({ "clients": [client] });
}

#[tokio::test]
async fn unreadable_store_names_its_field() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.server.change(STORE, add_label_without_quotes);
    let before = cluster.store().unwrap();
    let metadata: ObjectMeta = serde_json::from_value(before["metadata"].clone()).unwrap();
    unreadable::report::<EventStore>(&cluster.context, &metadata).await;
    let stalled = cluster.condition("Stalled").unwrap();
    assert_eq!(stalled["status"], "True");
    let field = "spec.networkPolicy.clients[0].podSelector.matchLabels.access";
    assert!(stalled["message"].as_str().unwrap().contains(field), "{stalled}");
    assert_eq!(cluster.condition("Quorum").unwrap()["status"], "Unknown");
    assert_eq!(cluster.store().unwrap()["status"]["clusterID"], before["status"]["clusterID"]);

    let writes = cluster.server.writes();
    unreadable::report::<EventStore>(&cluster.context, &metadata).await;
    assert_eq!(cluster.server.writes(), writes);
    cluster.server.change(STORE, |store| store["spec"] = three_replicas());
    cluster.reconcile_until("the store is ready again", Cluster::ready).await;
}

#[tokio::test(start_paused = true)]
async fn uninstallation_releases_an_unreadable_store() {
    let server = ApiServer::default();
    let metadata = json!({ "name": "orders", "finalizers": ["reckon.dev/eventstore"] });
    let mut store = json!({ "metadata": metadata, "spec": three_replicas() });
    add_label_without_quotes(&mut store);
    server.create(STORE, store);
    remove_finalizers(&server.client(), &["shop".to_owned()]).await.unwrap();
    assert_eq!(server.get(STORE).unwrap()["metadata"]["finalizers"], json!([]));
}

#[tokio::test]
async fn backups_go_on_beside_a_refused_request() {
    let claim = format!("{CLAIMS}/data-orders-0");
    let label = format!("{PODS}/orders-1");
    for refused in [&claim, &label, "/api/v1/namespaces/shop/configmaps/orders-config"] {
        let mut spec = three_replicas();
        spec["backup"] =
            json!({ "url": "s3://first", "schedule": "@daily", "credentials": "backup-keys" });
        let cluster = Cluster::with(spec).await;
        cluster.reconcile_until("the store is ready", Cluster::ready).await;
        cluster.server.forbid(refused);
        cluster
            .server
            .change(&label, |pod| pod["metadata"]["labels"]["reckon.dev/role"] = json!("none"));
        cluster.server.change(STORE, |store| {
            store["spec"]["storage"]["size"] = json!("2Gi");
            store["spec"]["backup"]["url"] = json!("s3://second");
            store["spec"]["services"] = json!({ "annotations": { "team": "shop" } });
        });
        let status = || cluster.store().unwrap()["status"].clone();
        let is_backed_up = || {
            status()["backup"]["url"] == "s3://second"
                && status()["backup"]["lastSuccess"].is_object()
        };
        for _ in (0..RECONCILES_MAX).take_while(|_| !is_backed_up()) {
            assert!(cluster.try_step().await.is_err(), "{refused}");
        }
        assert!(is_backed_up(), "{refused}: {:#}", status());
        assert_eq!(cluster.reason("Stalled"), "ReconcileFailed");
        let accepted = if refused == claim { "1Gi" } else { "2Gi" };
        assert_eq!(status()["storage"]["acceptedSize"], accepted, "{refused}");
    }
}

#[tokio::test]
async fn unreadable_subscription_holds_rules_and_keeps_grant() {
    let mut spec = three_replicas();
    spec["retention"] = json!({ "rules": [{ "pattern": "*", "maxEvents": 10 }] });
    let cluster = Cluster::with(spec).await;
    cluster.server.create("/.well-known/openid-configuration", json!({ "issuer": "https://a" }));
    cluster.server.create("/openid/v1/jwks", json!({ "keys": [] }));
    let sink = json!({ "url": "http://mail", "resources": { "requests": { "cpu": true } } });
    let spec = json!({ "storeRef": { "name": "orders" }, "name": "letters", "sink": sink });
    let path = "/apis/reckon.dev/v1alpha1/namespaces/shop/subscriptions/mail";
    cluster.server.create(path, json!({ "metadata": { "name": "mail" }, "spec": spec }));
    let labels = json!({ "app.kubernetes.io/managed-by": "reckon-operator", "reckon.dev/subscription": "mail" });
    let account = json!({ "metadata": { "name": "mail-sink", "labels": labels } });
    cluster.server.create("/api/v1/namespaces/shop/serviceaccounts/mail-sink", account);
    let waits = |it: &Cluster| {
        let condition = it.condition("RetentionApplied").unwrap_or_default();
        condition["message"].to_string().contains("Subscription mail is not registered")
    };
    cluster.reconcile_until("the rules wait", waits).await;
    assert_eq!(cluster.nodes.retention.rules()[0].events_max, 0);
    let policy = security::read_file(&cluster, "orders-security", "access.yaml").unwrap();
    assert!(policy.contains("shop/mail-sink") && policy.contains("letters"), "{policy}");
}
