//! The channels that all calls to an address share.

use std::collections::HashMap;
use std::sync::{Arc, Weak};

use parking_lot::Mutex;
use reckon_base::task;
use tokio_util::sync::CancellationToken;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Channel;

/// One channel per address. A channel is removed when its transport is retired; calls that use it continue.
#[derive(Debug, Clone, Default)]
pub(super) struct Channels(Arc<Entries>);

type Entries = Mutex<HashMap<String, Entry>>;

#[derive(Debug)]
struct Entry {
    channel: Channel,
    retirement: Option<CancellationToken>,
    _removal: Option<AbortOnDropHandle<()>>,
}

impl Entry {
    fn is_retired(&self) -> bool {
        self.retirement.as_ref().is_some_and(CancellationToken::is_cancelled)
    }
}

impl Channels {
    /// Returns the channel of an address. `open` creates a missing one, and returns the retirement of its transport.
    pub fn get_or_open<E>(
        &self,
        address: &str,
        open: impl FnOnce() -> Result<(Option<CancellationToken>, Channel), E>,
    ) -> Result<Channel, E> {
        let mut entries = self.0.lock();
        if let Some(entry) = entries.get(address).filter(|entry| !entry.is_retired()) {
            return Ok(entry.channel.clone());
        }
        let (retirement, channel) = open()?;
        let removal = retirement.clone().map(|retirement| {
            let removing = remove_after(retirement, Arc::downgrade(&self.0), address.to_owned());
            AbortOnDropHandle::new(task::spawn(removing))
        });
        entries.insert(
            address.to_owned(),
            Entry { channel: channel.clone(), retirement, _removal: removal },
        );
        Ok(channel)
    }

    pub fn remove(&self, address: &str) {
        self.0.lock().remove(address);
    }
}

async fn remove_after(retirement: CancellationToken, entries: Weak<Entries>, address: String) {
    retirement.cancelled().await;
    if let Some(entries) = entries.upgrade() {
        entries.lock().remove(&address);
    }
}
