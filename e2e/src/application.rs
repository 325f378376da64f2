//! The pod of an application that gets a sidecar.

use serde_json::{Value, json};

use crate::images::VERSION;

/// A pod that runs one command of the command line, without credentials, and ends as the pod of a Job does.
pub fn pod(name: &str, store: &str, arguments: &[&str]) -> Value {
    json!({
        "apiVersion": "v1", "kind": "Pod",
        "metadata": {"name": name, "labels": {"reckon.dev/store-client": store}},
        "spec": {
            "restartPolicy": "Never", "automountServiceAccountToken": false, "terminationGracePeriodSeconds": 3,
            "securityContext": {"runAsNonRoot": true, "seccompProfile": {"type": "RuntimeDefault"}},
            "containers": [{
                "name": "application", "image": format!("reckon.dev/node:{VERSION}"),
                "command": ["/reckon"], "args": arguments,
                "securityContext": {"allowPrivilegeEscalation": false, "capabilities": {"drop": ["ALL"]}},
            }],
        },
    })
}
