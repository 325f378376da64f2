//! The time of the last check that has read its whole [`Share`]. Backups and the continuous backup continue from it, so
//! a backup that reads no contents, or a time without a leader, skips no object.

use object_store::path::Path;
use serde::{Deserialize, Serialize};

use crate::plan::share::Share;
use crate::repository::Folder;

const CHECKED: &str = "checked.json";

#[derive(Debug, Serialize, Deserialize)]
struct Checked {
    time_us: u64,
}

impl Folder {
    /// Without a readable record, all objects are due.
    pub(crate) async fn due_share(&self, now_us: u64) -> Share {
        let checked = self.get_json::<Checked>(&self.checked_path()).await.ok().flatten();
        Share { previous_us: checked.map_or(0, |checked| checked.time_us), now_us }
    }

    /// After a failed write, the next check only repeats this share.
    pub(crate) async fn record_share(&self, share: Share) {
        let object = serde_json::to_vec(&Checked { time_us: share.now_us });
        let object = object.expect("a number is plain data");
        if let Err(error) = self.put(&self.checked_path(), object).await {
            tracing::warn!(%error, "the time of the verification is not recorded");
        }
    }

    fn checked_path(&self) -> Path {
        self.path.clone().join(CHECKED)
    }
}
