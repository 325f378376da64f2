//! Decides the most common conditions without the interpreter: comparisons of a field with a literal, and their logical
//! combinations. If a field is missing or has another type than its literal, the interpreter decides.

use cel::common::ast::{CallExpr, Expr, IdedExpr, LiteralValue, operators};

use super::environment::CHARGE;
use super::tree::event_path;
use super::values::EventValues;
use crate::filter::literal::{Compared, Literal, Number, field};

/// Integers below this are exact as doubles, so every way to compare them with another number has the same result.
const EXACT_END: u64 = 1 << f64::MANTISSA_DIGITS;
const EXACT_END_DOUBLE: f64 = 9_007_199_254_740_992.0;

/// An expression that consists only of comparisons.
#[derive(Debug)]
pub(super) enum Comparisons {
    /// Holds if the comparison of the field at the path with the literal has one of the results.
    One {
        path: Vec<String>,
        literal: Literal,
        results: &'static [Compared],
    },
    Not(Box<Self>),
    And(Box<[Self; 2]>),
    Or(Box<[Self; 2]>),
}

impl Comparisons {
    /// `None`: the instrumented expression has other parts.
    pub fn of(expr: &IdedExpr) -> Option<Self> {
        let Expr::Call(CallExpr { func_name, target: None, args }) = &uncharged(expr).expr else {
            return None;
        };
        let both = |left, right| Some(Box::new([Self::of(left)?, Self::of(right)?]));
        match (func_name.as_str(), args.as_slice()) {
            (operators::LOGICAL_NOT, [inner]) => Self::of(inner).map(Box::new).map(Self::Not),
            (operators::LOGICAL_AND, [left, right]) => both(left, right).map(Self::And),
            (operators::LOGICAL_OR, [left, right]) => both(left, right).map(Self::Or),
            (operator, [left, right]) => {
                let path = event_path(uncharged(left))?.into_iter().map(str::to_owned).collect();
                let literal = literal_of(right)?;
                Some(Self::One { path, results: results_of(operator, &literal)?, literal })
            }
            _ => None,
        }
    }

    /// The result of the expression. `None`: the interpreter must evaluate it.
    pub fn decide(&self, values: &EventValues<'_>) -> Option<bool> {
        Some(match self {
            Self::One { path, literal, results } => {
                let (name, nested) = path.split_first()?;
                let outer = values.field(name)?;
                let found =
                    nested.iter().try_fold(outer.as_ref(), |found, name| field(found, name))?;
                let compared = literal.compare(found);
                (compared != Compared::OfOtherType).then(|| results.contains(&compared))?
            }
            Self::Not(inner) => !inner.decide(values)?,
            Self::And(both) => both[0].decide(values)? && both[1].decide(values)?,
            Self::Or(both) => both[0].decide(values)? || both[1].decide(values)?,
        })
    }
}

/// A comparison with a literal reads no more than the literal has, so it needs no charge.
fn uncharged(expr: &IdedExpr) -> &IdedExpr {
    match &expr.expr {
        Expr::Call(call) if call.func_name == CHARGE => call.args.last().unwrap_or(expr),
        _ => expr,
    }
}

fn literal_of(expr: &IdedExpr) -> Option<Literal> {
    let Expr::Literal(literal) = &expr.expr else { return None };
    Some(match literal {
        LiteralValue::Boolean(value) => Literal::Bool(*value.inner()),
        LiteralValue::String(text) => Literal::Text(text.inner().to_owned()),
        LiteralValue::Int(number) if number.inner().unsigned_abs() < EXACT_END => {
            Literal::Number(Number::Integer((*number.inner()).into()))
        }
        LiteralValue::Double(number) if number.inner().abs() < EXACT_END_DOUBLE => {
            Literal::Number(Number::Double(*number.inner()))
        }
        _ => return None,
    })
}

fn results_of(operator: &str, literal: &Literal) -> Option<&'static [Compared]> {
    use Compared::{Different, Equal, Greater, Less};
    Some(match operator {
        operators::EQUALS => &[Equal],
        operators::NOT_EQUALS => &[Less, Greater, Different],
        _ if matches!(literal, Literal::Bool(_)) => return None,
        operators::LESS => &[Less],
        operators::LESS_EQUALS => &[Less, Equal],
        operators::GREATER => &[Greater],
        operators::GREATER_EQUALS => &[Greater, Equal],
        _ => return None,
    })
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;
    use proptest::sample::select;

    use super::super::Expression;
    use super::*;
    use crate::filter::tests::Given;

    fn comparisons() -> impl Strategy<Value = String> {
        let fields = vec!["event.data.a", "event.data.b.a", "event.data", "event.metadata.a"];
        let literals =
            vec!["0", "-1", "7", "7.0", "-0.0", "2.5", "9007199254740991", "'a'", "'é'", "true"];
        let one =
            (select(fields), select(vec!["==", "!=", "<", "<=", ">", ">="]), select(literals))
                .prop_map(|(field, operator, literal)| format!("{field} {operator} {literal}"));
        let others = vec!["event.version >= 7", "event.event_type != 'A'", "has(event.data.c)"];
        prop_oneof![5 => one, 1 => select(others).prop_map(str::to_owned)].prop_recursive(
            2,
            4,
            2,
            |inner| {
                prop_oneof![
                    inner.clone().prop_map(|it| format!("!({it})")),
                    (inner.clone(), select(vec!["&&", "||"]), inner).prop_map(
                        |(left, operator, right)| format!("({left}) {operator} ({right})")
                    ),
                ]
            },
        )
    }

    fn data() -> impl Strategy<Value = String> {
        let deep = format!("{}{}", "[".repeat(200), "]".repeat(200));
        let values = [
            "0",
            "-1",
            "7",
            "7.0",
            "-0.0",
            "2.5",
            "9007199254740993",
            "18446744073709551615",
            "1e999",
            "\"a\"",
            "\"\\u00e9\"",
            "\"\\ud800\"",
            "true",
            "false",
            "null",
            "[7]",
            "{\"a\":7}",
            "{\"a\":\"a\"}",
            "07",
            &deep,
        ];
        let value = select(values.map(str::to_owned).to_vec());
        let entry = (select(vec!["a", "\\u0061", "b", "c"]), value.clone())
            .prop_map(|(key, value)| format!("\"{key}\":{value}"));
        let object =
            prop::collection::vec(entry, 0..4).prop_map(|it| format!("{{{}}}", it.join(",")));
        prop_oneof![8 => object, 1 => value]
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::with_cases(400) })]

        #[test]
        fn shortcuts_have_results_of_interpreter(text in comparisons(), all in prop::collection::vec(data(), 30)) {
            let fast = Expression::compile(&text).unwrap();
            let plain = Expression { comparisons: None, ..Expression::compile(&text).unwrap() };
            for data in &all {
                let event = Given { data, metadata: data, ..Given::default() }.event();
                let (view, fields) = (event.event(), fast.data_fields());
                let partial = EventValues::with_data_fields(&event, &view, fields.as_deref());
                let complete = EventValues::new(&event, &view);
                prop_assert_eq!(
                    (fast.holds(&partial).ok(), partial.failure.get()),
                    (plain.holds(&complete).ok(), complete.failure.get()),
                    "{}", data
                );
            }
        }
    }

    #[test]
    fn common_filter_needs_no_interpreter() {
        let text = "event.event_type == 'OrderPlaced' && !(event.data.price.net > 100)";
        let expression = Expression::compile(text).unwrap();
        assert_eq!(expression.data_fields().unwrap(), ["price"]);
        let event = Given::data(r#"{"price": {"net": 99.5}}"#);
        let decided =
            expression.comparisons.unwrap().decide(&EventValues::new(&event, &event.event()));
        assert_eq!(decided, Some(true));
    }

    #[test]
    fn use_of_whole_data_needs_all_fields() {
        for text in ["size(event.data) > event.data.a", "event.data['a'] == 1", "'a' in event.data"]
        {
            assert_eq!(Expression::compile(text).unwrap().data_fields(), None, "{text}");
        }
    }
}
