//! The binary form of the commands and the state of links.
//!
//! ```text
//! command: kind (1) | name | create:      definition, creation (16), backfill (1), start (1)
//!                          | update:      definition, creation (16)
//!                          | set running: running (1)
//!                          | delete:      with stream (1)
//!                          | advance:     run, from, next, tally, record count, records
//! state:   count, then per link: name, definition, run, running (1), checkpoint + 1 or 0, two times, derived, tally
//! ```

use bytes::{BufMut as _, Bytes, BytesMut};
use uuid::Uuid;

use super::{LinkAdvance, LinkCommand, LinkRun, LinkState, LinkTally, Links, link_stream};
use crate::engine::CorruptCommand;
use crate::engine::holds::Claim;
use crate::event::codec::{Reader, prefixed_len, put_prefixed, put_varint};
use crate::event::{Malformed, RecordView, has_control};

const CREATE: u8 = 1;
const SET_RUNNING: u8 = 2;
const DELETE: u8 = 3;
const ADVANCE: u8 = 4;
pub(in crate::engine) const KIND_UPDATE_LINK: u8 = 5;

impl LinkCommand {
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        match self {
            Self::Create { name, definition, creation, backfill, start } => {
                put_header(buf, CREATE, name);
                put_prefixed(buf, definition);
                buf.put_slice(creation.as_bytes());
                buf.put_u8(u8::from(*backfill));
                buf.put_u8(u8::from(*start));
            }
            Self::Update { name, definition, creation } => {
                put_header(buf, KIND_UPDATE_LINK, name);
                put_prefixed(buf, definition);
                buf.put_slice(creation.as_bytes());
            }
            Self::SetRunning { name, running } => {
                put_header(buf, SET_RUNNING, name);
                buf.put_u8(u8::from(*running));
            }
            Self::Delete { name, with_stream } => {
                put_header(buf, DELETE, name);
                buf.put_u8(u8::from(*with_stream));
            }
            Self::Advance(LinkAdvance { name, run, from, next, tally, records }) => {
                put_header(buf, ADVANCE, name);
                put_run(buf, *run);
                put_varint(buf, *from);
                put_varint(buf, *next);
                put_tally(buf, tally);
                put_varint(buf, records.len() as u64);
                buf.reserve(records.iter().map(|record| prefixed_len(record.bytes().len())).sum());
                for record in records {
                    put_prefixed(buf, record.bytes());
                }
            }
        }
    }

    /// Decodes a command with a reader of `bytes`. Records are slices of them.
    pub(in crate::engine) fn read(
        bytes: &Bytes,
        reader: &mut Reader<'_>,
    ) -> Result<Self, CorruptCommand> {
        let kind = reader.u8()?;
        let name = reader.text()?.to_owned();
        if name.is_empty() || has_control(&name) {
            return Err(CorruptCommand::Invalid("the link has an invalid name"));
        }
        Ok(match kind {
            CREATE => Self::Create {
                name,
                // Copied, because the definition is kept longer than the group that contained it.
                definition: Bytes::copy_from_slice(reader.prefixed()?),
                creation: Uuid::from_bytes(reader.byte_array()?),
                backfill: read_bool(reader)?,
                start: read_bool(reader)?,
            },
            KIND_UPDATE_LINK => Self::Update {
                name,
                definition: Bytes::copy_from_slice(reader.prefixed()?),
                creation: Uuid::from_bytes(reader.byte_array()?),
            },
            SET_RUNNING => Self::SetRunning { name, running: read_bool(reader)? },
            DELETE => Self::Delete { name, with_stream: read_bool(reader)? },
            ADVANCE => Self::Advance(LinkAdvance {
                run: read_run(reader)?,
                from: reader.varint()?,
                next: reader.varint()?,
                tally: read_tally(reader)?,
                records: read_records(bytes, reader, &link_stream(&name))?,
                name,
            }),
            _ => return Err(CorruptCommand::Invalid("the link command has an unknown kind")),
        })
    }
}

impl Links {
    pub(in crate::engine) fn put(&self, buf: &mut BytesMut) {
        put_varint(buf, self.by_name.len() as u64);
        for (name, link) in self.iter() {
            put_prefixed(buf, name.as_bytes());
            put_prefixed(buf, &link.definition);
            put_run(buf, link.run);
            buf.put_u8(u8::from(link.running));
            put_varint(buf, link.next_position.map_or(0, |position| position + 1));
            put_varint(buf, link.created_at_us);
            put_varint(buf, link.progress_at_us);
            put_varint(buf, link.derived);
            put_tally(buf, &link.tally);
        }
    }

    pub(in crate::engine) fn read(reader: &mut Reader<'_>) -> Result<Self, Malformed> {
        let mut links = Self::default();
        for _ in 0..reader.varint()? {
            let name = reader.text()?.to_owned();
            let link = LinkState {
                definition: Bytes::copy_from_slice(reader.prefixed()?),
                run: read_run(reader)?,
                running: read_bool(reader)?,
                next_position: reader.varint()?.checked_sub(1),
                created_at_us: reader.varint()?,
                progress_at_us: reader.varint()?,
                derived: reader.varint()?,
                claim: Claim::ALL,
                tally: read_tally(reader)?,
            };
            links.set(name, link);
        }
        Ok(links)
    }
}

fn put_header(buf: &mut BytesMut, kind: u8, name: &str) {
    buf.put_u8(kind);
    put_prefixed(buf, name.as_bytes());
}

fn put_run(buf: &mut BytesMut, run: LinkRun) {
    buf.put_slice(run.creation.as_bytes());
    put_varint(buf, run.generation);
}

fn read_run(reader: &mut Reader<'_>) -> Result<LinkRun, Malformed> {
    Ok(LinkRun { creation: Uuid::from_bytes(reader.byte_array()?), generation: reader.varint()? })
}

fn put_tally(buf: &mut BytesMut, tally: &LinkTally) {
    for number in [tally.processed, tally.failed, tally.last_position, tally.last_epoch_us] {
        put_varint(buf, number);
    }
    put_prefixed(buf, tally.last_error.as_bytes());
}

fn read_tally(reader: &mut Reader<'_>) -> Result<LinkTally, Malformed> {
    Ok(LinkTally {
        processed: reader.varint()?,
        failed: reader.varint()?,
        last_position: reader.varint()?,
        last_epoch_us: reader.varint()?,
        last_error: reader.text()?.to_owned(),
    })
}

fn read_records(
    bytes: &Bytes,
    reader: &mut Reader<'_>,
    stream_id: &str,
) -> Result<Vec<RecordView>, CorruptCommand> {
    // The list grows as records are read, because the count is untrusted.
    let mut records = Vec::new();
    for _ in 0..reader.varint()? {
        let record = RecordView::new(bytes.slice_ref(reader.prefixed()?))?;
        if record.stream_id() != stream_id || !record.has_plain_names() {
            return Err(CorruptCommand::Invalid("a record of the link has an invalid name"));
        }
        records.push(record);
    }
    Ok(records)
}

fn read_bool(reader: &mut Reader<'_>) -> Result<bool, Malformed> {
    match reader.u8()? {
        0 => Ok(false),
        1 => Ok(true),
        _ => Err(Malformed::NumberTooLarge),
    }
}
