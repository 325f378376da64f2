//! What a run of an import has done.

use std::collections::BTreeSet;

use reckon_api::v1;
use serde::Serialize;

use super::mend::PLACEHOLDER_TYPE;
use crate::count;
use crate::findings::Findings;
use crate::row::Row;

#[derive(Debug, Default, Serialize)]
pub struct Report {
    pub imported: u64,
    /// The events that were already stored.
    pub skipped: u64,
    /// The part of `skipped` that the store has removed since.
    #[serde(skip_serializing_if = "is_zero")]
    pub removed: u64,
    pub replaced_ids: u64,
    /// The events that are not copied. Their placeholders do not count as imported.
    pub unstorable: u64,
    /// The streams whose names the store refuses.
    pub unstorable_streams: BTreeSet<String>,
    #[serde(skip_serializing_if = "Findings::is_empty")]
    pub findings: Findings,
    /// The part of `skipped` that this run may have stored itself, by a request whose answer was lost.
    #[serde(skip)]
    skipped_in_retries: u64,
    #[serde(skip)]
    ended_preservation: bool,
}

impl Report {
    pub fn text(&self) -> String {
        let mut parts =
            vec![format!("{} imported", self.imported), format!("{} already stored", self.skipped)];
        for (number, what) in [
            (self.removed, "of them removed since"),
            (self.unstorable, "not copied"),
            (self.replaced_ids, "with a new id"),
        ] {
            if number > 0 {
                parts.push(format!("{number} {what}"));
            }
        }
        parts.join(", ")
    }

    /// What the user must know beside the numbers.
    pub fn notices(&self) -> Vec<String> {
        let mut notices: Vec<_> = self.findings.describe().map(|(_, text)| text).collect();
        if self.skipped_in_retries > 0 {
            notices.push(format!(
                "a request was repeated, so this run itself may have stored {} of those that count as already stored",
                count(self.skipped_in_retries, "event")
            ));
        }
        if self.ended_preservation {
            notices.push(
                "the earlier events of this store have preserved times, but these have the time of this import, and \
                 their own only as occurred_at_us; the store accepts no further import with --preserve"
                    .to_owned(),
            );
        }
        notices
    }

    pub(super) fn count(&mut self, answer: &v1::ImportResponse, rows: &[Row], was_repeated: bool) {
        // A new placeholder is the first event of its request.
        let is_placeholder = self.unstorable > 0 && rows[0].event.event_type == PLACEHOLDER_TYPE;
        self.imported += answer.imported.saturating_sub(u64::from(is_placeholder));
        self.skipped += answer.skipped;
        self.removed += answer.removed;
        if was_repeated {
            self.skipped_in_retries += answer.skipped;
        }
        self.ended_preservation |= answer.ended_preservation;
    }
}

#[allow(clippy::trivially_copy_pass_by_ref, reason = "serde passes a reference")]
const fn is_zero(number: &u64) -> bool {
    *number == 0
}
