//! The events of the appends. Their data is created in advance, so that this time is not measured.

use bytes::Bytes;
use reckon_api::v1;
use uuid::Uuid;

use crate::failure::Failure;

/// The number of different data texts, which are used in turn. Together they are larger than a block of the store, so
/// that the store cannot compress one as a copy of another.
const VARIANTS: u64 = 4096;
const VARIANTS_BYTES_MAX: usize = 64 << 20;

/// The type of all events.
const EVENT_TYPE: &str = "Benched";

/// The size of an array with one line of [`realistic_data`].
const ORDER_LINE_BYTES: usize = 224;

const WORDS: [&str; 7] =
    ["order ", "customer ", "payment ", "shipped ", "42 ", "returned ", "item "];

/// Options of the events.
#[derive(Debug, Clone, clap::Args)]
pub struct PayloadArgs {
    /// The size of an event's data in bytes.
    #[arg(long, default_value_t = 256)]
    event_bytes: usize,
    /// The number of streams, which are used in turn.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u64).range(1..))]
    pub streams: u64,
    /// The prefix of the stream names.
    #[arg(long, default_value = "bench")]
    pub prefix: String,
    /// Give each event one of this many different tags, in turn. With 0, events have no tags.
    #[arg(long, default_value_t = 0)]
    pub tag_values: u64,
    /// Give the events random ids, as most applications do, instead of ids that are ordered by time.
    #[arg(long)]
    random_ids: bool,
    /// Use JSON with ids, prices and times as data. It compresses to about a half, and the default data to a fifth.
    #[arg(long)]
    realistic_data: bool,
}

impl PayloadArgs {
    /// Events as an ordinary service writes them. The caller names the streams.
    pub fn realistic() -> Self {
        Self {
            event_bytes: ORDER_LINE_BYTES,
            streams: 1,
            prefix: String::new(),
            tag_values: 0,
            random_ids: true,
            realistic_data: true,
        }
    }
}

/// Creates events.
#[derive(Debug)]
pub struct Payload {
    args: PayloadArgs,
    variants: Vec<Bytes>,
}

impl Payload {
    pub fn new(args: PayloadArgs) -> Result<Self, Failure> {
        let bytes = args.event_bytes;
        if bytes > VARIANTS_BYTES_MAX / 2 {
            return Err(Failure::usage(format!(
                "--event-bytes is {bytes}, must be at most {}",
                VARIANTS_BYTES_MAX / 2
            )));
        }
        let variants = VARIANTS.min((VARIANTS_BYTES_MAX / bytes.max(1)) as u64).max(1);
        let data = if args.realistic_data { realistic_data } else { data };
        Ok(Self { variants: (0..variants).map(|number| data(number, bytes)).collect(), args })
    }

    /// The stream of an append.
    pub fn stream(&self, number: u64) -> String {
        stream(&self.args.prefix, number, self.args.streams)
    }

    /// Creates an event. Without an id, it gets one from the client.
    pub fn event(&self, number: u64) -> v1::NewEvent {
        let variant = number % self.variants.len() as u64;
        let tags = match self.args.tag_values {
            0 => Vec::new(),
            values => vec![tag(number % values)],
        };
        let event_id = self.args.random_ids.then(|| Uuid::new_v4().to_string());
        v1::NewEvent {
            event_id,
            event_type: EVENT_TYPE.to_owned(),
            data: self.variants[variant as usize].clone(),
            tags,
            ..v1::NewEvent::default()
        }
    }
}

/// The name of the stream that an operation uses.
pub fn stream(prefix: &str, number: u64, streams: u64) -> String {
    format!("{prefix}-{}", number % streams)
}

/// The tag with a number.
pub fn tag(number: u64) -> String {
    format!("bench:{number}")
}

/// Creates a line of an order as JSON, or an array if several fit, and fills the rest with spaces.
fn realistic_data(number: u64, bytes: usize) -> Bytes {
    let line = |_| {
        let (customer, product) = (Uuid::new_v4(), Uuid::new_v4());
        let random = Uuid::new_v4().as_u64_pair().1;
        let (quantity, cents, nanoseconds) = (random % 9 + 1, random % 100, random % 1_000_000_000);
        let (euros, warehouse) = (100 + (random >> 32) % 900, (random >> 44) % 200);
        format!(
            r#"{{"customerId":"{customer}","productId":"{product}","quantity":{quantity},"unitPrice":{euros}.{cents:02},"currency":"EUR","warehouse":"W-{warehouse:03}","addedAt":"2026-01-01T12:00:00.{nanoseconds:09}Z"}}"#
        )
    };
    let lines: Vec<_> = (0..bytes / ORDER_LINE_BYTES).map(line).collect();
    let mut data = match lines.as_slice() {
        [] => return data(number, bytes),
        [line] => line.clone().into_bytes(),
        _ => format!("[{}]", lines.join(",")).into_bytes(),
    };
    data.resize(bytes, b' ');
    data.into()
}

/// Creates text that is neither constant nor random.
fn data(number: u64, bytes: usize) -> Bytes {
    let mut data = format!("{{\"number\":{number},\"id\":\"{}\",\"text\":\"", Uuid::new_v4());
    while data.len() + 2 < bytes {
        data.push_str(WORDS[(number as usize + data.len()) % WORDS.len()]);
    }
    data.truncate(bytes.saturating_sub(2));
    data.push_str("\"}");
    data.truncate(bytes);
    data.into()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn realistic_data_is_json_of_requested_size() {
        for bytes in [100, ORDER_LINE_BYTES, 256, 2 * ORDER_LINE_BYTES, 65_536] {
            let data = realistic_data(1, bytes);
            assert_eq!(data.len(), bytes);
            serde_json::from_slice::<serde_json::Value>(&data).unwrap();
        }
    }

    #[test]
    fn data_has_the_requested_size() {
        for bytes in [0, 1, 10, 100, 256, 4096] {
            assert_eq!(data(3, bytes).len(), bytes);
        }
        let value: serde_json::Value = serde_json::from_slice(&data(3, 256)).unwrap();
        assert_eq!(value["number"], 3);
    }
}
