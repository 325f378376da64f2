//! Tests of the security objects of a store. The simulated nodes are of a version without TLS.

use k8s_openapi::ByteString;
use k8s_openapi::api::core::v1::Secret;
use reckon_security::authority::{Authority, Usage, Validity};
use reckon_security::certificate::is_issued_by;

use super::*;

const SECRETS: &str = "/api/v1/namespaces/shop/secrets";

pub(super) fn read_file(cluster: &Cluster, secret: &str, key: &str) -> Option<String> {
    let secret = cluster.server.get(&format!("{SECRETS}/{secret}"))?;
    let secret: Secret = serde_json::from_value(secret).expect("a Secret");
    String::from_utf8(secret.data?.remove(key)?.0).ok()
}

#[tokio::test]
async fn new_store_of_old_version_forms_plain() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.server.create("/.well-known/openid-configuration", json!({ "issuer": "https://a" }));
    cluster.server.create("/openid/v1/jwks", json!({ "keys": [] }));
    cluster.reconcile_until("the pods exist", |it| it.server.get(SET).is_some()).await;
    assert_eq!(cluster.store().unwrap()["status"]["security"]["mode"], "Required");
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let security = cluster.store().unwrap()["status"]["security"].clone();
    assert_eq!((&security["members"], &security["tls"]), (&json!("Accept"), &json!(false)));
    assert_eq!(cluster.reason("Secured"), "Unsupported");
    let claim = cluster.server.get(&format!("{CLAIMS}/data-orders-0")).unwrap();
    assert!(claim["metadata"]["annotations"]["reckon.dev/security"].is_string());
}

#[tokio::test]
async fn operator_sends_strict_store_no_plain_call() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.server.change(STORE, |it| it["status"]["security"]["members"] = json!("Required"));
    cluster.step().await;
    assert_eq!(cluster.store().unwrap()["status"]["leader"], Value::Null);
}

#[tokio::test]
async fn foreign_admin_account_gets_no_grant() {
    let cluster = Cluster::with(three_replicas()).await;
    let account = "/api/v1/namespaces/shop/serviceaccounts/orders-admin";
    cluster.server.create(account, json!({ "metadata": { "name": "orders-admin" } }));
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let policy = || read_file(&cluster, "orders-security", "access.yaml").unwrap();
    assert!(!policy().contains("orders-admin"));
    cluster.server.delete(account);
    cluster.step().await;
    assert!(policy().contains("shop/orders-admin"));
}

#[tokio::test]
async fn certificates_follow_the_specification() {
    let mut spec = three_replicas();
    spec["tls"] = json!({ "clientCertificates": ["web"], "issuerRef": { "name": "company" } });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let request = "/apis/cert-manager.io/v1/namespaces/shop/certificates/orders-public";
    assert_eq!(cluster.server.get(request).unwrap()["spec"]["secretName"], "orders-public");
    let message = cluster.condition("Secured").unwrap()["message"].to_string();
    assert!(message.contains("Secret orders-public does not exist"), "{message}");

    let client = format!("{SECRETS}/orders-client-web");
    let data = cluster.server.get(&client).unwrap()["data"].clone();
    let issued = json!({ "metadata": { "name": "orders-public" }, "data": data });
    cluster.server.create(&format!("{SECRETS}/orders-public"), issued);
    cluster.step().await;
    assert!(read_file(&cluster, "orders-security", "public.pem").is_some());

    cluster.server.change(STORE, |store| store["spec"]["tls"] = json!({}));
    cluster.step().await;
    assert!(read_file(&cluster, "orders-security", "public.pem").is_none());
    assert!(cluster.server.get(&client).is_none() && cluster.server.get(request).is_none());
}

#[tokio::test]
async fn taken_name_does_not_stop_plain_store() {
    let paths = ["secrets/orders-ca", "configmaps/orders-ca", "secrets/orders-security"]
        .map(|path| format!("/api/v1/namespaces/shop/{path}"));
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let mounts_files = || cluster.server.get(SET).unwrap().to_string().contains("orders-security");
    let pods = cluster.pod_uids();
    for taken in &paths {
        for path in &paths {
            cluster.server.delete(path);
        }
        cluster.server.change(STORE, |store| store["status"]["security"] = Value::Null);
        let name = taken.rsplit('/').next().unwrap();
        cluster.server.create(taken, json!({ "metadata": { "name": name } }));
        let before = cluster.server.get(taken);
        cluster.step().await;
        cluster.reconcile_until("the store is ready", Cluster::ready).await;
        assert_eq!(cluster.reason("Secured"), "NameTaken");
        assert!(!mounts_files(), "new pods must be able to start");
        assert_eq!(cluster.server.get(taken), before);

        cluster.server.delete(taken);
        cluster.step().await;
        assert!(mounts_files());
    }
    assert_eq!(cluster.pod_uids(), pods, "the mount alone restarts no pod");
}

#[tokio::test]
async fn taken_name_leaves_earlier_files_mounted() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let taken = "/api/v1/namespaces/shop/configmaps/orders-ca";
    cluster.server.delete(taken);
    cluster.server.create(taken, json!({ "metadata": { "name": "orders-ca" } }));
    cluster.step().await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    assert_eq!(cluster.reason("Secured"), "NameTaken");
    let set = cluster.server.get(SET).unwrap().to_string();
    assert!(set.contains("orders-security"), "a node that has had files needs them to start");
}

#[tokio::test]
async fn only_own_sink_account_gets_a_grant() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the pods exist", |it| it.server.get(SET).is_some()).await;
    let subscription = json!({
        "apiVersion": "reckon.dev/v1alpha1", "kind": "Subscription",
        "metadata": { "name": "billing", "uid": "own" },
        "spec": {
            "storeRef": { "name": "orders" }, "selector": { "stream": "a" },
            "sink": { "url": "http://a" },
        },
    });
    let path = "/apis/reckon.dev/v1alpha1/namespaces/shop/subscriptions/billing";
    cluster.server.create(path, subscription);
    for uid in ["own", "other"] {
        let account = json!({ "metadata": {
            "name": "billing-sink",
            "labels": { "app.kubernetes.io/managed-by": "reckon-operator" },
            "ownerReferences": [
                { "apiVersion": "v1", "kind": "Any", "name": "a", "uid": uid, "controller": true },
            ],
        } });
        cluster.server.create("/api/v1/namespaces/shop/serviceaccounts/billing-sink", account);
        cluster.step().await;
        let policy = read_file(&cluster, "orders-security", "access.yaml").unwrap();
        assert_eq!(policy.contains("shop/billing-sink"), uid == "own");
    }
}

#[tokio::test]
async fn paused_store_warns_of_due_certificates() {
    let mut spec = three_replicas();
    spec["tls"] = json!({ "clientCertificates": ["web"] });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let old = Authority::generate("old", Validity { not_before: 0, not_after: 86_400 }).unwrap();
    let encoded = json!(ByteString(old.certificate_pem().as_bytes().to_vec()));
    for (secret, file) in [("orders-security", "orders-0.pem"), ("orders-client-web", "tls.crt")] {
        cluster
            .server
            .change(&format!("{SECRETS}/{secret}"), |it| it["data"][file] = json!(encoded));
        for paused in [true, false] {
            cluster.server.change(STORE, |store| store["spec"]["paused"] = json!(paused));
            cluster.step().await;
            assert_eq!(cluster.has_reason("Secured", "RenewalPaused"), paused);
            assert_eq!(read_file(&cluster, secret, file).unwrap() == old.certificate_pem(), paused);
        }
    }
    cluster.expect_events(&["RenewalPaused"]);
}

#[tokio::test]
async fn paused_store_gets_only_new_signing_keys() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.server.create("/.well-known/openid-configuration", json!({ "issuer": "https://a" }));
    cluster.server.create("/openid/v1/jwks", json!({ "keys": [{ "kid": "current" }] }));
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    let policy = || read_file(&cluster, "orders-security", "access.yaml").unwrap();
    let current = policy();
    let outdated = json!(ByteString(current.replace("current", "outdated").into_bytes()));
    cluster.server.change(STORE, |store| {
        store["spec"]["paused"] = json!(true);
        let grant = json!({ "to": { "serviceAccount": "a" }, "can": ["*"], "scopes": ["*"] });
        store["spec"]["access"] = json!({ "grants": [grant] });
    });
    let secret = format!("{SECRETS}/orders-security");
    cluster.server.change(&secret, |it| it["data"]["access.yaml"] = outdated.clone());
    assert_ne!(policy(), current);
    cluster.step().await;
    assert_eq!(policy(), current);
}

#[tokio::test]
async fn documented_clients_trust_the_issued_certificate() {
    let mut spec = three_replicas();
    spec["tls"] = json!({ "clientCertificates": ["web"], "issuerRef": { "name": "company" } });
    let grant = |to| json!({ "to": to, "can": ["*"], "scopes": ["*"] });
    let grants = [json!({ "serviceAccount": "other/a" }), json!({ "user": "web" })].map(grant);
    spec["access"] = json!({ "grants": grants });
    let cluster = Cluster::with(spec).await;
    let validity = Validity { not_before: 0, not_after: 4_000_000_000 };
    let company = Authority::generate("company", validity).unwrap();
    let names = ["orders.shop.svc".to_owned()];
    let encode = |text: &str| ByteString(text.into());
    for _renewal in 0..2 {
        let issued = company.issue("orders", &names, Usage::Member, validity).unwrap();
        let secret = json!({ "metadata": { "name": "orders-public" }, "data": {
            "tls.crt": encode(&issued.certificate_pem), "tls.key": encode(&issued.key_pem),
            "ca.crt": encode(company.certificate_pem()),
        } });
        cluster.server.create(&format!("{SECRETS}/orders-public"), secret);
        cluster.step().await;
        cluster.reconcile_until("the store is ready", Cluster::ready).await;
        let mounted = |file| read_file(&cluster, "orders-security", file).unwrap();
        assert!(mounted("public.pem").contains(&issued.certificate_pem));
        let maps =
            ["shop/configmaps/orders-ca", "other/configmaps/reckon-ca.orders.shop"].map(|it| {
                let map = cluster.server.get(&format!("/api/v1/namespaces/{it}")).unwrap();
                map["data"]["ca.crt"].as_str().unwrap().to_owned()
            });
        let secrets = ["orders-client-web", "orders-user-web"]
            .map(|it| read_file(&cluster, it, "ca.crt").unwrap());
        for trusted in maps.iter().chain(&secrets) {
            assert!(is_issued_by(mounted("public.pem"), trusted));
            assert!(is_issued_by(mounted("orders-0.pem"), trusted));
        }
        assert!(
            !is_issued_by(mounted("public.pem"), mounted("ca.crt")),
            "it must not pass as a member"
        );
    }
}
