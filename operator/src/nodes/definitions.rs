//! Calls about the encryption rules, schemas and links of a store.

use reckon_api::v1;
use reckon_api::v1::keys_client::KeysClient;
use reckon_api::v1::links_client::LinksClient;
use reckon_api::v1::schemas_client::SchemasClient;
use tonic::Status;

use super::{Address, MEMBERS_TIMEOUT, Nodes, with_timeout};

/// The limit of a list that has no pages.
const LIST_BYTES_MAX: usize = 32 << 20;

impl Nodes {
    /// All encryption rules of the store.
    pub async fn encryption_rules(
        &self,
        address: &Address,
    ) -> Result<Vec<v1::EncryptionRule>, Status> {
        let mut client = KeysClient::new(self.channel(address));
        let (mut rules, mut page_token) = (Vec::new(), String::new());
        loop {
            let request = v1::ListEncryptionRulesRequest { page_token };
            let page = with_timeout(MEMBERS_TIMEOUT, |it| client.list_rules(it), request).await?;
            rules.extend(page.rules);
            page_token = page.next_page_token;
            if page_token.is_empty() {
                return Ok(rules);
            }
        }
    }

    /// The master keys of the store, and the members that lack them.
    pub async fn key_status(&self, address: &Address) -> Result<v1::KeyStatusResponse, Status> {
        let mut client = KeysClient::new(self.channel(address));
        with_timeout(MEMBERS_TIMEOUT, |it| client.status(it), v1::KeyStatusRequest {}).await
    }

    /// The event types that have a schema.
    pub async fn schemas(&self, address: &Address) -> Result<Vec<v1::SchemaInfo>, Status> {
        let mut client =
            SchemasClient::new(self.channel(address)).max_decoding_message_size(LIST_BYTES_MAX);
        let answer =
            with_timeout(MEMBERS_TIMEOUT, |it| client.list(it), v1::ListSchemasRequest {}).await?;
        Ok(answer.schemas)
    }

    /// The links of the store.
    pub async fn links(&self, address: &Address) -> Result<Vec<v1::Link>, Status> {
        let mut client =
            LinksClient::new(self.channel(address)).max_decoding_message_size(LIST_BYTES_MAX);
        let answer =
            with_timeout(MEMBERS_TIMEOUT, |it| client.list(it), v1::ListLinksRequest {}).await?;
        Ok(answer.links)
    }
}
