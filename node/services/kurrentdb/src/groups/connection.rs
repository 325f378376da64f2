//! The statistics of one consumer of a group.

use reckon_api::v1;
use reckon_kurrentdb_api::groups;

/// The names of measurements, each with the part of the sorted durations whose mean it is, in thousandths.
const MEASUREMENTS: [(&str, usize, usize); 14] = [
    ("Mean", 0, 1000),
    ("Median", 500, 500),
    ("Fastest", 0, 0),
    ("Quintile 1", 0, 200),
    ("Quintile 2", 200, 400),
    ("Quintile 3", 400, 600),
    ("Quintile 4", 600, 800),
    ("Quintile 5", 800, 1000),
    ("90%", 900, 900),
    ("95%", 950, 950),
    ("99%", 990, 990),
    ("99.5%", 995, 995),
    ("99.9%", 999, 999),
    ("Highest", 1000, 1000),
];

pub fn describe(
    name: String,
    mut status: v1::ConsumerStatus,
    is_measured: bool,
) -> groups::Connection {
    status.settlement_ms.sort_unstable();
    let last = status.settlement_ms.len().checked_sub(1).filter(|_| is_measured);
    let measurements = MEASUREMENTS.iter().filter_map(|(name, from, to)| {
        let part = &status.settlement_ms[last? * from / 1000..=last? * to / 1000];
        let ms = (part.iter().sum::<u64>() / part.len() as u64).max(1).cast_signed();
        Some(groups::Measurement { name: (*name).to_owned(), ms })
    });
    groups::Connection {
        measurements: measurements.collect(),
        items_per_second: small(status.delivered / status.connected_ms.div_ceil(1000).max(1)),
        total_items: status.delivered.cast_signed(),
        available_slots: small(u64::from(status.pending_max).saturating_sub(status.in_flight)),
        in_flight: small(status.in_flight),
        user: status.user,
        name,
    }
}

pub fn small(number: u64) -> i32 {
    i32::try_from(number).unwrap_or(i32::MAX)
}
