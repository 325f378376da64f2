//! Tests data that only a newer version can have written: the log is refused and stays unchanged.

use std::iter;

use super::disk::Survival;
use super::*;
use crate::frame::{
    FILE_HEADER_BYTES, FRAME_HEADER_BYTES, FileHeader, HeaderError, Kind, Stamp, VOTE_BYTES,
    frame_bytes, write_frame, write_vote,
};

/// Offsets in a frame's header: of the part that has the checksum, the kind, the flags and the reserved bytes.
const CHECKED: usize = 8;
const KIND: usize = 32;
const FLAGS: usize = 33;
const RESERVED: usize = 36;

/// A log with one vote and a frame of the next sequence, whose header bytes are replaced by `changed`.
fn log_with(kind: Kind, body: &[u8], changed: &[(usize, u8)]) -> ForgetfulDisk {
    let disk = ForgetfulDisk::default();
    let (store, mut driver) = open(&disk).unwrap();
    save_vote(&store, &mut driver, Vote::new(1, 1)).unwrap();
    let header = FileHeader::read(&disk.bytes(1)[..FILE_HEADER_BYTES as usize]).unwrap();
    let log_id = matches!(kind, Kind::Entry | Kind::Purge).then(|| log_id(1, 1));
    let stamp = Stamp { sequence: 2, durable: 1, kind, log_id, committed: None };
    let mut frame = Vec::new();
    write_frame(&mut frame, header.nonce, &stamp, |bytes| bytes.extend_from_slice(body));
    for (offset, byte) in changed {
        frame[*offset] = *byte;
    }
    let crc = crc32c::crc32c(&header.nonce.to_le_bytes());
    let crc = crc32c::crc32c_append(crc, &frame[CHECKED..FRAME_HEADER_BYTES]);
    frame[4..CHECKED].copy_from_slice(&crc.to_le_bytes());
    disk.overwrite(1, frame_offset(), &frame);
    disk.crash(Survival::Nothing)
}

/// The offset of that frame.
fn frame_offset() -> usize {
    (FILE_HEADER_BYTES + frame_bytes(VOTE_BYTES)) as usize
}

/// Opens the log, which must be refused because of that frame, and returns the message.
fn refused(disk: &ForgetfulDisk) -> String {
    let before = disk.bytes(1);
    let error = open(disk).expect_err("a newer version wrote it");
    assert!(matches!(error, OpenError::Unknown { .. }), "{error}");
    assert_eq!(disk.bytes(1), before, "nothing is cut");
    let message = error.to_string();
    let location = format!("log/1 at byte {}: frame 2", frame_offset());
    assert!(message.starts_with(&location), "{message}");
    assert!(message.ends_with("run the version that wrote it"), "{message}");
    message
}

#[test]
fn unknown_kind_of_frame_is_refused() {
    for body in [&b""[..], b"whatever it has"] {
        let message = refused(&log_with(Kind::Mark, body, &[(KIND, 9)]));
        assert!(message.contains("kind 9"), "{message}");
    }
}

#[test]
fn unknown_kind_with_torn_body_is_refused() {
    let disk = log_with(Kind::Mark, b"whatever it has", &[(KIND, 9)]);
    disk.damage(1, frame_offset() + FRAME_HEADER_BYTES, 1);
    refused(&disk);
}

#[test]
fn unknown_fields_of_frame_are_refused() {
    let message = refused(&log_with(Kind::Mark, b"", &[(FLAGS, 0x84)]));
    assert!(message.contains("0x84"), "{message}");
    refused(&log_with(Kind::Mark, b"", &[(RESERVED, 1)]));
}

#[test]
fn unknown_form_of_body_is_refused() {
    let entry = crate::entry::encode(&group(1, 1, 10)).to_vec();
    let changed = |offset: usize, byte| {
        let mut entry = entry.clone();
        entry[offset] = byte;
        entry
    };
    let mut vote = Vec::new();
    write_vote(&mut vote, &Vote::new(2, 1));
    let longer = vote.iter().copied().chain(iter::once(0)).collect();
    *vote.last_mut().expect("it has a last byte") = 2;
    for (kind, body, what) in [
        (Kind::Entry, changed(0, 2), "version 2"),
        (Kind::Entry, changed(1, 9), "kind 9"),
        (Kind::Vote, longer, "vote"),
        (Kind::Vote, vote, "vote"),
        (Kind::Mark, vec![1], "body"),
    ] {
        let message = refused(&log_with(kind, &body, &[]));
        assert!(message.contains(what), "{message}");
    }
    open(&log_with(Kind::Entry, &entry, &[])).unwrap();
}

/// Otherwise a file with only a header would be taken for one whose creation was interrupted.
#[test]
fn unknown_fields_of_file_are_refused() {
    for (offset, byte) in [(32, 0x20), (33, 1), (300, 1)] {
        let disk = ForgetfulDisk::default();
        drop(open(&disk).unwrap());
        let mut header = disk.bytes(1)[..FILE_HEADER_BYTES as usize].to_vec();
        header[offset] = byte;
        let checked = header.len() - 4;
        let crc = crc32c::crc32c(&header[..checked]);
        header[checked..].copy_from_slice(&crc.to_le_bytes());
        assert!(matches!(FileHeader::read(&header), Err(HeaderError::Unknown(_))));
        disk.overwrite(1, 0, &header);
        let error = open(&disk).expect_err("a newer version wrote it");
        assert!(error.to_string().starts_with("log/1 at byte 0: the file has"), "{error}");
    }
}
