//! The functions that only rules and transforms can call. Compiling replaces their calls by calls of internal
//! functions, whose first argument is the meter. A function whose result can be larger than its arguments charges for
//! the result before it creates it.

use std::collections::HashMap;
use std::fmt::Write as _;

use cel::ExecutionError;
use cel::common::ast::{
    CallExpr, ComprehensionExpr, Expr, IdedExpr, ListExpr, LiteralValue, operators,
};
use cel::common::functions::Function;
use cel::common::types::{CelBytes, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString};
use cel::common::value::{CowVal, Val};
use ring::digest;

use super::environment::{Arguments, CHARGE, Outcome, meter_of, take_arguments};
use super::meter::text_steps;
use super::parse::is_ident;
use super::values::EVENT;
use super::weave::{Typed, charging_call, ident, operator, with_charge};

/// `@get(@meter, container, key)`: like `[]`, but returns null for a missing value.
const GET: &str = "@get";
/// `@formatted(@meter, list)`: charges for the text that `format` can make of the list, and returns the list.
const FORMATTED: &str = "@formatted";
/// `@hash(@meter, value)`.
pub(super) const HASH: &str = "@hash";
/// The variable with the first argument of `default`.
const VALUE: &str = "@value";

/// A double is one step, and can have 410 characters when it is formatted.
const FORMAT_PASSES: usize = 7;

/// The internal functions, with their possible numbers of arguments.
pub(super) const INTERNAL: [(&str, &[usize], Function); 11] = [
    (GET, &[3], get),
    (FORMATTED, &[2], formatted),
    ("@merge", &[3], merge),
    ("@omit", &[3], omit),
    ("@rename", &[4], rename),
    (HASH, &[2], hash),
    ("@split", &[3, 4], split),
    ("@join", &[2, 3], join),
    ("@replace", &[4, 5], replace),
    ("@indexOf", &[3, 4], index_of),
    ("@lastIndexOf", &[3, 4], last_index_of),
];

/// Whether an internal function returns only parts of its arguments.
pub(super) fn rearranges(name: &str) -> bool {
    matches!(name, "@merge" | "@omit" | "@rename")
}

/// The call of any function with charged arguments. The first argument of a member is its receiver.
pub(super) fn call(name: &str, member: bool, mut args: Vec<IdedExpr>) -> Expr {
    let internal = format!("@{name}");
    if INTERNAL.iter().any(|(known, _, _)| *known == internal) {
        return charging_call(&internal, args).expr;
    }
    let target = member.then(|| Box::new(args.remove(0)));
    if name == "format" {
        args = vec![charging_call(FORMATTED, args)];
    }
    Expr::Call(CallExpr { func_name: name.to_owned(), target, args })
}

/// Compiles `default(value, fallback)` as a loop without iterations, which is how CEL binds a variable. So the value is
/// evaluated once, and the fallback only if it is needed. `sees_event`: no variable of a loop is named `event`.
pub(super) fn default_call([(value, of_type), fallback]: [Typed; 2], sees_event: bool) -> Expr {
    let bound = || ident(VALUE.to_owned());
    let null = node(Expr::Literal(LiteralValue::Null));
    let is_null = node(operator(operators::EQUALS.to_owned(), vec![bound(), null]));
    let branches = vec![is_null, with_charge(fallback), charging_call(CHARGE, vec![bound()])];
    Expr::Comprehension(Box::new(ComprehensionExpr {
        iter_range: node(Expr::List(ListExpr::new(Vec::new()))),
        iter_var: "@unused".to_owned(),
        iter_var2: None,
        accu_var: VALUE.to_owned(),
        accu_init: with_charge((null_if_missing(value, sees_event), of_type)),
        loop_cond: node(Expr::Literal(LiteralValue::Boolean(false.into()))),
        loop_step: bound(),
        result: node(operator(operators::CONDITIONAL.to_owned(), branches)),
    }))
}

/// Changes a path of fields and indexes so that it returns null if any part is missing.
fn null_if_missing(path: IdedExpr, sees_event: bool) -> IdedExpr {
    let is_event = |operand: &IdedExpr| sees_event && is_ident(operand, EVENT);
    let (container, key) = match path.expr {
        Expr::Select(select) if !select.test && !is_event(&select.operand) => {
            (*select.operand, node(Expr::Literal(LiteralValue::String(select.field.into()))))
        }
        Expr::Call(mut index) if index.func_name == operators::INDEX => {
            let key = index.args.remove(1);
            (index.args.remove(0), key)
        }
        other => return node(other),
    };
    charging_call(GET, vec![null_if_missing(container, sees_event), key])
}

fn node(expr: Expr) -> IdedExpr {
    IdedExpr { id: 0, expr }
}

fn get<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [_meter, container, key] = take_arguments(arguments)?;
    let found: Option<CowVal<'b, 'v>> = match container {
        CowVal::Borrowed(value) => value.as_indexer().and_then(|it| it.get(key.as_ref()).ok()),
        CowVal::Owned(value) => {
            value.into_indexer().and_then(|it| it.steal(key.as_ref()).ok()).map(CowVal::Owned)
        }
    };
    Ok(found.unwrap_or_else(|| CowVal::owned(CelNull)))
}

fn formatted<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [meter, list] = take_arguments(arguments)?;
    for _ in 0..FORMAT_PASSES {
        meter_of(&meter)?.charge_for(list.as_ref())?;
    }
    Ok(list)
}

fn merge<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [_meter, base, changes] = take_arguments(arguments)?;
    let mut map = entries("merge", &base)?;
    map.extend(entries("merge", &changes)?);
    Ok(CowVal::owned(CelMap::from(map)))
}

fn omit<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [_meter, base, names] = take_arguments(arguments)?;
    let mut map = entries("omit", &base)?;
    if let Some(list) = names.downcast_ref::<CelList>() {
        for name in list.inner() {
            map.remove(&map_key("omit", name.as_ref())?);
        }
    } else {
        map.remove(&map_key("omit", names.as_ref())?);
    }
    // A copy of the map has the same capacity, but only its entries are charged.
    map.shrink_to_fit();
    Ok(CowVal::owned(CelMap::from(map)))
}

fn rename<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [_meter, base, from, to] = take_arguments(arguments)?;
    let mut map = entries("rename", &base)?;
    if let Some(value) = map.remove(&map_key("rename", from.as_ref())?) {
        map.insert(map_key("rename", to.as_ref())?, value);
    }
    Ok(CowVal::owned(CelMap::from(map)))
}

fn hash<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let [_meter, value] = take_arguments(arguments)?;
    let bytes = match value.downcast_ref::<CelBytes>() {
        Some(bytes) => bytes.inner(),
        None => text("hash", value.as_ref())?.as_bytes(),
    };
    let mut hex = String::with_capacity(2 * digest::SHA256_OUTPUT_LEN);
    for byte in digest::digest(&digest::SHA256, bytes).as_ref() {
        write!(hex, "{byte:02x}").expect("a string accepts every write");
    }
    Ok(CowVal::owned(CelString::from(hex)))
}

fn split<'b, 'v>(mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let most = count_max(optional_int("split", &mut arguments, 4)?);
    let [meter, whole, separator] = take_arguments(arguments)?;
    let (whole, separator) = (text("split", whole.as_ref())?, text("split", separator.as_ref())?);
    // Rust finds an empty separator also before the first and after the last character. CEL does not.
    let by_character = separator.is_empty();
    let most = most.saturating_add(usize::from(by_character && most > 0));
    let mut parts: Vec<Box<dyn Val + 'v>> = Vec::new();
    for part in whole.splitn(most, separator).filter(|part| !(by_character && part.is_empty())) {
        meter_of(&meter)?.charge(1)?;
        parts.push(Box::new(CelString::from(part.to_owned())));
    }
    Ok(CowVal::owned(CelList::from(parts)))
}

fn join<'b, 'v>(mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    arguments.resize_with(3, || CowVal::owned(CelString::from("")));
    let [meter, list, separator] = take_arguments(arguments)?;
    let separator = text("join", separator.as_ref())?;
    let list = list.downcast_ref::<CelList>().ok_or_else(|| invalid_argument("join"))?;
    let mut parts = Vec::new();
    for part in list.inner() {
        parts.push(text("join", part.as_ref())?);
    }
    meter_of(&meter)?.charge(text_steps(parts.len().saturating_mul(separator.len())))?;
    Ok(CowVal::owned(CelString::from(parts.join(separator))))
}

fn replace<'b, 'v>(mut arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    let most = count_max(optional_int("replace", &mut arguments, 5)?);
    let [meter, whole, from, to] = take_arguments(arguments)?;
    let whole = text("replace", whole.as_ref())?;
    let (from, to) = (text("replace", from.as_ref())?, text("replace", to.as_ref())?);
    let count = whole.matches(from).take(most).count();
    meter_of(&meter)?.charge(count as u64 + text_steps(count.saturating_mul(to.len())))?;
    Ok(CowVal::owned(CelString::from(whole.replacen(from, to, count))))
}

fn index_of<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    search("indexOf", arguments, |whole, part, offset| {
        let start = offset.unwrap_or(0);
        whole[start..].find(part).map(|found| start + found)
    })
}

fn last_index_of<'b, 'v>(arguments: Arguments<'b, 'v>) -> Outcome<'b, 'v> {
    search("lastIndexOf", arguments, |whole, part, offset| {
        let end = offset.map_or(whole.len(), |last| whole.floor_char_boundary(last + part.len()));
        whole[..end].rfind(part)
    })
}

/// Searches in linear time. The offsets of CEL count characters, and those of `find` count bytes.
fn search<'b, 'v>(
    function: &str,
    mut arguments: Arguments<'b, 'v>,
    find: fn(&str, &str, Option<usize>) -> Option<usize>,
) -> Outcome<'b, 'v> {
    let offset = optional_int(function, &mut arguments, 4)?;
    let [_meter, whole, part] = take_arguments(arguments)?;
    let (whole, part) = (text(function, whole.as_ref())?, text(function, part.as_ref())?);
    let in_bytes = |characters: i64| {
        let mut starts = whole.char_indices().map(|(start, _)| start).chain([whole.len()]);
        let start = usize::try_from(characters).ok().and_then(|index| starts.nth(index));
        start.ok_or_else(|| invalid_argument(function))
    };
    let found = find(whole, part, offset.map(in_bytes).transpose()?);
    let index = found.and_then(|start| i64::try_from(whole[..start].chars().count()).ok());
    Ok(CowVal::owned(CelInt::from(index.unwrap_or(-1))))
}

type Entries<'v> = HashMap<CelMapKey<'v>, Box<dyn Val + 'v>>;

/// Copies the entries of a map. Null has none: it is the value of empty metadata.
fn entries<'v>(function: &str, value: &CowVal<'_, 'v>) -> Result<Entries<'v>, ExecutionError> {
    match value.downcast_ref::<CelMap<'v>>() {
        Some(map) => Ok(map.inner().clone()),
        None if value.downcast_ref::<CelNull>().is_some() => Ok(HashMap::new()),
        None => Err(invalid_argument(function)),
    }
}

fn map_key<'v>(function: &str, name: &dyn Val) -> Result<CelMapKey<'v>, ExecutionError> {
    Ok(CelMapKey::from(text(function, name)?.to_owned()))
}

fn text<'a>(function: &str, value: &'a dyn Val) -> Result<&'a str, ExecutionError> {
    let found = value.downcast_ref::<CelString>().ok_or_else(|| invalid_argument(function))?;
    Ok(found.inner())
}

/// Removes and returns the last argument if there are `count` of them.
fn optional_int(
    function: &str,
    arguments: &mut Arguments<'_, '_>,
    count: usize,
) -> Result<Option<i64>, ExecutionError> {
    if arguments.len() < count {
        return Ok(None);
    }
    let last = arguments.remove(count - 1);
    let number = last.downcast_ref::<CelInt>().ok_or_else(|| invalid_argument(function))?;
    Ok(Some(*number.inner()))
}

/// An absent or negative count means no limit.
fn count_max(count: Option<i64>) -> usize {
    count.and_then(|count| usize::try_from(count).ok()).unwrap_or(usize::MAX)
}

fn invalid_argument(function: &str) -> ExecutionError {
    ExecutionError::function_error(function, "invalid argument")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn omit_releases_the_capacity_of_its_map() {
        let map = CowVal::owned(CelMap::from(Entries::with_capacity(1_000)));
        let name = CowVal::owned(CelString::from("a"));
        let result = omit(vec![CowVal::owned(CelNull), map, name]).unwrap();
        assert_eq!(result.downcast_ref::<CelMap>().unwrap().inner().capacity(), 0);
    }
}
