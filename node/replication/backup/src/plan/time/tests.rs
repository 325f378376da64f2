use rand::rngs::StdRng;
use rand::{RngExt as _, SeedableRng as _};

use super::*;

/// Reveals dates only on request, and counts them.
fn run(points: &[Candidate], time_us: u64) -> (Option<Choice>, usize) {
    let mut listed = points.to_vec();
    listed.iter_mut().filter(|it| it.first_seal.is_some()).for_each(|it| it.date = None);
    let mut reads = 0;
    loop {
        match plan(&listed, time_us) {
            Ok(choice) => return (choice, reads),
            Err(NeedsDate(index)) => listed[index].date = points[index].date,
        }
        reads += 1;
    }
}

/// A backup and its increments, each with its position and the times of its last event and its last change.
fn chain(points: &[(u64, u64, u64)]) -> Vec<Candidate> {
    let point = |(seal, &(position, last_event_us, changed_us)): (u64, _)| Candidate {
        lineage: Lineage::default(),
        seal,
        first_seal: seal.checked_sub(1),
        position,
        last_event_us,
        date: Some(Date { changed_us, is_exact: true, complete_us: changed_us + 1 }),
    };
    (0..).zip(points).map(point).collect()
}

#[track_caller]
fn check(points: &[Candidate], time_us: u64, index: usize, gap: Option<Gap>) {
    assert_eq!(run(points, time_us).0.map(|it| (it.index, it.gap)), Some((index, gap)));
}

#[test]
fn later_change_without_events_is_left_out() {
    let points = chain(&[(0, 0, 10), (3, 20, 22), (3, 20, 40), (3, 20, 50)]);
    check(&points, 30, 1, Some(Gap::Changes { next: 2 }));
    check(&points, 51, 3, None);
    check(&points, 52, 3, Some(Gap::End));
    assert_eq!(run(&points, 9).0, None);
}

#[test]
fn only_events_of_one_seal_are_given_up() {
    let points = chain(&[(1, 10, 10), (3, 20, 22)]);
    check(&points, 21, 0, Some(Gap::Events { next: 1 }));
    let changes: [fn(&mut [Candidate]); 4] = [
        |it| it[1].date.as_mut().unwrap().is_exact = false,
        |it| it[1].first_seal = None,
        |it| it[1].seal = 2,
        |it| it[0].position = 0,
    ];
    for change in changes {
        let mut points = points.clone();
        change(&mut points);
        check(&points, 21, 1, None);
    }
}

#[test]
fn preserved_times_select_by_the_last_event() {
    let points = chain(&[(0, 0, 100), (3, 20, 110), (3, 20, 120), (6, 40, 130)]);
    check(&points, 30, 1, Some(Gap::Events { next: 3 }));
    check(&points, 40, 3, None);
}

#[test]
fn time_before_a_take_over_keeps_its_history() {
    let mut points = chain(&[(1, 10, 10), (3, 20, 20), (1, 10, 40)]);
    points[2].lineage.generation = 1;
    points[2].first_seal = None;
    check(&points, 20, 1, None);
    check(&points, 30, 1, Some(Gap::Lineage { next: 2 }));
    check(&points, 40, 2, None);
}

#[test]
fn recovery_without_a_change_hides_no_earlier_point() {
    let mut points = chain(&[(1, 10, 10), (3, 20, 20), (1, 10, 10)]);
    points[2].lineage.epoch = 2;
    points[2].first_seal = None;
    points[2].date.as_mut().unwrap().complete_us = 40;
    check(&points, 20, 1, None);
    check(&points, 39, 1, Some(Gap::Lineage { next: 2 }));
    check(&points, 40, 2, None);
    let may_predate = |time_us| run(&points[2..], time_us).0.unwrap().may_predate_lineage;
    assert_eq!([20, 40].map(may_predate), [true, false]);
}

#[test]
fn day_without_events_needs_few_dates() {
    let points = chain(&(1..=17_280).map(|it| (1, 1, it * 5)).collect::<Vec<_>>());
    let (choice, reads) = run(&points, 1_003);
    assert_eq!(choice.map(|it| it.index), Some(199));
    assert!(reads <= 15, "{reads}");
}

/// The times of the events of a store, and the points that outages, prunes and losses have left.
fn random_history(rng: &mut StdRng) -> (Vec<u64>, Vec<Candidate>) {
    let mut events = Vec::new();
    let mut sealed = vec![(0, 0, 0)];
    let mut now_us = 0;
    for _ in 0..30 {
        for _ in 0..rng.random_range(1..4) {
            now_us += rng.random_range(2..9);
            events.extend(rng.random_bool(0.4).then_some(now_us));
        }
        sealed.push((events.len() as u64, events.last().copied().unwrap_or(0), now_us));
    }
    let mut points = chain(&sealed);
    let mut uploaded = 0;
    for mut point in points.split_off(1) {
        let is_in_outage = rng.random_bool(0.3);
        if !is_in_outage {
            point.first_seal = rng.random_bool(0.8).then_some(uploaded);
            uploaded = point.seal;
            points.extend(rng.random_bool(0.9).then_some(point));
        }
    }
    (events, points)
}

#[test]
fn each_time_gives_its_events_or_a_gap() {
    for seed in 0..200 {
        let (events, points) = random_history(&mut StdRng::seed_from_u64(seed));
        for time_us in 0..400 {
            let Choice { index, gap, .. } = run(&points, time_us).0.unwrap();
            let newest = points.iter().rposition(|it| it.date.unwrap().changed_us <= time_us);
            let expected = events.partition_point(|it| *it <= time_us) as u64;
            let position = points[index].position;
            let newest = newest.unwrap();
            let saves_events = position == expected && position > points[newest].position;
            let is_right = index == newest || (index == newest + 1 && saves_events);
            assert!(is_right, "seed {seed}, time {time_us}");
            let is_true = match gap {
                Some(Gap::Events { next }) => {
                    (position..=points[next].position).contains(&expected)
                }
                Some(Gap::End) => index + 1 == points.len(),
                Some(Gap::Changes { .. }) | None => position == expected,
                Some(Gap::Lineage { .. }) => false,
            };
            assert!(is_true, "seed {seed}, time {time_us}: {gap:?}");
        }
    }
}
