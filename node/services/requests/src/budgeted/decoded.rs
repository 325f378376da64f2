//! Estimates the memory of a request before it is decoded. An element of a list can have two bytes on the wire, and two
//! hundred in memory.

use prost::encoding::{DecodeContext, WireType, decode_key, decode_varint, skip_field};
use prost_reflect::{FieldDescriptor, Kind, MessageDescriptor};
use reckon_api::Reason;
use reckon_base::limits::DECODED_BYTES_MAX;
use tonic::Status;

/// Bytes of a decoded element of a list or a map.
const MESSAGE_BYTES: usize = 256;
const MAP_ENTRY_BYTES: usize = 96;
const TEXT_BYTES: usize = 32;
const NUMBER_BYTES: usize = 8;
/// The decoder refuses deeper messages.
const DEPTH_MAX: usize = 100;

/// The bytes of the structures of a request, without the contents of its fields. Refuses a request with too many.
pub(super) fn measure(message: &MessageDescriptor, encoded: &[u8]) -> Result<usize, Status> {
    let mut bytes = 0;
    let Err(field) = add_message(message, encoded, 0, &mut bytes) else { return Ok(bytes) };
    let field = field.name();
    Err(Reason::LimitExceeded.status(
        format!(
            "{field} has too many entries: decoded, the request needs more than the maximum of {DECODED_BYTES_MAX} \
             bytes; send smaller requests"
        ),
        [
            ("field", field.to_owned()),
            ("limit", "decoded_bytes_max".to_owned()),
            ("value", bytes.to_string()),
            ("maximum", DECODED_BYTES_MAX.to_string()),
        ],
    ))
}

/// Fails with the field that exceeds the limit. Ends at malformed bytes, as the decoder will.
fn add_message(
    message: &MessageDescriptor,
    mut encoded: &[u8],
    depth: usize,
    bytes: &mut usize,
) -> Result<(), FieldDescriptor> {
    while let Some((number, contents)) = next_field(&mut encoded) {
        let Some(field) = message.get_field(number) else { continue };
        let kind = field.kind();
        *bytes += match kind {
            _ if field.is_map() => MAP_ENTRY_BYTES,
            _ if !field.is_list() => 0,
            Kind::Message(_) => MESSAGE_BYTES,
            Kind::String | Kind::Bytes => TEXT_BYTES,
            // A packed number has at least one byte.
            _ => NUMBER_BYTES * contents.len().max(1),
        };
        if *bytes > DECODED_BYTES_MAX {
            return Err(field);
        }
        if let Kind::Message(inner) = kind
            && depth <= DEPTH_MAX
        {
            add_message(&inner, contents, depth + 1, bytes)?;
        }
    }
    Ok(())
}

/// The number of the next field, and its contents if they have a length.
fn next_field<'a>(encoded: &mut &'a [u8]) -> Option<(u32, &'a [u8])> {
    if encoded.is_empty() {
        return None;
    }
    let (number, wire_type) = decode_key(encoded).ok()?;
    if wire_type != WireType::LengthDelimited {
        skip_field(wire_type, number, encoded, DecodeContext::default()).ok()?;
        return Some((number, &[]));
    }
    let length = usize::try_from(decode_varint(encoded).ok()?).ok()?;
    Some((number, encoded.split_off(..length)?))
}

#[cfg(test)]
mod tests {
    use prost::Message as _;
    use reckon_api::v1;
    use reckon_base::limits::{APPEND_EVENTS_MAX, TAGS_MAX};

    use super::*;
    use crate::budgeted::method::Method;

    fn measure_append(events: usize, tags: usize) -> Result<usize, Status> {
        let event = v1::NewEvent { tags: vec![String::new(); tags], ..Default::default() };
        let append = v1::StreamAppend { events: vec![event; events], ..Default::default() };
        let request = v1::AppendRequest { appends: vec![append], ..Default::default() };
        measure(
            &Method::named("Streams/Append").descriptor().unwrap().input(),
            &request.encode_to_vec(),
        )
    }

    #[test]
    fn largest_append_passes_and_larger_lists_fail() {
        assert!(size_of::<v1::NewEvent>() <= MESSAGE_BYTES + TEXT_BYTES);
        assert_eq!(measure_append(2, 3).unwrap(), 3 * MESSAGE_BYTES + 6 * TEXT_BYTES);
        measure_append(APPEND_EVENTS_MAX, TAGS_MAX).unwrap();
        for (events, tags, field) in [(140_000, 0, "events"), (1, 1_100_000, "tags")] {
            let refused = measure_append(events, tags).unwrap_err();
            assert_eq!(Reason::of(&refused), Some(Reason::LimitExceeded));
            assert!(refused.message().starts_with(field), "{refused}");
        }
    }
}
