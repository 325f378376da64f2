//! Converts JSON to values of the expression language. Borrows strings where possible.

use std::borrow::Cow;
use std::collections::HashMap;
use std::fmt;

use cel::common::types::{
    CelBool, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelUInt,
};
use cel::common::value::Val;
use serde::de::{DeserializeSeed, Deserializer, Error, MapAccess, SeqAccess, Visitor};
use serde_json::de::Read;

use super::number::{NumberTexts, WrittenNumber};
use crate::event::{plain_json, repaired_json};

type Boxed<'a> = Box<dyn Val + 'a>;

/// Decodes JSON; `None` if the bytes are not JSON. If a key occurs twice, the last one counts. A whole number becomes
/// an `int`, or a `uint` if it is too large for `int`; every other number becomes a `double`. [`repaired_json`]
/// describes how invalid values are replaced. The text may be UTF-8 or UTF-16. With `keeps_numbers`, every double
/// is a [`WrittenNumber`].
pub(super) fn parse(bytes: &[u8], keeps_numbers: bool) -> Option<Boxed<'_>> {
    let read_owned = |json: &[u8]| {
        read(serde_json::Deserializer::from_reader(json), keeps_numbers.then_some(json))
    };
    let json = plain_json(bytes);
    let strict = match json {
        Cow::Borrowed(json) => {
            read(serde_json::Deserializer::from_slice(json), keeps_numbers.then_some(json))
        }
        Cow::Owned(ref json) => read_owned(json),
    };
    strict.or_else(|| read_owned(&repaired_json(&json)?))
}

/// `text` is the input of the deserializer, if numbers keep their text.
fn read<'de, R: Read<'de>>(
    mut deserializer: serde_json::Deserializer<R>,
    text: Option<&[u8]>,
) -> Option<Boxed<'de>> {
    let numbers = text.map(NumberTexts::new);
    let value = AnyValue(numbers.as_ref()).deserialize(&mut deserializer).ok()?;
    deserializer.end().ok()?;
    Some(value)
}

#[derive(Clone, Copy)]
struct AnyValue<'n, 't>(Option<&'n NumberTexts<'t>>);

impl AnyValue<'_, '_> {
    /// An `int` or `uint` has only one text.
    fn skip_number(self) {
        if let Some(numbers) = self.0 {
            numbers.skip_number();
        }
    }
}

impl<'de> DeserializeSeed<'de> for AnyValue<'_, '_> {
    type Value = Boxed<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_any(self)
    }
}

impl<'de> Visitor<'de> for AnyValue<'_, '_> {
    type Value = Boxed<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    fn visit_unit<E: Error>(self) -> Result<Self::Value, E> {
        Ok(Box::new(CelNull))
    }

    fn visit_bool<E: Error>(self, value: bool) -> Result<Self::Value, E> {
        Ok(Box::new(CelBool::from(value)))
    }

    fn visit_i64<E: Error>(self, value: i64) -> Result<Self::Value, E> {
        self.skip_number();
        Ok(Box::new(CelInt::from(value)))
    }

    fn visit_u64<E: Error>(self, value: u64) -> Result<Self::Value, E> {
        self.skip_number();
        Ok(match i64::try_from(value) {
            Ok(value) => Box::new(CelInt::from(value)),
            Err(_too_large) => Box::new(CelUInt::from(value)),
        })
    }

    fn visit_f64<E: Error>(self, value: f64) -> Result<Self::Value, E> {
        Ok(match self.0.and_then(NumberTexts::take_text) {
            Some(text) => Box::new(WrittenNumber::new(value, text)),
            None => Box::new(CelDouble::from(value)),
        })
    }

    fn visit_str<E: Error>(self, value: &str) -> Result<Self::Value, E> {
        Ok(Box::new(CelString::from(value.to_owned())))
    }

    fn visit_borrowed_str<E: Error>(self, value: &'de str) -> Result<Self::Value, E> {
        Ok(Box::new(CelString::from(value)))
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<Self::Value, A::Error> {
        let mut list = Vec::new();
        while let Some(element) = elements.next_element_seed(self)? {
            list.push(element);
        }
        Ok(Box::new(CelList::from(list)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = HashMap::new();
        while let Some(key) = entries.next_key_seed(Key)? {
            map.insert(key, entries.next_value_seed(self)?);
        }
        Ok(Box::new(CelMap::from(map)))
    }
}

struct Key;

impl<'de> DeserializeSeed<'de> for Key {
    type Value = CelMapKey<'de>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for Key {
    type Value = CelMapKey<'de>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<Self::Value, E> {
        Ok(CelMapKey::from(key.to_owned()))
    }

    fn visit_borrowed_str<E: Error>(self, key: &'de str) -> Result<Self::Value, E> {
        Ok(CelMapKey::from(key))
    }
}
