//! Tests of the deployment of a sink.

use serde_json::{Value, json};

use super::*;
use crate::store::resources::{LABEL_STORE, selector_labels};

fn subscription(name: &str, sink: &Value) -> Subscription {
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "Subscription",
        "metadata": { "name": "billing", "namespace": "shop", "uid": "subscription-uid" },
        "spec": {
            "storeRef": { "name": "orders" },
            "name": name,
            "selector": { "all": true },
            "sink": sink,
        },
    }))
    .expect("a subscription")
}

fn store() -> EventStore {
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "EventStore",
        "metadata": { "name": "orders", "namespace": "shop" },
        "spec": {
            "storage": { "size": "1Gi" },
            "imagePullSecrets": [{ "name": "registry" }],
            "trustedCertificates": { "configMap": "authorities" },
        },
    }))
    .expect("a store")
}

fn build(subscription: &Subscription, secrets_digest: &str) -> Value {
    let defined = definition::definition(subscription).unwrap().sink.unwrap();
    let deployment = deployment(Inputs {
        subscription,
        destination: Destination::Http(subscription.spec.sink.as_ref().unwrap(), &defined),
        replicas: subscription.spec.sink.as_ref().unwrap().replicas,
        store: Some(&store()),
        node_image: "reckon.dev/node:running",
        pods: &PodDefaults::of_image("reckon.dev/node:operator"),
        secrets_digest,
    });
    serde_json::to_value(deployment).expect("objects are JSON")
}

/// The deployment and its container.
fn built(sink: &Value) -> (Value, Value) {
    let deployment = build(&subscription("invoices", sink), "digest");
    let container = deployment["spec"]["template"]["spec"]["containers"][0].clone();
    (deployment, container)
}

#[test]
fn upcast_becomes_a_flag() {
    for (upcast, expected) in [(true, "--upcast"), (false, "--")] {
        let (_, container) = built(&json!({ "url": "http://a", "upcast": upcast }));
        assert_eq!(container["args"][5], expected);
    }
}

#[test]
fn pods_run_the_cli_of_the_nodes_image() {
    let (_, container) = built(&json!({ "url": "http://a" }));
    assert_eq!(container["image"], "reckon.dev/node:running");
    assert_eq!(container["command"], json!(["/reckon"]));
    assert_eq!(
        container["args"],
        json!([
            "sink",
            "--endpoint",
            "orders.shop.svc:7430",
            "--probe-listen",
            "[::]:7432",
            "--",
            "invoices"
        ])
    );
    let (_, container) = built(&json!({ "url": "http://a", "image": "mine:1" }));
    assert_eq!(container["image"], "mine:1");
}

#[test]
fn headers_read_secrets_from_environment_variables() {
    let (deployment, container) = built(&json!({
        "url": "http://a",
        "headersFrom": [
            { "name": "Authorization", "secretKeyRef": { "name": "billing", "key": "token" } },
            { "name": "X-Key", "secretKeyRef": { "name": "billing", "key": "key" } },
        ],
    }));
    let args = container["args"].as_array().unwrap();
    for (index, header) in ["Authorization", "X-Key"].into_iter().enumerate() {
        let variable = format!("SINK_HEADER_{index}");
        assert!(args.contains(&json!(format!("{header}={variable}"))), "{args:?}");
        assert_eq!(container["env"][index]["name"], variable);
    }
    let reference = &container["env"][0]["valueFrom"]["secretKeyRef"];
    assert_eq!(reference["name"], "billing");
    assert_eq!(reference["key"], "token");
    let annotations = &deployment["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["reckon.dev/secrets"], "digest");
}

#[test]
fn changed_secret_or_sink_restarts_the_pods() {
    let template = |sink: Value, secrets: &str| {
        build(&subscription("invoices", &sink), secrets)["spec"]["template"].clone()
    };
    let usual = template(json!({ "url": "http://a" }), "one");
    assert_eq!(template(json!({ "url": "http://a" }), "one"), usual);
    assert_ne!(template(json!({ "url": "http://a" }), "another"), usual);
    assert_ne!(template(json!({ "url": "http://b" }), "one"), usual);
    assert_eq!(template(json!({ "url": "http://a", "replicas": 3 }), "one"), usual);
}

#[test]
fn sink_uses_pull_secrets_and_authorities_of_store() {
    let (deployment, container) = built(&json!({ "url": "https://a" }));
    let pod = &deployment["spec"]["template"]["spec"];
    assert_eq!(pod["imagePullSecrets"], json!([{ "name": "registry" }]));
    assert_eq!(pod["volumes"][0]["configMap"]["name"], "authorities");
    assert_eq!(container["volumeMounts"][0]["name"], pod["volumes"][0]["name"]);
    assert_eq!(container["env"][0]["name"], "SSL_CERT_DIR");
    let own =
        json!({ "url": "https://a", "trustedCertificates": { "secret": "own", "key": "a.pem" } });
    let (deployment, _) = built(&own);
    let volume = &deployment["spec"]["template"]["spec"]["volumes"][0];
    assert_eq!(volume["secret"]["secretName"], "own");
    assert_eq!(volume["secret"]["items"], json!([{ "key": "a.pem", "path": "ca.crt" }]));
}

#[test]
fn names_are_not_parsed_as_flags_or_variables() {
    let deployment = build(&subscription("--help $(HOME)", &json!({ "url": "http://a" })), "");
    let args = deployment["spec"]["template"]["spec"]["containers"][0]["args"].clone();
    let args = args.as_array().unwrap();
    assert_eq!(args[args.len() - 2..], [json!("--"), json!("--help $$(HOME)")]);
}

#[test]
fn sink_pods_comply_with_the_restricted_standard() {
    let (deployment, container) = built(&json!({ "url": "http://a" }));
    let pod = &deployment["spec"]["template"]["spec"];
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert_eq!(pod["securityContext"]["runAsNonRoot"], true);
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    assert_eq!(container["securityContext"]["readOnlyRootFilesystem"], true);
    assert_eq!(container["securityContext"]["allowPrivilegeEscalation"], false);
    assert_eq!(container["securityContext"]["capabilities"]["drop"], json!(["ALL"]));
    assert_eq!(container["resources"]["requests"]["memory"], "32Mi");
    for probe in ["livenessProbe", "readinessProbe"] {
        assert_eq!(container[probe]["httpGet"]["path"], "/healthz");
        assert_eq!(container[probe]["httpGet"]["port"], "http");
    }
    assert_eq!(container["ports"][0]["containerPort"], 7432);
}

#[test]
fn subscription_owns_the_deployment() {
    let (deployment, _) = built(&json!({ "url": "http://a" }));
    assert_eq!(deployment["metadata"]["name"], "billing-sink");
    let owner = &deployment["metadata"]["ownerReferences"][0];
    assert_eq!(owner["uid"], "subscription-uid");
    assert_eq!(owner["controller"], true);
    assert_eq!(deployment["spec"]["replicas"], 1);
}

#[test]
fn sink_pods_are_not_selected_as_nodes() {
    let (deployment, _) = built(&json!({ "url": "http://a" }));
    let labels = &deployment["spec"]["template"]["metadata"]["labels"];
    assert_eq!(labels[LABEL_STORE], Value::Null);
    for store in ["orders", "billing"] {
        let of_node = serde_json::to_value(selector_labels(store)).unwrap();
        let all = of_node.as_object().unwrap();
        assert!(all.iter().any(|(key, value)| labels[key] != *value), "{labels}");
    }
}

#[test]
fn sink_of_secured_store_has_own_token() {
    let subscription = subscription("invoices", &json!({ "url": "http://a" }));
    let defined = definition::definition(&subscription).unwrap().sink.unwrap();
    let defaults = PodDefaults::of_image("node");
    let mut store = store();
    for (granted, waits) in [("other", true), ("billing", false)] {
        let status = json!({ "clusterID": "c1", "security": {
            "tls": true, "members": "Required", "plainText": "Refused", "mode": "Required",
            "sinks": [granted],
        } });
        store.status = serde_json::from_value(status).unwrap();
        let inputs = Inputs {
            subscription: &subscription,
            destination: Destination::Http(subscription.spec.sink.as_ref().unwrap(), &defined),
            replicas: 1,
            store: Some(&store),
            node_image: "node",
            pods: &defaults,
            secrets_digest: "",
        };
        assert_eq!(awaits_grant(inputs), waits);
        let pod = json!(deployment(inputs))["spec"]["template"]["spec"].clone();
        assert_eq!(pod["serviceAccountName"], "billing-sink");
        let variables = pod["containers"][0]["env"].as_array().unwrap();
        assert!(variables.contains(&json!({ "name": "RECKON_STORE", "value": "c1" })));
        let sources = &pod["volumes"][1]["projected"]["sources"];
        assert_eq!(sources[0]["serviceAccountToken"]["audience"], "reckon://shop/orders");
        assert_eq!(sources[1]["configMap"]["name"], "orders-ca");
    }
}
