//! The demonstration on loopback: three processes without an operator.

use std::sync::Arc;

use anyhow::{Context, Result};
use reckon_api::v1::{CreateSubscriptionRequest, Selector, SubscriptionDefinition, selector::Kind};

use super::{Arguments, Deployment, READY_LIMIT, verify_events, write_and_kill};
use crate::{
    cache::Cache,
    loopback::Loopback,
    progress::Progress,
    report::Report,
    wait::wait_until,
    workload::{Ledger, RunningConsumer},
};

/// The name of the subscription.
const SUBSCRIPTION: &str = "audit";

/// Runs the demonstration and leaves the store running.
pub async fn demonstrate(
    arguments: &Arguments,
    cache: &Cache,
    progress: Progress,
) -> Result<Report> {
    Loopback::remove(cache)?;
    progress.print("step 2 of 3: starting three nodes on loopback");
    let loopback = Loopback::start(cache)?;
    let client = loopback.client()?;
    progress.print("clients use TLS and the certificate of an administrator");
    // A node refuses this request until it has joined the store.
    let nodes = loopback.endpoints().len();
    wait_until("all nodes have joined the store", READY_LIMIT, || async {
        let membership = client.members().await?.membership.unwrap_or_default();
        let voters = membership.members.iter().filter(|member| member.voter).count();
        Ok((voters == nodes).then_some(()))
    })
    .await?;
    let definition = SubscriptionDefinition {
        name: SUBSCRIPTION.into(),
        selector: Some(Selector { kind: Some(Kind::All(true)) }),
        ..SubscriptionDefinition::default()
    };
    client
        .create_subscription(CreateSubscriptionRequest {
            definition: Some(definition),
            ..Default::default()
        })
        .await
        .context("cannot create the subscription")?;
    progress.print("step 3 of 3: killing the leader while clients append and consume events");
    let consuming = RunningConsumer::start(&client, SUBSCRIPTION);
    let ledger = Arc::new(Ledger::default());
    let kills = arguments.kills;
    let leaderless = write_and_kill(&loopback, &client, &ledger, kills, progress).await?;
    let credentials = loopback.credentials();
    let mut report =
        verify_events(&client, &credentials, &ledger, consuming, leaderless, kills, progress)
            .await?;
    report.next_commands.extend(credentials.map(|(name, file)| format!("export {name}='{file}'")));
    report.next_commands.extend([
        format!("export RECKON_ENDPOINTS={}", loopback.endpoints().join(",")),
        format!("{} status", loopback.program("reckon").display()),
        format!("{} read-all --limit 5", loopback.program("reckon").display()),
        format!("{} subscription list", loopback.program("reckon").display()),
        "cargo demo --loopback down".into(),
    ]);
    loopback.leave_running();
    Ok(report)
}

/// Removes the store of an earlier demonstration.
#[allow(clippy::unused_async, reason = "must have the same signature as in `super::kubernetes`")]
pub async fn remove(_arguments: &Arguments, cache: &Cache, progress: Progress) -> Result<()> {
    let found = Loopback::remove(cache)?;
    progress.print(if found { "removed" } else { "there is nothing to remove" });
    Ok(())
}

impl Deployment for Loopback {
    async fn kill(&self, node: &str) -> Result<()> {
        Self::kill(self, node)
    }

    async fn restore(&self, node: &str) -> Result<()> {
        self.restart(node)
    }
}
