//! Puts the rows of a batch in the order of their versions. With Marten or a sequence with a cache, a version can have a
//! higher position than a later one of its stream.

use std::collections::{BTreeSet, HashMap};

use reckon_import::limits::OVERTAKING_POSITIONS_MAX;
use reckon_import::{Finding, Place, Row};

/// Moves each overtaken row before the first later version of its stream. All other rows keep their order.
pub fn restore_order(rows: &mut Vec<Row>) {
    let mut latest = HashMap::with_capacity(rows.len());
    if rows
        .iter()
        .all(|row| latest.insert(&row.event.stream_id, row.version()) <= Some(row.version()))
    {
        return;
    }
    let mut waiting: HashMap<String, BTreeSet<(u64, usize)>> = HashMap::new();
    for (index, row) in rows.iter().enumerate() {
        waiting.entry(row.event.stream_id.clone()).or_default().insert((row.event.version, index));
    }
    let mut unplaced: Vec<_> = rows.drain(..).map(Some).collect();
    for index in 0..unplaced.len() {
        let Some(row) = unplaced[index].take() else { continue };
        let versions = waiting.get_mut(&row.event.stream_id).expect("each stream is listed");
        versions.remove(&(row.event.version, index));
        for (_, lower) in versions.extract_if(..(row.event.version, 0), |_| true) {
            if let Some(mut overtaken) = unplaced[lower].take_if(|it| is_near(it, &row)) {
                overtaken.findings.push(Finding::OvertakenVersion);
                rows.push(overtaken);
            }
        }
        rows.push(row);
    }
}

const fn is_near(row: &Row, other: &Row) -> bool {
    match (row.place, other.place) {
        (Place::Position(own), Place::Position(other)) => {
            own.abs_diff(other) <= OVERTAKING_POSITIONS_MAX
        }
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use reckon_api::v1;
    use reckon_import::RowTime;

    use super::*;

    /// A row is its stream and version. `!` marks an overtaken one.
    #[track_caller]
    fn check(given: &str, distance: i64, expect: &str) {
        let parse = |(text, number): (&str, i64)| {
            let (stream, version) = text.split_at(1);
            let event = v1::Event {
                stream_id: stream.to_owned(),
                version: version.parse().unwrap(),
                ..Default::default()
            };
            Row::new(event, RowTime::Unrecorded, Place::Position(number * distance))
        };
        let mut rows = given.split(' ').zip(0..).map(parse).collect();
        restore_order(&mut rows);
        let show = |row: &Row| {
            format!(
                "{}{}{}",
                row.event.stream_id,
                row.event.version,
                "!".repeat(row.findings.len())
            )
        };
        assert_eq!(rows.iter().map(show).collect::<Vec<_>>().join(" "), expect);
    }

    #[test]
    fn only_overtaken_rows_move() {
        check("a0 b5 a1", 1, "a0 b5 a1");
        check("a2 b0 a1 a0 b1 a4 a3", 1, "a0! a1! a2 b0 b1 a3! a4");
        check("a1 a1 a0", 1, "a0! a1 a1");
        check("a1 a0", 10_001, "a1 a0");
    }
}
