//! Tests of the objects of a store.

use k8s_openapi::apimachinery::pkg::api::resource::Quantity;
use reckon_crds::EventStore;
use serde_json::{Value, json};

use super::*;

pub(super) fn store(spec: Value) -> EventStore {
    let mut whole = json!({ "storage": { "size": "1Gi" } });
    if let (Value::Object(whole), Value::Object(spec)) = (&mut whole, spec) {
        whole.extend(spec);
    }
    serde_json::from_value(json!({
        "apiVersion": "reckon.dev/v1alpha1",
        "kind": "EventStore",
        "metadata": { "name": "orders", "namespace": "shop", "uid": "store-uid" },
        "spec": whole,
    }))
    .expect("a valid store")
}

fn build(store: &EventStore) -> Objects {
    Objects::build(Inputs {
        store,
        shape: Shape { replicas: 3, available_min: 2 },
        pods: &PodDefaults::of_image("reckon.dev/node:test"),
        claim_template: None,
        volume_size: &wanted_size(store),
        secrets: &BTreeMap::new(),
        lacks_backup_claim: false,
        lacks_archive_objects: false,
        lacks_security_files: false,
        fallback_settings: None,
    })
    .expect("objects of a valid store")
}

/// The `StatefulSet` and its pod specification, as JSON.
pub(super) fn set(store: &EventStore) -> (Value, Value) {
    let set = serde_json::to_value(build(store).set).expect("objects are JSON");
    let pod = set["spec"]["template"]["spec"].clone();
    (set, pod)
}

#[test]
fn pods_start_together_and_restart_by_the_operator() {
    let (set, _) = set(&store(json!({})));
    let spec = &set["spec"];
    assert_eq!(spec["podManagementPolicy"], "Parallel");
    assert_eq!(spec["updateStrategy"], json!({ "type": "OnDelete" }));
    assert_eq!(spec["serviceName"], "orders-peers");
    let retention = json!({ "whenDeleted": "Retain", "whenScaled": "Retain" });
    assert_eq!(spec["persistentVolumeClaimRetentionPolicy"], retention);
    let claim = &spec["volumeClaimTemplates"][0];
    assert_eq!(claim["metadata"]["name"], "data");
    assert_eq!(claim["metadata"]["labels"][LABEL_STORE_UID], "store-uid");
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "1Gi");
}

#[test]
fn existing_claim_template_is_not_changed() {
    let store = store(json!({ "storage": { "size": "5Gi" } }));
    let before = ClaimTemplate {
        size: Quantity("1Gi".to_owned()),
        class: None,
        metadata: reckon_crds::PodMetadata::default(),
        store_uid: None,
    };
    let objects = Objects::build(Inputs {
        store: &store,
        shape: Shape { replicas: 3, available_min: 2 },
        pods: &PodDefaults::of_image("reckon.dev/node:test"),
        claim_template: Some(&before),
        volume_size: &wanted_size(&store),
        secrets: &BTreeMap::new(),
        lacks_backup_claim: false,
        lacks_archive_objects: false,
        lacks_security_files: false,
        fallback_settings: None,
    })
    .unwrap();
    let set = serde_json::to_value(objects.set).unwrap();
    let claim = &set["spec"]["volumeClaimTemplates"][0];
    assert_eq!(claim["spec"]["resources"]["requests"]["storage"], "1Gi");
}

#[test]
fn new_claim_template_has_the_grown_size() {
    for (size, grown, expect) in
        [("1Gi", "1536Mi", "1536Mi"), ("2Gi", "1536Mi", "2Gi"), ("1Gi", "1024Mi", "1Gi")]
    {
        let mut store = store(json!({ "storage": { "size": size } }));
        let status = json!({ "storage": { "grownTo": grown } });
        store.status = serde_json::from_value(status).unwrap();
        let set = serde_json::to_value(build(&store).set).unwrap();
        let claim = &set["spec"]["volumeClaimTemplates"][0];
        assert_eq!(claim["spec"]["resources"]["requests"]["storage"], expect);
    }
}

#[test]
fn store_owns_all_objects_except_volumes() {
    let objects = build(&store(json!({})));
    let metadata = [
        &objects.service_account.metadata,
        &objects.configuration.metadata,
        &objects.peers.metadata,
        &objects.clients.metadata,
        &objects.leader.metadata,
        &objects.budget.metadata,
        &objects.set.metadata,
    ];
    for metadata in metadata {
        let owner = &metadata.owner_references.as_ref().unwrap()[0];
        assert_eq!((owner.uid.as_str(), owner.controller), ("store-uid", Some(true)));
        assert_eq!(metadata.namespace.as_deref(), Some("shop"));
        let labels = metadata.labels.as_ref().unwrap();
        assert_eq!(labels["app.kubernetes.io/managed-by"], "reckon-operator");
        assert_eq!(labels[LABEL_STORE], "orders");
    }
    let claims = objects.set.spec.unwrap().volume_claim_templates.unwrap();
    assert_eq!(claims[0].metadata.owner_references, None);
}

#[test]
fn container_has_the_settings_of_the_node() {
    let (_, pod) = set(&store(json!({})));
    let container = &pod["containers"][0];
    assert_eq!(container["name"], "node");
    assert_eq!(container["image"], "reckon.dev/node:test");
    assert_eq!(container["command"], json!(["/reckon-node"]));
    assert_eq!(container["args"], json!(["run", "--config", "/var/run/reckon/settings/node.yaml"]));
    let environment: BTreeMap<&str, &Value> = container["env"]
        .as_array()
        .unwrap()
        .iter()
        .map(|entry| (entry["name"].as_str().unwrap(), entry))
        .collect();
    let field = |name: &str| &environment[name]["valueFrom"]["fieldRef"]["fieldPath"];
    assert_eq!(field("POD_NAME"), "metadata.name");
    assert_eq!(field("RECKON_NODE_NAME"), "metadata.name");
    assert_eq!(field("RECKON_NODE_POD_UID"), "metadata.uid");
    assert_eq!(environment["RECKON_NODE_STORE_NAME"]["value"], "orders");
    let peer = &environment["RECKON_ADVERTISE_PEER"]["value"];
    assert_eq!(peer, "$(POD_NAME).orders-peers.shop.svc:7431");
    let client = &environment["RECKON_ADVERTISE_CLIENT"]["value"];
    assert_eq!(client, "$(POD_NAME).orders-peers.shop.svc:7430");
    for (probe, path) in
        [("startupProbe", "/livez"), ("livenessProbe", "/livez"), ("readinessProbe", "/readyz")]
    {
        assert_eq!(
            container[probe]["httpGet"],
            json!({ "path": path, "port": "http", "scheme": "HTTP" })
        );
    }
}

#[test]
fn pods_comply_with_the_restricted_standard() {
    let (_, pod) = set(&store(json!({})));
    assert_eq!(pod["automountServiceAccountToken"], false);
    assert_eq!(pod["enableServiceLinks"], false);
    assert_eq!(pod["securityContext"]["runAsUser"], 65_532);
    assert_eq!(pod["securityContext"]["fsGroup"], 65_532);
    assert_eq!(pod["securityContext"]["seccompProfile"]["type"], "RuntimeDefault");
    let container = &pod["containers"][0]["securityContext"];
    assert_eq!(container["readOnlyRootFilesystem"], true);
    assert_eq!(container["allowPrivilegeEscalation"], false);
    assert_eq!(container["capabilities"]["drop"], json!(["ALL"]));
}

#[test]
fn anti_affinity_follows_the_specification() {
    let (_, pod) = set(&store(json!({})));
    let apart = &pod["affinity"]["podAntiAffinity"];
    assert!(apart["preferredDuringSchedulingIgnoredDuringExecution"].is_array());
    let (_, pod) = set(&store(json!({ "scheduling": { "antiAffinity": "Required" } })));
    let apart = &pod["affinity"]["podAntiAffinity"];
    assert!(apart["requiredDuringSchedulingIgnoredDuringExecution"].is_array());
    let scheduling = json!({ "antiAffinity": "Required", "affinity": { "nodeAffinity": {} } });
    let (_, pod) = set(&store(json!({ "scheduling": scheduling })));
    assert_eq!(pod["affinity"], json!({ "nodeAffinity": {}, "podAntiAffinity": apart }));
    let own = json!({ "nodeAffinity": {} });
    let (_, pod) = set(&store(json!({ "scheduling": { "affinity": own } })));
    assert_eq!(pod["affinity"], own);
}

#[test]
fn pod_metadata_cannot_override_operator_labels() {
    let asked = json!({
        "image": "mine:1",
        "podMetadata": {
            "labels": { "team": "shop", "reckon.dev/store": "forged" },
            "annotations": { "note": "hello" },
        },
        "scheduling": {
            "nodeSelector": { "disk": "fast" },
            "tolerations": [{ "key": "dedicated", "operator": "Exists" }],
        },
        "resources": { "limits": { "memory": "1Gi" } },
    });
    let (set, pod) = set(&store(asked));
    let metadata = &set["spec"]["template"]["metadata"];
    assert_eq!(metadata["labels"]["team"], "shop");
    assert_eq!(metadata["labels"]["reckon.dev/store"], "orders");
    assert_eq!(metadata["annotations"]["note"], "hello");
    assert_eq!(pod["nodeSelector"]["disk"], "fast");
    assert_eq!(pod["tolerations"][0]["key"], "dedicated");
    assert_eq!(pod["containers"][0]["image"], "mine:1");
    assert_eq!(pod["containers"][0]["resources"]["limits"]["memory"], "1Gi");
}

#[test]
fn services_select_their_pods_and_ports() {
    let objects = build(&store(json!({})));
    let peers = objects.peers.spec.unwrap();
    assert_eq!(peers.cluster_ip.as_deref(), Some("None"));
    assert_eq!(peers.publish_not_ready_addresses, Some(true));
    let ports: Vec<(String, i32)> =
        peers.ports.unwrap().into_iter().map(|port| (port.name.unwrap(), port.port)).collect();
    let expect = [("client", 7430), ("peer", 7431), ("http", 7432)];
    assert_eq!(ports, expect.map(|(name, port)| (name.to_owned(), port)));
    let clients = objects.clients.spec.unwrap();
    assert_eq!(clients.publish_not_ready_addresses, None);
    assert!(!clients.selector.unwrap().contains_key(LABEL_ROLE));
    assert_eq!(objects.leader.metadata.name.as_deref(), Some("orders-leader"));
    assert_eq!(objects.leader.spec.unwrap().selector.unwrap()[LABEL_ROLE], "leader");
}

#[test]
fn operator_settings_override_the_users_configuration() {
    let asked = json!({ "config": {
        "log": { "level": "debug" },
        "node": { "data_dir": "/elsewhere", "label": "kept" },
        "formation": { "mode": "expect" },
    } });
    let yaml = node_yaml(&store(asked)).unwrap();
    let read: Value = serde_saphyr::from_str(&yaml).unwrap();
    assert_eq!(read["log"]["level"], "debug");
    assert_eq!(read["node"], json!({ "data_dir": "/data", "label": "kept" }));
    assert_eq!(read["formation"]["mode"], "operator");
    assert_eq!(read["discovery"]["mode"], "dns");
    assert_eq!(read["discovery"]["dns"]["service"], "orders-peers.shop.svc");
}

#[test]
fn changed_configuration_changes_the_revision() {
    let annotation = |store: &EventStore| {
        let (set, _) = set(store);
        set["spec"]["template"]["metadata"]["annotations"][ANNOTATION_CONFIGURATION].clone()
    };
    let plain = store(json!({}));
    assert_eq!(annotation(&plain), annotation(&plain));
    assert_ne!(annotation(&plain), annotation(&store(json!({ "config": { "a": 1 } }))));
}

#[test]
fn disruption_budget_counts_only_voters() {
    let budget = serde_json::to_value(build(&store(json!({}))).budget).unwrap();
    assert_eq!(budget["spec"]["minAvailable"], 2);
    let expression = &budget["spec"]["selector"]["matchExpressions"][0];
    assert_eq!(expression["key"], LABEL_ROLE);
    assert_eq!(expression["values"], json!(["leader", "follower"]));
}

#[test]
fn quantities_are_parsed_like_in_kubernetes() {
    for (text, expect) in [
        ("1", Some(1)),
        ("1Ki", Some(1_024)),
        ("1.5Gi", Some(1_610_612_736)),
        ("10G", Some(10_000_000_000)),
        ("1e3", Some(1_000)),
        ("1500m", Some(2)),
        (".5Ki", Some(512)),
        ("1E", Some(1_000_000_000_000_000_000)),
        ("", None),
        ("Gi", None),
        ("1GB", None),
        ("-1Gi", None),
    ] {
        assert_eq!(bytes(&Quantity(text.to_owned())), expect, "{text}");
    }
}

#[test]
fn only_restart_changes_the_template() {
    let template = |spec| set(&store(spec)).0["spec"]["template"].clone();
    let (before, after) = (template(json!({})), template(json!({ "restart": "2026-11-28" })));
    assert_ne!(before, after);
    assert_eq!(after["metadata"]["annotations"][ANNOTATION_RESTART], "2026-11-28");
    for spec in [json!({ "hibernate": true }), json!({ "deletionProtection": true })] {
        assert_eq!(template(spec), before, "this must not replace pods");
    }
}

#[test]
fn spread_and_priority_follow_the_specification() {
    let (_, pod) = set(&store(json!({})));
    let zones = &pod["topologySpreadConstraints"][0];
    assert_eq!(zones["topologyKey"], "topology.kubernetes.io/zone");
    let rack = json!({ "maxSkew": 2, "topologyKey": "rack", "whenUnsatisfiable": "DoNotSchedule" });
    let (_, pod) = set(&store(json!({ "scheduling": {
        "topologySpreadConstraints": [rack],
        "priorityClassName": "important",
    } })));
    let asked = &pod["topologySpreadConstraints"][0];
    assert_eq!((&asked["topologyKey"], &asked["maxSkew"]), (&json!("rack"), &json!(2)));
    assert_eq!(asked["labelSelector"], zones["labelSelector"], "the default is the store's pods");
    assert_eq!(pod["priorityClassName"], "important");
    let none = json!({ "scheduling": { "topologySpreadConstraints": [] } });
    assert_eq!(set(&store(none)).1.get("topologySpreadConstraints"), None);
}

#[test]
fn services_have_the_specified_annotations() {
    let objects = build(&store(json!({ "services": { "annotations": { "team": "shop" } } })));
    for service in [objects.peers, objects.clients, objects.leader] {
        assert_eq!(service.metadata.annotations.unwrap()["team"], "shop");
    }
}

#[test]
fn network_policy_allows_named_and_required_peers() {
    assert_eq!(build(&store(json!({}))).network_policy, None);
    let rules = |access: Value| {
        let policy = build(&store(json!({ "networkPolicy": access }))).network_policy.unwrap();
        let policy = serde_json::to_value(policy).unwrap();
        assert_eq!(policy["metadata"]["name"], "orders-nodes");
        policy["spec"]["ingress"].clone()
    };
    let port = |rules: &Value, index: usize| rules[index]["ports"][0]["port"].clone();
    let open = rules(json!({}));
    let ports = [0, 1, 2].map(|index| port(&open, index));
    assert_eq!(ports, [json!(PORT_PEER), json!(PORT_CLIENT), json!(PORT_HTTP)]);
    assert_eq!(open[0]["from"][0]["podSelector"]["matchLabels"][LABEL_STORE], "orders");
    assert_eq!(open[1]["from"][0], json!({ "podSelector": {} }), "all pods of the namespace");
    assert_eq!(open[2].get("from"), None, "metrics are open to all");

    let web = json!({ "podSelector": { "matchLabels": { "app": "web" } } });
    let some = rules(json!({ "clients": [web], "metrics": [] }));
    let clients = some[1]["from"].as_array().unwrap();
    assert_eq!(clients[0], web);
    assert_eq!(clients.len(), 4, "and the nodes, the operator and the sinks");
    assert_eq!(some[2]["from"].as_array().unwrap().len(), 1, "an empty list must allow no pod");
}

#[test]
fn pods_get_secrets_and_claims_of_backups() {
    let (_, plain) = set(&store(json!({})));
    assert_eq!(plain["containers"][0]["envFrom"], Value::Null);
    let (_, pod) = set(&store(json!({
        "backup": {
            "url": "file:///backups/orders",
            "schedule": "0 3 * * *",
            "credentials": "keys",
            "volume": "backups-claim",
        },
        "restoreFrom": { "url": "file:///restore/x", "credentials": "old-keys", "volume": "old-claim" },
    })));
    let node = &pod["containers"][0];
    let secret =
        |name: &str, optional: bool| json!({ "secretRef": { "name": name, "optional": optional } });
    let mut of_restore = secret("old-keys", false);
    of_restore["prefix"] = json!("RESTORE_");
    assert_eq!(node["envFrom"], json!([of_restore, secret("keys", true)]));
    let location = json!({ "name": "RESTORE_URL", "value": "file:///restore/x" });
    assert!(node["env"].as_array().unwrap().contains(&location));
    let mounts = node["volumeMounts"].as_array().unwrap();
    assert_eq!(mounts[2], json!({ "name": "backups", "mountPath": "/backups" }));
    let restore = json!({ "name": "restore", "mountPath": "/restore", "readOnly": true });
    assert_eq!(mounts[3], restore);
    let claim = |name: &str| json!({ "claimName": name });
    let volumes = pod["volumes"].as_array().unwrap();
    assert_eq!(volumes[1]["persistentVolumeClaim"], claim("backups-claim"));
    assert_eq!(volumes[2]["persistentVolumeClaim"], claim("old-claim"));

    let both = json!({
        "backup": { "url": "s3://b/x", "schedule": "0 3 * * *", "credentials": "keys" },
        "restoreFrom": { "url": "s3://b/x", "credentials": "keys" },
    });
    let (_, pod) = set(&store(both));
    assert_eq!(pod["containers"][0]["envFrom"], json!([secret("keys", false)]));
}

#[test]
fn backups_without_secret_get_no_restore_keys() {
    let store = store(json!({
        "backup": { "url": "s3://new/x", "schedule": "0 3 * * *" },
        "restoreFrom": { "url": "s3://old/x", "credentials": "old-keys" },
    }));
    for (tag, prefix) in [("0.2.5", Some("RESTORE_")), ("0.2.4", None), ("stable", None)] {
        let sources = credentials::sources(&store, &format!("node:{tag}"));
        assert_eq!(sources[0].prefix.as_deref(), prefix, "{tag}");
    }
}

#[test]
fn pods_of_a_restored_store_need_no_backup() {
    let restore = json!({
        "restoreFrom": { "url": "file:///restore/x", "credentials": "keys", "volume": "old-claim" },
    });
    let mut store = store(restore);
    let (before, _) = set(&store);
    store.status = serde_json::from_value(json!({ "clusterID": "store-uid" })).unwrap();
    let (after, pod) = set(&store);
    assert_eq!(pod["containers"][0]["envFrom"], Value::Null);
    assert_eq!(
        pod["volumes"].as_array().unwrap().len(),
        3,
        "only configuration, security and settings"
    );
    assert_ne!(revision_of(&before), revision_of(&after), "the first pods are replaced");
    store.spec.restore_from = None;
    assert_eq!(set(&store).0, after, "the field may leave the manifest");
}

fn revision_of(set: &Value) -> &Value {
    &set["spec"]["template"]["metadata"]["annotations"]["reckon.dev/pod"]
}

#[test]
fn promoted_standby_keeps_its_revision() {
    let from = json!({ "url": "s3://old", "credentials": "keys" });
    let mut store = store(json!({ "restoreFrom": from, "standby": {} }));
    let (before, _) = set(&store);
    store.status = serde_json::from_value(json!({ "clusterID": "store-uid" })).unwrap();
    assert_eq!(revision_of(&set(&store).0), revision_of(&before));
    store.spec.standby = None;
    assert_ne!(revision_of(&set(&store).0), revision_of(&before));
}

/// Other digests would replace the pods of all stores at an upgrade of the operator.
#[test]
fn revisions_do_not_change_between_versions() {
    let (set, _) = set(&store(json!({ "protocols": { "kurrentdb": true } })));
    assert_eq!(revision_of(&set), "1f09398c");
    let annotations = &set["spec"]["template"]["metadata"]["annotations"];
    assert_eq!(annotations["reckon.dev/specification"], "e2921b65");
}

#[test]
fn pods_get_pull_secrets_identity_and_authorities() {
    let store = store(json!({
        "imagePullSecrets": [{ "name": "registry" }],
        "serviceAccount": { "annotations": { "eks.amazonaws.com/role-arn": "arn" } },
        "trustedCertificates": { "secret": "authorities" },
    }));
    let (_, pod) = set(&store);
    assert_eq!(pod["imagePullSecrets"], json!([{ "name": "registry" }]));
    let volumes = pod["volumes"].as_array().unwrap();
    let trusted = volumes.iter().find(|one| one["secret"]["secretName"] == "authorities").unwrap();
    assert_eq!(trusted["secret"]["optional"], true);
    let container = &pod["containers"][0];
    let mounts = container["volumeMounts"].as_array().unwrap();
    let mount = mounts.iter().find(|one| one["name"] == trusted["name"]).unwrap();
    let variables = container["env"].as_array().unwrap();
    let folders = variables.iter().find(|one| one["name"] == "SSL_CERT_DIR").unwrap();
    let folders = folders["value"].as_str().unwrap();
    assert!(folders.split(':').any(|folder| mount["mountPath"] == folder), "{folders}");
    let account = serde_json::to_value(build(&store).service_account).unwrap();
    assert_eq!(account["metadata"]["annotations"]["eks.amazonaws.com/role-arn"], "arn");
}

#[test]
fn changed_cloud_identity_changes_the_revision() {
    let revision = |annotations: Value| {
        let (set, _) = set(&store(json!({ "serviceAccount": { "annotations": annotations } })));
        revision_of(&set).clone()
    };
    let with_role = |role: &str| revision(json!({ "eks.amazonaws.com/role-arn": role }));
    assert_ne!(with_role("a"), revision(json!({})));
    assert_ne!(with_role("a"), with_role("b"));
}

#[test]
fn cluster_can_assign_the_user() {
    let store = store(json!({}));
    let user = |user| {
        let pods = PodDefaults { user, ..PodDefaults::of_image("reckon.dev/node:test") };
        let objects = Objects::build(Inputs {
            store: &store,
            shape: Shape { replicas: 3, available_min: 2 },
            pods: &pods,
            claim_template: None,
            volume_size: &wanted_size(&store),
            secrets: &BTreeMap::new(),
            lacks_backup_claim: false,
            lacks_archive_objects: false,
            lacks_security_files: false,
            fallback_settings: None,
        });
        let set = serde_json::to_value(objects.unwrap().set).unwrap();
        let context = set["spec"]["template"]["spec"]["securityContext"].clone();
        ["runAsUser", "runAsGroup", "fsGroup"].map(|field| context[field].as_i64())
    };
    assert_eq!(user(Some(1_000)), [Some(1_000); 3]);
    assert_eq!(user(None), [None; 3]);
}

#[test]
fn services_declare_h2c_only_without_tls() {
    for (security, expected) in [
        (None, "tcp"),
        (Some((false, "Accept", "Allowed")), "kubernetes.io/h2c"),
        (Some((true, "Accept", "Allowed")), "tcp"),
        (Some((false, "Required", "Allowed")), "tcp"),
        (Some((true, "Required", "Refused")), "https"),
    ] {
        let mut store = store(json!({}));
        store.status.get_or_insert_default().security = security.map(|(tls, members, plain)| {
            let status =
                json!({ "tls": tls, "members": members, "plainText": plain, "mode": "Optional" });
            serde_json::from_value(status).unwrap()
        });
        let protocols =
            [services::clients(&store), services::leader(&store), services::peers(&store)]
                .map(|service| json!(service)["spec"]["ports"][0]["appProtocol"].clone());
        assert_eq!(protocols, [expected, expected, "tcp"], "{security:?}");
    }
}
