//! Memory pressure: how much memory the node uses, and what it does about it.
//!
//! [`MemorySource`] reads the usage, and [`PressureGauge`] derives the pressure from it. `reckon_health::memory` checks it
//! periodically and carries out the measures. This module does not depend on them.

mod pressure;
mod usage;

pub use pressure::{MemoryLevel, Pressure, PressureGauge, Thresholds, next_check};
pub use usage::{CGROUP, MemoryError, MemorySource, MemoryUsage, SystemMemory};
