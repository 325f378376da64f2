//! The client that replaces the master key, and destroys the old one as soon as the store permits it. If that is too
//! early, the audit cannot read the encrypted events.

use std::ops::Range;

use reckon_api::v1;
use reckon_engine::encryption::{MasterKey, MasterKeys, SECRET_BYTES};
use v1::keys_client::KeysClient;

use super::caller::{Caller, RETRY_MS};
use super::{Effect, Stage};

/// The master keys with these numbers. The last one is the newest.
pub fn master_keys(numbers: Range<u8>) -> MasterKeys {
    MasterKeys::new(numbers.map(|number| MasterKey::new(&[number; SECRET_BYTES])).collect())
}

impl Caller {
    pub async fn rotate_master_keys(mut self) {
        let mut old = 0;
        while self.pause(500..=3_000).await {
            if self.data.changes().encryption != Stage::Acknowledged {
                continue;
            }
            let both = master_keys(old..old + 2);
            self.data.machines.set_master_keys(&both);
            while !self.may_destroy(&both.ids()[0].to_string()).await {
                if !self.pause(RETRY_MS).await {
                    return;
                }
            }
            old += 1;
            self.data.machines.set_master_keys(&master_keys(old..old + 1));
            self.data.count(Effect::MasterKeyDestroyed, 1);
        }
    }

    async fn may_destroy(&mut self, id: &str) -> bool {
        let mut node = KeysClient::new(self.client.choose_node());
        let status = self.call("Status", node.status(self.request(v1::KeyStatusRequest {}))).await;
        status.is_ok_and(|status| {
            status.master_keys.iter().any(|key| key.id == id && key.needed_by.is_empty())
        })
    }
}
