//! The functions that an expression may call. All other functions are refused, even if the CEL library has them.
//!
//! Every function is deterministic: it uses no clock, no time zone and no randomness. The time and memory of the
//! functions of filters are at most proportional to their arguments. Rules and transforms have further functions, some
//! of which charge for their results: see [`super::extended`].

use super::types::StaticType;
use super::types::StaticType::{
    Bool, Bytes, Double, Duration, Dyn, Int, List, Map, String, Timestamp, Type, Uint,
};

/// Which functions an expression can call.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum Dialect {
    /// Those that every release has. Subscriptions store filters, and any member must be able to compile them.
    Filter,
    /// Also those of rules and transforms.
    Extended,
}

/// One signature of a function.
#[derive(Debug)]
pub(super) struct Function {
    pub name: &'static str,
    /// Called on its first argument: `text.contains('a')`.
    pub member: bool,
    /// The allowed types of each argument. An empty list allows every type. The first argument of a member is its
    /// receiver.
    pub arguments: &'static [&'static [StaticType]],
    pub result: StaticType,
}

const fn global(
    name: &'static str,
    arguments: &'static [&'static [StaticType]],
    result: StaticType,
) -> Function {
    Function { name, member: false, arguments, result }
}

const fn member(
    name: &'static str,
    arguments: &'static [&'static [StaticType]],
    result: StaticType,
) -> Function {
    Function { name, member: true, arguments, result }
}

const TEXT: &[StaticType] = &[String];
const SIZED: &[StaticType] = &[String, Bytes, List, Map];
const NUMBER: &[StaticType] = &[Int, Uint, Double];
const WHOLE: &[StaticType] = &[Int, Uint];
const TIME: &[StaticType] = &[Timestamp];
const TIME_OR_SPAN: &[StaticType] = &[Timestamp, Duration];

/// The name of the function whose second argument is a regular expression. That argument must be a string literal,
/// because it is compiled together with the expression.
pub(super) const MATCHES: &str = "matches";

pub(super) const FUNCTIONS: &[Function] = &[
    // Sizes, texts and bytes.
    global("size", &[SIZED], Int),
    member("size", &[SIZED], Int),
    member("contains", &[TEXT, TEXT], Bool),
    member("startsWith", &[TEXT, TEXT], Bool),
    member("endsWith", &[TEXT, TEXT], Bool),
    global(MATCHES, &[TEXT, TEXT], Bool),
    member(MATCHES, &[TEXT, TEXT], Bool),
    member("lowerAscii", &[TEXT], String),
    member("upperAscii", &[TEXT], String),
    member("trim", &[TEXT], String),
    member("charAt", &[TEXT, &[Int]], String),
    member("substring", &[TEXT, &[Int]], String),
    member("substring", &[TEXT, &[Int], &[Int]], String),
    // Conversions.
    global("bool", &[&[Bool, String]], Bool),
    global("bytes", &[&[Bytes, String]], Bytes),
    global("double", &[&[Int, Uint, Double, String]], Double),
    global("int", &[&[Int, Uint, Double, String, Timestamp]], Int),
    global("uint", &[&[Int, Uint, Double, String]], Uint),
    global("string", &[&[Bool, Int, Uint, Double, String, Bytes, Timestamp, Duration]], String),
    global("timestamp", &[&[Int, String, Timestamp]], Timestamp),
    global("duration", &[&[String, Duration]], Duration),
    global("dyn", &[&[]], Dyn),
    global("type", &[&[]], Type),
    // Parts of timestamps, in UTC, and of durations.
    member("getFullYear", &[TIME], Int),
    member("getMonth", &[TIME], Int),
    member("getDate", &[TIME], Int),
    member("getDayOfMonth", &[TIME], Int),
    member("getDayOfWeek", &[TIME], Int),
    member("getDayOfYear", &[TIME], Int),
    member("getHours", &[TIME_OR_SPAN], Int),
    member("getMinutes", &[TIME_OR_SPAN], Int),
    member("getSeconds", &[TIME_OR_SPAN], Int),
    member("getMilliseconds", &[TIME_OR_SPAN], Int),
    // Numbers.
    global("math.abs", &[NUMBER], Dyn),
    global("math.ceil", &[&[Double]], Double),
    global("math.floor", &[&[Double]], Double),
    global("math.round", &[&[Double]], Double),
    global("math.trunc", &[&[Double]], Double),
    global("math.sign", &[NUMBER], Dyn),
    global("math.sqrt", &[NUMBER], Double),
    global("math.isNaN", &[&[Double]], Bool),
    global("math.isInf", &[&[Double]], Bool),
    global("math.isFinite", &[&[Double]], Bool),
    // The functions to which the macros `math.greatest` and `math.least` expand.
    global("math.@max", &[&[Int, Uint, Double, List]], Dyn),
    global("math.@max", &[NUMBER, NUMBER], Dyn),
    global("math.@min", &[&[Int, Uint, Double, List]], Dyn),
    global("math.@min", &[NUMBER, NUMBER], Dyn),
];

/// The name of the function whose first argument may be missing.
pub(super) const DEFAULT: &str = "default";

const EXTENDED: &[Function] = &[
    global("merge", &[&[Map], &[Map]], Map),
    global("omit", &[&[Map], &[String, List]], Map),
    global("rename", &[&[Map], TEXT, TEXT], Map),
    global(DEFAULT, &[&[], &[]], Dyn),
    global("hash", &[&[String, Bytes]], String),
    member("split", &[TEXT, TEXT], List),
    member("split", &[TEXT, TEXT, &[Int]], List),
    member("join", &[&[List]], String),
    member("join", &[&[List], TEXT], String),
    member("replace", &[TEXT, TEXT, TEXT], String),
    member("replace", &[TEXT, TEXT, TEXT, &[Int]], String),
    member("indexOf", &[TEXT, TEXT], Int),
    member("indexOf", &[TEXT, TEXT, &[Int]], Int),
    member("lastIndexOf", &[TEXT, TEXT], Int),
    member("lastIndexOf", &[TEXT, TEXT, &[Int]], Int),
    member("format", &[TEXT, &[List]], String),
    member("reverse", &[TEXT], String),
    global("strings.quote", &[TEXT], String),
    global("math.bitAnd", &[WHOLE, WHOLE], Dyn),
    global("math.bitOr", &[WHOLE, WHOLE], Dyn),
    global("math.bitXor", &[WHOLE, WHOLE], Dyn),
    global("math.bitNot", &[WHOLE], Dyn),
    global("math.bitShiftLeft", &[WHOLE, &[Int]], Dyn),
    global("math.bitShiftRight", &[WHOLE, &[Int]], Dyn),
];

/// The names of the functions that only rules and transforms have.
#[cfg(test)]
pub fn extended_names() -> impl Iterator<Item = &'static str> {
    EXTENDED.iter().map(|function| function.name)
}

/// The names of all functions of filters, as written in an expression.
#[cfg(test)]
pub fn names() -> impl Iterator<Item = &'static str> {
    FUNCTIONS.iter().map(|function| as_written(function.name))
}

/// The name of a function, as written in an expression.
pub(super) fn as_written(name: &str) -> &str {
    match name {
        "math.@max" => "math.greatest",
        "math.@min" => "math.least",
        other => other,
    }
}

/// The namespace whose functions are called like members of a variable.
pub(super) const NAMESPACE: &str = "math";

/// The types whose names can be used as values, as in `type(event.data.total) == int`.
pub(super) const TYPE_NAMES: [&str; 10] =
    ["bool", "bytes", "double", "int", "list", "map", "null_type", "string", "type", "uint"];

/// Why no function matches a call.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum CallError {
    /// No function with this name can be called in this way.
    Unknown,
    /// The function exists, but with another number or other types of arguments.
    Mismatched,
}

/// Finds the function of a call.
pub(super) fn find(
    dialect: Dialect,
    name: &str,
    member: bool,
    arguments: &[StaticType],
) -> Result<&'static Function, CallError> {
    let mut error = CallError::Unknown;
    let extended = EXTENDED.iter().filter(|_| dialect == Dialect::Extended);
    for function in
        FUNCTIONS.iter().chain(extended).filter(|f| f.name == name && f.member == member)
    {
        if accepts_arguments(function, arguments) {
            return Ok(function);
        }
        error = CallError::Mismatched;
    }
    Err(error)
}

fn accepts_arguments(function: &Function, arguments: &[StaticType]) -> bool {
    let fits = |(argument, wanted): (&StaticType, &&[StaticType])| {
        wanted.is_empty() || wanted.iter().any(|wanted| argument.may_be(*wanted))
    };
    arguments.len() == function.arguments.len()
        && arguments.iter().zip(function.arguments).all(fits)
}
