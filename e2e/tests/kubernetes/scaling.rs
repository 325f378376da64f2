//! Tests that a store scales up and down while clients append events.

use std::{sync::Arc, time::Instant};

use anyhow::{Result, ensure};
use reckon_e2e::workload::{Ledger, start_writers, verify};

use crate::{
    failures::{report_append_gap, wait_for_appends},
    suite::Fixture,
};

/// The number of acknowledged appends to wait for between two changes of size.
const APPENDS: u64 = 200;

pub async fn store_scales_up_and_down_under_load(fixture: Arc<Fixture>) -> Result<()> {
    scale_under_load(&fixture, &[3, 5, 3, 1]).await
}

pub async fn store_scales_to_seven_voters_under_load(fixture: Arc<Fixture>) -> Result<()> {
    scale_under_load(&fixture, &[3, 5, 7, 5, 3, 1]).await
}

async fn scale_under_load(fixture: &Fixture, sizes: &[usize]) -> Result<()> {
    fixture.ready_store("orders", 1).await?;
    let (client, _endpoint) = fixture.client("orders").await?;
    let ledger = Arc::new(Ledger::default());
    let writers = start_writers(&client, &ledger, "writer", 2);
    wait_for_appends(&ledger, APPENDS).await?;
    for &replicas in sizes {
        let from = Instant::now();
        fixture.kubectl(&["scale", "evs/orders", &format!("--replicas={replicas}")]).await?;
        fixture.wait_ready("orders").await?;
        let members = client.members().await?.membership.unwrap_or_default();
        let voters = members.members.iter().filter(|member| member.voter).count();
        ensure!(
            voters == replicas && members.members.len() == replicas && !members.joint,
            "the store must have {replicas} voters: {members:?}"
        );
        wait_for_appends(&ledger, APPENDS).await?;
        let what = format!("{replicas} voters after {:.0} s", from.elapsed().as_secs_f64());
        report_append_gap(fixture, &what, &ledger, from);
    }
    writers.finish().await?;
    verify(&client, &ledger).await?;
    Ok(())
}
