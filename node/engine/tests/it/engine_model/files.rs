//! The engine with damaged files, and reads while files are sealed and merged.

use std::sync::atomic::{AtomicBool, Ordering};

use reckon_engine::engine::{
    AllRead, ApplyError, Command, Direction, Expectation, Outcome, ReadError, StateReader,
    StreamAppend, StreamRead, encode_group,
};
use reckon_engine::event::{EventDraft, encode_record};
use reckon_testkit::engine_model::history::Group;
use reckon_testkit::engine_model::node::Node;
use uuid::Uuid;

const STREAMS: u64 = 5;

/// Appends one event to one of the streams. It gets `position` if all are appended in order.
fn append(position: u64) -> Command {
    let data = format!("{{\"number\":{position}}}");
    let id = Uuid::from_u128(u128::from(position) + 1);
    let mut draft = EventDraft::new(id, "numbered", data.as_bytes());
    draft.set_tags(["tag"]);
    let record = encode_record(&stream(position), &[draft]).unwrap();
    let appends = vec![StreamAppend { expectation: Expectation::Any, record }];
    Command::Append { appends, condition: None, checks: Vec::new() }
}

fn stream(position: u64) -> String {
    format!("stream-{}", position % STREAMS)
}

fn group(commands: &[Command]) -> Group {
    let commands: Vec<_> = commands.iter().map(Command::encode).collect();
    Group { bytes: encode_group(1_000, &commands), expected: Vec::new() }
}

/// A node with this number of seals in files, each with this number of events.
fn node_with_seals(seals: u64, events: u64) -> Node {
    let mut node = Node::default();
    for seal in 0..seals {
        let mut commands: Vec<_> = (0..events).map(|n| append(seal * events + n)).collect();
        commands.push(Command::Seal);
        node.apply(group(&commands));
        node.write();
    }
    node
}

/// The positions of all events, read in one direction.
fn read_positions(reader: &StateReader, direction: Direction) -> Result<Vec<u64>, ReadError> {
    let mut positions = Vec::new();
    let start = if direction == Direction::Forward { 0 } else { u64::MAX };
    let mut next = Some(start);
    while let Some(from) = next {
        let page = reader.read_all(&AllRead { from, direction, ..AllRead::default() })?;
        positions.extend(page.events.iter().map(|event| event.position));
        next = page.next;
    }
    Ok(positions)
}

/// Whether the error names this file.
fn is_about(error: &ReadError, file: &str) -> bool {
    error.damaged_file() == Some(file)
}

#[test]
fn read_error_names_the_damaged_file() {
    let whole = node_with_seals(9, 40);
    let end = whole.reader.next_position();
    let mut errors = 0;
    for (file, bytes) in whole.sealed_files() {
        for at in (0..bytes.saturating_sub(64)).step_by((bytes / 12).max(1)) {
            let mut node = whole.with_damage(&file, at);
            let mut check_error = |error: &ReadError| {
                assert!(is_about(error, &file), "{file} at {at}: {error}");
                errors += 1;
            };
            match read_positions(&node.reader, Direction::Forward) {
                Ok(positions) => assert!(positions.iter().copied().eq(0..end), "{file} at {at}"),
                Err(error) => check_error(&error),
            }
            for position in (0..end).step_by(7) {
                match node.reader.event(Uuid::from_u128(u128::from(position) + 1)) {
                    Ok(found) => assert_eq!(found.map(|event| event.position), Some(position)),
                    Err(error) => check_error(&error),
                }
            }
            for first in 0..STREAMS {
                let stream_id = stream(first);
                let read = StreamRead { from: 3, ..StreamRead::of(&stream_id) };
                match node.reader.read_stream(&read) {
                    Ok(page) => assert_eq!(page.events.len() as u64, end / STREAMS - 3),
                    Err(error) => check_error(&error),
                }
            }
            // Retries the first append, whose event id is only in the oldest run.
            match node.try_apply(&group(&[append(0)])) {
                Ok(outcomes) => {
                    let Outcome::Appended(first) = &outcomes[0] else { panic!("{outcomes:?}") };
                    assert_eq!((first.first_position, first.last_position), (0, 0));
                }
                Err(ApplyError::Read { index: 0, source }) => {
                    check_error(&source);
                    let again = node.try_apply(&group(&[append(end)]));
                    assert!(matches!(again, Err(ApplyError::Poisoned)), "{again:?}");
                }
                Err(error) => panic!("{file} at {at}: {error}"),
            }
        }
    }
    assert!(errors > 1_000, "only {errors} errors");
}

#[test]
fn reads_stay_complete_during_seals_and_merges() {
    let mut node = Node::default();
    let reader = node.reader.clone();
    let done = AtomicBool::new(false);
    std::thread::scope(|scope| {
        for direction in [Direction::Forward, Direction::Backward] {
            let (reader, done) = (&reader, &done);
            scope.spawn(move || {
                while !done.load(Ordering::Relaxed) {
                    let before = reader.next_position();
                    let mut positions = read_positions(reader, direction).unwrap();
                    let after = reader.next_position();
                    if direction == Direction::Backward {
                        positions.reverse();
                    }
                    let end = positions.len() as u64;
                    assert!((before..=after).contains(&end), "{before} {end} {after}");
                    assert!(positions.into_iter().eq(0..end), "a gap or a duplicate");
                }
            });
        }
        for round in 0..120 {
            let mut commands: Vec<_> = (0..20).map(|n| append(round * 20 + n)).collect();
            if round % 3 == 0 {
                commands.push(Command::Seal);
            }
            node.apply(group(&commands));
            if round % 4 == 0 {
                node.write();
                node.compact();
            }
        }
        done.store(true, Ordering::Relaxed);
    });
}
