//! Tests of a `spec.config` with which nodes do not start.

use super::*;

impl Cluster {
    /// A store whose pod `orders-2` has failed with a new setting.
    async fn with_wrong_setting() -> Self {
        let cluster = Self::with(three_replicas()).await;
        cluster.reconcile_until("the store is ready", Self::ready).await;
        let before = cluster.pod_uids();
        cluster.server.change(STORE, |store| store["spec"]["config"] = json!({ "colour": "red" }));
        cluster.reconcile_until("a pod is replaced", |it| it.pod_uids() != before).await;
        cluster.nodes.disconnect(2);
        cluster.step_with_failed_node().await;
        cluster
    }

    /// Whether the node of a pod would read the new setting if it started now.
    fn has_new_setting(&self, pod: &str) -> bool {
        let pod = self.pod(pod);
        let find = |list: &Value, field: &str, value: &str| {
            let mut all = list.as_array().expect("a list").iter();
            all.find(|it| it[field] == value).expect("an entry").clone()
        };
        let node = find(&pod["spec"]["containers"], "name", "node");
        let (folder, file) =
            node["args"][2].as_str().and_then(|it| it.rsplit_once('/')).expect("a path");
        let mount = find(&node["volumeMounts"], "mountPath", folder);
        let volume = find(&pod["spec"]["volumes"], "name", mount["name"].as_str().expect("a name"));
        let text = if let Some(name) = volume["configMap"]["name"].as_str() {
            let map = self.server.get(&format!("/api/v1/namespaces/shop/configmaps/{name}"));
            map.expect("a ConfigMap")["data"][file].clone()
        } else {
            let field = find(&volume["downwardAPI"]["items"], "path", file).to_string();
            pod["metadata"]["annotations"][field.split('\'').nth(1).expect("a key")].clone()
        };
        text.as_str().expect("a file").contains("colour")
    }

    async fn step_with_failed_node(&self) {
        let state = json!({ "terminated": { "exitCode": 1 } });
        self.report_container("orders-2", "containerStatuses", "node", &state);
        self.step().await;
    }
}

#[tokio::test]
async fn wrong_setting_reaches_only_one_voter() {
    for is_reverted in [true, false] {
        let cluster = Cluster::with_wrong_setting().await;
        let settings =
            || ["orders-0", "orders-1", "orders-2"].map(|it| cluster.has_new_setting(it));
        assert_eq!(settings(), [false, false, true], "containers that restart");

        for pod in ["orders-0", "orders-1"] {
            cluster.server.delete(&format!("{PODS}/{pod}"));
        }
        for _ in 0..3 {
            cluster.step_with_failed_node().await;
        }
        assert_eq!(settings(), [false, false, true], "pods that are created again");
        assert!(!cluster.ready());

        // Without a revert, the failure had another cause that has ended.
        if is_reverted {
            cluster.server.change(STORE, |store| store["spec"]["config"] = json!({}));
        }
        cluster.nodes.restart_on_empty_volume(2);
        cluster.reconcile_until("the rollout has ended", Cluster::ready).await;
        assert_eq!(settings(), [!is_reverted; 3]);
    }
}

#[tokio::test]
async fn previous_settings_outlast_the_failed_pod() {
    let cluster = Cluster::with_wrong_setting().await;
    for pod in ["orders-2", "orders-0"] {
        cluster.server.delete(&format!("{PODS}/{pod}"));
        for _ in 0..3 {
            cluster.step().await;
        }
        assert!(!cluster.has_new_setting(pod), "{pod}");
    }
}
