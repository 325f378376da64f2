//! `reckon log-level`.

use std::time::Duration;

use reckon_api::{Client, v1};
use serde_json::json;

use crate::arguments::time::duration;
use crate::failure::Failure;
use crate::output::Output;

/// Change the log level of each endpoint, without a restart.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon log-level debug --for 10m
  reckon log-level info,reckon_node::raft=debug -e orders-0.orders-peers:7430
  reckon log-level --reset")]
pub struct LogLevel {
    /// error, warn, info or debug, and levels of modules, as in the setting `logging.level`. In a release, trace shows
    /// the same as debug.
    #[arg(required_unless_present = "reset", value_parser = clap::builder::NonEmptyStringValueParser::new())]
    level: Option<String>,
    /// Return to the configured level after this time. Default: at the next start of the node.
    #[arg(long = "for", value_name = "TIME", value_parser = duration)]
    duration: Option<Duration>,
    /// Return to the configured level now.
    #[arg(long, conflicts_with_all = ["level", "duration"])]
    reset: bool,
}

impl LogLevel {
    /// Fails unless all endpoints have changed their level.
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let milliseconds = |time: Duration| u64::try_from(time.as_millis()).unwrap_or(u64::MAX);
        let request = &v1::SetLogLevelRequest {
            level: self.level.filter(|_| !self.reset).unwrap_or_default(),
            duration_ms: self.duration.map_or(0, |time| milliseconds(time).max(1)),
        };
        let ask = |endpoint| client.set_log_level(endpoint, request.clone());
        let answers = client.ask_when_up(&client.options().endpoints, ask).await;
        let changed =
            answers.iter().filter_map(|(endpoint, it)| Some((endpoint, it.as_ref().ok()?)));
        if output.is_json() {
            let changed =
                changed.map(|(endpoint, level)| json!({ "endpoint": endpoint, "level": level }));
            output.json(&json!({ "endpoints": changed.collect::<Vec<_>>() }))?;
        } else {
            for (endpoint, level) in changed {
                output.line(&format!("{endpoint} logs at the level {level}"))?;
            }
        }
        output.flush()?;
        answers.into_iter().try_for_each(|(_, answer)| answer.map(drop)).map_err(Failure::from)
    }
}
