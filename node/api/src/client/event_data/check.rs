//! Finds the values that `serde_json` does not refuse: it writes NaN as `null`, and a cycle overflows its stack.

use serde::ser::{self, Error as _, Serialize};
use serde_json::{Error, Result};

/// Twice the depth that `serde_json` reads, because an option counts too.
const DEPTH_MAX: usize = 256;

/// A serializer without output.
#[derive(Debug, Clone, Copy, Default)]
pub(super) struct ValueCheck {
    depth: usize,
}

type Name = &'static str;

impl ValueCheck {
    fn descend(self) -> Result<Self> {
        if self.depth == DEPTH_MAX {
            return Err(Error::custom(format!("it has a cycle, or more than {DEPTH_MAX} levels")));
        }
        Ok(Self { depth: self.depth + 1 })
    }
}

macro_rules! accept {
    ($($method:ident($($argument:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<()> {
            Ok(())
        })*
    };
}

macro_rules! check_wrapped {
    ($($method:ident($($argument:ty),*))*) => {
        $(fn $method<T: Serialize + ?Sized>(self, $(_: $argument,)* value: &T) -> Result<()> {
            value.serialize(self.descend()?)
        })*
    };
}

macro_rules! begin_compound {
    ($($compound:ident: $method:ident($($argument:ty),*))*) => {
        $(type $compound = Self;

        fn $method(self, $(_: $argument),*) -> Result<Self> {
            self.descend()
        })*
    };
}

macro_rules! check_items {
    ($($compound:ident: $($method:ident($($argument:ty)?)),+;)*) => {
        $(impl ser::$compound for ValueCheck {
            type Ok = ();
            type Error = Error;

            $(fn $method<T: Serialize + ?Sized>(&mut self, $(_: $argument,)? value: &T) -> Result<()> {
                value.serialize(*self)
            })+

            accept! { end() }
        })*
    };
}

impl ser::Serializer for ValueCheck {
    type Ok = ();
    type Error = Error;

    fn serialize_f32(self, value: f32) -> Result<()> {
        self.serialize_f64(value.into())
    }

    fn serialize_f64(self, value: f64) -> Result<()> {
        if value.is_finite() { Ok(()) } else { Err(Error::custom(format!("JSON has no {value}"))) }
    }

    accept! {
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_none() serialize_unit() serialize_unit_struct(Name) serialize_unit_variant(Name, u32, Name)
    }

    check_wrapped! { serialize_some() serialize_newtype_struct(Name) serialize_newtype_variant(Name, u32, Name) }

    begin_compound! {
        SerializeSeq: serialize_seq(Option<usize>)
        SerializeTuple: serialize_tuple(usize)
        SerializeTupleStruct: serialize_tuple_struct(Name, usize)
        SerializeTupleVariant: serialize_tuple_variant(Name, u32, Name, usize)
        SerializeMap: serialize_map(Option<usize>)
        SerializeStruct: serialize_struct(Name, usize)
        SerializeStructVariant: serialize_struct_variant(Name, u32, Name, usize)
    }
}

check_items! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key(), serialize_value();
    SerializeStruct: serialize_field(Name);
    SerializeStructVariant: serialize_field(Name);
}
