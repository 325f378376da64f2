//! The types of expressions that are known without an event, and the operators that accept them.

use std::fmt;

use cel::common::ast::{LiteralValue, operators};

/// The type of an expression, as far as it is known without an event.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum StaticType {
    Bool,
    Int,
    Uint,
    Double,
    String,
    Bytes,
    List,
    Map,
    Timestamp,
    Duration,
    Null,
    /// A type as a value, such as `type(1)` and `int`.
    Type,
    /// An `int`, `uint` or `double`, depending on the event.
    Number,
    /// The type depends on the event.
    Dyn,
}

use StaticType::{
    Bool, Bytes, Double, Duration, Dyn, Int, List, Map, Null, Number, String, Timestamp, Type, Uint,
};

impl StaticType {
    /// The name of the type in the protocol.
    pub const fn as_str(self) -> &'static str {
        match self {
            Bool => "bool",
            Int => "int",
            Uint => "uint",
            Double => "double",
            String => "string",
            Bytes => "bytes",
            List => "list",
            Map => "map",
            Timestamp => "timestamp",
            Duration => "duration",
            Null => "null",
            Type => "type",
            Number => "number",
            Dyn => "dyn",
        }
    }

    pub(super) fn of_literal(literal: &LiteralValue) -> Self {
        match literal {
            LiteralValue::Boolean(_) => Bool,
            LiteralValue::Bytes(_) => Bytes,
            LiteralValue::Double(_) => Double,
            LiteralValue::Int(_) => Int,
            LiteralValue::Null => Null,
            LiteralValue::String(_) => String,
            LiteralValue::UInt(_) => Uint,
        }
    }

    /// Whether a value of this type may have the type `wanted`.
    pub(super) const fn may_be(self, wanted: Self) -> bool {
        matches!((self, wanted), (Dyn, _) | (Number, Int | Uint | Double))
            || self as u8 == wanted as u8
    }

    /// Whether every value of this type needs only a few bytes.
    pub(super) const fn is_scalar(self) -> bool {
        matches!(self, Bool | Int | Uint | Double | Number | Timestamp | Duration | Null | Type)
    }

    const fn is_number(self) -> bool {
        matches!(self, Int | Uint | Double | Number)
    }

    /// Whether a value may be a number whose type depends on the event.
    pub(super) const fn may_be_any_number(self) -> bool {
        matches!(self, Number | Dyn)
    }
}

impl fmt::Display for StaticType {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str(self.as_str())
    }
}

/// The result type of an operator with two operands; `None` if it does not accept them. Does not cover logical
/// operators, conditionals and `[]`.
pub(super) fn binary(operator: &str, left: StaticType, right: StaticType) -> Option<StaticType> {
    match operator {
        operators::ADD => arithmetic(left, right, &ADD),
        operators::SUBSTRACT => arithmetic(left, right, &SUBTRACT),
        operators::MULTIPLY | operators::DIVIDE => arithmetic(left, right, &NUMBERS),
        operators::MODULO => arithmetic(left, right, &NUMBERS[..2]),
        operators::LESS
        | operators::LESS_EQUALS
        | operators::GREATER
        | operators::GREATER_EQUALS => can_be_ordered(left, right).then_some(Bool),
        operators::EQUALS | operators::NOT_EQUALS => can_be_equal(left, right).then_some(Bool),
        operators::IN => (right.may_be(List) || right.may_be(Map)).then_some(Bool),
        _ => None,
    }
}

/// The result type of arithmetic that converts its operands; `None` if they cannot be numbers from an event.
pub(super) fn mixed_arithmetic(left: StaticType, right: StaticType) -> Option<StaticType> {
    let mixes = |one: StaticType, other: StaticType| one.may_be_any_number() && other.is_number();
    match (left, right) {
        (Dyn, Dyn) => Some(Dyn),
        _ => (mixes(left, right) || mixes(right, left)).then_some(Number),
    }
}

/// The result type of an operator with one operand; `None` if it does not accept the operand.
pub(super) fn unary(operator: &str, operand: StaticType) -> Option<StaticType> {
    match operator {
        operators::LOGICAL_NOT => operand.may_be(Bool).then_some(Bool),
        operators::NEGATE => matches!(operand, Int | Double | Number | Dyn).then_some(operand),
        // Macros insert it around conditions of any type.
        operators::NOT_STRICTLY_FALSE => Some(Bool),
        _ => None,
    }
}

const NUMBERS: [(StaticType, StaticType, StaticType); 3] =
    [(Int, Int, Int), (Uint, Uint, Uint), (Double, Double, Double)];

const ADD: [(StaticType, StaticType, StaticType); 9] = [
    (Int, Int, Int),
    (Uint, Uint, Uint),
    (Double, Double, Double),
    (String, String, String),
    (Bytes, Bytes, Bytes),
    (List, List, List),
    (Timestamp, Duration, Timestamp),
    (Duration, Timestamp, Timestamp),
    (Duration, Duration, Duration),
];

const SUBTRACT: [(StaticType, StaticType, StaticType); 6] = [
    (Int, Int, Int),
    (Uint, Uint, Uint),
    (Double, Double, Double),
    (Timestamp, Timestamp, Duration),
    (Timestamp, Duration, Timestamp),
    (Duration, Duration, Duration),
];

/// Selects the rows (left, right, result) that match both operands. Returns their common result, or `dyn` if the
/// results differ.
fn arithmetic(
    left: StaticType,
    right: StaticType,
    rows: &[(StaticType, StaticType, StaticType)],
) -> Option<StaticType> {
    let mut results = rows
        .iter()
        .filter(|(row_left, row_right, _)| left.may_be(*row_left) && right.may_be(*row_right))
        .map(|&(_, _, result)| result);
    let first = results.next()?;
    Some(if results.all(|result| result == first) { first } else { Dyn })
}

fn can_be_ordered(left: StaticType, right: StaticType) -> bool {
    let has_order = |kind| {
        matches!(
            kind,
            Bool | Int | Uint | Double | Number | String | Bytes | Timestamp | Duration | Dyn
        )
    };
    has_order(left) && has_order(right) && can_be_equal(left, right)
}

/// Whether two values can be equal. Numbers of all types can, and any value may be null.
fn can_be_equal(left: StaticType, right: StaticType) -> bool {
    left == right
        || (left.is_number() && right.is_number())
        || matches!(left, Dyn | Null)
        || matches!(right, Dyn | Null)
}
