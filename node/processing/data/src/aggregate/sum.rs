//! The sum of one field over events.

use reckon_engine::event::EventView;

use super::change::{Change, number};
use super::decimal::Decimal;
use super::error::{FieldProblem, Problem};
use super::{Aggregate, with_fields};

/// The sum of a field. Events without the field add nothing.
#[derive(Debug, Clone)]
pub struct Sum {
    field: String,
    total: Decimal,
    numbers: u64,
}

impl Sum {
    pub fn of_field(field: String) -> Self {
        Self { field, total: Decimal::default(), numbers: 0 }
    }

    /// The exact sum.
    pub const fn sum(&self) -> Decimal {
        self.total
    }

    /// The number of events that have the field.
    pub const fn numbers(&self) -> u64 {
        self.numbers
    }
}

impl Aggregate for Sum {
    fn bytes(&self) -> usize {
        self.field.len()
    }

    fn only_field(&self) -> Option<&str> {
        Some(&self.field)
    }

    fn add_event(&mut self, event: &EventView<'_>) -> Result<(), Problem> {
        with_fields(event, |fields| {
            let Some(field) = fields.iter().find(|field| field.name == self.field) else {
                return Ok(());
            };
            let added = number(&self.field, Change::of(field.value).value())?;
            self.total = self
                .total
                .checked_add(added)
                .map_err(|inexact| FieldProblem::InexactSum(inexact).in_field(&self.field))?;
            self.numbers += 1;
            Ok(())
        })
    }
}
