//! Determines which events of a record are readable. The head of the stream decides, so a read never returns removed
//! events, whatever this node's files still contain.
//!
//! The overlay is the part of the state that is still in memory.

use std::cell::RefCell;
use std::collections::HashMap;

use super::StateReader;
use super::losses::Hidden;
use crate::engine::error::ReadError;
use crate::engine::head::Head;
use crate::engine::overlay::Overlay;
use crate::engine::removals::Removals;
use crate::event::StoredRecord;

/// The readable events of one layer's records.
#[derive(Debug)]
pub(super) struct Visibility<'a> {
    reader: &'a StateReader,
    heads: Heads<'a>,
    /// The heads that were looked up, by stream.
    looked_up: RefCell<HashMap<String, Option<Head>>>,
}

#[derive(Debug)]
enum Heads<'a> {
    /// The layer is the active overlay. It has the heads of all streams with records in it.
    Active(&'a Overlay),
    /// The layer is below the active overlay. Most streams have no removals, and their heads are not looked up.
    Below(&'a Removals),
}

impl<'a> Visibility<'a> {
    /// For records of the active overlay.
    pub fn in_active(reader: &'a StateReader, overlay: &'a Overlay) -> Self {
        Self { reader, heads: Heads::Active(overlay), looked_up: RefCell::default() }
    }

    /// For records of all other layers. May read files and takes the engine's lock, so the caller must not hold it.
    pub fn below_active(reader: &'a StateReader, removals: &'a Removals) -> Self {
        Self { reader, heads: Heads::Below(removals), looked_up: RefCell::default() }
    }

    /// The first readable version of the record; `None` if the whole record was removed.
    pub fn first_readable(&self, stored: &StoredRecord) -> Result<Option<u64>, ReadError> {
        self.split(stored, &mut drop)
    }

    /// Like [`Self::first_readable`]. Passes on the hidden part of the record, if the watch of the reader needs it.
    pub fn split(
        &self,
        stored: &StoredRecord,
        add_hidden: &mut dyn FnMut(Hidden),
    ) -> Result<Option<u64>, ReadError> {
        let stream_id = stored.record.stream_id();
        let head = match &self.heads {
            Heads::Active(overlay) => overlay.head_here(stream_id).copied(),
            Heads::Below(removals) if !removals.may_include(stream_id) => None,
            Heads::Below(_) => self.look_up(stream_id)?,
        };
        let first_version =
            head.map_or(0, |head| self.reader.sight.first_version_in(&head, stored));
        let first_stored = stored.first_version + u64::from(stored.removed);
        if first_stored < first_version
            && let Some((watch, head)) = self.reader.watch.as_ref().zip(head)
            && watch.is_concerned(&head)
        {
            add_hidden(Hidden { stored: stored.clone(), head, end_version: first_version });
        }
        Ok((first_version <= stored.last_version()).then(|| first_stored.max(first_version)))
    }

    fn look_up(&self, stream_id: &str) -> Result<Option<Head>, ReadError> {
        if let Some(head) = self.looked_up.borrow().get(stream_id) {
            return Ok(*head);
        }
        let head = self.reader.stored_head(stream_id)?;
        self.looked_up.borrow_mut().insert(stream_id.to_owned(), head);
        Ok(head)
    }
}
