//! Folds the data of events into one state: a JSON object whose fields change by the rules of [`Change`].

use std::borrow::Cow;
use std::collections::HashMap;

use foldhash::quality::RandomState;
use reckon_base::limits;
use reckon_engine::event::{EventView, is_json, plain_json};

use super::change::{Change, OVERWRITE, SUM, number};
use super::decimal::Decimal;
use super::error::{FieldProblem, Problem};
use super::object::Field;
use super::{Aggregate, FIELD_BYTES, object, with_fields};

/// The state after some events.
#[derive(Debug, Clone, Default)]
pub struct Fold {
    fields: HashMap<Box<str>, State, RandomState>,
    /// The size of all fields, as the limit counts it.
    bytes: usize,
}

#[derive(Debug, Clone)]
struct State {
    last_change: LastChange,
    value: Value,
}

/// How a field got its value. A tagged state contains it, so that it can be applied to an earlier state.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
enum LastChange {
    /// Only by additions.
    Sum,
    Overwrite,
    Plain,
}

#[derive(Debug, Clone)]
enum Value {
    /// JSON, as an event contains it.
    Text(String),
    Number(Decimal),
}

impl Fold {
    /// Starts with a state: a JSON object, which may be tagged. Without bytes, the state is empty.
    pub fn starting_with(state: &[u8]) -> Result<Self, Problem> {
        let mut fold = Self::default();
        let state = plain_json(state);
        if !state.is_empty() {
            fold.apply(object::fields(&state)?)?;
        }
        Ok(fold)
    }

    /// Starts with the data of a snapshot.
    pub fn of_snapshot(content_type: &str, data: &[u8]) -> Result<Self, Problem> {
        if !is_json(content_type) {
            return Err(Problem::ContentType(content_type.to_owned()));
        }
        Self::starting_with(data)
    }

    /// The state as a JSON object, with its fields in the byte order of their names. With `is_tagged`, the state can be
    /// applied to an earlier one, like an event.
    pub fn to_json(&self, is_tagged: bool) -> Vec<u8> {
        let mut fields: Vec<(&str, &State)> =
            self.fields.iter().map(|(name, state)| (&**name, state)).collect();
        fields.sort_unstable_by_key(|(name, _)| *name);
        let mut json = Vec::with_capacity(self.bytes);
        for (name, state) in fields {
            json.push(if json.is_empty() { b'{' } else { b',' });
            serde_json::to_writer(&mut json, name).expect("a text can be written to memory");
            json.push(b':');
            let tag = match state.last_change {
                LastChange::Sum if is_tagged => Some(SUM),
                LastChange::Overwrite if is_tagged => Some(OVERWRITE),
                _ => None,
            };
            if let Some(tag) = tag {
                json.extend_from_slice(format!("{{\"{tag}\":").as_bytes());
            }
            match &state.value {
                Value::Text(text) => json.extend_from_slice(text.as_bytes()),
                Value::Number(number) => json.extend_from_slice(number.to_string().as_bytes()),
            }
            if tag.is_some() {
                json.push(b'}');
            }
        }
        if json.is_empty() {
            json.push(b'{');
        }
        json.push(b'}');
        json
    }

    fn apply(&mut self, fields: Vec<Field<'_>>) -> Result<(), Problem> {
        for Field { name, value } in fields {
            match Change::of(value) {
                Change::Add(value) => self.add(name, value)?,
                Change::Overwrite(value) => self.replace(name, LastChange::Overwrite, value),
                Change::Replace(value) => self.replace(name, LastChange::Plain, value),
            }
        }
        if self.bytes > limits::AGGREGATE_STATE_BYTES_MAX {
            return Err(Problem::StateTooLarge { bytes: self.bytes });
        }
        Ok(())
    }

    /// Adds a number to a field. The field keeps its tag: a sum over a replaced value still replaces earlier values.
    fn add(&mut self, name: Cow<'_, str>, value: &str) -> Result<(), Problem> {
        let added = number(&name, value)?;
        let Some(state) = self.fields.get_mut(&*name) else {
            self.bytes += name.len() + FIELD_BYTES;
            self.fields.insert(
                name.into(),
                State { last_change: LastChange::Sum, value: Value::Number(added) },
            );
            return Ok(());
        };
        let before = match &state.value {
            Value::Number(number) => *number,
            Value::Text(text) => number(&name, text).map_err(|problem| match problem {
                Problem::Field { name, problem: FieldProblem::NotANumber(kind) } => {
                    Problem::Field { name, problem: FieldProblem::StateNotANumber(kind) }
                }
                other => other,
            })?,
        };
        let sum = before.checked_add(added);
        let sum = sum.map_err(|inexact| FieldProblem::InexactSum(inexact).in_field(&name))?;
        if let Value::Text(text) = &state.value {
            self.bytes -= text.len();
        }
        state.value = Value::Number(sum);
        Ok(())
    }

    fn replace(&mut self, name: Cow<'_, str>, last_change: LastChange, value: &str) {
        self.bytes += value.len();
        let Some(state) = self.fields.get_mut(&*name) else {
            self.bytes += name.len() + FIELD_BYTES;
            let value = Value::Text(value.to_owned());
            self.fields.insert(name.into(), State { last_change, value });
            return;
        };
        state.last_change = last_change;
        match &mut state.value {
            Value::Text(text) => {
                self.bytes -= text.len();
                copy_into(text, value);
            }
            number @ Value::Number(_) => *number = Value::Text(value.to_owned()),
        }
    }
}

/// Replaces a text and reuses its memory, unless that is much larger than necessary.
fn copy_into(text: &mut String, new: &str) {
    if text.capacity() > 2 * new.len() + FIELD_BYTES {
        *text = String::from(new);
    } else {
        text.clear();
        text.push_str(new);
    }
}

impl Aggregate for Fold {
    fn bytes(&self) -> usize {
        self.bytes
    }

    fn add_event(&mut self, event: &EventView<'_>) -> Result<(), Problem> {
        with_fields(event, |fields| self.apply(fields))
    }
}
