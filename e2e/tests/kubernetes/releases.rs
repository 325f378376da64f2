//! Tests the upgrade from the real programs of an earlier release. `.ci/release` builds them and runs this test.

use std::sync::Arc;

use anyhow::Result;
use reckon_e2e::images::{Programs, VERSION_WITHOUT_TLS};

use crate::{security::secure_plain_store, subscriptions::upgrade_under_load, suite::Fixture};

/// Fails without `EARLIER_RECKON_NODE`.
pub async fn upgrade_from_earlier_release_loses_nothing(fixture: Arc<Fixture>) -> Result<()> {
    let release = Programs::of_earlier_release()?;
    fixture.progress.print(format_args!("the store begins with release {}", release.version));
    if release.version == VERSION_WITHOUT_TLS {
        return secure_plain_store(fixture, Some(&release)).await;
    }
    let image = fixture.load_image(|folder| release.node_image(folder)).await?;
    upgrade_under_load(fixture, &format!("  image: {image}\n")).await
}
