//! The log level of one node.

use super::Client;
use super::error::Error;
use crate::v1;

impl Client {
    /// Changes the log level of the node at `endpoint`, and returns the level in force.
    pub async fn set_log_level(
        &self,
        endpoint: &str,
        request: v1::SetLogLevelRequest,
    ) -> Result<String, Error> {
        let timeout = self.options().attempt_timeout;
        let answer = self.ask(endpoint, timeout, request, |mut node, it| async move {
            node.set_log_level(it).await
        });
        Ok(answer.await?.level)
    }
}
