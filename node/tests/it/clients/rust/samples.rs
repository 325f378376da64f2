//! The values that `service-cases.json` names.

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use reckon_api::client::BoxError;
use serde::ser::Error as _;
use serde::{Deserialize, Serialize, Serializer};
use serde_json::value::RawValue;
use serde_json::{Value, json};
use uuid::Uuid;

pub const UUID: Uuid = Uuid::from_u128(0x0189_0000_0000_7000_8000_0000_0000_0001);

/// Serde restores the first variant that fits. The skipped ones need [`convert`].
#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(untagged)]
pub enum Sample {
    Plain {
        a: Value,
    },
    Shared(Pair),
    List(Vec<Value>),
    Counts(BTreeMap<String, u8>),
    Set(BTreeSet<u8>),
    Tuple(u8, u8),
    IntegerKeys(BTreeMap<u8, u8>),
    Float(f64),
    Uuid(Uuid),
    Enum(Colour),
    Hidden {
        name: String,
        #[serde(skip)]
        count: u8,
    },
    #[serde(skip_deserializing)]
    Text(String),
    #[serde(skip_deserializing)]
    Model(Item),
    #[serde(skip_deserializing, serialize_with = "write_raw")]
    Raw(String),
    #[serde(skip_deserializing)]
    Nested(Vec<Sample>),
    #[serde(skip_deserializing, serialize_with = "write_custom")]
    Custom,
    #[serde(skip_deserializing)]
    Cycle(Cycle),
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub enum Colour {
    Red,
}

#[derive(Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "camelCase")]
pub struct Item {
    unit_price: String,
}

/// Its equality includes whether both parts are one object.
#[derive(Debug, Serialize, Deserialize)]
pub struct Pair(Arc<String>, Arc<String>);

impl PartialEq for Pair {
    fn eq(&self, other: &Self) -> bool {
        (&self.0, &self.1) == (&other.0, &other.1)
            && Arc::ptr_eq(&self.0, &self.1) == Arc::ptr_eq(&other.0, &other.1)
    }
}

#[derive(Debug, PartialEq, Serialize)]
pub struct Cycle(&'static Cycle);

static CYCLE: Cycle = Cycle(&CYCLE);

pub fn sample(name: &str) -> Sample {
    match name {
        "plain" => Sample::Plain { a: json!([1.5, "b", null, true]) },
        "time" => Sample::Text("2020-01-02T03:04:05Z".into()),
        "decimal" => Sample::Text("1.10".into()),
        "text" => Sample::Text("[note]".into()),
        "twice" => Sample::Text("{}".into()),
        "uuid" => Sample::Uuid(UUID),
        "enum" => Sample::Enum(Colour::Red),
        "model" => Sample::Model(Item { unit_price: "1.10".into() }),
        "custom" => Sample::Custom,
        "nan" => Sample::Float(f64::NAN),
        "cycle" => Sample::Cycle(Cycle(&CYCLE)),
        "set" => Sample::Set([1].into()),
        "tuple" => Sample::Tuple(1, 2),
        "integer-keys" => Sample::IntegerKeys([(1, 2)].into()),
        "hidden" => Sample::Hidden { name: "a".into(), count: 1 },
        "shared" => {
            let line = Arc::default();
            Sample::Shared(Pair(Arc::clone(&line), line))
        }
        "raw" => Sample::Raw(r#"{"a":1.10}"#.into()),
        "nested-raw" => Sample::Nested(vec![sample("raw")]),
        "broken-raw" => Sample::Raw("{".into()),
        _ => panic!("unknown value {name}"),
    }
}

pub fn convert(data: &[u8]) -> Result<Option<Sample>, BoxError> {
    let text = serde_json::from_slice(data).map(Sample::Text);
    let converted = text.or_else(|_| serde_json::from_slice(data).map(Sample::Model));
    Ok(converted.map(Some).or_else(|_| serde_json::from_slice(data))?)
}

fn write_raw<S: Serializer>(text: &str, to: S) -> Result<S::Ok, S::Error> {
    RawValue::from_string(text.to_owned()).map_err(S::Error::custom)?.serialize(to)
}

fn write_custom<S: Serializer>(to: S) -> Result<S::Ok, S::Error> {
    to.serialize_str("by the encoder")
}
