//! JSON text as `jsonschema` reads it, with a charge for each access.

use std::borrow::Cow;
use std::collections::HashSet;

use jsonschema::JsonType;
use jsonschema::json::{Array, Json, JsonText, JsonTextNode, Node, NodeIdentity, Object};
use serde_json::{Number, Value};

use super::meter::{charge, text_steps};

/// Steps for a value whose canonical form is built.
const CANONICAL_STEPS: usize = 16;

#[derive(Debug)]
pub(super) struct MeteredJson;

/// A value, an object or an array of [`JsonText`].
#[derive(Clone, Copy)]
pub(super) struct Metered<T>(pub T);

pub(super) struct Members<I>(I);

pub(super) struct Elements<I>(I);

impl Json for MeteredJson {
    type Node<'a> = Metered<JsonTextNode<'a>>;
    type PreparedKey = String;
    type StringBuffer = <JsonText as Json>::StringBuffer;

    const KEYS_PER_LOOKUP: usize = JsonText::KEYS_PER_LOOKUP;
    const MEMBERS_PER_PROPERTY: usize = JsonText::MEMBERS_PER_PROPERTY;
    const ACYCLIC: bool = true;

    fn prepare_key(key: &str) -> String {
        key.to_owned()
    }

    fn with_string_node<T>(
        buffer: &mut Self::StringBuffer,
        string: &str,
        f: impl FnOnce(Metered<JsonTextNode<'_>>) -> T,
    ) -> T {
        JsonText::with_string_node(buffer, string, |node| f(Metered(node)))
    }
}

impl<T> Metered<T> {
    #[inline]
    fn access(&self) -> &T {
        charge(|_| 1);
        &self.0
    }
}

impl<'a> Node<'a, MeteredJson> for Metered<JsonTextNode<'a>> {
    type Object = Metered<<JsonTextNode<'a> as Node<'a, JsonText>>::Object>;
    type Array = Metered<<JsonTextNode<'a> as Node<'a, JsonText>>::Array>;
    type Number = Number;

    fn as_object(&self) -> Option<Self::Object> {
        self.access().as_object().map(Metered)
    }

    fn as_array(&self) -> Option<Self::Array> {
        self.access().as_array().map(Metered)
    }

    fn as_string(&self) -> Option<Cow<'a, str>> {
        let text = self.0.as_string()?;
        charge(|prices| text_steps(text.len(), prices.string));
        Some(text)
    }

    fn as_number(&self) -> Option<Number> {
        self.access().as_number()
    }

    // The price of a value includes the tests of its type.
    fn as_boolean(&self) -> Option<bool> {
        self.0.as_boolean()
    }

    fn is_null(&self) -> bool {
        self.0.is_null()
    }

    fn is_number(&self) -> bool {
        self.0.is_number()
    }

    fn json_type(&self) -> JsonType {
        self.0.json_type()
    }

    fn string_length(&self) -> Option<u64> {
        let length = self.0.string_length()?;
        charge(|_| text_steps(length as usize, 1));
        Some(length)
    }

    fn equals_value(&self, expected: &Value) -> bool {
        self.access().equals_value(expected)
    }

    /// Only errors use the result. They must not contain data of the event.
    fn to_value(&self) -> Cow<'a, Value> {
        charge(|prices| prices.error);
        Cow::Owned(Value::Null)
    }

    fn identity(&self) -> Option<NodeIdentity> {
        self.access().identity()
    }
}

impl<'a, O> Object<'a, MeteredJson> for Metered<O>
where
    O: Object<'a, JsonText, Node = JsonTextNode<'a>, MemberName = Cow<'a, str>>,
{
    type Node = Metered<JsonTextNode<'a>>;
    type MemberName = Cow<'a, str>;
    type MembersIter = Members<O::MembersIter>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn get(&self, key: &String) -> Option<Self::Node> {
        charge(|prices| prices.value + self.0.len());
        self.0.get(key).map(Metered)
    }

    fn members(&self) -> Self::MembersIter {
        Members(self.0.members())
    }
}

impl<'a, A> Array<'a, MeteredJson> for Metered<A>
where
    A: Array<'a, JsonText, Node = JsonTextNode<'a>>,
{
    type Node = Metered<JsonTextNode<'a>>;
    type ElementsIter = Elements<A::ElementsIter>;

    fn len(&self) -> usize {
        self.0.len()
    }

    fn elements(&self) -> Self::ElementsIter {
        Elements(self.0.elements())
    }

    /// The library's own test needs quadratic time for some items, such as nested empty arrays.
    fn is_unique(&self) -> bool {
        let mut seen = HashSet::new();
        self.0.elements().all(|item| seen.insert(canonical(item)))
    }
}

impl<K: AsRef<str>, N, I: Iterator<Item = (K, N)>> Iterator for Members<I> {
    type Item = (K, Metered<N>);

    fn next(&mut self) -> Option<Self::Item> {
        let (name, value) = self.0.next()?;
        charge(|prices| prices.value + text_steps(name.as_ref().len(), prices.name));
        Some((name, Metered(value)))
    }
}

impl<I: Iterator> Iterator for Elements<I> {
    type Item = Metered<I::Item>;

    fn next(&mut self) -> Option<Self::Item> {
        let item = self.0.next()?;
        charge(|prices| prices.value);
        Some(Metered(item))
    }
}

/// A text that is equal for two values exactly if JSON Schema considers them equal.
fn canonical(node: JsonTextNode<'_>) -> String {
    let text = if let Some(object) = node.as_object() {
        let mut fields: Vec<_> = object
            .members()
            .map(|(name, value)| format!("{name:?}:{}", canonical(value)))
            .collect();
        fields.sort_unstable();
        format!("{{{}}}", fields.join(","))
    } else if let Some(array) = node.as_array() {
        format!("[{}]", array.elements().map(canonical).collect::<Vec<_>>().join(","))
    } else {
        match node.as_number().filter(Number::is_f64).as_ref().and_then(Number::as_f64) {
            // 1.0 equals 1. The addition turns -0 into 0.
            Some(whole) if whole.fract() == 0.0 && whole.abs() < 1e20 => {
                format!("{:.0}", whole + 0.0)
            }
            _ => node.to_value().to_string(),
        }
    };
    charge(|_| CANONICAL_STEPS + text_steps(text.len(), 1));
    text
}
