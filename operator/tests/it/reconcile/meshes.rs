//! Tests of pods that a service mesh or another webhook has changed.

use super::*;

/// Restarts a store whose containers a webhook changes, and checks that it does not block other stores afterwards.
async fn check_rollout(mutate: fn(&mut Vec<Value>)) {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.server.change(STORE, |store| store["spec"]["restart"] = json!("now"));
    let is_restarted = |cluster: &Cluster| {
        let set = cluster.server.get(SET).expect("a StatefulSet");
        let mut spec = set["spec"]["template"]["spec"].clone();
        mutate(spec["containers"].as_array_mut().expect("containers"));
        for ordinal in 0..3 {
            cluster
                .server
                .change(&format!("{PODS}/orders-{ordinal}"), |it| it["spec"] = spec.clone());
        }
        cluster.ready()
    };
    cluster.reconcile_until("all pods are new", is_restarted).await;
    assert_eq!(cluster.context.turns.take("other", "shop/other".to_owned()), Ok(()));
}

#[tokio::test]
async fn injected_first_container_blocks_no_other_rollout() {
    check_rollout(|all| all.insert(0, json!({ "name": "istio-proxy", "image": "proxy:1" }))).await;
}

#[tokio::test]
async fn injected_image_digest_blocks_no_other_rollout() {
    check_rollout(|all| all[0]["image"] = json!("reckon.dev/node:1@sha256:00")).await;
}

#[tokio::test]
async fn start_problem_names_the_injected_container() {
    let cluster = Cluster::with(three_replicas()).await;
    cluster.reconcile_until("the store is ready", Cluster::ready).await;
    cluster.nodes.disconnect(2);
    for list in ["containerStatuses", "initContainerStatuses"] {
        let state = json!({ "waiting": { "reason": "ErrImagePull" } });
        cluster.report_container("orders-2", list, "istio-proxy", &state);
        cluster.step().await;
        let message = cluster.condition("Ready").unwrap()["message"].to_string();
        assert!(message.contains("container istio-proxy: ErrImagePull"), "{message}");
    }
}

#[tokio::test]
async fn network_policy_admits_mesh_tunnels_and_probes() {
    let mut spec = three_replicas();
    spec["networkPolicy"] = json!({ "clients": [], "metrics": [] });
    let cluster = Cluster::with(spec).await;
    cluster.reconcile_until("the pods exist", |it| it.server.get(SET).is_some()).await;
    let policy = cluster.server.get(objects::POLICY).unwrap();
    let sources = |port: u16| -> Vec<_> {
        let rules = policy["spec"]["ingress"].as_array().unwrap().iter();
        let rules = rules.filter(|rule| rule["ports"][0]["port"] == port);
        rules.flat_map(|rule| rule["from"].as_array().unwrap()).collect()
    };
    for tunnel in [15008, 4143] {
        assert_eq!(sources(tunnel), sources(7430));
        assert!(sources(tunnel).contains(&sources(7431)[0]));
    }
    assert!(sources(7432).iter().any(|it| it["ipBlock"]["cidr"] == "169.254.7.127/32"));
}
