//! Tests that a member with a damaged log or catalogue is repaired without a person.

use std::{fs, sync::Arc};

use anyhow::{Result, ensure};
use reckon_e2e::{
    wait::wait_until,
    workload::{Ledger, start_writers, verify},
};

use crate::{
    failures::wait_for_appends,
    operations::{patch_store, ready_reason},
    remediation::{hibernate, volume_of},
    suite::{Fixture, READY_LIMIT},
};

const APPENDS: u64 = 50;

pub async fn lost_log_is_named_and_repaired(fixture: Arc<Fixture>) -> Result<()> {
    fixture.local_cluster()?;
    fixture.ready_store("orders", 3).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "before", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    writers.finish().await?;
    let (damaged, _) = volume_of(&fixture, "orders-0").await?;
    let (absent, _) = volume_of(&fixture, "orders-2").await?;
    hibernate(&fixture).await?;

    fs::remove_dir_all(damaged.join("log"))?;
    // This node does not start without its catalogue, so the repair has to wait.
    fs::rename(absent.join("store.redb"), absent.join("hidden"))?;
    patch_store(&fixture, r#"{"spec":{"hibernate":false}}"#).await?;
    let store = || fixture.kubernetes.store(&fixture.namespace, "orders");
    wait_until("a condition names the damage", READY_LIMIT, || async {
        let conditions = store().await?["status"]["conditions"].to_string();
        let causes = ["orders-0 cannot advance: its log has lost data", "store.redb is damaged"];
        Ok(causes.iter().all(|cause| conditions.contains(cause)).then_some(()))
    })
    .await?;

    fs::rename(absent.join("hidden"), absent.join("store.redb"))?;
    wait_until("all members are ready", READY_LIMIT, || async {
        Ok((ready_reason(&store().await?) == Some("AllMembersReady")).then_some(()))
    })
    .await?;

    fs::remove_file(damaged.join("store.redb"))?;
    fixture.kubernetes.kill_pod(&fixture.namespace, "orders-0").await?;
    wait_until("the member is replaced", READY_LIMIT, || async {
        let store = store().await?;
        let mut members = store["status"]["members"].as_array().into_iter().flatten();
        let has_joined = members.any(|member| member["nodeID"] == 4);
        Ok((has_joined && ready_reason(&store) == Some("AllMembersReady")).then_some(()))
    })
    .await?;
    ensure!(store().await?["status"]["epoch"] == 1, "the repair needs no new epoch");
    let (client, _endpoint) = fixture.client("orders").await?;
    verify(&client, &ledger).await.map(drop)
}
