//! The table `fields.yaml`, which says how each field of the resources is tried.

use std::collections::BTreeMap;

use reckon_security::authority::{Authority, Usage, Validity};
use serde::{Deserialize, Deserializer};
use serde_json::{Value, json};

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Table {
    /// The objects that the entries name.
    pub objects: Vec<Value>,
    pub stores: Vec<Group>,
    pub subscriptions: Vec<Group>,
}

/// Fields that are tried on the same resource.
#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Group {
    /// A merge patch for the smallest specification.
    pub base: Value,
    /// By path. `[]` stands for the first entry of a list.
    pub fields: BTreeMap<String, Entry>,
}

#[derive(Deserialize)]
#[serde(deny_unknown_fields)]
pub struct Entry {
    pub set: Value,
    /// A merge patch with the fields that this one needs.
    pub also: Option<Value>,
    /// The objects, the status or the store then have this text, or one of these.
    #[serde(default, deserialize_with = "one_or_more")]
    pub effect: Vec<String>,
    /// The planner's input or a simulated neighbour then has this text. A real cluster does not show it.
    pub input: Option<String>,
    /// This object then changes, as `Kind/name`.
    pub changes: Option<String>,
    /// The test that shows an effect which needs a further event.
    pub checked_by: Option<String>,
    /// A wrong value. One of the wrong type is always tried too, unless the field takes `any_type`.
    pub wrong: Option<Value>,
    #[serde(default)]
    pub any_type: bool,
    /// The API server accepts the wrong value, and a condition has this text.
    pub says: Option<String>,
    #[serde(default)]
    pub change: Change,
    #[serde(default)]
    pub revert: Revert,
}

#[derive(Deserialize, Default, Clone, Copy, PartialEq, Eq)]
pub enum Change {
    #[default]
    Allowed,
    /// Only a new resource can have the field.
    Refused,
}

#[derive(Deserialize, Default, Clone, Copy, PartialEq, Eq)]
pub enum Revert {
    #[default]
    Complete,
    /// The objects return, but the store keeps what it has got.
    KeepsEffect,
    /// New keys stay in the objects.
    KeepsObjects,
    Refused,
}

impl Table {
    pub fn read() -> Self {
        let validity = Validity { not_before: 0, not_after: 4_000_000_000 };
        let company = Authority::generate("company", validity).expect("an authority");
        let partner =
            Authority::generate("partner", Validity { not_after: 4_100_000_000, ..validity })
                .expect("an authority");
        let names = ["orders.example.com".to_owned()];
        let issued =
            company.issue("orders", &names, Usage::Member, validity).expect("a certificate");
        let mut text = include_str!("fields.yaml").to_owned();
        for (placeholder, pem) in [
            ("OTHER_AUTHORITY", partner.certificate_pem()),
            ("AUTHORITY", company.certificate_pem()),
            ("CERTIFICATE", &issued.certificate_pem),
            ("KEY", &issued.key_pem),
        ] {
            text = text.replace(&format!(": {placeholder}"), &format!(": {}", json!(pem)));
        }
        serde_saphyr::from_str(&text).expect("a valid table")
    }
}

impl Entry {
    /// The specification in which the field at `path` has this value.
    pub fn specify(&self, base: &Value, path: &str, value: &Value) -> Value {
        let mut spec = base.clone();
        merge(&mut spec, self.also.clone().unwrap_or_else(|| json!({})));
        let field = path.split('.').fold(&mut spec, |parent, name| match name.strip_suffix("[]") {
            Some(list) => {
                if parent[list].is_null() {
                    parent[list] = json!([{}]);
                }
                &mut parent[list][0]
            }
            None => &mut parent[name],
        });
        field.clone_from(value);
        spec
    }
}

/// Merges `over` into `base`, object by object; null removes a field.
pub fn merge(base: &mut Value, over: Value) {
    match (base, over) {
        (Value::Object(base), Value::Object(over)) => {
            for (key, value) in over {
                if value.is_null() {
                    base.remove(&key);
                } else {
                    merge(base.entry(key).or_insert(Value::Null), value);
                }
            }
        }
        (base, over) => *base = over,
    }
}

fn one_or_more<'de, D: Deserializer<'de>>(deserializer: D) -> Result<Vec<String>, D::Error> {
    let value = Value::deserialize(deserializer)?;
    let list = if value.is_array() { value } else { json!([value]) };
    serde_json::from_value(list).map_err(serde::de::Error::custom)
}
