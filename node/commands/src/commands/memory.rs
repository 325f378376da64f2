//! `reckon memory`: the memory usage and the memory level of each endpoint.

use std::collections::BTreeMap;

use reckon_api::client::Error;
use reckon_api::{Client, v1};
use serde::Serialize;

use crate::failure::Failure;
use crate::output::memory::{level, mebibytes, percent};
use crate::output::{self, Output};

/// An endpoint and its answer.
type Answer = (String, Result<v1::MemoryStats, Error>);

/// Show the memory usage and the memory level of each endpoint.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon memory
  reckon memory --check -e orders-0.orders-peers:7430
  reckon memory --output json | jq '.endpoints[] | select(.level != \"normal\").endpoint'")]
pub struct Memory {
    /// Read the memory usage now, instead of showing the last periodic check.
    #[arg(long)]
    check: bool,
}

impl Memory {
    /// Fails if no endpoint answers.
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let check = self.check;
        let ask = |endpoint| async move {
            if check {
                client.check_memory(endpoint).await
            } else {
                client.memory_stats(endpoint).await
            }
        };
        let answers = client.ask_when_up(&client.options().endpoints, ask).await;
        print(&answers, output)?;
        output.flush()?;
        Failure::unless_answered(&answers)
    }
}

#[derive(Debug, Serialize)]
struct Printed<'a> {
    endpoint: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    error: Option<String>,
    #[serde(flatten)]
    stats: Option<PrintedStats<'a>>,
}

#[derive(Debug, Serialize)]
struct PrintedStats<'a> {
    level: &'static str,
    since_us: u64,
    used_bytes: u64,
    total_bytes: u64,
    parts: &'a BTreeMap<String, u64>,
    elevated_percent: u32,
    critical_percent: u32,
    refuses_appends: bool,
    checked_at_us: u64,
    read_error: &'a str,
}

impl<'a> From<&'a v1::MemoryStats> for PrintedStats<'a> {
    fn from(stats: &'a v1::MemoryStats) -> Self {
        Self {
            level: level(stats.level()),
            since_us: stats.since_us,
            used_bytes: stats.used_bytes,
            total_bytes: stats.total_bytes,
            parts: &stats.parts,
            elevated_percent: stats.elevated_percent,
            critical_percent: stats.critical_percent,
            refuses_appends: stats.refuses_appends,
            checked_at_us: stats.checked_at_us,
            read_error: &stats.error,
        }
    }
}

fn print(answers: &[Answer], output: &mut Output) -> Result<(), Failure> {
    if output.is_json() {
        let endpoints: Vec<_> = answers
            .iter()
            .map(|(endpoint, answer)| Printed {
                endpoint,
                error: answer.as_ref().err().map(ToString::to_string),
                stats: answer.as_ref().ok().map(PrintedStats::from),
            })
            .collect();
        return output.json(&serde_json::json!({ "endpoints": endpoints }));
    }
    let rows: Vec<_> = answers
        .iter()
        .filter_map(|(endpoint, answer)| Some(row(endpoint, answer.as_ref().ok()?)))
        .collect();
    if !rows.is_empty() {
        let header = [
            "ENDPOINT",
            "LEVEL",
            "SINCE",
            "USED",
            "LIMIT",
            "PERCENT",
            "UNSEALED",
            "BLOCK CACHE",
            "LOG CACHE",
            "CLIENTS",
        ];
        output.table(&header, &header[3..], rows)?;
    }
    for (endpoint, answer) in answers {
        match answer {
            Err(error) => output.line(&error.to_string())?,
            Ok(stats) if !stats.error.is_empty() => {
                let why = output::escape_control(&stats.error);
                output.line(&format!("{endpoint} cannot read its memory usage: {why}"))?;
            }
            Ok(stats) if stats.refuses_appends => {
                output.line(&format!("{endpoint} refuses appends until memory is free"))?;
            }
            Ok(_) => {}
        }
    }
    Ok(())
}

fn row(endpoint: &str, stats: &v1::MemoryStats) -> Vec<String> {
    let part = |name: &str| mebibytes(stats.parts.get(name).copied().unwrap_or(0));
    vec![
        endpoint.to_owned(),
        level(stats.level()).to_owned(),
        output::time(stats.since_us),
        mebibytes(stats.used_bytes),
        mebibytes(stats.total_bytes),
        percent(stats.used_bytes, stats.total_bytes),
        part("overlay"),
        part("block_cache"),
        part("log_cache"),
        part("clients"),
    ]
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::format::Format;

    fn answers() -> Vec<Answer> {
        let stats = v1::MemoryStats {
            level: v1::MemoryLevel::Critical.into(),
            since_us: 1_700_000_000_123_456,
            used_bytes: 240 << 20,
            total_bytes: 256 << 20,
            parts: [("overlay".to_owned(), 32 << 20), ("block_cache".to_owned(), 8 << 20)].into(),
            refuses_appends: true,
            ..v1::MemoryStats::default()
        };
        let gone = Error::InvalidRequest { message: "b cannot be asked".to_owned() };
        vec![("a:7430".to_owned(), Ok(stats)), ("b:7430".to_owned(), Err(gone))]
    }

    #[test]
    fn text_shows_level_usage_and_parts() {
        let (mut output, written) = Output::to_memory(Format::Text);
        print(&answers(), &mut output).unwrap();
        let text = written.text();
        let lines: Vec<String> = text
            .lines()
            .map(|line| line.split_whitespace().collect::<Vec<_>>().join(" "))
            .collect();
        assert_eq!(
            lines[1],
            "a:7430 critical 2023-11-14T22:13:20.123Z 240 MiB 256 MiB 93 % 32 MiB 8 MiB 0 MiB 0 MiB"
        );
        assert_eq!(lines[2], "a:7430 refuses appends until memory is free");
        assert!(lines[3].contains("b cannot be asked"), "{text}");
    }

    #[test]
    fn json_includes_unreachable_endpoints() {
        let (mut output, written) = Output::to_memory(Format::Json);
        print(&answers(), &mut output).unwrap();
        let object: serde_json::Value = serde_json::from_str(&written.text()).unwrap();
        assert_eq!(object["endpoints"][0]["level"], "critical");
        assert_eq!(object["endpoints"][0]["parts"]["overlay"], 32 << 20);
        assert!(object["endpoints"][1]["error"].is_string());
    }
}
