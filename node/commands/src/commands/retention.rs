//! `reckon retention`: shows and changes the retention rules of the store.

use clap::Subcommand;
use reckon_api::{Client, text, v1};
use serde::{Deserialize, Serialize};

use crate::arguments::time::milliseconds;
use crate::failure::Failure;
use crate::input::{STDIN, content};
use crate::output::words::{count, describe_holder, duration};
use crate::output::{self, Output};

/// Show or change the retention rules, by which the leader removes old events in the background.
#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon retention get
  reckon retention set --file rules.yaml
  reckon retention delete")]
pub struct Retention {
    #[command(subcommand)]
    command: RetentionCommand,
}

#[derive(Debug, Subcommand)]
enum RetentionCommand {
    /// Show the rules, and what the last pass has removed.
    #[command(after_help = "\
Examples:
  reckon retention get
  reckon retention get --output json | jq .rules > rules.json")]
    #[command(name = "get", visible_alias = "show")]
    Show,
    /// Replace all rules by those in a file.
    ///
    /// Use `reckon scavenge --dry-run` first to see which events a rule would remove.
    Set(Set),
    /// Remove all rules: no event is removed in the background any more.
    #[command(after_help = "\
Examples:
  reckon retention delete")]
    #[command(name = "delete", visible_alias = "clear")]
    Clear,
}

#[derive(Debug, clap::Args)]
#[command(after_help = "\
Examples:
  reckon retention set --file rules.yaml
  echo '{rules: [{pattern: \"orders-*\", max_age: 30d}]}' | reckon retention set --file -")]
struct Set {
    /// A file in YAML or JSON; - for standard input.
    #[arg(long, value_name = "FILE|-")]
    file: String,
}

/// The rules as YAML or JSON.
#[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct RetentionFile {
    rules: Vec<Rule>,
    #[serde(
        default,
        deserialize_with = "null_as_default",
        skip_serializing_if = "String::is_empty"
    )]
    schedule: String,
    /// The length of the time window, such as `4h`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    window: Option<String>,
    /// How long subscriptions hold events back, such as `30d`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_hold: Option<String>,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Rule {
    pattern: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_age: Option<String>,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    max_events: Option<u64>,
    #[serde(default = "yes", deserialize_with = "null_as_yes")]
    require_snapshot: bool,
    #[serde(
        default,
        deserialize_with = "read_archive",
        skip_serializing_if = "std::ops::Not::not"
    )]
    archive: bool,
}

const fn yes() -> bool {
    true
}

fn null_as_yes<'de, D: serde::Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Option::deserialize(from).map(|given| given.unwrap_or(true))
}

/// Refuses an empty value, as of an unset variable in a template. The default would remove events for good.
fn read_archive<'de, D: serde::Deserializer<'de>>(from: D) -> Result<bool, D::Error> {
    Option::deserialize(from)?
        .ok_or_else(|| serde::de::Error::custom("archive has no value, must be true or false"))
}

fn null_as_default<'de, T: Deserialize<'de> + Default, D: serde::Deserializer<'de>>(
    from: D,
) -> Result<T, D::Error> {
    Option::deserialize(from).map(Option::unwrap_or_default)
}

impl Retention {
    pub async fn run(self, client: &Client, output: &mut Output) -> Result<(), Failure> {
        let retention = match self.command {
            RetentionCommand::Show => return show(client, output).await,
            RetentionCommand::Set(Set { file }) => {
                let argument = if file == STDIN { STDIN.to_owned() } else { format!("@{file}") };
                let rules = decode(&file, &content(&argument, true)?)?;
                output.confirmation.ask(&format!("remove old events by the rules in `{file}`"))?;
                Some(rules)
            }
            RetentionCommand::Clear => None,
        };
        let request = v1::SetRetentionRequest { retention: retention.clone() };
        let v1::SetRetentionResponse { changed, unmatched_rules, unmatched_rules_from_64 } =
            client.set_retention(request).await?;
        let bits = u128::from(unmatched_rules_from_64) << 64 | u128::from(unmatched_rules);
        let rules = (0..u128::BITS).zip(retention.unwrap_or_default().rules);
        let unmatched_patterns: Vec<_> = rules
            .filter(|(index, _)| bits >> index & 1 == 1)
            .map(|(_, rule)| rule.pattern)
            .collect();
        for pattern in &unmatched_patterns {
            output.notice(&format!("the pattern `{pattern}` matches no stream at the moment"))?;
        }
        if output.is_json() {
            return output.json(&serde_json::json!({ "changed": changed, "unmatched_patterns": unmatched_patterns }));
        }
        let done = if changed { "changed" } else { "unchanged" };
        output.line(&format!("the retention rules are {done}"))
    }
}

async fn show(client: &Client, output: &mut Output) -> Result<(), Failure> {
    let answer = client.retention(v1::GetRetentionRequest {}).await?;
    output.notices(Some(answer.defect).filter(|defect| !defect.is_empty()))?;
    let rules = RetentionFile::from(answer.retention.unwrap_or_default());
    let status = answer.status.unwrap_or_default();
    if output.is_json() {
        return output.json(&serde_json::json!({
            "rules": rules,
            "finished_at_us": status.finished_at_us,
            "events": status.events,
            "streams": status.streams,
            "streams_without_snapshot": status.streams_without_snapshot,
            "streams_held": status.streams_held,
            "holding_subscription": status.holding_subscription,
            "held_since_us": status.held_since_us,
            "progress_at_us": status.progress_at_us,
            "streams_with_recent_events": status.streams_with_recent_events,
            "suspended_links": status.suspended_links,
            "clock_problem": status.clock_problem,
            "error": status.error,
        }));
    }
    let rows = rules.rules.iter().map(|rule| {
        vec![
            rule.pattern.clone(),
            rule.max_age.clone().unwrap_or_default(),
            rule.max_events.map_or_default(|events| events.to_string()),
            if rule.require_snapshot { "yes" } else { "no" }.to_owned(),
        ]
    });
    output.table(&["PATTERN", "MAX AGE", "MAX EVENTS", "SNAPSHOT"], &["MAX EVENTS"], rows)?;
    for rule in rules.rules.iter().filter(|rule| rule.archive) {
        output.line(&format!(
            "`{}` is archived before removal",
            output::escape_control(&rule.pattern)
        ))?;
    }
    if let (false, Some(window)) = (rules.schedule.is_empty(), &rules.window) {
        output.line(&format!("applied for {window} from each `{}` (UTC)", rules.schedule))?;
    }
    if let Some(max_hold) = &rules.max_hold {
        output.line(&format!(
            "max_hold: subscriptions and links hold events back for at most {max_hold}"
        ))?;
    }
    describe(&status).iter().try_for_each(|line| output.line(&output::escape_control(line)))
}

/// What the last pass has removed, and why it has not removed more.
fn describe(status: &v1::RetentionStatus) -> Vec<String> {
    let mut lines = vec![if status.finished_at_us > 0 {
        let finished = output::time(status.finished_at_us);
        let (events, streams) = (count(status.events, "event"), count(status.streams, "stream"));
        format!("last pass at {finished}: {events} of {streams} removed")
    } else {
        "no pass has ended since the last change of the leader".to_owned()
    }];
    for (streams, why) in [
        (status.streams_without_snapshot, "no usable snapshot includes them; see require_snapshot"),
        (status.streams_held, "subscriptions or links have still to deliver them; see max_hold"),
        (status.streams_with_recent_events, "they are so new that clients may retry their appends"),
    ] {
        if streams > 0 {
            lines.push(format!("events of {} remain: {why}", count(streams, "stream")));
        }
    }
    if !status.holding_subscription.is_empty() {
        let holder = describe_holder(&status.holding_subscription);
        let since = output::time(status.held_since_us);
        lines.push(format!("{holder} holds back events since {since}"));
    }
    lines.extend(status.suspended_links.iter().map(|link| {
        format!("link {link} comes from a backup: its limits apply only while the store has rules")
    }));
    if !status.clock_problem.is_empty() {
        lines.push(status.clock_problem.clone());
    }
    if !status.error.is_empty() {
        lines.push(format!("the last pass failed: {}", status.error));
    }
    lines
}

/// Reads the rules from the bytes of a file in UTF-8 or UTF-16.
fn decode(file: &str, bytes: &[u8]) -> Result<v1::Retention, Failure> {
    let text =
        text::read(bytes).map_err(|source| Failure::Input { name: file.to_owned(), source })?;
    parse(&text).map_err(Failure::usage)
}

/// Parses YAML or JSON. The error is a message for the user.
fn parse(text: &str) -> Result<v1::Retention, String> {
    let rules: RetentionFile = serde_saphyr::from_str(text).map_err(|error| error.to_string())?;
    let mut message = v1::Retention {
        schedule: rules.schedule,
        window_ms: milliseconds("window", rules.window.as_deref())?,
        hold_ms_max: milliseconds("max_hold", rules.max_hold.as_deref())?,
        rules: Vec::with_capacity(rules.rules.len()),
    };
    for (index, rule) in rules.rules.into_iter().enumerate() {
        if rule.max_events == Some(0) {
            return Err(format!(
                "rules[{index}].max_events is 0, must be at least 1; omit it to keep any number of events"
            ));
        }
        message.rules.push(v1::RetentionRule {
            age_ms_max: milliseconds("max_age", rule.max_age.as_deref())?,
            events_max: rule.max_events.unwrap_or_default(),
            require_snapshot: Some(rule.require_snapshot),
            archive: rule.archive,
            pattern: rule.pattern,
        });
    }
    Ok(message)
}

impl From<v1::Retention> for RetentionFile {
    fn from(message: v1::Retention) -> Self {
        let rules = message.rules.into_iter().map(|rule| Rule {
            max_age: duration(rule.age_ms_max),
            max_events: Some(rule.events_max).filter(|events| *events > 0),
            require_snapshot: rule.require_snapshot.unwrap_or(true),
            archive: rule.archive,
            pattern: rule.pattern,
        });
        Self {
            rules: rules.collect(),
            window: duration(message.window_ms),
            max_hold: duration(message.hold_ms_max),
            schedule: message.schedule,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn numbers_and_switches_may_have_quotes() {
        let quoted = parse("rules: [{pattern: a, max_events: '5', archive: 'true'}]").unwrap();
        assert_eq!(parse("rules: [{pattern: a, max_events: 5, archive: true}]"), Ok(quoted));
    }

    #[test]
    fn shown_rules_can_be_set_again() {
        let yaml = "
rules:
  - {pattern: 'orders-*', max_age: 30d, max_events: 1000, require_snapshot: false}
  - {pattern: '*', max_age: 90m, archive: true}
schedule: 0 2 * * *
window: 4h
max_hold: 1500ms
";
        let message = parse(yaml).unwrap();
        assert_eq!(message.rules[0].age_ms_max, 30 * 86_400_000);
        assert_eq!(
            (message.rules[1].require_snapshot, message.window_ms),
            (Some(true), 14_400_000)
        );
        let shown = RetentionFile::from(message.clone());
        assert_eq!(shown.rules[1].max_age.as_deref(), Some("90m"));
        assert_eq!(parse(&serde_json::to_string(&shown).unwrap()), Ok(message));
    }

    #[test]
    fn status_says_why_events_remain() {
        assert!(describe(&v1::RetentionStatus::default())[0].starts_with("no pass"));
        let lines = describe(&v1::RetentionStatus {
            finished_at_us: 1,
            streams_without_snapshot: 2,
            streams_with_recent_events: 1,
            suspended_links: vec!["copy".to_owned()],
            clock_problem: "the clock is ahead".to_owned(),
            ..v1::RetentionStatus::default()
        });
        let parts =
            ["0 events", "2 streams remain: no usable snapshot", "retry", "link copy", "clock"];
        assert_eq!(lines.len(), parts.len(), "{lines:?}");
        for (line, part) in lines.iter().zip(parts) {
            assert!(line.contains(part), "{line}");
        }
    }

    #[test]
    fn rules_are_read_with_any_byte_order_mark() {
        let marked = "\u{feff}rules:\r\n  - pattern: café-*\r\n";
        let utf16: Vec<u8> = marked.encode_utf16().flat_map(u16::to_le_bytes).collect();
        for saved in [marked.as_bytes(), utf16.as_slice()] {
            assert_eq!(decode("rules.yaml", saved).unwrap().rules[0].pattern, "café-*");
        }
    }

    #[test]
    fn rules_in_another_code_page_are_refused() {
        let failure = decode("rules.yaml", b"rules:\n  - pattern: caf\xe9-*\n").unwrap_err();
        assert!(failure.to_string().contains("Windows-1252"), "{failure}");
    }

    #[test]
    fn invalid_rules_name_the_field() {
        for (text, expected) in [
            ("{}", "rules"),
            ("{rules: [{max_age: 1d}]}", "pattern"),
            ("{rules: [{pattern: a, max_age: soon}]}", "max_age"),
            ("{rules: [{pattern: a, max_events: 0}]}", "rules[0].max_events is 0"),
            ("rules:\n  - pattern: a\n    max_events: 1\n    archive:\n", "archive has no value"),
            ("{rules: [{pattern: a, max_events: 1, archive: null}]}", "archive has no value"),
            ("{rules: [{pattern: a, max_events: 1, archive: ''}]}", "archive"),
            ("{rules: [], window: soon}", "window"),
            ("{rules: [{pattern: a, age: 1d}]}", "age"),
        ] {
            let error = parse(text).unwrap_err();
            assert!(error.contains(expected), "{text}: {error}");
        }
    }

    #[test]
    fn null_fields_with_safe_defaults_count_as_absent() {
        let long =
            "{schedule: null, rules: [{pattern: NO, max_events: 1, require_snapshot: null}]}";
        assert_eq!(parse(long).unwrap(), parse("rules: [{pattern: 'NO', max_events: 1}]").unwrap());
    }
}
