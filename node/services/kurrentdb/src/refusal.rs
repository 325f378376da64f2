//! Converts refusals to the forms by which clients choose their exceptions.
//!
//! Clients recognise a refusal by its code, its trailer `exception`, or the wording of its message. Some lose the class
//! of a refusal that has details, so the reason moves into the message.

use std::task::{Context, Poll};

use futures::future::MapOk;
use futures::{StreamExt as _, TryFutureExt as _, TryStreamExt as _, stream};
use http::{Request, Response};
use percent_encoding::{AsciiSet, CONTROLS, utf8_percent_encode};
use prost::Message;
use reckon_api::Reason;
use reckon_kurrentdb_api as api;
use reckon_requests::answer::Pages;
use tonic::body::Body;
use tonic::server::NamedService;
use tonic::{Code, Status};
use tonic_types::StatusExt as _;
use tower::Service;

const ESCAPED: &AsciiSet = &CONTROLS.add(b'%');
/// The most characters of a client's text in a message or trailer.
const QUOTED_CHARS_MAX: usize = reckon_base::limits::STREAM_ID_BYTES_MAX;

/// A gRPC server whose refusals before the first message are translated.
#[derive(Debug, Clone)]
pub struct Translated<S>(pub S);

impl<S: NamedService> NamedService for Translated<S> {
    const NAME: &'static str = S::NAME;
}

impl<S: Service<Request<Body>, Response = Response<Body>>> Service<Request<Body>>
    for Translated<S>
{
    type Response = Response<Body>;
    type Error = S::Error;
    type Future = MapOk<S::Future, fn(Response<Body>) -> Response<Body>>;

    fn poll_ready(&mut self, context: &mut Context<'_>) -> Poll<Result<(), S::Error>> {
        self.0.poll_ready(context)
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.0.call(request).map_ok(|response| match Status::from_header_map(response.headers()) {
            Some(status) if Reason::of(&status).is_some() => translate(status).into_http(),
            _ => response,
        })
    }
}

/// Sends the messages of each page, and translates the error that ends them.
pub fn flatten<T: Send + 'static>(pages: Pages<Vec<T>>) -> Pages<T> {
    translate_end(pages).map_ok(|page| stream::iter(page.into_iter().map(Ok))).try_flatten().boxed()
}

/// Translates the error that ends a stream.
pub fn translate_end<T: 'static>(pages: Pages<T>) -> Pages<T> {
    let pages = pages.map_err(|status| match Reason::of(&status) {
        // Clients reconnect only after this code.
        Some(Reason::Expired) => Status::unavailable(translate(status).message()),
        _ => translate(status),
    });
    pages.boxed()
}

/// Converts a refusal of Reckon. Any other status stays as it is.
pub fn translate(status: Status) -> Status {
    let Some(reason) = Reason::of(&status) else { return status };
    let message = format!("{} ({})", status.message(), reason.as_str());
    if let Some(bytes_max) = size_limit(&status) {
        let values = [("maximum-append-size", &*bytes_max.to_string())];
        return exception(Code::InvalidArgument, message, "maximum-append-size-exceeded", &values);
    }
    match reason {
        Reason::InsufficientPermissions => access_denied(message),
        Reason::StreamTombstoned => stream_deleted(&value(&status, "stream")),
        Reason::SchemaViolation | Reason::KeyErased | Reason::EventIdReused => {
            Status::invalid_argument(message)
        }
        Reason::OutcomeUnknown | Reason::DeadlineExceeded => Status::deadline_exceeded(message),
        _ if reason.retryable() => Status::unavailable(message),
        _ => Status::new(reason.code(), message),
    }
}

/// A value in a refusal of Reckon. Empty: it has none with this name.
pub fn value(status: &Status, name: &str) -> String {
    let info = status.get_details_error_info();
    info.and_then(|mut info| info.metadata.remove(name)).unwrap_or_default()
}

/// The maximum size in bytes, if an event or an append was refused for its size.
pub fn size_limit(status: &Status) -> Option<u32> {
    let is_size = ["event_bytes_max", "append_bytes_max"].contains(&&*value(status, "limit"));
    value(status, "maximum").parse().ok().filter(|_| is_size)
}

/// A refusal with the trailer `exception`, and with further trailers.
pub fn exception(
    code: Code,
    message: String,
    name: &str,
    values: &[(&'static str, &str)],
) -> Status {
    let mut status = Status::new(code, message);
    for (key, text) in [("exception", name)].iter().chain(values) {
        let encoded = utf8_percent_encode(shortened(text), ESCAPED).to_string();
        status.metadata_mut().insert(*key, encoded.parse().expect("the text is printable ASCII"));
    }
    status
}

pub fn access_denied(message: String) -> Status {
    exception(Code::PermissionDenied, message, "access-denied", &[])
}

pub fn stream_deleted(stream_id: &str) -> Status {
    let message = format!("Event stream '{stream_id}' is deleted.");
    exception(Code::FailedPrecondition, message, "stream-deleted", &[("stream-name", stream_id)])
}

/// The refusal of a start after the last position. The Python client recognises its code and its first sentence.
pub fn beyond_end(field: &str, value: u64, last: u64) -> Status {
    Status::unknown(format!(
        "Unexpected FilteredReadAllResult: InvalidPosition. The last position of the store is {last}, and {field} \
         {value} is beyond it; reset checkpoints of another database"
    ))
}

/// The refusal of an invalid value. `what` is the rest of the sentence after the field and the value.
pub fn invalid(field: &str, value: &str, what: &str) -> Status {
    Status::invalid_argument(format!("{field} {:?} {what}", shortened(value)))
}

/// The refusal of a request without a necessary field.
pub fn missing(field: &str) -> Status {
    Status::invalid_argument(format!("{field} is missing"))
}

/// A status with one detail, whose type has this full name.
pub fn rich(code: Code, message: &str, name: &str, detail: &impl Message) -> api::RichStatus {
    let type_url = format!("type.googleapis.com/{name}");
    let detail = Some(prost_types::Any { type_url, value: detail.encode_to_vec() });
    api::RichStatus { code: code as i32, message: message.to_owned(), detail }
}

/// Statuses are sent in headers, whose size clients limit.
pub fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(QUOTED_CHARS_MAX)]
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn translated_refusals_have_no_details() {
        for reason in Reason::ALL {
            assert!(translate(reason.plain("why")).details().is_empty(), "{reason:?}");
        }
        for (reason, code) in [
            (Reason::OutcomeUnknown, Code::DeadlineExceeded),
            (Reason::DiskFull, Code::Unavailable),
            (Reason::NoQuorum, Code::Unavailable),
            (Reason::SchemaViolation, Code::InvalidArgument),
            (Reason::Expired, Code::Unauthenticated),
        ] {
            let status = translate(reason.plain("why"));
            assert_eq!(status.code(), code);
            assert_eq!(status.message(), format!("why ({})", reason.as_str()));
        }
    }

    #[test]
    fn names_in_trailers_are_percent_encoded() {
        let status = stream_deleted("zoë 100%\n");
        assert_eq!(status.metadata().get("stream-name").unwrap(), "zo%C3%AB 100%25%0A");
    }
}
