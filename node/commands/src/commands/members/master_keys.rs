//! Master keys are files of each node, so a new member does not get them from the store.

use reckon_api::client::Error;
use reckon_api::{Client, Reason, v1};

use super::plan::{Goal, answers};
use crate::failure::Failure;

/// The master keys that encrypt keys of the store, or why they are unknown.
#[derive(Debug)]
pub struct MasterKeys(Result<Vec<v1::MasterKeyStatus>, Error>);

impl MasterKeys {
    pub async fn ask(client: &Client) -> Self {
        Self(match client.key_status(v1::KeyStatusRequest {}).await {
            Ok(status) => Ok(status.master_keys.into_iter().filter(|key| key.keys > 0).collect()),
            Err(error) if error.reason() == Some(Reason::FeatureLevel) => Ok(Vec::new()),
            Err(error) => Err(error),
        })
    }

    /// Refuses to remove a member with a master key that none of the remaining, answering voters has.
    pub fn check_removal(&self, members: &[v1::Member], goal: &Goal) -> Result<(), Failure> {
        let Some(leaving) = goal.leaving else { return Ok(()) };
        let counts =
            |it: &&v1::Member| it.voter || [goal.voter, goal.leaving].contains(&Some(it.node_id));
        let is_last = |key: &&v1::MasterKeyStatus| {
            let holders =
                members.iter().filter(|it| answers(it) && !key.missing_on.contains(&it.name));
            holders.filter(counts).map(|it| it.node_id).eq([leaving])
        };
        let Some(key) = self.0.iter().flatten().find(is_last) else { return Ok(()) };
        let message = format!(
            "member {leaving} has the master key {} ({}), which the remaining voters lack: copy it to them first",
            key.id, key.file
        );
        Err(Failure::refused(Reason::UnsafeMembershipChange, message))
    }

    pub fn notices(&self) -> Vec<String> {
        let keys = match &self.0 {
            Ok(keys) => keys.iter().filter(|key| !key.missing_on.is_empty()),
            Err(error) => return vec![format!("the master keys are not checked: {error}")],
        };
        let describe = |key: &v1::MasterKeyStatus| {
            let names = key.missing_on.join(", ");
            format!("the master key {} is missing on {names}: encrypted streams fail there", key.id)
        };
        keys.map(describe).collect()
    }
}
