//! Lists the keys that were erased after a cursor. An erasure has no position: the engine records only its page of keys.

use reckon_api::v1::ErasureCursor;
use reckon_base::limits::ERASURE_PAGES_MAX;
use reckon_engine::engine::{
    AppliedErasures, ReadError, ReaderErasures, StateReader, SubscriptionState,
};

/// The cursor after all erasures so far.
pub fn from_now(reader: &StateReader, history: u64) -> ErasureCursor {
    // In this order, no erasure after the revision is older than the time.
    let epoch_us = reader.epoch_us();
    ErasureCursor { history, revision: reader.keys().revision(), epoch_us, ..Default::default() }
}

/// Whether [`list`] may find an erasure.
pub fn are_due(reader: &StateReader, history: u64, cursor: &ErasureCursor) -> bool {
    let keys = reader.keys();
    cursor.history != history
        || cursor.next_page > 0
        || !(keys.erasure_revision()..=keys.revision()).contains(&cursor.revision)
}

/// The erasures that the reported cursor of a reader confirms; `None` if the replicated state would not change.
pub fn to_confirm(
    reader: &StateReader,
    state: &SubscriptionState,
    history: u64,
    cursor: Option<ErasureCursor>,
    has_problem: bool,
) -> Option<AppliedErasures> {
    let now = from_now(reader, history);
    let valid = cursor.filter(|it| it.history == history && it.revision <= now.revision);
    // A new reader has no erased data yet.
    let cursor = valid.or_else(|| state.reader.is_none().then_some(now))?;
    let applied = AppliedErasures { revision: cursor.revision, epoch_us: cursor.epoch_us };
    let after = ReaderErasures::after(state.reader, applied, &reader.keys(), now.epoch_us);
    // Otherwise a stuck process and a working one would undo each other's reports, each with an entry in the log.
    let revokes = matches!(
        (state.reader, after),
        (Some(ReaderErasures::Confirmed { .. }), ReaderErasures::Owed { .. })
    );
    (state.reader != Some(after) && !(revokes && has_problem)).then_some(applied)
}

/// Returns the ids of some erased keys, and advances the cursor. May read files.
pub fn list(
    reader: &StateReader,
    history: u64,
    cursor: &mut ErasureCursor,
) -> Result<Vec<String>, ReadError> {
    let now = from_now(reader, history);
    if !are_due(reader, history, cursor) {
        // Otherwise the next listing would read all pages that a new master key has changed.
        *cursor = now;
        return Ok(Vec::new());
    }
    if cursor.history != history || cursor.revision.max(cursor.next_revision) > now.revision {
        *cursor = ErasureCursor { history, ..Default::default() };
    }
    if cursor.next_page == 0 {
        (cursor.next_revision, cursor.next_epoch_us) = (now.revision, now.epoch_us);
    }
    let pages: Vec<u64> = if cursor.revision == 0 {
        (cursor.next_page..reader.keys().pages()).take(ERASURE_PAGES_MAX + 1).collect()
    } else {
        reader
            .changed_key_pages(cursor.revision + 1)?
            .split_off(&cursor.next_page)
            .into_keys()
            .collect()
    };
    let mut ids = Vec::new();
    for &page in pages.iter().take(ERASURE_PAGES_MAX) {
        let keys = reader.key_page(page)?.keys;
        let erased = keys.iter().filter(|key| key.erased_us >= Some(cursor.epoch_us));
        ids.extend(erased.map(|key| key.id.to_string()));
    }
    *cursor = match pages.get(ERASURE_PAGES_MAX) {
        Some(&next_page) => ErasureCursor { next_page, ..*cursor },
        None => {
            ErasureCursor { revision: cursor.next_revision, epoch_us: cursor.next_epoch_us, ..now }
        }
    };
    Ok(ids)
}
