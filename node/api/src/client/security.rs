//! Checks and revocations of tokens.

use futures::stream::BoxStream;

use super::call::calls;
use super::error::Error;
use super::{Client, pages};
use crate::v1;

calls! {
    /// Checks a token. An invalid token is refused with the same reason as a call that uses it.
    call verify_token(VerifyTokenRequest) -> VerifyTokenResponse;
    /// Checks a token, and that it permits an action on a resource.
    call authorize(AuthorizeRequest) -> AuthorizeResponse;
    /// Revokes tokens, and all tokens that were delegated from them.
    call revoke(RevokeRequest) -> RevokeResponse;
    /// Returns the revocation of a target, if it has one.
    call check_revocation(CheckRevocationRequest) -> CheckRevocationResponse;
    /// Removes the revocation of a target. If the first answer is lost, the retry reports that there was none.
    call undo_revocation(UndoRevocationRequest) -> UndoRevocationResponse;
}

impl Client {
    /// Returns the revocations that are in force, from all pages. An error ends the stream.
    pub fn list_revocations(
        &self,
        request: v1::ListRevocationsRequest,
    ) -> BoxStream<'static, Result<v1::Revocation, Error>> {
        let v1::ListRevocationsRequest { page_size, page_token } = request;
        let client = self.clone();
        pages::items("revocations", page_token, move |page_token| {
            let client = client.clone();
            let request = v1::ListRevocationsRequest { page_size, page_token };
            async move {
                let page = client.call(request).await?;
                Ok((page.revocations, page.next_page_token))
            }
        })
    }
}
