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

/// The parts of a JSON text that become values.
#[derive(Debug, Clone, Copy)]
pub(super) enum Kept<'a> {
    Values,
    /// Every double is a [`WrittenNumber`].
    ValuesAndNumberTexts,
    /// Of an object only these fields. The others are still checked.
    Fields(&'a [String]),
}

/// Decodes JSON; `None` if the bytes are not JSON. If a key occurs twice, the last one counts. A whole number becomes
/// an `int`, or a `uint` if it is too large for `int`; every other number becomes a `double`. [`repaired_json`]
/// describes how invalid values are replaced. The text may be UTF-8 or UTF-16.
pub(super) fn parse<'a>(bytes: &'a [u8], kept: Kept<'_>) -> Option<Boxed<'a>> {
    let read_owned = |json: &[u8]| read(serde_json::Deserializer::from_reader(json), json, kept);
    let json = plain_json(bytes);
    let strict = match json {
        // One check of the whole text is faster than one of each string.
        Cow::Borrowed(json) => std::str::from_utf8(json)
            .ok()
            .and_then(|text| read(serde_json::Deserializer::from_str(text), json, kept)),
        Cow::Owned(ref json) => read_owned(json),
    };
    strict.or_else(|| read_owned(&repaired_json(&json)?))
}

/// `text` is the input of the deserializer.
fn read<'de, R: Read<'de>>(
    mut deserializer: serde_json::Deserializer<R>,
    text: &[u8],
    kept: Kept<'_>,
) -> Option<Boxed<'de>> {
    let numbers = matches!(kept, Kept::ValuesAndNumberTexts).then(|| NumberTexts::new(text));
    let fields = if let Kept::Fields(fields) = kept { Some(fields) } else { None };
    let value =
        AnyValue { numbers: numbers.as_ref(), fields }.deserialize(&mut deserializer).ok()?;
    deserializer.end().ok()?;
    Some(value)
}

#[derive(Clone, Copy)]
struct AnyValue<'n, 't> {
    numbers: Option<&'n NumberTexts<'t>>,
    /// `None`: all fields.
    fields: Option<&'n [String]>,
}

impl AnyValue<'_, '_> {
    const fn nested(self) -> Self {
        Self { fields: None, ..self }
    }

    /// An `int` or `uint` has only one text.
    fn skip_number(self) {
        if let Some(numbers) = self.numbers {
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
        Ok(match self.numbers.and_then(NumberTexts::take_text) {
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
        while let Some(element) = elements.next_element_seed(self.nested())? {
            list.push(element);
        }
        Ok(Box::new(CelList::from(list)))
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<Self::Value, A::Error> {
        let mut map = HashMap::new();
        while let Some(key) = entries.next_key_seed(Key)? {
            if self.fields.is_some_and(|fields| !fields.iter().any(|field| *field == key)) {
                entries.next_value_seed(Skipped)?;
                continue;
            }
            let key = match key {
                Cow::Borrowed(key) => CelMapKey::from(key),
                Cow::Owned(key) => CelMapKey::from(key),
            };
            map.insert(key, entries.next_value_seed(self.nested())?);
        }
        Ok(Box::new(CelMap::from(map)))
    }
}

struct Key;

impl<'de> DeserializeSeed<'de> for Key {
    type Value = Cow<'de, str>;

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<Self::Value, D::Error> {
        deserializer.deserialize_str(self)
    }
}

impl<'de> Visitor<'de> for Key {
    type Value = Cow<'de, str>;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("a key")
    }

    fn visit_str<E: Error>(self, key: &str) -> Result<Self::Value, E> {
        Ok(Cow::Owned(key.to_owned()))
    }

    fn visit_borrowed_str<E: Error>(self, key: &'de str) -> Result<Self::Value, E> {
        Ok(Cow::Borrowed(key))
    }
}

/// A value that is not needed. Unlike serde's `IgnoredAny`, it accepts exactly the texts that [`AnyValue`] accepts.
struct Skipped;

impl<'de> DeserializeSeed<'de> for Skipped {
    type Value = ();

    fn deserialize<D: Deserializer<'de>>(self, deserializer: D) -> Result<(), D::Error> {
        deserializer.deserialize_any(self)
    }
}

macro_rules! skip_scalars {
    ($($method:ident($($value:ty)?)),*) => {$(
        fn $method<E: Error>(self $(, _: $value)?) -> Result<(), E> {
            Ok(())
        }
    )*};
}

impl<'de> Visitor<'de> for Skipped {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("JSON")
    }

    skip_scalars!(
        visit_unit(),
        visit_bool(bool),
        visit_i64(i64),
        visit_u64(u64),
        visit_f64(f64),
        visit_str(&str)
    );

    fn visit_seq<A: SeqAccess<'de>>(self, mut elements: A) -> Result<(), A::Error> {
        while elements.next_element_seed(Self)?.is_some() {}
        Ok(())
    }

    fn visit_map<A: MapAccess<'de>>(self, mut entries: A) -> Result<(), A::Error> {
        while entries.next_key_seed(Key)?.is_some() {
            entries.next_value_seed(Self)?;
        }
        Ok(())
    }
}
