//! The calls of the service `Keys`, and `Streams.Erase`. All of them are safe to send twice.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::{Client, pages};
use crate::v1;
use crate::v1::erase_request::Target;

calls! {
    /// Adds or replaces a rule that says which key encrypts the new events of streams.
    call_long encrypt(EncryptRequest) -> EncryptResponse;
    /// Names the data that a rule does not cover, and the shared key that it would replace. Changes nothing.
    call_long examine_encryption_rule(ExamineEncryptionRuleRequest) -> ExamineEncryptionRuleResponse;
    /// Removes a rule. Keys and stored events do not change.
    call remove_encryption_rule(RemoveEncryptionRuleRequest) -> RemoveEncryptionRuleResponse;
    /// Describes one key.
    call get_key(GetKeyRequest) -> GetKeyResponse;
    /// Permits appends under the name of an erased key again.
    call renew_key(RenewKeyRequest) -> RenewKeyResponse;
    /// Describes the master keys, and the copies of the key table beside backups.
    call_long key_status(KeyStatusRequest) -> KeyStatusResponse;
    /// Stops updating the key table at a backup location.
    call forget_key_location(ForgetLocationRequest) -> ForgetLocationResponse;
}

calls! {
    /// Erases a key in the store and beside its backups. The data that it encrypts can never be read again.
    call_long erase(EraseRequest) -> EraseResponse;
}

impl Client {
    /// Erases the key with this name. Fails with `DATA_UNCOVERED` if data of its streams stays readable;
    /// [`Client::erase`] has the option `accept_uncovered`.
    pub async fn erase_key(&self, name: &str) -> Result<v1::EraseResponse, Error> {
        let target = Some(Target::Key(name.to_owned()));
        self.erase(v1::EraseRequest { target, accept_uncovered: false }).await
    }

    /// Like [`Client::erase_key`], for a stream that has its own key.
    pub async fn erase_stream(&self, stream_id: &str) -> Result<v1::EraseResponse, Error> {
        let target = Some(Target::StreamId(stream_id.to_owned()));
        self.erase(v1::EraseRequest { target, accept_uncovered: false }).await
    }

    /// Lists all rules. An error ends the list.
    pub fn list_encryption_rules(&self) -> BoxStream<'static, Result<v1::EncryptionRule, Error>> {
        let client = self.clone();
        pages::items("rules", String::new(), move |page_token| {
            let client = client.clone();
            async move {
                let request = v1::ListEncryptionRulesRequest { page_token };
                let page = client.call(request).await?;
                Ok((page.rules, page.next_page_token))
            }
        })
    }

    /// Lists keys in the byte order of their names, from the request's `page_token` on. An error ends the list.
    pub fn list_keys(
        &self,
        request: v1::ListKeysRequest,
    ) -> BoxStream<'static, Result<v1::EncryptionKey, Error>> {
        let client = self.clone();
        let v1::ListKeysRequest { prefix, page_token } = request;
        pages::items("keys", page_token, move |page_token| {
            let (client, prefix) = (client.clone(), prefix.clone());
            async move {
                let request = v1::ListKeysRequest { prefix, page_token };
                let page = client.call(request).await?;
                Ok((page.keys, page.next_page_token))
            }
        })
    }
}
