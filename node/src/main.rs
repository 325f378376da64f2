//! The binary of the store node: reads the arguments and the configuration, and runs the node.

#[cfg_attr(not(all(feature = "jemalloc", target_os = "linux")), path = "system_allocator.rs")]
mod allocator;

use std::io::Write as _;
use std::process::ExitCode;

use anyhow::Context as _;
use clap::Parser as _;
use reckon_node::command::{Cli, Command};
use reckon_node::config::Config;
use reckon_node::{exposure, keys, logging, monitoring, repair, serve};
use reckon_security::secrets;

fn main() -> ExitCode {
    reckon_nss::use_built_in_services();
    let code = match run() {
        Ok(()) => ExitCode::SUCCESS,
        Err(error) => {
            let error = hide_secrets(&format!("{error:#}"));
            tracing::error!(error, "the node ends with an error");
            // The error of a command in a running container does not end its pod.
            if std::process::id() == 1 {
                serve::write_termination_message(&error);
            }
            #[allow(clippy::print_stderr, reason = "errors may occur before logging is set up")]
            {
                eprintln!("reckon-node: {error}");
            }
            ExitCode::FAILURE
        }
    };
    reckon_telemetry::finish();
    code
}

/// Hides the secrets in a text that may quote the arguments and variables of the process.
fn hide_secrets(text: &str) -> String {
    let given = std::env::args_os().chain(std::env::vars_os().map(|(_, value)| value));
    secrets::hide_given(text, given.map(|it| it.to_string_lossy().into_owned()))
}

#[allow(clippy::print_stdout, reason = "two flags request output")]
fn run() -> anyhow::Result<()> {
    let command = match Cli::try_parse() {
        Ok(cli) => cli.command,
        Err(error) if hide_secrets(&error.to_string()) == error.to_string() => error.exit(),
        Err(error) => {
            anyhow::bail!("{}", error.to_string().trim_start_matches("error: ").trim_end())
        }
    };
    exposure::close_new_files();
    let is_dev = matches!(command, Command::Dev(_));
    let console = command.console();
    let args = match command {
        Command::Run(args) => args.into_config_args(),
        Command::Dev(args) => args.into_config_args(),
        Command::Repair { data_dir } => {
            writeln!(std::io::stdout(), "{}", repair::repair_log(&data_dir)?)?;
            return Ok(());
        }
    };
    if args.print_config_schema {
        println!("{}", Config::json_schema());
        return Ok(());
    }
    let mut config = Config::load(&args)?;
    if args.dump_config {
        print!("{}", secrets::hide(&config.dump()?));
        return Ok(());
    }
    exposure::check(&config)?;
    logging::init(&config.logging)?;
    monitoring::start(&config).context("the thread for monitoring cannot start")?;
    if is_dev {
        keys::folder::provide_for_development(
            &mut config.encryption.master_keys_dir,
            &config.node.data_dir,
        )
        .with_context(|| format!("{} cannot be written", config.node.data_dir.display()))?;
    }
    if cfg!(not(feature = "jemalloc")) && !is_dev {
        tracing::warn!(
            "this build lacks the feature jemalloc: it is slower, and keeps freed memory"
        );
    }
    if cfg!(panic = "abort") && !is_dev {
        tracing::warn!(
            "this build cannot unwind: a panic ends the node, and no limit interrupts a validation"
        );
    }
    allocator::start_background_threads();
    let (folder, name) = (config.node.data_dir.clone(), config.node.name.clone());
    serve::with_console(config, console, allocator::release)
        .map_err(|error| repair::with_remedy(error, &folder, &name))
}
