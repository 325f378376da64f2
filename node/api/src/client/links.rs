//! The calls of the service `Links`. All of them are safe to send twice.

use super::Client;
use super::call::calls;
use super::error::Error;
use crate::v1;

calls! {
    /// Creates a link. Changes nothing if it exists with the same definition.
    call_long create_link(CreateLinkRequest) -> CreateLinkResponse;
    /// Replaces the definition of a link from its checkpoint on.
    call_long update_link(UpdateLinkRequest) -> UpdateLinkResponse;
    /// Skips the event at which a link has failed. A repetition skips no other event.
    call skip_link_event(SkipLinkEventRequest) -> SkipLinkEventResponse;
    /// Returns a link with its status and counters.
    call link(GetLinkRequest) -> GetLinkResponse;
    /// Returns all links.
    call list_links(ListLinksRequest) -> ListLinksResponse;
    /// Starts a link. It continues where it stopped.
    call start_link(StartLinkRequest) -> StartLinkResponse;
    /// Stops a link.
    call stop_link(StopLinkRequest) -> StopLinkResponse;
    /// Deletes a link. If the first answer is lost, the retry may fail because the link does not exist any more.
    call delete_link(DeleteLinkRequest) -> DeleteLinkResponse;
    /// Returns a link with its lag. One attempt may use the whole deadline, because the leader counts events.
    call_long link_info(LinkInfoRequest) -> LinkInfoResponse;
}
