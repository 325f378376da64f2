//! Tests of the planner: which version may follow which.

use super::*;

#[test]
fn refused_version_changes_no_object() {
    let mut observed = formed(3, 3);
    for pod in &mut observed.pods {
        pod.node.as_mut().unwrap().version = "1.1.0".to_owned();
    }
    observed.set.as_mut().unwrap().image = Some("node:1.1.0".to_owned());
    observed.set.as_mut().unwrap().claim_bytes = 50;
    observed.desired.image = "node:1.3.0".to_owned();
    let plan = check(&observed, &[], reason::VERSION_REFUSED);
    assert_eq!((plan.shape, plan.verdict.outcome), (None, Outcome::Stalled));
    assert_eq!(plan.verdict.quorum, Some(true), "the store keeps its quorum");
    assert!(plan.verdict.message.contains("node:1.1.0"), "{plan:#?}");
    // The version of a node that does not answer is that of its image.
    let mut behind = observed.clone();
    down(&mut behind, 2);
    behind.pods[2].image = Some("node:1.0.0".to_owned());
    behind.desired.image = "node:1.2.0".to_owned();
    let plan = check(&behind, &[], reason::VERSION_REFUSED);
    assert!(plan.verdict.message.contains("must not follow version 1.0.0"), "{plan:#?}");
    // A node that never started does not count.
    behind.pods[2].start_problem = Some("ImagePullBackOff: no such image".to_owned());
    assert!(super::plan(&behind).shape.is_some());
    // Members are still managed.
    let mut emptied = observed.clone();
    emptied.pods[2].node = Some(NodeView { volume_id: "fresh".to_owned(), ..empty_node(2) });
    emptied.pods[2].role_label = Some("none".to_owned());
    check(&with_recorded_operation(emptied), &["Join"], reason::VERSION_REFUSED);
    // While no node answers, the version in the status counts.
    let mut hibernated = observed.clone();
    hibernated.set.as_mut().unwrap().replicas = 0;
    hibernated.pods.clear();
    hibernated.membership = None;
    hibernated.status.version = Some("1.1.0".to_owned());
    let plan = check(&hibernated, &[], reason::VERSION_REFUSED);
    assert_eq!(plan.shape, None, "the store does not resume with a refused version");

    for image in ["node:1.2.0", "node:1.1.0", "node:latest"] {
        let mut observed = observed.clone();
        observed.desired.image = image.to_owned();
        assert!(super::plan(&observed).shape.is_some(), "{image} may follow");
    }
}

#[test]
fn store_with_tls_refuses_version_without_it() {
    let mut observed = formed(3, 3);
    for node in observed.pods.iter_mut().filter_map(|pod| pod.node.as_mut()) {
        (node.version, node.feature_level) = ("0.2.0".to_owned(), 1);
    }
    observed.desired.image = "node:0.1.0".to_owned();
    for (members, is_allowed) in [("Accept", true), ("Required", false)] {
        let security = serde_json::json!({
            "tls": true, "members": members, "plainText": "Allowed", "mode": "Optional",
        });
        observed.status.security = serde_json::from_value(security).unwrap();
        assert_eq!(super::plan(&observed).shape.is_some(), is_allowed, "{members}");
    }
}

#[test]
fn status_has_oldest_version_that_may_run() {
    let mut observed = formed(3, 3);
    observed.status.version = Some("0.8.0".to_owned());
    for (pod, version) in observed.pods.iter_mut().zip(["0.10.0", "0.9.0", "0.10.0"]) {
        pod.node.as_mut().unwrap().version = version.to_owned();
    }
    assert_eq!(crate::store::plan::oldest_version(&observed).unwrap(), "0.9.0");
    observed.pods[1].node = None;
    assert_eq!(crate::store::plan::oldest_version(&observed).unwrap(), "0.8.0");
}
