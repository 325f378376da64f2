//! The functions that an expression can call: those of CEL, and internal functions whose calls are inserted by
//! compiling. The names of internal functions begin with `@`, which an expression cannot contain.

use std::any::Any;
use std::sync::{Arc, LazyLock};

use cel::common::types::{
    CelBool, CelDouble, CelInt, CelList, CelMap, CelString, DYN_TYPE, Kind, Type,
};
use cel::common::value::{CowVal, StaticVal, Val};
use cel::{Env, ExecutionError, extensions};

use super::arithmetic::{DOUBLE, WHOLE};
use super::meter::Meter;
use super::{arithmetic, extended, time};
use crate::filter::regular_expression::Compiled;

/// `@charge(@meter, value)`: charges for a pass over the value, and returns it.
pub(super) const CHARGE: &str = "@charge";
/// `@key(@meter, key)`: charges for the key of an index, and returns it.
pub(super) const KEY: &str = "@key";
/// `@range(@meter, steps per element, range)`: charges for all iterations of a loop, and returns its elements.
pub(super) const RANGE: &str = "@range";
/// `@matches(@meter, text, regex)`: charges for a search, and returns whether the text has a match.
pub(super) const SEARCH: &str = "@matches";

/// The work of a regular expression search in one step: bytes of text times parts of the expression. Most searches
/// are faster, but a text can be constructed so that every byte is compared with every part.
const SEARCHED_PER_STEP: u64 = 16;
/// The minimum number of parts that a search is charged for.
const SEARCH_PARTS_MIN: u64 = 4;

/// Whole doubles below this value are within the range of `int`.
const DOUBLE_KEY_END: f64 = 9.2e18;

pub(super) type Arguments<'b, 'v> = Vec<CowVal<'b, 'v>>;
pub(super) type Outcome<'b, 'v> = Result<CowVal<'b, 'v>, ExecutionError>;

/// The environment of all expressions. It has no state.
pub(super) static ENVIRONMENT: LazyLock<Arc<Env>> = LazyLock::new(|| {
    let mut env = Env::stdlib().with_optional_support(false);
    let any = |count: usize| (0..count).map(|_| DYN_TYPE).collect();
    env.add_extension(extensions::strings)
        .and_then(|()| env.add_extension(extensions::math))
        .and_then(|()| env.add_overload(CHARGE, CHARGE, any(2), charge))
        .and_then(|()| env.add_overload(KEY, KEY, any(2), key))
        .and_then(|()| env.add_overload(RANGE, RANGE, any(3), range))
        .and_then(|()| env.add_overload(SEARCH, SEARCH, any(3), search))
        .and_then(|()| env.add_overload(time::UTC, time::UTC, any(1), time::utc))
        .and_then(|()| env.add_overload(time::DURATION, time::DURATION, any(1), time::duration))
        .and_then(|()| env.add_overload(DOUBLE, DOUBLE, any(1), arithmetic::double))
        .and_then(|()| env.add_overload(WHOLE, WHOLE, any(1), arithmetic::whole))
        .expect("function names are distinct, and no function of CEL begins with @");
    for (_operator, name, function) in arithmetic::OPERATORS {
        env.add_overload(name, name, any(2), function).expect("operators have distinct names");
    }
    for (name, counts, function) in extended::INTERNAL {
        for &count in counts {
            env.add_overload(name, &format!("{name}{count}"), any(count), function)
                .expect("internal functions differ in their name or number of arguments");
        }
    }
    Arc::new(env)
});

static REGEX: Type = Type::new_unspecified_type("@regex");

/// A compiled regular expression as a value of the expression language.
#[derive(Debug, Clone)]
pub(super) struct RegexValue(pub Compiled);

impl Val for RegexValue {
    fn get_type(&self) -> &Type {
        &REGEX
    }

    fn cel_type() -> &'static Type {
        &REGEX
    }

    fn clone_as_boxed<'v>(&self) -> Box<dyn Val + 'v>
    where
        Self: 'v,
    {
        Box::new(self.clone())
    }

    fn as_any(&self) -> Option<&dyn Any> {
        Some(self)
    }
}

impl StaticVal for RegexValue {}

fn charge<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [meter, value] = take_arguments(arguments)?;
    meter_of(&meter)?.charge_for(value.as_ref())?;
    Ok(value)
}

/// Refuses a key of an invalid type. Otherwise CEL would copy the whole container into its error.
fn key<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [meter, key] = take_arguments(arguments)?;
    let can_be_key = match key.get_type().kind() {
        Kind::Boolean | Kind::Int | Kind::UInt | Kind::String => true,
        Kind::Double => key.downcast_ref::<CelDouble>().is_some_and(|number| {
            number.inner().fract() == 0.0 && number.inner().abs() < DOUBLE_KEY_END
        }),
        _ => false,
    };
    if !can_be_key {
        return Err(ExecutionError::function_error("[]", "not a valid key"));
    }
    meter_of(&meter)?.charge_for(key.as_ref())?;
    Ok(key)
}

/// Charges for copying every element into the loop's variable, and for the iterations. Returns the keys of a map in
/// order: CEL does not define an order, and that of the library differs from run to run.
fn range<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [meter, steps_per_element, range] = take_arguments(arguments)?;
    let meter = meter_of(&meter)?;
    let steps_per_element =
        steps_per_element.downcast_ref::<CelInt>().map_or(1, |steps| steps.inner().unsigned_abs());
    meter.charge_for(range.as_ref())?;
    let rounds = |len: usize| (len as u64).saturating_mul(steps_per_element);
    if let Some(list) = range.downcast_ref::<CelList>() {
        meter.charge(rounds(list.inner().len()))?;
    } else if let Some(map) = range.downcast_ref::<CelMap>() {
        meter.charge(rounds(map.inner().len()))?;
        let mut keys: Vec<_> = map.inner().keys().collect();
        keys.sort_unstable();
        let keys: Vec<Box<dyn Val + 'v>> =
            keys.into_iter().map(|key| CowVal::from(key.inner()).into_owned()).collect();
        return Ok(CowVal::owned(CelList::from(keys)));
    }
    Ok(range)
}

fn search<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [meter, text, regex] = take_arguments(arguments)?;
    let (Some(text), Some(RegexValue(Compiled { regex, parts }))) =
        (text.downcast_ref::<CelString>(), regex.downcast_ref::<RegexValue>())
    else {
        return Err(ExecutionError::function_error("matches", "takes a string"));
    };
    let searched = (text.inner().len() as u64).saturating_mul(SEARCH_PARTS_MIN.max(*parts));
    meter_of(&meter)?.charge(searched / SEARCHED_PER_STEP)?;
    Ok(CowVal::owned(CelBool::from(regex.is_match(text.inner()))))
}

pub(super) fn take_arguments<'b, 'v, const COUNT: usize>(
    arguments: Arguments<'b, 'v>,
) -> Result<[CowVal<'b, 'v>; COUNT], ExecutionError> {
    let actual = arguments.len();
    arguments.try_into().map_err(|_| ExecutionError::invalid_argument_count(COUNT, actual))
}

pub(super) fn meter_of<'a>(value: &'a CowVal<'_, '_>) -> Result<&'a Meter, ExecutionError> {
    value
        .downcast_ref::<Meter>()
        .ok_or_else(|| ExecutionError::InternalError("no meter".to_owned()))
}
