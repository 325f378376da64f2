//! Runs commands of the store on the events of a writer, and checks their output: an aggregate, a chain of causes and a
//! snapshot.

use std::{env, path::PathBuf};

use anyhow::{Context, Result, ensure};
use reckon_api::{Client, v1::Event};
use serde_json::{Value, json};
use tokio::process::Command;

use super::READY_LIMIT;
use crate::{
    command::run_async, images::Programs, report::Executed, wait::wait_until,
    workload::CHAIN_EVENTS,
};

/// The stream of the first writer.
const STREAM: &str = "writer-0";

/// Runs all commands. `events` are all events of the store, in its order. `credentials` are environment variables.
pub async fn run_all(
    client: &Client,
    credentials: &[(&str, String)],
    events: &[Event],
) -> Result<Vec<Executed>> {
    let reckon = Reckon {
        program: Programs::beside_this_program()?.path("reckon")?.to_owned(),
        endpoints: client.options().endpoints.join(","),
        credentials,
    };
    let written = || events.iter().filter(|event| event.stream_id == STREAM);
    let newest = written().next_back().context("the first writer has written no event")?;
    let is_last_effect = |event: &&Event| (event.version + 1).is_multiple_of(CHAIN_EVENTS);
    let effect = written().rfind(is_last_effect).context("no chain of causes is complete")?;

    let aggregated = reckon.run(&["aggregate", STREAM]).await?;
    check_state(&aggregated, newest.version)?;
    let chain = reckon.run(&["cause", "chain", &effect.event_id]).await?;
    check_chain(&chain, effect.version)?;
    let (version, state) = (newest.version.to_string(), aggregated.output.trim_end());
    let save = ["snapshot", "save", STREAM, "--version", &version, "--data", state];
    // The store accepts snapshots after all members, also the killed one, have reported that they support them.
    let saved = reckon.run_until_accepted(&save).await?;
    let loaded = reckon.run(&["snapshot", "load", STREAM]).await?;
    check_state(&loaded, newest.version)?;
    let mut executed = vec![aggregated, chain, saved, loaded];
    executed.extend(Box::pin(super::data::run_all(&reckon)).await?);
    Ok(executed)
}

/// The command line, with the addresses of a store and the credentials for it.
pub(super) struct Reckon<'a> {
    program: PathBuf,
    endpoints: String,
    credentials: &'a [(&'a str, String)],
}

impl Reckon<'_> {
    /// Repeats a command until it succeeds, for example because the feature level was raised.
    pub(super) async fn run_until_accepted(&self, arguments: &[&str]) -> Result<Executed> {
        let goal = format!("`{}` succeeds", command_line(arguments));
        wait_until(&goal, READY_LIMIT, || async { self.run(arguments).await.map(Some) }).await
    }

    pub(super) async fn run(&self, arguments: &[&str]) -> Result<Executed> {
        let mut command = Command::new(&self.program);
        // The user's variables are meant for another store.
        for (name, _) in env::vars_os() {
            if name.to_string_lossy().starts_with("RECKON_") {
                command.env_remove(name);
            }
        }
        command
            .args(arguments)
            .env("RECKON_ENDPOINTS", &self.endpoints)
            .env("RECKON_OUTPUT", "text")
            .envs(self.credentials.iter().cloned());
        let output = run_async(&mut command).await?;
        Ok(Executed { command: command_line(arguments), output })
    }
}

/// The command as a user would type it in a shell.
pub(super) fn command_line(arguments: &[&str]) -> String {
    let is_plain = |argument: &str| argument.chars().all(|c| c.is_alphanumeric() || c == '-');
    let mut line = "reckon".to_owned();
    for &argument in arguments {
        let quote = if is_plain(argument) { "" } else { "'" };
        line.extend([" ", quote, argument, quote]);
    }
    line
}

/// Checks the state of a stream up to this version.
fn check_state(executed: &Executed, version: u64) -> Result<()> {
    let Executed { command, output } = executed;
    let expected = json!({ "events": version + 1, "sequence": version });
    let state: Value = serde_json::from_str(output).with_context(|| command.clone())?;
    ensure!(state == expected, "`{command}` printed {state}, expected {expected}");
    Ok(())
}

/// Checks a chain of causes that ends with this version. Each line has one event.
fn check_chain(executed: &Executed, version: u64) -> Result<()> {
    let Executed { command, output } = executed;
    let expected = (version + 1 - CHAIN_EVENTS..=version).map(|it| format!(" {STREAM}@{it} "));
    let expected: Vec<String> = expected.collect();
    let lines: Vec<&str> = output.lines().collect();
    let is_expected = lines.len() == expected.len()
        && lines.iter().zip(&expected).all(|(line, event)| line.contains(event));
    ensure!(
        is_expected,
        "`{command}` printed {output:?}, expected the events{}",
        expected.concat()
    );
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn printed(output: &str) -> Executed {
        Executed { command: "reckon".to_owned(), output: output.to_owned() }
    }

    #[test]
    fn json_argument_is_quoted_for_the_shell() {
        assert_eq!(
            command_line(&["snapshot", "save", STREAM, "--data", r#"{"events":3}"#]),
            r#"reckon snapshot save writer-0 --data '{"events":3}'"#
        );
    }

    #[test]
    fn wrong_state_is_refused() {
        assert!(check_state(&printed("{\"events\":8,\"sequence\":7}\n"), 7).is_ok());
        assert!(check_state(&printed("{\"events\":7,\"sequence\":7}\n"), 7).is_err());
        assert!(check_state(&printed(""), 7).is_err());
    }

    #[test]
    fn incomplete_or_unordered_chain_is_refused() {
        let chain = |versions: &[u64]| {
            let lines =
                versions.iter().map(|it| format!("  41  2023-11-14  writer-0@{it}  Written\n"));
            printed(&lines.collect::<Vec<_>>().concat())
        };
        assert!(check_chain(&chain(&[3, 4, 5]), 5).is_ok());
        for wrong in [&[4, 5][..], &[3, 5, 4], &[2, 3, 4, 5]] {
            assert!(check_chain(&chain(wrong), 5).is_err(), "{wrong:?}");
        }
    }
}
