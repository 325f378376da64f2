//! Shows a rejected event, an upcast, a link and an erasure, and checks the output of their commands.

use anyhow::{Context, Result, ensure};

use super::commands::{Reckon, command_line};
use crate::report::Executed;

const RULE: &str = "event.data.total > 0";
const UPCAST: &str = r#"1={"data": merge(event.data, {"currency": "EUR"})}"#;

pub(super) async fn run_all(reckon: &Reckon<'_>) -> Result<Vec<Executed>> {
    let mut executed = show_schemas(reckon).await?;
    executed.extend(show_link(reckon).await?);
    executed.extend(show_erasure(reckon).await?);
    Ok(executed)
}

async fn show_schemas(reckon: &Reckon<'_>) -> Result<Vec<Executed>> {
    let register = ["schema", "register", "Paid", "--version"];
    let first = [register.as_slice(), &["1", "--rule", RULE, "--enforcement", "reject"]].concat();
    let second = [register.as_slice(), &["2", "--rule", RULE, "--upcast", UPCAST]].concat();
    Ok(vec![
        reckon.run_until_accepted(&first).await?,
        run_violation(reckon, &payment(r#"{"total":-1}"#)).await?,
        reckon.run(&payment(r#"{"total":12}"#)).await?,
        reckon.run(&payment(r#"{"total":250}"#)).await?,
        reckon.run(&second).await?,
        check_events(reckon.run(&["read", "payments-1", "--upcast"]).await?, 2, "EUR")?,
    ])
}

async fn show_link(reckon: &Reckon<'_>) -> Result<Vec<Executed>> {
    let source = ["link", "create", "large", "--stream", "payments-1"];
    let options = ["--filter", "event.data.total >= 100", "--backfill", "--start"];
    let created = reckon.run(&[source.as_slice(), &options].concat()).await?;
    reckon.run_until_accepted(&["link", "wait", "large"]).await?;
    let derived = reckon.run(&["read", "$link:large"]).await?;
    Ok(vec![created, check_events(derived, 1, r#""total":250"#)?])
}

async fn show_erasure(reckon: &Reckon<'_>) -> Result<Vec<Executed>> {
    let append = ["append", "user-1", "--type", "Registered", "--data", r#"{"name":"Ada"}"#];
    Ok(vec![
        reckon.run_until_accepted(&["key", "encrypt", "--prefix", "user-"]).await?,
        reckon.run(&append).await?,
        check_events(reckon.run(&["read", "user-1"]).await?, 1, "Ada")?,
        reckon.run(&["erase", "--stream", "user-1", "--yes"]).await?,
        check_events(reckon.run(&["read", "user-1"]).await?, 1, "(erased)")?,
    ])
}

fn payment(data: &str) -> [&str; 6] {
    ["append", "payments-1", "--type", "Paid", "--data", data]
}

/// Runs an append that its schema must refuse. The output is the refusal.
async fn run_violation(reckon: &Reckon<'_>, arguments: &[&str]) -> Result<Executed> {
    let refusal = reckon.run(arguments).await.err().context("an invalid event was appended")?;
    let text = refusal.to_string();
    ensure!(text.contains("SCHEMA_VIOLATION"), "{text}");
    // The error begins with the command and its exit status.
    let output = text.split_once("): ").map_or(text.as_str(), |(_, printed)| printed).to_owned();
    Ok(Executed { command: command_line(arguments), output })
}

/// Checks that a read printed `count` events, each with `part`.
fn check_events(executed: Executed, count: usize, part: &str) -> Result<Executed> {
    let Executed { command, output } = &executed;
    let is_expected = output.lines().count() == count && output.lines().all(|it| it.contains(part));
    ensure!(is_expected, "`{command}` printed {output:?}, expected {count} events with {part}");
    Ok(executed)
}
