//! The calls of the service `Links`. All of them are safe to send twice.

use super::call::calls;
use super::error::Error;
use super::{Client, links};
use crate::v1;

calls! { links;
    /// Creates a link. Changes nothing if it exists with the same definition.
    call_long create_link = create(CreateLinkRequest) -> CreateLinkResponse;
    /// Returns a link with its status and counters.
    call link = get(GetLinkRequest) -> GetLinkResponse;
    /// Returns all links.
    call list_links = list(ListLinksRequest) -> ListLinksResponse;
    /// Starts a link. It continues where it stopped.
    call start_link = start(StartLinkRequest) -> StartLinkResponse;
    /// Stops a link.
    call stop_link = stop(StopLinkRequest) -> StopLinkResponse;
    /// Deletes a link. If the first answer is lost, the retry may fail because the link does not exist any more.
    call delete_link = delete(DeleteLinkRequest) -> DeleteLinkResponse;
    /// Returns a link with its lag. One attempt may use the whole deadline, because the leader counts events.
    call_long link_info = info(LinkInfoRequest) -> LinkInfoResponse;
}
