//! The result of a demonstration, as text or JSON.

use std::io::Write;

use anyhow::Result;
use serde::Serialize;

use crate::workload::{Delivered, Selection};

/// A command of the store, as a user would type it, and its output.
#[derive(Clone, Debug, Serialize)]
pub struct Executed {
    /// The command with its arguments.
    pub command: String,
    /// What it printed to standard output, or its expected refusal.
    pub output: String,
}

/// The result of a demonstration. Programs read the field names in the JSON output.
#[derive(Clone, Debug, Serialize)]
pub struct Report {
    /// The time since the start of the program, in seconds.
    pub seconds_total: f64,
    /// Events sent.
    pub written: u64,
    /// Events the store acknowledged.
    pub acknowledged: u64,
    /// Events of the demonstration that were read back, each exactly once.
    pub read_back: u64,
    /// The results of reads by type and tag, and by time.
    pub selection: Selection,
    /// Deliveries to the consumer of a subscription while leaders were killed.
    #[serde(flatten)]
    pub consumed: Delivered,
    /// The longest time without an acknowledged append around a kill, in seconds.
    pub leaderless_seconds_worst: f64,
    /// Leaders killed.
    pub kills: u32,
    /// Commands that were run on the events.
    pub executed: Vec<Executed>,
    /// Commands that the user can run next.
    #[serde(skip)]
    pub next_commands: Vec<String>,
}

impl Report {
    /// Prints the result as text.
    pub fn print_text(&self) -> Result<()> {
        let mut out = std::io::stdout().lock();
        writeln!(out)?;
        writeln!(out, "  events written            {:>10}", self.written)?;
        writeln!(out, "  acknowledged              {:>10}", self.acknowledged)?;
        writeln!(out, "  read back, exactly once   {:>10}", self.read_back)?;
        for (label, found) in [
            ("found by type and tag", &self.selection.filtered),
            ("found by time", &self.selection.by_time),
        ] {
            let (asked, milliseconds) = (&found.asked, found.seconds * 1000.0);
            writeln!(out, "  {label:<25} {:>10}   {asked}: {milliseconds:.0} ms", found.events)?;
        }
        let consumed = &self.consumed;
        writeln!(out, "  delivered to a consumer   {:>10}", consumed.delivered)?;
        writeln!(out, "  delivered again           {:>10}", consumed.redelivered)?;
        writeln!(out, "  missing                   {:>10}", consumed.missing)?;
        writeln!(out, "  leaders killed            {:>10}", self.kills)?;
        let leaderless = self.leaderless_seconds_worst;
        writeln!(out, "  longest time without an acknowledged append   {leaderless:.2} s")?;
        writeln!(
            out,
            "  total time                                    {:.0} s",
            self.seconds_total
        )?;
        writeln!(out)?;
        for Executed { command, output } in &self.executed {
            writeln!(out, "  {command}")?;
            for line in output.lines() {
                writeln!(out, "    {}", line.trim_start())?;
            }
        }
        writeln!(out, "\nThe store is still running. You can try these commands:\n")?;
        for line in &self.next_commands {
            writeln!(out, "  {line}")?;
        }
        Ok(())
    }

    /// Prints the result as one line of JSON.
    pub fn print_json(&self) -> Result<()> {
        writeln!(std::io::stdout().lock(), "{}", serde_json::to_string(self)?)?;
        Ok(())
    }
}
