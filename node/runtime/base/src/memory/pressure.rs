//! The pressure that follows from the memory usage, and the measures against it. Pure: callers pass readings and times.
//!
//! The pressure rises as soon as the usage reaches a threshold. It falls only when the usage is
//! [`limits::MEMORY_HYSTERESIS_PERCENT`] below the threshold, so that it does not change back and forth.

use std::time::Duration;

use super::MemoryUsage;
use crate::limits;

/// The level of memory pressure, as users see it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum MemoryLevel {
    #[default]
    Normal,
    Elevated,
    Critical,
}

/// The memory pressure of a node, from the lowest up. Each one includes the measures of those below it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq, PartialOrd, Ord)]
pub enum Pressure {
    #[default]
    Normal,
    /// Caches are smaller, seals are earlier, and reads prepare no pages ahead.
    Elevated,
    /// Caches are minimal, catch-up reads and background work pause, and appends are slowed down.
    Critical,
    /// Appends are refused. The level is still critical.
    Exhausted,
}

impl Pressure {
    const RAISED: [Self; 3] = [Self::Elevated, Self::Critical, Self::Exhausted];

    pub const fn level(self) -> MemoryLevel {
        match self {
            Self::Normal => MemoryLevel::Normal,
            Self::Elevated => MemoryLevel::Elevated,
            Self::Critical | Self::Exhausted => MemoryLevel::Critical,
        }
    }

    /// The size of a cache that has `configured` bytes without pressure. It never gets below
    /// [`limits::CACHE_BYTES_MIN`]: apply reads filters and indexes through the cache, and would fall behind without
    /// it.
    pub fn cache_bytes(self, configured: u64) -> u64 {
        let reduced = match self {
            Self::Normal => configured,
            Self::Elevated => configured / 2,
            Self::Critical | Self::Exhausted => 0,
        };
        reduced.max(limits::CACHE_BYTES_MIN.min(configured))
    }

    /// The overlay size at which the leader seals, if it is `configured` bytes without pressure.
    pub fn seal_bytes(self, configured: u64) -> u64 {
        let reduced = match self {
            Self::Normal => configured,
            Self::Elevated => configured / 4,
            Self::Critical | Self::Exhausted => configured / 8,
        };
        reduced.max(limits::SEAL_BYTES_MIN.min(configured))
    }

    /// Whether reads prepare pages ahead of their clients.
    pub fn reads_ahead(self) -> bool {
        self == Self::Normal
    }

    /// Whether catch-up reads, merges, reclaiming and backups pause.
    pub fn pauses_background(self) -> bool {
        self >= Self::Critical
    }

    /// Whether appends are slowed down, unless they are refused.
    pub fn slows_appends(self) -> bool {
        self >= Self::Critical
    }

    pub fn refuses_appends(self) -> bool {
        self == Self::Exhausted
    }
}

/// The thresholds of the levels, in percent of the memory limit.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub struct Thresholds {
    pub elevated_percent: u32,
    pub critical_percent: u32,
}

impl Thresholds {
    /// The usage at which a pressure begins, in thousandths of the limit. Appends are refused halfway between the
    /// critical threshold and the limit.
    fn per_mille(self, pressure: Pressure) -> u64 {
        let critical = u64::from(self.critical_percent) * 10;
        match pressure {
            Pressure::Normal => 0,
            Pressure::Elevated => u64::from(self.elevated_percent) * 10,
            Pressure::Critical => critical,
            Pressure::Exhausted => u64::midpoint(critical, 1000),
        }
    }

    /// Whether the usage is at or above the elevated threshold.
    pub fn is_elevated(self, usage: MemoryUsage) -> bool {
        per_mille(usage) >= self.per_mille(Pressure::Elevated)
    }
}

fn per_mille(usage: MemoryUsage) -> u64 {
    usage.used.saturating_mul(1000) / usage.total.max(1)
}

/// Derives the pressure from one reading after the other.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct PressureGauge {
    pressure: Pressure,
}

impl PressureGauge {
    /// Records a reading and returns the pressure after it. Without a reading, the pressure stays as it is.
    pub fn record(&mut self, usage: MemoryUsage, thresholds: Thresholds) -> Pressure {
        let used = per_mille(usage);
        let hysteresis = limits::MEMORY_HYSTERESIS_PERCENT * 10;
        let highest = |used: u64| {
            let reached = |pressure: &Pressure| used >= thresholds.per_mille(*pressure);
            Pressure::RAISED.into_iter().rfind(reached).unwrap_or_default()
        };
        self.pressure = highest(used).max(self.pressure.min(highest(used + hysteresis)));
        self.pressure
    }

    pub const fn pressure(self) -> Pressure {
        self.pressure
    }
}

/// The time until the next check. Memory can fill within seconds, so from half of the elevated threshold on the usage
/// is checked ten times as often.
pub fn next_check(interval: Duration, usage: MemoryUsage, thresholds: Thresholds) -> Duration {
    if per_mille(usage) < thresholds.per_mille(Pressure::Elevated) / 2 {
        return interval;
    }
    (interval / 10).max(Duration::from_millis(limits::MEMORY_INTERVAL_MS_MIN)).min(interval)
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const THRESHOLDS: Thresholds = Thresholds { elevated_percent: 70, critical_percent: 85 };
    const MIB: u64 = 1 << 20;

    fn used(per_mille: u64) -> MemoryUsage {
        MemoryUsage { used: per_mille * MIB, total: 1000 * MIB }
    }

    /// Records readings in thousandths of the limit, and compares the pressure after each.
    #[track_caller]
    fn check(readings: &[(u64, Pressure)]) {
        let mut gauge = PressureGauge::default();
        for (at, (reading, expected)) in readings.iter().enumerate() {
            let pressure = gauge.record(used(*reading), THRESHOLDS);
            assert_eq!(pressure, *expected, "reading {at}: {reading}");
        }
    }

    #[test]
    fn pressure_rises_at_thresholds() {
        use Pressure::{Critical, Elevated, Exhausted, Normal};
        check(&[(699, Normal), (700, Elevated), (849, Elevated), (850, Critical)]);
        check(&[(924, Critical), (925, Exhausted), (2000, Exhausted)]);
    }

    #[test]
    fn pressure_falls_only_below_hysteresis() {
        use Pressure::{Critical, Elevated, Exhausted, Normal};
        check(&[(930, Exhausted), (875, Exhausted), (874, Critical), (800, Critical)]);
        check(&[(850, Critical), (799, Elevated), (650, Elevated), (649, Normal), (699, Normal)]);
        check(&[(990, Exhausted), (100, Normal)]);
    }

    proptest! {
        /// The model has one switch for each pressure.
        #[test]
        fn gauge_equals_three_switches(
            elevated_percent in limits::MEMORY_ELEVATED_PERCENT_MIN..80,
            above in 1_u32..15,
            readings in prop::collection::vec(0_u64..1100, 1..200),
        ) {
            let critical_percent = elevated_percent + above;
            let thresholds = Thresholds { elevated_percent, critical_percent };
            let mut gauge = PressureGauge::default();
            let mut switches = [false; 3];
            for reading in readings {
                for (on, pressure) in switches.iter_mut().zip(Pressure::RAISED) {
                    let threshold = thresholds.per_mille(pressure);
                    let off_below = threshold - limits::MEMORY_HYSTERESIS_PERCENT * 10;
                    *on = reading >= if *on { off_below } else { threshold };
                }
                let count = switches.iter().filter(|on| **on).count();
                let expected = [Pressure::Normal].into_iter().chain(Pressure::RAISED).nth(count);
                prop_assert_eq!(Some(gauge.record(used(reading), thresholds)), expected);
            }
        }

        #[test]
        fn measures_never_relax_with_rising_pressure(configured in 0_u64..1 << 40) {
            let all = [Pressure::Normal].into_iter().chain(Pressure::RAISED);
            let sizes: Vec<_> =
                all.map(|it| (it.cache_bytes(configured), it.seal_bytes(configured))).collect();
            prop_assert_eq!(sizes[0], (configured, configured));
            for pair in sizes.windows(2) {
                prop_assert!(pair[1].0 <= pair[0].0 && pair[1].1 <= pair[0].1);
            }
            prop_assert_eq!(sizes[3].0, configured.min(limits::CACHE_BYTES_MIN));
        }
    }

    #[test]
    fn usage_is_checked_more_often_near_thresholds() {
        let interval = Duration::from_secs(10);
        assert_eq!(next_check(interval, used(349), THRESHOLDS), interval);
        assert_eq!(next_check(interval, used(350), THRESHOLDS), Duration::from_secs(1));
        let shortest = Duration::from_millis(limits::MEMORY_INTERVAL_MS_MIN);
        assert_eq!(next_check(shortest, used(999), THRESHOLDS), shortest);
    }
}
