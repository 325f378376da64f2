//! Numbers that keep their JSON text. A double cannot represent `1.10`, `1e3` or 30 digits, but a transform must copy
//! them unchanged.

use std::any::Any;
use std::cell::Cell;
use std::fmt;
use std::sync::Arc;

use cel::common::traits::{Adder, Comparer, Divider, Multiplier, Negator, Subtractor};
use cel::common::types::{CelDouble, Type};
use cel::common::value::Val;

/// A double from an event. Copies keep its text. Operators and functions see a [`CelDouble`].
#[derive(Clone)]
pub(super) struct WrittenNumber {
    value: CelDouble,
    text: Arc<str>,
}

impl WrittenNumber {
    pub fn new(value: f64, text: &str) -> Self {
        Self { value: CelDouble::from(value), text: Arc::from(text) }
    }

    /// The text of a double; `None` if an expression has computed it. A downcast must return the [`CelDouble`], so
    /// `Debug` is the only method of a value that can return the text.
    pub fn text_of(double: &dyn Val) -> Option<String> {
        format!("{double:?}").strip_prefix(DEBUG_PREFIX).map(str::to_owned)
    }
}

const DEBUG_PREFIX: &str = "written ";

impl fmt::Debug for WrittenNumber {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(DEBUG_PREFIX)?;
        f.write_str(&self.text)
    }
}

macro_rules! delegate_operators {
    ($($method:ident: $operator:ident),*) => {$(
        fn $method<'b, 'v>(&'b self) -> Option<&'b (dyn $operator + 'v)>
        where
            Self: 'v,
        {
            Some(&self.value)
        }
    )*};
}

impl Val for WrittenNumber {
    delegate_operators!(
        as_adder: Adder,
        as_divider: Divider,
        as_multiplier: Multiplier,
        as_negator: Negator,
        as_subtractor: Subtractor
    );

    fn get_type(&self) -> &Type {
        self.value.get_type()
    }

    fn cel_type() -> &'static Type {
        <CelDouble as Val>::cel_type()
    }

    fn as_comparer(&self) -> Option<&dyn Comparer> {
        Some(&self.value)
    }

    fn equals(&self, other: &dyn Val) -> bool {
        self.value.equals(other)
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v>
    where
        Self: 'v,
    {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(&self.value)
    }
}

/// Finds the texts of the numbers that a JSON parser reports, in the same order. Scans only as far as a text is needed.
pub(super) struct NumberTexts<'a> {
    rest: Cell<&'a [u8]>,
    /// Numbers at the beginning of `rest` whose text is not needed.
    skipped: Cell<usize>,
}

impl<'a> NumberTexts<'a> {
    pub const fn new(json: &'a [u8]) -> Self {
        Self { rest: Cell::new(json), skipped: Cell::new(0) }
    }

    /// Skips the next number.
    pub fn skip_number(&self) {
        self.skipped.set(self.skipped.get() + 1);
    }

    /// Returns the text of the next number.
    pub fn take_text(&self) -> Option<&'a str> {
        for _ in 0..self.skipped.take() {
            self.scan()?;
        }
        std::str::from_utf8(self.scan()?).ok()
    }

    fn scan(&self) -> Option<&'a [u8]> {
        let rest = self.rest.get();
        let (mut start, mut in_string) = (0, false);
        loop {
            match *rest.get(start)? {
                b'"' => in_string = !in_string,
                b'\\' => start += 1,
                b'-' | b'0'..=b'9' if !in_string => break,
                _ => {}
            }
            start += 1;
        }
        let length = rest[start..]
            .iter()
            .take_while(|byte| matches!(**byte, b'0'..=b'9' | b'-' | b'+' | b'.' | b'e' | b'E'))
            .count();
        let (number, after) = rest[start..].split_at(length);
        self.rest.set(after);
        Some(number)
    }
}
