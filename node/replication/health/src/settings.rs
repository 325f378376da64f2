//! Settings of health probes, consistency checks and memory levels, and the limits within which they may change. Pure.

use std::time::Duration;

use reckon_api::v1;
use reckon_base::limits;
use reckon_base::memory::Thresholds;

/// The settings of a node.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Settings {
    /// Time between two probes of a member.
    pub probe_interval: Duration,
    /// A probe without an answer after this time has failed.
    pub probe_timeout: Duration,
    /// Number of failed probes in a row after which a member counts as failed.
    pub probe_failures: u32,
    pub probe_type: v1::ProbeType,
    /// Time between two consistency checks.
    pub consistency_interval: Duration,
    /// Time between two checks of the memory usage.
    pub memory_interval: Duration,
    pub memory_thresholds: Thresholds,
}

/// Why a change of the settings is refused. The settings stay as they were.
#[derive(Debug, Clone, PartialEq, Eq, thiserror::Error)]
pub enum SettingsError {
    #[error("{field} is {value}, must be between {minimum} and {maximum}")]
    OutOfRange { field: &'static str, value: u64, minimum: u64, maximum: u64 },
    #[error("type is {0}, which is not a probe type")]
    UnknownType(i32),
}

impl Settings {
    /// These settings with the changes of a request. If one value is invalid, none is changed.
    pub fn changed_by(self, request: &v1::ConfigureHealthRequest) -> Result<Self, SettingsError> {
        let mut changed = self;
        if let Some(value) = request.probe_interval_ms {
            let (min, max) = (limits::PROBE_INTERVAL_MS_MIN, limits::PROBE_INTERVAL_MS_MAX);
            changed.probe_interval = millis("probe_interval_ms", value, min, max)?;
        }
        if let Some(value) = request.probe_timeout_ms {
            let (min, max) = (limits::PROBE_TIMEOUT_MS_MIN, limits::PROBE_TIMEOUT_MS_MAX);
            changed.probe_timeout = millis("probe_timeout_ms", value, min, max)?;
        }
        if let Some(value) = request.probe_failures {
            let (min, max) = (limits::PROBE_FAILURES_MIN, limits::PROBE_FAILURES_MAX);
            within("probe_failures", value.into(), min.into(), max.into())?;
            changed.probe_failures = value;
        }
        if let Some(value) = request.consistency_interval_ms {
            let min = limits::CONSISTENCY_INTERVAL_MS_MIN;
            let max = limits::CONSISTENCY_INTERVAL_MS_MAX;
            changed.consistency_interval = millis("consistency_interval_ms", value, min, max)?;
        }
        if let Some(value) = request.memory_interval_ms {
            let (min, max) = (limits::MEMORY_INTERVAL_MS_MIN, limits::MEMORY_INTERVAL_MS_MAX);
            changed.memory_interval = millis("memory_interval_ms", value, min, max)?;
        }
        changed.memory_thresholds = thresholds(self.memory_thresholds, request)?;
        match probe_type(request.probe_type)? {
            v1::ProbeType::Unspecified => {}
            named => changed.probe_type = named,
        }
        Ok(changed)
    }

    /// The settings as a protocol message.
    pub fn to_message(self) -> v1::HealthSettings {
        v1::HealthSettings {
            probe_interval_ms: in_millis(self.probe_interval),
            probe_timeout_ms: in_millis(self.probe_timeout),
            probe_failures: self.probe_failures,
            probe_type: self.probe_type.into(),
            consistency_interval_ms: in_millis(self.consistency_interval),
            memory_interval_ms: in_millis(self.memory_interval),
            memory_elevated_percent: self.memory_thresholds.elevated_percent,
            memory_critical_percent: self.memory_thresholds.critical_percent,
        }
    }
}

/// The probe type with this number in the protocol.
pub fn probe_type(number: i32) -> Result<v1::ProbeType, SettingsError> {
    v1::ProbeType::try_from(number).map_err(|_unknown| SettingsError::UnknownType(number))
}

/// The thresholds of the memory levels with the changes of a request. The critical one must stay above the other.
fn thresholds(
    before: Thresholds,
    request: &v1::ConfigureHealthRequest,
) -> Result<Thresholds, SettingsError> {
    let elevated_percent = request.memory_elevated_percent.unwrap_or(before.elevated_percent);
    let critical_percent = request.memory_critical_percent.unwrap_or(before.critical_percent);
    let (min, max) = (limits::MEMORY_ELEVATED_PERCENT_MIN, limits::MEMORY_ELEVATED_PERCENT_MAX);
    within("memory_elevated_percent", elevated_percent.into(), min.into(), max.into())?;
    let (min, max) = (elevated_percent + 1, limits::MEMORY_CRITICAL_PERCENT_MAX);
    within("memory_critical_percent", critical_percent.into(), min.into(), max.into())?;
    Ok(Thresholds { elevated_percent, critical_percent })
}

fn millis(
    field: &'static str,
    value: u64,
    minimum: u64,
    maximum: u64,
) -> Result<Duration, SettingsError> {
    within(field, value, minimum, maximum).map(|()| Duration::from_millis(value))
}

fn within(
    field: &'static str,
    value: u64,
    minimum: u64,
    maximum: u64,
) -> Result<(), SettingsError> {
    if (minimum..=maximum).contains(&value) {
        return Ok(());
    }
    Err(SettingsError::OutOfRange { field, value, minimum, maximum })
}

fn in_millis(duration: Duration) -> u64 {
    u64::try_from(duration.as_millis()).unwrap_or(u64::MAX)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn settings() -> Settings {
        Settings {
            probe_interval: Duration::from_secs(2),
            probe_timeout: Duration::from_secs(1),
            probe_failures: 3,
            probe_type: v1::ProbeType::Rpc,
            consistency_interval: Duration::from_secs(5),
            memory_interval: Duration::from_secs(10),
            memory_thresholds: Thresholds { elevated_percent: 70, critical_percent: 85 },
        }
    }

    #[test]
    fn fields_absent_from_a_request_stay_unchanged() {
        let request = v1::ConfigureHealthRequest {
            probe_interval_ms: Some(200),
            probe_type: v1::ProbeType::Store.into(),
            ..v1::ConfigureHealthRequest::default()
        };
        let changed = settings().changed_by(&request).unwrap();
        let expected = Settings {
            probe_interval: Duration::from_millis(200),
            probe_type: v1::ProbeType::Store,
            ..settings()
        };
        assert_eq!(changed, expected);
        assert_eq!(changed.changed_by(&v1::ConfigureHealthRequest::default()), Ok(changed));
    }

    #[test]
    fn refusal_names_field_value_and_limits() {
        type Request = v1::ConfigureHealthRequest;
        let none = Request::default();
        for (request, message) in [
            (
                Request { probe_interval_ms: Some(199), ..none },
                "probe_interval_ms is 199, must be between 200 and 3600000",
            ),
            (
                Request { probe_timeout_ms: Some(60_001), ..none },
                "probe_timeout_ms is 60001, must be between 10 and 60000",
            ),
            (
                Request { probe_failures: Some(0), ..none },
                "probe_failures is 0, must be between 1 and 100",
            ),
            (
                Request { consistency_interval_ms: Some(999), ..none },
                "consistency_interval_ms is 999, must be between 1000 and 3600000",
            ),
            (
                Request { memory_interval_ms: Some(99), ..none },
                "memory_interval_ms is 99, must be between 100 and 60000",
            ),
            (
                Request { memory_elevated_percent: Some(9), ..none },
                "memory_elevated_percent is 9, must be between 10 and 90",
            ),
            (
                Request { memory_elevated_percent: Some(85), ..none },
                "memory_critical_percent is 85, must be between 86 and 95",
            ),
            (
                Request { memory_critical_percent: Some(96), ..none },
                "memory_critical_percent is 96, must be between 71 and 95",
            ),
            (Request { probe_type: 9, ..none }, "type is 9, which is not a probe type"),
        ] {
            let error = settings().changed_by(&request).unwrap_err();
            assert_eq!(error.to_string(), message);
        }
    }
}
