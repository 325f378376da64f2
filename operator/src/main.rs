//! The operator's process: reads the configuration, starts, and stops on a signal.

use anyhow::Context as _;
use clap::Parser as _;
use reckon_operator::config::{Command, Config};
use reckon_operator::run;
use tokio::signal::unix::{SignalKind, signal};

fn main() -> anyhow::Result<()> {
    let config = Config::parse();
    config.start_logging().map_err(|error| anyhow::anyhow!("starting the log: {error}"))?;
    let runtime = tokio::runtime::Builder::new_multi_thread()
        .worker_threads(2)
        .enable_all()
        .build()
        .context("starting the runtime")?;
    runtime.block_on(async {
        let mut terminate = signal(SignalKind::terminate()).context("listening for SIGTERM")?;
        let mut interrupt = signal(SignalKind::interrupt()).context("listening for SIGINT")?;
        let stop = async move {
            tokio::select! {
                _ = terminate.recv() => {}
                _ = interrupt.recv() => {}
            }
        };
        if config.remove_finalizers {
            return Ok(run::uninstall(&config).await?);
        }
        if let Some(Command::Gateway(options)) = config.command.clone() {
            return Ok(run::gateway(&config, options, stop).await?);
        }
        run::run(config, stop).await?;
        anyhow::Ok(())
    })
}
