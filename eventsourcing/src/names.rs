//! Asks a type's `Deserialize` for the names that it knows at some place in an event.

use std::mem::discriminant;

use serde::{
    Deserialize, Deserializer,
    de::{self, DeserializeOwned, DeserializeSeed, Error as _, IntoDeserializer, Visitor},
    forward_to_deserialize_any,
};
use serde_json::Error;

use crate::variants::Variant;

type Names = &'static [&'static str];

/// What a type expects at some place.
#[derive(Debug, Default)]
pub(crate) enum Expected {
    /// A struct. Each field has its name and its aliases, in no telling order.
    Fields(Vec<Vec<&'static str>>),
    /// An enum, with its aliases.
    Variants(Names),
    /// A string, a number or a boolean.
    Scalar,
    /// A map, or something that serde buffers, as with `flatten`.
    #[default]
    Unknown,
}

/// Lists stand for their elements.
///
/// # Errors
/// The enum has no such variant, or is not in the default representation.
pub(crate) fn expected<E: DeserializeOwned>(variant: &str, keys: &[String]) -> Result<Expected, Error> {
    let mut found = None;
    let outcome = E::deserialize(Variant { name: variant, data: Probe { keys, found: &mut found } });
    found.map_or(outcome.map(|_| Expected::Unknown), Ok)
}

/// Follows the keys, notes what it is asked for there, and fails.
struct Probe<'a> {
    keys: &'a [String],
    found: &'a mut Option<Expected>,
}

impl Probe<'_> {
    fn note<T>(self, expected: Expected) -> Result<T, Error> {
        let is_there = self.keys.is_empty() || matches!(expected, Expected::Scalar);
        *self.found = Some(if is_there { expected } else { Expected::Unknown });
        Err(Error::custom("a probe has no data"))
    }
}

macro_rules! scalars {
    ($($method:ident)*) => {
        $(fn $method<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> { self.note(Expected::Scalar) })*
    };
}

impl<'de> Deserializer<'de> for Probe<'_> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        self.note(Expected::Unknown)
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_some(self)
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &str, visitor: V) -> Result<V::Value, Error> {
        *self.found = Some(Expected::Unknown);
        visitor.visit_newtype_struct(self)
    }

    fn deserialize_seq<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_seq(Once { probe: Some(self), fields: None })
    }

    fn deserialize_map<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, Error> {
        *self.found = Some(Expected::Unknown);
        visitor.visit_map(Once { probe: Some(self), fields: None })
    }

    fn deserialize_struct<V: Visitor<'de>>(
        self,
        _: &str,
        fields: Names,
        visitor: V,
    ) -> Result<V::Value, Error> {
        let alone = || Expected::Fields(fields.iter().map(|name| vec![*name]).collect());
        *self.found = Some(if self.keys.is_empty() { alone() } else { Expected::Unknown });
        visitor.visit_map(Once { probe: Some(self), fields: Some(fields) })
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, variants: Names, _: V) -> Result<V::Value, Error> {
        self.note(Expected::Variants(variants))
    }

    scalars! {
        deserialize_bool deserialize_char deserialize_str deserialize_string deserialize_f32 deserialize_f64
        deserialize_i8 deserialize_i16 deserialize_i32 deserialize_i64 deserialize_i128
        deserialize_u8 deserialize_u16 deserialize_u32 deserialize_u64 deserialize_u128
    }

    forward_to_deserialize_any! { bytes byte_buf unit unit_struct tuple tuple_struct identifier ignored_any }
}

/// A list or an object with the probe as its only element.
struct Once<'a> {
    probe: Option<Probe<'a>>,
    fields: Option<Names>,
}

impl<'de> de::SeqAccess<'de> for Once<'_> {
    type Error = Error;

    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        self.probe.take().map(|probe| seed.deserialize(probe)).transpose()
    }
}

impl<'de> de::MapAccess<'de> for Once<'_> {
    type Error = Error;

    /// serde lists aliases among the fields. A derived struct reads its keys as an enum, with one variant for all names of a field.
    fn next_key<K: Deserialize<'de>>(&mut self) -> Result<Option<K>, Error> {
        let variant_of = |name: &str| {
            K::deserialize(IntoDeserializer::<Error>::into_deserializer(name))
                .ok()
                .map(|key| discriminant(&key))
        };
        if let (Some(fields), Some(probe)) = (self.fields, self.probe.take_if(|probe| probe.keys.is_empty()))
        {
            let unknown = variant_of("\0");
            let groups = fields.chunk_by(|a, b| variant_of(a) == variant_of(b) && variant_of(a) != unknown);
            return probe.note(Expected::Fields(groups.map(<[_]>::to_vec).collect()));
        }
        self.next_key_seed(std::marker::PhantomData)
    }

    fn next_key_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, Error> {
        let key = self.probe.as_ref().and_then(|probe| probe.keys.first());
        seed.deserialize(
            key.ok_or_else(|| Error::custom("a probe has no data"))?.as_str().into_deserializer(),
        )
        .map(Some)
    }

    fn next_value_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<S::Value, Error> {
        let Some(Probe { keys: [_, keys @ ..], found }) = self.probe.take() else {
            return Err(Error::custom("a probe has no data"));
        };
        seed.deserialize(Probe { keys, found })
    }
}
