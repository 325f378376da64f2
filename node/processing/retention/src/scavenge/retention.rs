//! The retention rules of a store: which events the leader removes in the background, and when.

use std::time::Duration;

use bytes::Bytes;
use cronexpr::{Crontab, FallbackTimezoneOption, MakeTimestamp, ParseOptions, parse_crontab_with};
use prost::Message as _;
use reckon_api::v1;
use reckon_base::limits;
use reckon_engine::engine::links::LinkState;
use reckon_engine::engine::{Listing, NOTICES_STREAM, ReadError, StateReader, StreamSummary};
use reckon_engine::event::is_system_stream;
use reckon_engine::filter::{FilterError, StreamNameFilter};

use super::cut::Removal;
use super::job::{Holding, Job, Recent, Rule, Streams};

/// The retention rules of a store, ready to be applied.
#[derive(Debug, Default)]
pub struct Retention {
    rules: Vec<CompiledRule>,
    /// `None`: the rules may always be applied.
    window: Option<Window>,
    /// How long subscriptions hold events back, in microseconds; `None`: without a limit.
    hold_us_max: Option<u64>,
    /// The rules as the replicated state contains them; `None`: they were not read from it.
    definition: Option<Bytes>,
}

#[derive(Debug)]
struct CompiledRule {
    names: StreamNameFilter,
    /// In microseconds.
    age_us_max: Option<u64>,
    events_max: Option<u64>,
    needs_snapshot: bool,
    archive: bool,
}

/// A repeated time in which the rules are applied.
#[derive(Debug)]
struct Window {
    begins: Crontab,
    length_us: u64,
}

/// Why retention rules cannot be applied.
#[derive(Debug, thiserror::Error)]
pub enum RetentionError {
    #[error("the retention rules cannot be decoded: {0}")]
    Decode(#[from] prost::DecodeError),
    /// The pattern of the rule with this index is invalid.
    #[error("retention.rules[{rule}].{error}")]
    Pattern { rule: usize, error: FilterError },
    #[error("retention.schedule {schedule:?} is not valid: {why}")]
    Schedule { schedule: String, why: String },
    /// A field of the rule with this index can never have an effect.
    #[error("retention.rules[{rule}].{field} {value:?} {why}")]
    WithoutEffect { rule: usize, field: &'static str, value: String, why: String },
}

impl Retention {
    /// Decodes and compiles the rules in the replicated state. Empty: there are no rules.
    pub fn decode(definition: Bytes) -> Result<Self, RetentionError> {
        let compiled = Self::compile(&v1::Retention::decode(definition.clone())?)?;
        Ok(Self { definition: Some(definition), ..compiled })
    }

    /// The index of the rule that applies to a stream. No rule applies to a system stream.
    pub fn index_of_rule(&self, stream_id: &str) -> Option<usize> {
        let index = self.rules.iter().position(|rule| rule.names.matches(stream_id));
        index.filter(|_| !reckon_engine::event::is_system_stream(stream_id))
    }

    /// Compiles rules. The service has checked their numbers.
    pub fn compile(message: &v1::Retention) -> Result<Self, RetentionError> {
        let mut rules = Vec::with_capacity(message.rules.len());
        for (index, rule) in message.rules.iter().enumerate() {
            let names = StreamNameFilter::new("", &rule.pattern, "", "");
            rules.push(CompiledRule {
                names: names.map_err(|error| RetentionError::Pattern { rule: index, error })?,
                age_us_max: microseconds(rule.age_ms_max),
                events_max: Some(rule.events_max).filter(|events_max| *events_max > 0),
                needs_snapshot: rule.require_snapshot.unwrap_or(true),
                archive: rule.archive,
            });
        }
        let window = match message.schedule.as_str() {
            "" => None,
            schedule => Some(Window {
                begins: crontab(schedule).map_err(|why| RetentionError::Schedule {
                    schedule: schedule.to_owned(),
                    why,
                })?,
                length_us: microseconds(message.window_ms).unwrap_or_default(),
            }),
        };
        Ok(Self { rules, window, hold_us_max: microseconds(message.hold_ms_max), definition: None })
    }

    /// Compiles new rules, and refuses those that can never have an effect. Stored rules may have such defects.
    pub fn compile_new(message: &v1::Retention) -> Result<Self, RetentionError> {
        let compiled = Self::compile(message)?;
        for (index, rule) in compiled.rules.iter().enumerate() {
            let refuse = |field, value: &str, why: String| {
                Err(RetentionError::WithoutEffect {
                    rule: index,
                    field,
                    value: value.to_owned(),
                    why,
                })
            };
            let pattern = &message.rules[index].pattern;
            let mut earlier = compiled.rules[..index].iter();
            if let Some(first) = earlier.position(|it| it.names.pattern_covers(&rule.names)) {
                let why = format!(
                    "never applies: the earlier rule for {:?} matches all its streams; put the narrower rule first",
                    message.rules[first].pattern
                );
                return refuse("pattern", pattern, why);
            }
            if is_system_stream(rule.names.literal_prefix()) {
                let why = "never applies: rules do not apply to system streams, and a link has its own limits";
                return refuse("pattern", pattern, why.to_owned());
            }
            if rule.archive && rule.age_us_max.is_none() && rule.events_max.is_none() {
                let why =
                    "archives nothing: only removed events are archived, and the rule has no limit";
                return refuse("archive", "true", why.to_owned());
            }
        }
        Ok(compiled)
    }

    /// The indexes of the rules that certainly match no stream. Reads at most one page of names for each.
    pub fn unmatched_rules(&self, reader: &StateReader) -> Result<Vec<usize>, ReadError> {
        let mut unmatched = Vec::new();
        for (index, CompiledRule { names, .. }) in self.rules.iter().enumerate() {
            let page = reader.list_streams(&Listing {
                prefix: names.literal_prefix(),
                accepts: Some(&|name| names.matches(name)),
                streams_max: 1,
                ..Listing::default()
            })?;
            if page.streams.is_empty() && page.next_after.is_none() {
                unmatched.push(index);
            }
        }
        Ok(unmatched)
    }

    /// Whether the limits of a link are suspended: it comes from a backup, which may have been restored for its old
    /// events, and the store has no rules. `restored_us`: when the store was restored; 0: never.
    pub const fn suspends(&self, link: &LinkState, restored_us: u64) -> bool {
        self.is_empty() && link.created_at_us < restored_us
    }

    /// Whether there are no rules.
    pub const fn is_empty(&self) -> bool {
        self.rules.is_empty()
    }

    /// Whether the rules may be applied at a time, in microseconds since 1970 UTC.
    pub fn is_open_at(&self, now_us: u64) -> bool {
        self.window.as_ref().is_none_or(|window| window.includes(now_us))
    }

    /// The time from `now_us` until the next window has begun. `None`: the rules may be applied now, or never.
    pub fn time_until_open(&self, now_us: u64) -> Option<Duration> {
        let window = self.window.as_ref().filter(|window| !window.includes(now_us))?;
        let wait = Duration::from_micros(window.begin_after(now_us)?.saturating_sub(now_us));
        // Timers and the clock may differ slightly.
        Some(wait + Duration::from_secs(1))
    }

    /// The removal of all events that the rules exclude at a time, in microseconds since 1970 UTC, except the recent
    /// ones.
    pub fn job_at(&self, now_us: u64, recent: Option<Recent>) -> Job {
        let rules = self.rules.iter().map(|rule| Rule {
            names: rule.names.clone(),
            removal: Removal::Expired {
                time_us: rule.age_us_max.map(|age| now_us.saturating_sub(age)),
                events_max: rule.events_max,
            },
            needs_snapshot: rule.needs_snapshot,
            archive: rule.archive,
        });
        let held_since = self.hold_us_max.map_or(0, |longest| now_us.saturating_sub(longest));
        Job {
            streams: Streams::Matching,
            rules: rules.collect(),
            holding: Holding::Since(held_since),
            recent,
            dry_run: false,
            retention: self.definition.clone(),
        }
    }
}

/// The removal of the events of a link's stream that are too old or too many; `None`: the link has no such limit.
/// `of_rules` is the job of the store's rules in the same pass.
pub fn link_job_at(now_us: u64, name: &str, link: &LinkState, of_rules: &Job) -> Option<Job> {
    let definition = reckon_delivery::links::definition::decode(link).ok()?;
    let time_us = microseconds(definition.age_ms_max).map(|age| now_us.saturating_sub(age));
    let events_max = Some(definition.events_max).filter(|events_max| *events_max > 0);
    let removal = Removal::Expired { time_us, events_max };
    (time_us.is_some() || events_max.is_some()).then(|| Job {
        streams: Streams::Link {
            name: name.to_owned(),
            creation: link.run.creation,
            definition: link.definition.clone(),
        },
        rules: vec![Rule {
            names: StreamNameFilter::default(),
            removal,
            needs_snapshot: false,
            archive: false,
        }],
        holding: of_rules.holding,
        recent: None,
        dry_run: false,
        retention: of_rules.retention.clone(),
    })
}

/// The removal of old notices about streams from the stream of notices. Without it, every truncation and scavenge would
/// leave one for good. `None` while only few are too old: the removal writes a notice too, so a store without other
/// changes would write one at each interval.
pub fn notices_job_at(now_us: u64, notices: &StreamSummary, holding: Holding) -> Option<Job> {
    let oldest_us = now_us.saturating_sub(limits::STREAM_NOTICES_AGE_US_MAX);
    let are_many =
        notices.events >= limits::STREAM_NOTICES_KEPT + limits::STREAM_NOTICES_EXCESS_MIN;
    if !are_many || notices.first_epoch_us + limits::STREAM_NOTICES_REMOVAL_US > oldest_us {
        return None;
    }
    let removal = Removal::Below {
        time_us: Some(oldest_us),
        version: None,
        keep: limits::STREAM_NOTICES_KEPT,
    };
    Some(Job {
        streams: Streams::One(NOTICES_STREAM.to_owned()),
        rules: vec![Rule {
            names: StreamNameFilter::default(),
            removal,
            needs_snapshot: false,
            archive: false,
        }],
        holding,
        recent: None,
        dry_run: false,
        retention: None,
    })
}

impl Window {
    fn includes(&self, now_us: u64) -> bool {
        let earliest = now_us.saturating_sub(self.length_us);
        self.begin_after(earliest).is_some_and(|begin_us| begin_us <= now_us)
    }

    /// When the first window after a time begins. Both are in microseconds since 1970 UTC.
    fn begin_after(&self, time_us: u64) -> Option<u64> {
        let time = MakeTimestamp::from_microsecond(time_us.cast_signed()).ok()?;
        // The schedule was checked, so this fails only if it has no time within four years.
        let begins = self.begins.find_next(time).ok()?;
        u64::try_from(begins.timestamp().as_microsecond()).ok()
    }
}

/// Parses five cron fields in UTC or a name such as `@daily`, and checks that the time occurs.
fn crontab(schedule: &str) -> Result<Crontab, String> {
    let one_line =
        |error: cronexpr::Error| error.to_string().split_whitespace().collect::<Vec<_>>().join(" ");
    let schedule = reckon_api::cron_fields(schedule);
    if schedule.split_whitespace().count() != 5 {
        return Err("it must have five fields, such as `0 2 * * *` for 02:00 UTC, or be a name such as @daily".to_owned());
    }
    let mut options = ParseOptions::default();
    options.fallback_timezone_option = FallbackTimezoneOption::UTC;
    let parsed = parse_crontab_with(&schedule, options).map_err(one_line)?;
    let begin = MakeTimestamp::from_second(0).map_err(one_line)?;
    parsed.find_next(begin).map_err(one_line)?;
    Ok(parsed)
}

/// Converts milliseconds; 0 means that there is no limit.
const fn microseconds(milliseconds: u64) -> Option<u64> {
    if milliseconds == 0 { None } else { Some(milliseconds.saturating_mul(1_000)) }
}

#[cfg(test)]
mod tests {
    use reckon_engine::engine::StreamStatus;

    use super::*;

    const HOUR_US: u64 = 3_600 * 1_000_000;

    fn rule(pattern: &str) -> v1::RetentionRule {
        v1::RetentionRule { pattern: pattern.to_owned(), ..v1::RetentionRule::default() }
    }

    #[test]
    fn first_matching_rule_applies() {
        let retention = Retention::compile(&v1::Retention {
            rules: vec![
                v1::RetentionRule { events_max: 5, ..rule("orders-eu-*") },
                v1::RetentionRule {
                    age_ms_max: 60_000,
                    require_snapshot: Some(false),
                    ..rule("orders-*")
                },
                rule("keep"),
            ],
            hold_ms_max: 120_000,
            ..v1::Retention::default()
        });
        let job = retention.unwrap().job_at(HOUR_US, None);
        assert_eq!(job.holding, Holding::Since(HOUR_US - 120_000_000));
        let chosen = |name: &str| job.rule_of(name).map(|rule| (rule.removal, rule.needs_snapshot));
        let count = Removal::Expired { time_us: None, events_max: Some(5) };
        let age = Removal::Expired { time_us: Some(HOUR_US - 60_000_000), events_max: None };
        let nothing = Removal::Expired { time_us: None, events_max: None };
        assert_eq!(chosen("orders-eu-1"), Some((count, true)));
        assert_eq!(chosen("orders-1"), Some((age, false)));
        assert_eq!(chosen("keep"), Some((nothing, true)));
        assert_eq!(chosen("carts-1"), None);
    }

    #[test]
    fn rules_are_applied_only_in_their_window() {
        let window = |schedule: &str, hours: u64| {
            let message = v1::Retention {
                schedule: schedule.to_owned(),
                window_ms: hours * 3_600_000,
                ..v1::Retention::default()
            };
            Retention::compile(&message)
        };
        // Day 20 after 1970-01-01.
        let at = |hour: u64| 20 * 24 * HOUR_US + hour * HOUR_US;
        let nightly = window("0 22 * * *", 4).unwrap();
        for (hour, is_open) in [(21, false), (22, true), (25, true), (26, false), (40, false)] {
            assert_eq!(nightly.is_open_at(at(hour)), is_open, "{hour}");
        }
        assert!(Retention::default().is_open_at(at(12)));
        for schedule in ["@daily", "0 0 ? * *"] {
            let daily = window(schedule, 1).unwrap();
            assert!(daily.is_open_at(at(24)) && !daily.is_open_at(at(25)), "{schedule}");
        }
        for invalid in ["@every 6h", "0 25 * * *", "0 0 31 2 *", "* * * *"] {
            let error = window(invalid, 1).unwrap_err().to_string();
            assert!(error.contains(invalid), "{error}");
        }
    }

    #[test]
    fn wait_ends_within_the_shortest_window() {
        let message = v1::Retention {
            schedule: "0 2 * * *".to_owned(),
            window_ms: limits::RETENTION_MS_MIN,
            ..v1::Retention::default()
        };
        let retention = Retention::compile(&message).unwrap();
        for now_us in [25 * HOUR_US, 26 * HOUR_US - 1, 27 * HOUR_US] {
            let wait = retention.time_until_open(now_us).unwrap();
            let then_us = now_us + u64::try_from(wait.as_micros()).unwrap();
            assert!(retention.is_open_at(then_us), "{now_us}");
            assert_eq!(retention.time_until_open(then_us), None);
        }
    }

    #[test]
    fn few_old_notices_remain() {
        let (now_us, kept) = (1_000 * HOUR_US, limits::STREAM_NOTICES_KEPT);
        let is_due = |events: u64, age_hours: u64| {
            let notices = StreamSummary {
                stream_id: NOTICES_STREAM.to_owned(),
                status: StreamStatus::Live,
                first_version: 0,
                last_version: Some(events - 1),
                events,
                first_epoch_us: now_us - age_hours * HOUR_US,
                last_epoch_us: now_us,
            };
            let holding = Holding::Since(HOUR_US);
            notices_job_at(now_us, &notices, holding).is_some_and(|job| job.holding == holding)
        };
        assert!(is_due(kept + 100, 8 * 24));
        // Each pass would replace the oldest notice by a new one.
        assert!(!is_due(kept + 1, 8 * 24) && !is_due(5 * kept, 7 * 24 + 1));
    }

    #[test]
    fn invalid_pattern_names_its_rule() {
        let message = v1::Retention { rules: vec![rule("a"), rule("b\\")], ..Default::default() };
        let error = Retention::compile(&message).unwrap_err().to_string();
        assert!(error.starts_with("retention.rules[1].pattern "), "{error}");
    }

    #[test]
    fn only_new_rules_without_effect_are_refused() {
        let archiving = v1::RetentionRule { archive: true, ..rule("a") };
        for (rules, expected) in [
            (vec![rule("audit-*"), rule("*")], None),
            (vec![rule("a"), rule("*"), rule("audit-*")], Some("rules[2].pattern")),
            (vec![rule("a"), rule("a")], Some("rules[1].pattern")),
            (vec![rule("$link:*")], Some("system streams")),
            (vec![archiving], Some("rules[0].archive")),
        ] {
            let message = v1::Retention { rules, ..Default::default() };
            Retention::decode(message.encode_to_vec().into()).unwrap();
            let error = Retention::compile_new(&message).err().map(|error| error.to_string());
            assert_eq!(error.is_some(), expected.is_some(), "{error:?}");
            assert!(error.unwrap_or_default().contains(expected.unwrap_or_default()));
        }
    }

    #[test]
    fn restored_link_is_suspended_without_rules() {
        let link = LinkState { created_at_us: 10, ..LinkState::default() };
        let message = v1::Retention { rules: vec![rule("*")], ..Default::default() };
        assert!(Retention::default().suspends(&link, 11));
        assert!(
            !Retention::default().suspends(&link, 0) && !Retention::default().suspends(&link, 9)
        );
        assert!(!Retention::compile(&message).unwrap().suspends(&link, 11));
    }
}
