//! The health that Argo CD computes with the chart's script, also for states that no commit of the test causes.

use std::{fs, path::Path};

use anyhow::{Result, ensure};
use reckon_e2e::command::run_async;
use serde_json::{Value, json};
use tokio::process::Command;

/// `settings` is the `ConfigMap` with the script.
pub async fn check(argocd: &Path, settings: &Value) -> Result<()> {
    let folder = tempfile::tempdir()?;
    fs::write(folder.path().join("settings"), settings.to_string())?;
    for (status, expected) in [
        (status(3, "Ready", "AllMembersReady"), "Healthy\nMESSAGE: AllMembersReady."),
        (status(3, "Reconciling", "ScalingUp"), "Progressing\nMESSAGE: ScalingUp."),
        (status(3, "Stalled", "ApprovalNeeded"), "Degraded\nMESSAGE: ApprovalNeeded."),
        (status(3, "", "Paused"), "Suspended\nMESSAGE: Paused."),
        (status(3, "Ready", "Hibernated"), "Suspended\nMESSAGE: Hibernated."),
        (status(3, "Reconciling", "Hibernating"), "Suspended\nMESSAGE: Hibernating."),
        (status(2, "Ready", "AllMembersReady"), "Progressing"),
        (Value::Null, "Progressing"),
    ] {
        let store = json!({
            "apiVersion": "reckon.dev/v1alpha1", "kind": "EventStore",
            "metadata": { "generation": 3 }, "status": status,
        });
        fs::write(folder.path().join("store"), store.to_string())?;
        let arguments = "admin settings resource-overrides health store --argocd-cm-path settings";
        let mut command = Command::new(argocd);
        let shown = run_async(command.current_dir(&folder).args(arguments.split(' '))).await?;
        ensure!(shown.contains(&format!("STATUS: {expected}\n")), "{status}: {shown}");
    }
    Ok(())
}

/// A status in which only the condition `holding` is true.
fn status(generation: u64, holding: &str, reason: &str) -> Value {
    let conditions = ["Ready", "Reconciling", "Stalled"].map(|type_| {
        let status = if type_ == holding { "True" } else { "False" };
        json!({ "type": type_, "status": status, "reason": reason, "message": format!("{reason}.") })
    });
    json!({ "observedGeneration": generation, "conditions": conditions })
}
