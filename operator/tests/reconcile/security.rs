//! Tests of the security objects of a store. The simulated nodes are of a version without TLS.

use k8s_openapi::api::core::v1::Secret;

use super::*;

const SECRETS: &str = "/api/v1/namespaces/shop/secrets";

fn read_file(cluster: &Cluster, secret: &str, key: &str) -> Option<String> {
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
