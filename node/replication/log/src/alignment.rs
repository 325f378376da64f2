//! Makes a log fit a checkpoint that came from another member.

use std::io;

use openraft::storage::RaftLogStorage as _;

use crate::LogStore;
use crate::types::LogId;

impl LogStore {
    /// Lets the log continue behind `applied`, the last entry of the checkpoint. Call it before each start of Raft: a crash
    /// may have followed the installation of the checkpoint.
    ///
    /// A log that has this entry stays as it is, because this member has acknowledged the entries behind it. A log
    /// whose commit mark, up to this index, proves another history stays too, but that is an error.
    pub async fn align_with(&self, applied: LogId) -> io::Result<()> {
        let index = applied.index;
        let committed = self.committed().filter(|mark| self.log_id_at(mark.index) == Some(*mark));
        if committed.is_some_and(|mark| mark.index > index) {
            // Release 0.2.4 may have continued behind entries that the checkpoint has replaced.
            return Ok(());
        }
        if let Some(mark) = committed
            && (mark > applied || (mark.index == index && mark != applied))
        {
            return Err(io::Error::other(format!(
                "the committed entry {} of term {} is not in one history with entry {index} of term {}; keep a copy \
                 of the data folder, and replace the member",
                mark.index, mark.leader_id.term, applied.leader_id.term
            )));
        }
        if self.log_id_at(index).is_some_and(|own| own != applied) {
            // Another leader's entry was committed at this index, so no entry of this log from here on was.
            let before = index.checked_sub(1).and_then(|before| self.log_id_at(before));
            self.clone().truncate_after(before).await?;
        }
        // openraft would keep a shorter log that ends in a later term, and then append behind a gap.
        if self.last_log_id().is_none_or(|last| last.index < index) {
            self.begin_purge(applied).await?;
        }
        Ok(())
    }
}
