//! The health that Argo CD shows for the resources of this crate, computed by the chart's script.

use std::path::Path;

use mlua::{Lua, LuaSerdeExt as _, Table};
use serde_json::{Value, json};

/// Runs the script on an object and returns the status and message.
fn health(object: &Value) -> (String, String) {
    let path = Path::new(env!("CARGO_MANIFEST_DIR"));
    let script = path.join("../charts/reckon/files/argocd/health.lua");
    let script = std::fs::read_to_string(script).expect("the script exists");
    let lua = Lua::new();
    let object = lua.to_value(object).expect("JSON can be converted");
    lua.globals().set("obj", object).expect("a global can be set");
    let health: Table = lua.load(script).eval().expect("the script runs");
    (health.get("status").expect("a status"), health.get("message").expect("a message"))
}

fn store(ready: (&str, &str), reconciling: &str, stalled: &str) -> Value {
    let condition = |type_: &str, status: &str, reason: &str| json!({ "type": type_, "status": status, "reason": reason, "message": format!("{reason}.") });
    json!({
        "metadata": { "generation": 3 },
        "status": {
            "observedGeneration": 3,
            "conditions": [
                condition("Ready", ready.0, ready.1),
                condition("Reconciling", reconciling, ready.1),
                condition("Stalled", stalled, ready.1),
            ],
        },
    })
}

#[test]
fn health_status_follows_conditions() {
    for (object, status) in [
        (store(("True", "AllMembersReady"), "False", "False"), "Healthy"),
        (store(("False", "ScalingUp"), "True", "False"), "Progressing"),
        (store(("False", "ApprovalNeeded"), "False", "True"), "Degraded"),
        (store(("False", "Paused"), "False", "False"), "Suspended"),
        (store(("True", "Hibernated"), "False", "False"), "Suspended"),
        (store(("False", "Hibernating"), "True", "False"), "Suspended"),
    ] {
        let (shown, message) = health(&object);
        assert_eq!(shown, status, "{object}");
        let reason = object["status"]["conditions"][0]["reason"].as_str().unwrap();
        assert_eq!(message, format!("{reason}."));
    }
}

#[test]
fn unobserved_generation_is_progressing() {
    assert_eq!(health(&json!({ "metadata": { "generation": 1 } })).0, "Progressing");
    let mut changed = store(("True", "AllMembersReady"), "False", "False");
    changed["metadata"]["generation"] = json!(4);
    assert_eq!(health(&changed).0, "Progressing");
}
