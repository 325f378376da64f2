//! The stamp of an append or import: the revision of the schemas by which the leader validated it. Apply compares this
//! number and validates nothing.
//!
//! ```text
//! format version (1) | kind (1) | revision, at least 1 | the complete command
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};

use super::command::{COMMAND_FORMAT_VERSION, KIND_STAMPED};
use crate::event::codec::{Reader, put_varint, varint_len};

const START: [u8; 2] = [COMMAND_FORMAT_VERSION, KIND_STAMPED];

/// Stamps an encoded append or import, or replaces its stamp. Revision 0 has no stamp, and copies nothing.
pub fn with_schema_revision(command: &Bytes, revision: u64) -> Bytes {
    let (_, inner) = split_stamp(command);
    if revision == 0 {
        return command.slice_ref(inner);
    }
    let mut buf = BytesMut::with_capacity(START.len() + varint_len(revision) + inner.len());
    buf.put_slice(&START);
    put_varint(&mut buf, revision);
    buf.put_slice(inner);
    buf.freeze()
}

/// The revision in the stamp, and the command without the stamp. An invalid stamp stays, so that decoding refuses it.
pub(super) fn split_stamp(command: &[u8]) -> (u64, &[u8]) {
    let Some(rest) = command.strip_prefix(&START) else { return (0, command) };
    let mut reader = Reader::new(rest);
    match reader.varint() {
        Ok(revision @ 1..) => (revision, reader.rest()),
        _ => (0, command),
    }
}
