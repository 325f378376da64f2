//! Tests of the objects of a store, and of other objects in its namespace.

use reckon_operator::uninstall::remove_finalizers;

use super::*;

pub(super) const POLICY: &str =
    "/apis/networking.k8s.io/v1/namespaces/shop/networkpolicies/orders-nodes";

#[tokio::test]
async fn only_the_stores_own_network_policy_is_deleted() {
    let mut spec = three_replicas();
    spec["networkPolicy"] = json!({ "clients": [] });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert!(cluster.server.get(POLICY).is_some());
    let forget =
        |store: &mut Value| drop(store["spec"].as_object_mut().unwrap().remove("networkPolicy"));
    cluster.server.change(STORE, forget);
    cluster
        .reconcile_until("the policy is gone", |cluster| cluster.server.get(POLICY).is_none())
        .await;

    cluster.server.create(POLICY, json!({ "metadata": { "name": "orders-nodes" } }));
    cluster.server.delete(STORE);
    cluster.reconcile_until("the store is gone", |cluster| cluster.store().is_none()).await;
    assert!(cluster.server.get(POLICY).is_some(), "this policy does not belong to the store");
}

#[tokio::test]
async fn services_wait_for_the_first_encryption_rules() {
    let is_closed = |cluster: &Cluster, name: &str| {
        let service = cluster.server.get(&format!("/api/v1/namespaces/shop/services/{name}"));
        service.unwrap()["spec"]["selector"]["reckon.dev/awaits-encryption"] == "true"
    };
    let mut spec = three_replicas();
    spec["encryption"] = json!({ "masterKeySecret": "absent", "streams": [{ "prefix": "a" }] });
    let cluster = Cluster::with(spec).await;
    let stalled = |it: &Cluster| it.has_reason("Ready", "MasterKeyMissing");
    cluster.reconcile_until("only the master key is missing", stalled).await;
    assert!(is_closed(&cluster, "orders") && is_closed(&cluster, "orders-leader"));
    assert!(!is_closed(&cluster, "orders-peers"));

    cluster.server.change(STORE, |store| store["spec"]["encryption"]["streams"] = json!([]));
    cluster.reconcile_until("the Service is open", |it| !is_closed(it, "orders")).await;
}

#[tokio::test]
async fn objects_of_applications_are_not_changed() {
    const CORE: &str = "/api/v1/namespaces/shop";
    for (path, kind) in [
        (format!("{CORE}/services/orders"), "Service"),
        (format!("{CORE}/services/orders-leader"), "Service"),
        (format!("{CORE}/serviceaccounts/orders"), "ServiceAccount"),
        (format!("{CORE}/configmaps/orders-config"), "ConfigMap"),
        (format!("{CORE}/configmaps/orders-ca"), "ConfigMap"),
        (format!("{CORE}/secrets/orders-ca"), "Secret"),
        (format!("{CORE}/secrets/orders-security"), "Secret"),
        (format!("{CLAIMS}/data-orders-1"), "PersistentVolumeClaim"),
        (
            "/apis/policy/v1/namespaces/shop/poddisruptionbudgets/orders".to_owned(),
            "PodDisruptionBudget",
        ),
        (POLICY.to_owned(), "NetworkPolicy"),
        (SET.to_owned(), "StatefulSet"),
    ] {
        let mut spec = three_replicas();
        spec["networkPolicy"] = json!({ "clients": [] });
        let cluster = Cluster::with(spec).await;
        let name = path.rsplit('/').next().unwrap();
        let owner = json!({ "apiVersion": "v1", "kind": "Shop", "name": "web", "uid": "9", "controller": true });
        let metadata = json!({ "name": name, "ownerReferences": [owner] });
        cluster.server.create(&path, json!({ "metadata": metadata, "spec": { "replicas": 0 } }));
        let others = |cluster: &Cluster| {
            let paths = cluster.server.paths().into_iter();
            paths.filter(|path| path != STORE && !path.starts_with(EVENTS)).collect::<Vec<_>>()
        };
        cluster.server.run_controllers("shop", |_| false);
        let before = cluster.server.get(&path);
        for _ in 0..3 {
            let _refused = cluster.try_step().await;
        }
        assert_eq!(cluster.reason("Ready"), "NameTaken");
        let message = cluster.condition("Stalled").unwrap()["message"].to_string();
        assert!(message.contains(&format!("{kind} {name} exists")), "{message}");
        assert!(message.contains("Shop web"), "{message}");
        assert_eq!(others(&cluster), [path.as_str()], "no other object is created");

        cluster.server.delete(STORE);
        cluster.reconcile_until("the store is gone", |cluster| cluster.store().is_none()).await;
        assert_eq!(cluster.server.get(&path), before, "{path}");
    }
}

#[tokio::test]
async fn new_store_adopts_orphaned_objects() {
    let cluster = Cluster::with(three_replicas()).await;
    let path = "/api/v1/namespaces/shop/services/orders";
    let labels = json!({
        "app.kubernetes.io/managed-by": "reckon-operator", "reckon.dev/store": "orders",
    });
    cluster.server.create(path, json!({ "metadata": { "name": "orders", "labels": labels } }));
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let service = cluster.server.get(path).unwrap();
    let owner = &service["metadata"]["ownerReferences"][0]["uid"];
    assert_eq!(*owner, cluster.store().unwrap()["metadata"]["uid"]);
}

#[tokio::test]
async fn store_is_created_after_a_name_conflict_ends() {
    let cluster = Cluster::with(three_replicas()).await;
    let path = "/api/v1/namespaces/shop/services/orders";
    cluster.server.create(path, json!({ "metadata": { "name": "orders" } }));
    while cluster.try_step().await.is_ok() {}
    cluster.server.delete(path);
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
}

#[tokio::test]
async fn deleted_store_leaves_only_retained_volumes() {
    for (policy, kept) in [("Retain", 3), ("Delete", 0)] {
        let cluster = Cluster::with(json!({
            "replicas": 3,
            "storage": { "size": "1Gi", "reclaimPolicy": policy },
        }))
        .await;
        cluster.reconcile_until("the store is ready", Cluster::ready).await;
        cluster.server.delete(STORE);
        assert!(cluster.store().is_some(), "the finalizer delays the deletion");
        cluster.reconcile_until("the store is gone", |cluster| cluster.store().is_none()).await;
        let left: Vec<String> =
            cluster.server.paths().into_iter().filter(|path| !path.starts_with(EVENTS)).collect();
        assert_eq!(left.len(), kept, "{left:?}");
        assert!(left.iter().all(|path| path.starts_with(CLAIMS)), "{left:?}");
    }
}

/// `kubectl delete --cascade=orphan` adds the finalizer `orphan`.
#[tokio::test]
async fn store_deleted_alone_keeps_all_objects() {
    let cluster = Cluster::with(json!({
        "replicas": 3,
        "storage": { "size": "1Gi", "reclaimPolicy": "Delete" },
    }))
    .await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let objects = |cluster: &Cluster| {
        let paths = cluster.server.paths().into_iter();
        paths.filter(|path| path != STORE && !path.starts_with(EVENTS)).collect::<Vec<_>>()
    };
    let before = objects(&cluster);
    cluster.server.change(STORE, |store| {
        store["metadata"]["finalizers"].as_array_mut().unwrap().push(json!("orphan"));
    });
    cluster.server.delete(STORE);
    let is_released =
        |cluster: &Cluster| cluster.store().unwrap()["metadata"]["finalizers"] == json!(["orphan"]);
    cluster.reconcile_until("the operator's finalizer is removed", is_released).await;
    assert_eq!(objects(&cluster), before);

    // Kubernetes removes the owner of these objects. A store that did not adopt them does not delete them.
    for path in before.iter().filter(|path| !path.starts_with(PODS)) {
        let disown = |object: &mut Value| object["metadata"]["ownerReferences"] = Value::Null;
        cluster.server.change(path, disown);
    }
    cluster.server.change(STORE, |store| store["metadata"]["finalizers"] = json!([]));
    let mut next = three_replicas();
    next["paused"] = json!(true);
    next["storage"]["reclaimPolicy"] = json!("Delete");
    let metadata = json!({ "name": "orders", "finalizers": ["reckon.dev/eventstore"] });
    let next = json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore", "metadata": metadata,
        "spec": next,
    });
    cluster.server.create(STORE, next);
    cluster.server.delete(STORE);
    cluster.reconcile_until("the next store is gone", |cluster| cluster.store().is_none()).await;
    assert_eq!(objects(&cluster), before);
}

#[tokio::test(start_paused = true)]
async fn uninstallation_removes_only_the_operators_finalizer() {
    let server = ApiServer::default();
    let finalizers = json!(["example.com/other", "reckon.dev/eventstore"]);
    let store = json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
        "metadata": { "name": "orders", "finalizers": finalizers }, "spec": three_replicas(),
    });
    server.create(STORE, store);
    remove_finalizers(&server.client(), &["shop".to_owned()]).await.expect("finalizers to remove");
    let left = server.get(STORE).expect("the store stays")["metadata"]["finalizers"].clone();
    assert_eq!(left, json!(["example.com/other"]));
}

#[tokio::test(start_paused = true)]
async fn uninstallation_succeeds_without_the_types() {
    let service = tower::service_fn(|_: http::Request<kube::client::Body>| {
        let body = kube::client::Body::from(b"404 page not found".to_vec());
        std::future::ready(http::Response::builder().status(404).body(body))
    });
    remove_finalizers(&kube::Client::new(service, "default"), &[]).await.expect("nothing to do");
}
