//! `reckon raise-feature-level`.
//!
//! The *feature level* is a replicated number: members use a new command only when the store has reached the level of
//! this command.

use reckon_api::{Client, v1};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::Output;

/// Raise the feature level to the newest one that all members support, at the end of an upgrade.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon raise-feature-level
  reckon raise-feature-level --output json | jq .feature_level")]
pub struct RaiseFeatureLevel {}

#[derive(Debug, Serialize)]
struct PrintedLevel {
    feature_level: u32,
}

impl RaiseFeatureLevel {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        output.confirmation.ask("raise the feature level, which excludes older versions")?;
        let v1::RaiseFeatureLevelResponse { feature_level } = client.raise_feature_level().await?;
        if output.is_json() {
            return output.json(&PrintedLevel { feature_level });
        }
        output.line(&format!("the store has feature level {feature_level}"))
    }
}
