//! Writes values of the expression language as JSON. Keys are sorted, and numbers from the event keep their text.

use cel::common::types::{
    CelBool, CelDouble, CelInt, CelList, CelMap, CelMapKey, CelNull, CelString, CelUInt,
};
use cel::common::value::Val;
use serde::Serialize;

use super::TransformError;
use super::number::WrittenNumber;
use crate::limits::EVENT_BYTES_MAX;

/// The deepest nesting that expressions can read again.
const NESTING_MAX: usize = 127;

/// Writes a value, of at most the size of an event. `part` is its name in errors.
pub(super) fn to_json(part: &str, value: &dyn Val) -> Result<Vec<u8>, TransformError> {
    let mut json = Vec::with_capacity(256);
    match write_value(&mut json, value, 0) {
        Ok(()) => Ok(json),
        Err(problem) => Err(TransformError::InvalidResult(format!("{part} with {problem}"))),
    }
}

fn write_value(json: &mut Vec<u8>, value: &dyn Val, depth: usize) -> Result<(), String> {
    if let Some(text) = value.downcast_ref::<CelString>() {
        write_text(json, text.inner())?;
    } else if let Some(number) = value.downcast_ref::<CelInt>() {
        write_scalar(json, number.inner());
    } else if let Some(map) = value.downcast_ref::<CelMap>() {
        write_map(json, map, nest(depth)?)?;
    } else if let Some(list) = value.downcast_ref::<CelList>() {
        write_list(json, list, nest(depth)?)?;
    } else if let Some(number) = value.downcast_ref::<CelDouble>() {
        match WrittenNumber::text_of(value) {
            Some(text) => json.extend_from_slice(text.as_bytes()),
            None if number.inner().is_finite() => write_scalar(json, number.inner()),
            None => return Err("a number that is not finite".to_owned()),
        }
    } else if let Some(flag) = value.downcast_ref::<CelBool>() {
        write_scalar(json, flag.inner());
    } else if let Some(number) = value.downcast_ref::<CelUInt>() {
        write_scalar(json, number.inner());
    } else if value.downcast_ref::<CelNull>().is_some() {
        json.extend_from_slice(b"null");
    } else {
        let name = value.get_type().name();
        return Err(format!("a value of type {name}, which JSON does not have; use string()"));
    }
    check_size(json.len())
}

fn write_map(json: &mut Vec<u8>, map: &CelMap<'_>, depth: usize) -> Result<(), String> {
    let mut entries: Vec<_> = map.inner().iter().collect();
    entries.sort_unstable_by_key(|entry| entry.0);
    json.push(b'{');
    for (index, (key, value)) in entries.into_iter().enumerate() {
        let CelMapKey::String(key) = key else {
            return Err("a key that is not a string".to_owned());
        };
        if index > 0 {
            json.push(b',');
        }
        write_text(json, key.inner())?;
        json.push(b':');
        write_value(json, value.as_ref(), depth)?;
    }
    json.push(b'}');
    Ok(())
}

fn write_list(json: &mut Vec<u8>, list: &CelList<'_>, depth: usize) -> Result<(), String> {
    json.push(b'[');
    for (index, element) in list.inner().iter().enumerate() {
        if index > 0 {
            json.push(b',');
        }
        write_value(json, element.as_ref(), depth)?;
    }
    json.push(b']');
    Ok(())
}

fn write_text(json: &mut Vec<u8>, text: &str) -> Result<(), String> {
    check_size(json.len() + text.len())?;
    write_scalar(json, text);
    Ok(())
}

fn write_scalar(json: &mut Vec<u8>, scalar: &(impl Serialize + ?Sized)) {
    serde_json::to_writer(json, scalar).expect("a vector accepts every scalar");
}

fn nest(depth: usize) -> Result<usize, String> {
    if depth < NESTING_MAX { Ok(depth + 1) } else { Err(format!("more than {NESTING_MAX} levels")) }
}

fn check_size(bytes: usize) -> Result<(), String> {
    if bytes > EVENT_BYTES_MAX {
        return Err(format!("{bytes} or more bytes, the maximum is {EVENT_BYTES_MAX}"));
    }
    Ok(())
}
