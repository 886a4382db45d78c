//! Finds numbers that JSON cannot hold. serde_json writes them as `null`.

use serde::ser::{self, Error as _, Serialize};
use serde_json::Error;

/// Fails if `value` has a NaN or an infinity.
pub(crate) fn check(value: &(impl Serialize + ?Sized)) -> Result<(), Error> {
    value.serialize(Finite)
}

struct Finite;

/// Methods that look at none of their arguments.
macro_rules! ignoring {
    ($result:ty = $value:expr; $($method:ident($($argument:ty),*))*) => {
        $(fn $method(self, $(_: $argument),*) -> Result<$result, Error> { Ok($value) })*
    };
}

/// Methods whose last argument is a value.
macro_rules! checking {
    ($($method:ident($receiver:ty $(, $argument:ty)*))*) => {
        $(fn $method<T: Serialize + ?Sized>(self: $receiver, $(_: $argument,)* value: &T) -> Result<(), Error> { check(value) })*
    };
}

macro_rules! compound {
    ($($kind:ident: $($method:ident($($argument:ty)?))+;)*) => {
        $(impl ser::$kind for Finite {
            type Ok = ();
            type Error = Error;

            checking!($($method(&mut Self $(, $argument)?))+);
            ignoring!(() = (); end());
        })*
    };
}

impl ser::Serializer for Finite {
    type Ok = ();
    type Error = Error;
    type SerializeSeq = Self;
    type SerializeTuple = Self;
    type SerializeTupleStruct = Self;
    type SerializeTupleVariant = Self;
    type SerializeMap = Self;
    type SerializeStruct = Self;
    type SerializeStructVariant = Self;

    fn serialize_f32(self, number: f32) -> Result<(), Error> {
        self.serialize_f64(number.into())
    }

    fn serialize_f64(self, number: f64) -> Result<(), Error> {
        if number.is_finite() { Ok(()) } else { Err(Error::custom(format!("{number} is no number in JSON"))) }
    }

    ignoring! {
        () = ();
        serialize_bool(bool) serialize_char(char) serialize_str(&str) serialize_bytes(&[u8])
        serialize_i8(i8) serialize_i16(i16) serialize_i32(i32) serialize_i64(i64) serialize_i128(i128)
        serialize_u8(u8) serialize_u16(u16) serialize_u32(u32) serialize_u64(u64) serialize_u128(u128)
        serialize_none() serialize_unit() serialize_unit_struct(&'static str)
        serialize_unit_variant(&'static str, u32, &'static str)
    }

    ignoring! {
        Self = Self;
        serialize_seq(Option<usize>) serialize_map(Option<usize>) serialize_tuple(usize)
        serialize_tuple_struct(&'static str, usize) serialize_tuple_variant(&'static str, u32, &'static str, usize)
        serialize_struct(&'static str, usize) serialize_struct_variant(&'static str, u32, &'static str, usize)
    }

    checking! {
        serialize_some(Self) serialize_newtype_struct(Self, &'static str)
        serialize_newtype_variant(Self, &'static str, u32, &'static str)
    }
}

compound! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeMap: serialize_key() serialize_value();
    SerializeStruct: serialize_field(&'static str);
    SerializeStructVariant: serialize_field(&'static str);
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeMap;

    use crate::EventToSave;

    #[test]
    fn an_event_with_a_number_that_json_lacks_is_refused() {
        let data = |number: f32| BTreeMap::from([("readings", vec![None, Some((1_u128, number))])]);
        assert!(EventToSave::json("Measured", &data(0.5)).is_ok());
        for number in [f32::NAN, f32::NEG_INFINITY] {
            let error = EventToSave::json("Measured", &data(number)).unwrap_err();
            assert_eq!(error.to_string(), format!("{number} is no number in JSON"));
        }
    }
}
