//! Arithmetic on numbers from events. JSON has one kind of number, so `20`, `20.0` and `19.5` must work in the same
//! expression. CEL combines only numbers of the same type.

use cel::common::ast::operators;
use cel::common::functions::Function;
use cel::common::types::{CelDouble, CelInt, CelUInt};
use cel::common::value::{CowVal, Val};
use cel::{ExecutionError, Value};

use super::environment::{Arguments, Outcome, take_arguments};
use super::number::WrittenNumber;

/// `@double(value)`: converts an integer to a double, and returns other values unchanged.
pub(super) const DOUBLE: &str = "@double";
/// `@whole(value)`: converts a double without a fraction to an int, and returns other values unchanged.
pub(super) const WHOLE: &str = "@whole";

/// The operators, with the names of the internal functions that replace them.
pub(super) const OPERATORS: [(&str, &str, Function); 5] = [
    (operators::ADD, "@add", add),
    (operators::SUBSTRACT, "@sub", sub),
    (operators::MULTIPLY, "@mul", mul),
    (operators::DIVIDE, "@div", div),
    (operators::MODULO, "@rem", rem),
];

/// Up to this value, a double represents every integer.
const EXACT_MAX: f64 = 9_007_199_254_740_992.0;

macro_rules! operator {
    ($name:ident, $as_operand:ident, $method:ident, $prepare:expr) => {
        fn $name<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
            let given: [CowVal<'b, 'v>; 2] = take_arguments(arguments)?.map($prepare);
            let is_mixed = is_double(&given[0]) != is_double(&given[1]);
            let [left, right] = in_one_type(given);
            let Some(operand) = left.$as_operand() else {
                let copy = |value: &dyn Val| Value::try_from(value).unwrap_or(Value::Null);
                let (left, right) = (copy(left.as_ref()), copy(right.as_ref()));
                return Err(ExecutionError::UnsupportedBinaryOperator(
                    stringify!($name),
                    left,
                    right,
                ));
            };
            let result = CowVal::Owned(operand.$method(right.as_ref())?.into_owned());
            Ok(if is_mixed { written_as_integer(result) } else { result })
        }
    };
}

operator!(add, as_adder, add, std::convert::identity);
operator!(sub, as_subtractor, sub, std::convert::identity);
operator!(mul, as_multiplier, mul, std::convert::identity);
operator!(div, as_divider, div, std::convert::identity);
operator!(rem, as_modder, modulo, to_whole);

pub(super) fn double<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    take_arguments(arguments).map(|[value]| to_double(value))
}

pub(super) fn whole<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    take_arguments(arguments).map(|[value]| to_whole(value))
}

/// Converts two numbers to the first type that has both values: `int`, `uint` or `double`. Other operands stay.
fn in_one_type<'b, 'v>(operands: [CowVal<'b, 'v>; 2]) -> [CowVal<'b, 'v>; 2] {
    let [left, right] = &operands;
    match (integer(left), integer(right)) {
        _ if left.get_type().kind() == right.get_type().kind() => operands,
        (Some(left), Some(right)) => {
            if let (Ok(left), Ok(right)) = (i64::try_from(left), i64::try_from(right)) {
                [left, right].map(|number| CowVal::owned(CelInt::from(number)))
            } else if let (Ok(left), Ok(right)) = (u64::try_from(left), u64::try_from(right)) {
                [left, right].map(|number| CowVal::owned(CelUInt::from(number)))
            } else {
                operands.map(to_double)
            }
        }
        _ if is_double(left) || is_double(right) => operands.map(to_double),
        _ => operands,
    }
}

fn is_double(value: &CowVal<'_, '_>) -> bool {
    value.downcast_ref::<CelDouble>().is_some()
}

fn integer(value: &CowVal<'_, '_>) -> Option<i128> {
    let signed = value.downcast_ref::<CelInt>().map(|number| i128::from(*number.inner()));
    signed.or_else(|| value.downcast_ref::<CelUInt>().map(|number| i128::from(*number.inner())))
}

#[allow(clippy::cast_possible_truncation, reason = "the double is whole and in range")]
fn whole_double(value: &CowVal<'_, '_>) -> Option<i64> {
    let number = *value.downcast_ref::<CelDouble>()?.inner();
    (number.fract() == 0.0 && number.abs() <= EXACT_MAX).then_some(number as i64)
}

#[allow(clippy::cast_precision_loss, reason = "as the function `double` of CEL")]
fn to_double<'b, 'v>(value: CowVal<'b, 'v>) -> CowVal<'b, 'v> {
    integer(&value).map_or(value, |number| CowVal::owned(CelDouble::from(number as f64)))
}

fn to_whole<'b, 'v>(value: CowVal<'b, 'v>) -> CowVal<'b, 'v> {
    whole_double(&value).map_or(value, |number| CowVal::owned(CelInt::from(number)))
}

/// Lets a transform write `12.5 * 100` as `1250`, as it writes `12 * 100` as `1200`. The value stays a double.
fn written_as_integer<'b, 'v>(value: CowVal<'b, 'v>) -> CowVal<'b, 'v> {
    let double = value.downcast_ref::<CelDouble>().map(|number| *number.inner());
    match (double, whole_double(&value)) {
        (Some(double), Some(whole)) => {
            CowVal::owned(WrittenNumber::new(double, &whole.to_string()))
        }
        _ => value,
    }
}
