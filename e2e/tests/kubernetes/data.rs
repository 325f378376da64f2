//! Tests schemas, links, encryption and archives in the specification of a store.

use std::sync::Arc;

use anyhow::{Context, Result, ensure};
use reckon_e2e::{kubernetes::condition, manual::DATA, wait::wait_until};
use serde_json::json;

use crate::{
    manual::Reader,
    suite::{Fixture, SOON},
};

pub async fn definitions_follow_the_specification(fixture: Arc<Fixture>) -> Result<()> {
    let reader = Reader::new(&fixture).await?;
    let printed = reader.run(&DATA.script()?).await.context(DATA.path)?;
    for part in [r#""currency":"EUR""#, "(erased)", r#""page":"/cart""#] {
        ensure!(printed.contains(part), "the commands did not print {part}:\n{printed}");
    }
    let selectors = fixture.kubectl(&["get", "services", "--output=wide"]).await?;
    ensure!(!selectors.contains("awaits-encryption"), "a Service is closed:\n{selectors}");
    let invalid = "kubectl reckon orders append payments-1 --type Paid --data '{}'";
    check_refusal(reader.run(invalid).await, "SCHEMA_VIOLATION")?;
    let removal = r#"--patch={"spec":{"encryption":null}}"#;
    let removed = fixture.kubectl(&["patch", "evs/orders", "--type=merge", removal]).await;
    check_refusal(removed, "cannot be removed")?;
    let moved = r#"--patch={"spec":{"archive":{"url":"file:///archives/other"}}}"#;
    let moved = fixture.kubectl(&["patch", "evs/orders", "--type=merge", moved]).await;
    check_refusal(moved, "archive.allowChange")?;

    // The refusal of a changed version delays the deletion of the link.
    let changed = json!([{ "eventType": "Paid", "versions": [{ "version": 1 }] }]);
    let patch = format!("--patch={}", json!({ "spec": { "schemas": changed, "links": null } }));
    fixture.kubectl(&["patch", "evs/orders", "--type=merge", &patch]).await?;
    wait_until("the version is refused", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let status = &store["status"];
        let is_expected = condition(&store, "Stalled") == Some("True")
            && status.to_string().contains("did not register version 1 of `Paid`");
        ensure!(is_expected, "{status}");
        Ok(Some(()))
    })
    .await?;
    reader.run("kubectl reckon orders link get large").await.context("the link must stay")?;
    let patch = r#"--patch={"spec":{"schemas":null}}"#;
    fixture.kubectl(&["patch", "evs/orders", "--type=merge", patch]).await?;
    wait_until("the link is deleted", SOON, || async {
        let store = fixture.kubernetes.store(&fixture.namespace, "orders").await?;
        let status = &store["status"];
        ensure!(
            condition(&store, "RetentionApplied") == Some("True") && status["links"].is_null(),
            "{status}"
        );
        Ok(Some(()))
    })
    .await?;
    check_refusal(reader.run("kubectl reckon orders link get large").await, "LINK_NOT_FOUND")?;
    let derived = reader.run("kubectl reckon orders read '$link:large'").await?;
    ensure!(derived.contains(r#""total":250"#), "the stream of the link must stay: {derived}");
    Ok(())
}

fn check_refusal(result: Result<String>, part: &str) -> Result<()> {
    let error = result.err().with_context(|| format!("no refusal with {part}"))?;
    let message = format!("{error:#}");
    ensure!(message.contains(part), "another refusal than {part}: {message}");
    Ok(())
}
