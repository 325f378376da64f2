//! Exact decimal numbers. Floating point numbers would round amounts of money and large integers.

use std::fmt;

/// The number of digits after the decimal point.
const DECIMALS: u32 = 38;

/// The number 1 in units of the last decimal.
const ONE: u128 = 10_u128.pow(DECIMALS);

/// A number with a whole part of 128 bits and up to 38 decimals.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub struct Decimal {
    /// The largest integer that is not greater than the number.
    floor: i128,
    /// The difference to the number, in units of the last decimal. Less than [`ONE`].
    rest: u128,
}

/// Why a number cannot be represented exactly.
#[derive(Debug, Clone, Copy, PartialEq, Eq, thiserror::Error)]
pub enum Inexact {
    #[error("its whole part does not fit into 128 bits")]
    TooLarge,
    #[error("it has more than {DECIMALS} decimals")]
    TooPrecise,
}

impl Decimal {
    /// Converts the text of a JSON number.
    pub fn parse(number: &str) -> Result<Self, Inexact> {
        // Most numbers are small integers.
        if let Ok(integer) = number.parse::<i64>() {
            return Ok(Self { floor: integer.into(), rest: 0 });
        }
        let unsigned = number.strip_prefix('-');
        let (digits, exponent) = split_exponent(unsigned.unwrap_or(number));
        let (whole, decimals) = digits.split_once('.').unwrap_or((digits, ""));
        let mut place = exponent.saturating_add((whole.len() as u64).cast_signed());
        let (mut integer, mut rest) = (0_u128, 0_u128);
        for digit in whole.bytes().chain(decimals.bytes()) {
            place -= 1;
            let digit = u128::from(digit - b'0');
            if digit == 0 {
                continue;
            }
            if place >= 0 {
                let value = power_of_ten(place).and_then(|unit| unit.checked_mul(digit));
                let sum = value.and_then(|value| integer.checked_add(value));
                integer = sum.ok_or(Inexact::TooLarge)?;
            } else {
                let unit = power_of_ten(place + i64::from(DECIMALS)).ok_or(Inexact::TooPrecise)?;
                rest += digit * unit;
            }
        }
        let floor = match (unsigned, rest) {
            (None, _) => i128::try_from(integer).ok(),
            (Some(_), 0) => 0_i128.checked_sub_unsigned(integer),
            (Some(_), _) => (-1_i128).checked_sub_unsigned(integer),
        };
        let rest = if unsigned.is_some() && rest > 0 { ONE - rest } else { rest };
        Ok(Self { floor: floor.ok_or(Inexact::TooLarge)?, rest })
    }

    /// Adds two numbers. The only possible error is [`Inexact::TooLarge`].
    pub fn checked_add(self, other: Self) -> Result<Self, Inexact> {
        let rest = self.rest + other.rest;
        let carries = rest >= ONE;
        let (sum, overflows) = self.floor.overflowing_add(other.floor);
        let (floor, carry_overflows) = sum.overflowing_add(i128::from(carries));
        // With a sum just below the range, the carry overflows too and returns to the range.
        if overflows != carry_overflows {
            return Err(Inexact::TooLarge);
        }
        Ok(Self { floor, rest: if carries { rest - ONE } else { rest } })
    }
}

/// Splits a number into its digits, with the decimal point, and its exponent.
fn split_exponent(number: &str) -> (&str, i64) {
    let Some((digits, exponent)) = number.split_once(['e', 'E']) else { return (number, 0) };
    // An exponent beyond this range is out of range for every digit except 0.
    let out_of_range = if exponent.starts_with('-') { i64::MIN / 2 } else { i64::MAX / 2 };
    (digits, exponent.parse().unwrap_or(out_of_range))
}

/// `None`: the exponent is negative, or the power exceeds 128 bits.
fn power_of_ten(exponent: i64) -> Option<u128> {
    10_u128.checked_pow(u32::try_from(exponent).ok()?)
}

impl fmt::Display for Decimal {
    /// Writes a JSON number, without exponent and without zeros at the end of the decimals.
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Self { floor, rest } = *self;
        let (whole, rest) = if floor < 0 && rest > 0 {
            ((floor + 1).unsigned_abs(), ONE - rest)
        } else {
            (floor.unsigned_abs(), rest)
        };
        if floor < 0 {
            f.write_str("-")?;
        }
        write!(f, "{whole}")?;
        if rest > 0 {
            let decimals = format!("{rest:038}");
            write!(f, ".{}", decimals.trim_end_matches('0'))?;
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    const LARGEST: &str = "170141183460469231731687303715884105727";
    const SMALLEST: &str = "-170141183460469231731687303715884105728";

    fn parsed(text: &str) -> Decimal {
        Decimal::parse(text).unwrap_or_else(|error| panic!("{text}: {error}"))
    }

    #[test]
    fn numbers_are_printed_in_one_form() {
        let smallest_part = format!("0.{}1", "0".repeat(37));
        let below_zero = format!("-{smallest_part}");
        for (text, expected) in [
            ("0", "0"),
            ("-0", "0"),
            ("-0.0e5", "0"),
            ("12.50", "12.5"),
            ("-12.50", "-12.5"),
            ("-0.25", "-0.25"),
            ("1e3", "1000"),
            ("1.25E+1", "12.5"),
            ("12.5e-3", "0.0125"),
            ("-1e-38", below_zero.as_str()),
            ("0.00000000000000000000000000000000000001", smallest_part.as_str()),
            ("0e99999999999999999999", "0"),
            ("9223372036854775808", "9223372036854775808"),
            (LARGEST, LARGEST),
            (SMALLEST, SMALLEST),
        ] {
            assert_eq!(parsed(text).to_string(), expected, "{text}");
        }
    }

    #[test]
    fn numbers_outside_of_the_range_are_refused() {
        for (text, expected) in [
            ("170141183460469231731687303715884105728", Inexact::TooLarge),
            ("-170141183460469231731687303715884105728.1", Inexact::TooLarge),
            ("1e39", Inexact::TooLarge),
            ("4e38", Inexact::TooLarge),
            ("1e99999999999999999999", Inexact::TooLarge),
            ("1e-39", Inexact::TooPrecise),
            ("1e-99999999999999999999", Inexact::TooPrecise),
        ] {
            assert_eq!(Decimal::parse(text), Err(expected), "{text}");
        }
    }

    #[test]
    fn sums_at_the_range_ends_are_exact() {
        let add = |one: &str, other: &str| {
            parsed(one).checked_add(parsed(other)).map(|sum| sum.to_string())
        };
        assert_eq!(add(LARGEST, "0.5"), Ok(format!("{LARGEST}.5")));
        assert_eq!(add(LARGEST, SMALLEST), Ok("-1".to_owned()));
        assert_eq!(add(LARGEST, "1"), Err(Inexact::TooLarge));
        assert_eq!(add(&format!("{LARGEST}.5"), "0.5"), Err(Inexact::TooLarge));
        assert_eq!(add(SMALLEST, "-0.5"), Err(Inexact::TooLarge));
        // The sum of the whole parts alone would be out of range.
        let above_smallest = "-170141183460469231731687303715884105727.5";
        assert_eq!(add(above_smallest, "-0.5"), Ok(SMALLEST.to_owned()));
    }

    /// The text of a number with six decimals.
    fn with_decimals(millionths: i128) -> String {
        let sign = if millionths < 0 { "-" } else { "" };
        let (whole, rest) =
            (millionths.unsigned_abs() / 1_000_000, millionths.unsigned_abs() % 1_000_000);
        format!("{sign}{whole}.{rest:06}")
    }

    proptest! {
        #![proptest_config(ProptestConfig { failure_persistence: None, ..ProptestConfig::default() })]

        #[test]
        fn sum_equals_that_of_scaled_integers(numbers in prop::collection::vec(any::<i64>(), 0..20)) {
            let expected: i128 = numbers.iter().copied().map(i128::from).sum();
            let mut sum = Decimal::default();
            for number in numbers {
                sum = sum.checked_add(parsed(&with_decimals(number.into()))).unwrap();
            }
            prop_assert_eq!(sum, parsed(&with_decimals(expected)));
            prop_assert_eq!(parsed(&sum.to_string()), sum);
        }
    }
}
