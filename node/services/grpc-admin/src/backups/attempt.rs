//! Records the result of a backup in the status of its node, also if the caller gives up.

use reckon_api::Reason;
use reckon_member::node::Node;
use tonic::Status;

pub struct Attempt {
    /// `None`: the result is known.
    node: Option<Node>,
    begun_us: u64,
}

impl Attempt {
    pub fn begin(node: &Node, begun_us: u64) -> Self {
        Self { node: Some(node.clone()), begun_us }
    }

    /// A busy node has not attempted the backup.
    pub fn finish(mut self, failure: Option<&Status>) {
        if let Some(node) = self.node.take()
            && failure.and_then(Reason::of) != Some(Reason::BackupBusy)
        {
            node.record_backup(self.begun_us, failure.map(Status::message));
        }
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        if let Some(node) = &self.node {
            node.record_backup(
                self.begun_us,
                Some("its caller has cancelled it, or has timed out"),
            );
        }
    }
}
