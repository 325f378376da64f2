//! The key of an event. Events of a subscription with the same key are delivered in order.

use crate::engine::{PageWork, RecordedEvent};
use crate::filter::{EventValues, Expression, FilterError};
use crate::limits;

const FIELD: &str = "key_expression";

/// A CEL expression that returns the key of an event.
#[derive(Debug)]
pub struct KeyExpression(Expression);

impl KeyExpression {
    /// Compiles an expression that can return a string, an int or a bool. This takes long: do not call it on a thread
    /// that drives requests.
    pub fn compile(text: &str) -> Result<Self, FilterError> {
        match Expression::compile_text(text) {
            Ok(expression) => Ok(Self(expression)),
            Err(error) => Err(error.in_field(FIELD.to_owned())),
        }
    }

    /// Whether a key may depend on the data of its event.
    pub fn reads_data(&self) -> bool {
        self.0.reads_data()
    }

    /// The key of an event: the string that the expression returns, or its int or bool as text. If it returns another
    /// type or an empty string, fails, or costs too much, the key is the stream id. So every event has a key that
    /// depends only on the event. Keys longer than [`limits::DELIVERY_KEY_BYTES_MAX`] are truncated.
    pub fn key(&self, event: &RecordedEvent, work: &mut PageWork) -> String {
        let view = event.event();
        let values = EventValues::new(event, &view);
        let text = self.0.text(&values);
        work.add_steps(values.steps());
        let text = text.unwrap_or_default().filter(|text| !text.is_empty());
        let mut key = text.unwrap_or_else(|| event.stream_id().to_owned());
        if key.len() > limits::DELIVERY_KEY_BYTES_MAX {
            key.truncate(key.floor_char_boundary(limits::DELIVERY_KEY_BYTES_MAX));
            key.shrink_to_fit();
        }
        key
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::filter::FilterErrorKind;
    use crate::filter::tests::Given;

    #[test]
    fn key_is_expression_result_or_stream_id() {
        let long = "é".repeat(400);
        let data = format!(
            r#"{{"customer": "c-7", "number": 12, "big": 18446744073709551615, "paid": true,
                "half": 0.5, "note": null, "empty": "", "list": [], "long": "{long}"}}"#
        );
        let event = Given::data(&data);
        for (expression, key) in [
            ("event.data.customer", "c-7"),
            ("event.data.number", "12"),
            ("event.data.big", "18446744073709551615"),
            ("event.data.paid", "true"),
            ("event.version + 1", "8"),
            ("event.event_type + '/' + event.data.customer", "OrderPlaced/c-7"),
            ("event.data.note", "orders-1"),
            ("event.data.half", "orders-1"),
            ("event.data.empty", "orders-1"),
            ("event.data.list", "orders-1"),
            ("event.data.nothing", "orders-1"),
            ("event.data.number / 0", "orders-1"),
            ("event.actor_id", "orders-1"),
            ("event.data.long", &long[..512]),
        ] {
            assert_eq!(
                KeyExpression::compile(expression).unwrap().key(&event, &mut PageWork::default()),
                key,
                "{expression}"
            );
        }
    }

    #[test]
    fn key_of_costly_expression_is_the_stream_id() {
        let loops = "event.data.l.map(a, event.data.l.map(b, event.data.l.map(c, a + b + c)))";
        let expression = format!("string({loops}.size())");
        let numbers: Vec<String> = (0..200).map(|number| number.to_string()).collect();
        let event = Given::data(&format!("{{\"l\": [{}]}}", numbers.join(",")));
        let mut work = PageWork::default();
        assert_eq!(KeyExpression::compile(&expression).unwrap().key(&event, &mut work), "orders-1");
        assert!(work.steps() > limits::EXPRESSION_STEPS_MAX);
    }

    #[test]
    fn expression_that_cannot_return_text_is_refused() {
        for expression in ["1.5", "event.tags", "null", "{'a': 1}", "timestamp(1)"] {
            let error = KeyExpression::compile(expression).unwrap_err();
            assert_eq!(error.field, "key_expression", "{expression}");
            assert_eq!(error.kind, FilterErrorKind::InvalidExpression { offset: 0 });
        }
        let error = KeyExpression::compile("event.version +").unwrap_err();
        assert_eq!(error.kind, FilterErrorKind::InvalidExpression { offset: 15 });
    }
}
