//! The part of `reckon status` about the scrubber and damaged files.

use reckon_api::v1;
use serde::Serialize;

use crate::output;

#[derive(Debug, Serialize)]
pub struct PrintedScrub {
    completed_us: u64,
    age_ms: u64,
    interval_ms: u64,
    is_overdue: bool,
    bytes_total: u64,
    bytes_done: u64,
    damage_us: u64,
}

impl From<v1::ScrubStatus> for PrintedScrub {
    fn from(scrub: v1::ScrubStatus) -> Self {
        Self {
            completed_us: scrub.completed_us,
            age_ms: scrub.age_ms,
            interval_ms: scrub.interval_ms,
            is_overdue: scrub.is_overdue,
            bytes_total: scrub.bytes_total,
            bytes_done: scrub.bytes_done,
            damage_us: scrub.damage_us,
        }
    }
}

/// The age of the last complete pass, for the table.
pub fn describe_last_pass(scrub: Option<v1::ScrubStatus>) -> String {
    match scrub {
        None => "-".to_owned(),
        Some(scrub) if scrub.completed_us == 0 => "not yet".to_owned(),
        Some(scrub) => format!("{} ago", round_down(scrub.age_ms)),
    }
}

/// The lines about damage and an overdue scrub. They name the endpoint, because a standby has no node id.
pub fn describe_problems(
    endpoint: &str,
    status: &v1::StatusResponse,
) -> impl Iterator<Item = String> {
    let scrub = status.scrub.unwrap_or_default();
    let damage = match status.fenced_files.as_slice() {
        [] => (scrub.damage_us != 0).then(|| {
            format!(
                "{endpoint} has repaired damaged files, last at {}",
                output::time(scrub.damage_us)
            )
        }),
        [first, others @ ..] => {
            let first = output::escape_control(first);
            let others = match others.len() {
                0 => String::new(),
                count => format!(" and {count} more"),
            };
            Some(format!("{endpoint} has damaged files: {first}{others}"))
        }
    };
    let overdue = scrub.is_overdue.then(|| {
        let percent = scrub.bytes_done.saturating_mul(100) / scrub.bytes_total.max(1);
        let age = round_down(scrub.age_ms);
        format!("{endpoint} has completed no scrub for {age}; the running pass has read {percent}%")
    });
    damage.into_iter().chain(overdue)
}

/// Formats a duration in its largest unit, from seconds on.
fn round_down(milliseconds: u64) -> String {
    let units = [("d", 86_400_000), ("h", 3_600_000), ("m", 60_000)];
    let largest = units.into_iter().find(|(_, unit)| milliseconds >= *unit);
    let (name, unit) = largest.unwrap_or(("s", 1_000));
    format!("{}{name}", milliseconds / unit)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn last_pass_is_shown_with_its_age() {
        assert_eq!(describe_last_pass(None), "-");
        for (completed_us, age_ms, expected) in [
            (0, 9_000, "not yet"),
            (1, 999, "0s ago"),
            (1, 61_000, "1m ago"),
            (1, 300_000_000, "3d ago"),
        ] {
            let scrub = v1::ScrubStatus { completed_us, age_ms, ..Default::default() };
            assert_eq!(describe_last_pass(Some(scrub)), expected);
        }
    }

    #[test]
    fn damage_and_overdue_scrub_have_lines() {
        let repaired = v1::ScrubStatus { damage_us: 1_000_000, ..Default::default() };
        let overdue = v1::ScrubStatus {
            is_overdue: true,
            age_ms: 700_000_000,
            bytes_total: 200,
            bytes_done: 50,
            ..Default::default()
        };
        for (files, scrub, expected) in [
            (&[][..], v1::ScrubStatus::default(), ""),
            (&["runs/a"], repaired, "a:1 has damaged files: runs/a"),
            (&["runs/a", "runs/b"], repaired, "a:1 has damaged files: runs/a and 1 more"),
            (&[], repaired, "a:1 has repaired damaged files, last at 1970-01-01T00:00:01.000Z"),
            (&[], overdue, "a:1 has completed no scrub for 8d; the running pass has read 25%"),
        ] {
            let fenced_files = files.iter().map(ToString::to_string).collect();
            let status =
                v1::StatusResponse { fenced_files, scrub: Some(scrub), ..Default::default() };
            assert_eq!(describe_problems("a:1", &status).collect::<String>(), expected);
        }
    }
}
