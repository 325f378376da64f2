//! Notifies of changes of the vote, the role, the leader or the membership. openraft's server metrics cannot do that: on a
//! follower, they also change with each message of the leader.

use openraft::async_runtime::watch::WatchReceiver as _;
use reckon_base::task;
use tokio::sync::watch;

use crate::RaftCore;

/// The source of the notifications. Cheap to clone.
#[derive(Debug, Clone)]
pub struct RoleChanges(watch::Receiver<()>);

impl RoleChanges {
    /// Starts a task on the current runtime, which should be that of Raft.
    pub fn start(raft: &RaftCore) -> Self {
        let (sender, receiver) = watch::channel(());
        let mut metrics = raft.server_metrics();
        let mut known = metrics.borrow_and_update().clone();
        task::spawn(async move {
            while metrics.changed().await.is_ok() {
                let current = metrics.borrow_and_update();
                known.last_leader_contact = current.last_leader_contact;
                if known != *current {
                    known = current.clone();
                    sender.send_replace(());
                }
            }
        });
        Self(receiver)
    }

    /// Notifies of each later change, and closes when Raft stops.
    pub fn subscribe(&self) -> watch::Receiver<()> {
        let mut receiver = self.0.clone();
        receiver.mark_unchanged();
        receiver
    }
}
