//! Deserializes one variant of an enum, by its name. The JSON is not buffered, which would round its numbers.

use serde::{
    Deserializer,
    de::{self, DeserializeOwned, DeserializeSeed, Error as _, IgnoredAny, IntoDeserializer, Visitor},
    forward_to_deserialize_any,
};
use serde_json::Error;

pub(crate) const REPRESENTATION: &str = "events must be an enum without serde's `tag` or `untagged`, whose variants have named fields, a struct or no fields";

type Names = &'static [&'static str];

pub(crate) fn from_json<E: DeserializeOwned>(name: &str, data: &[u8]) -> Result<E, Error> {
    let mut json = serde_json::Deserializer::from_slice(data);
    let event = E::deserialize(Variant { name, data: &mut json })?;
    json.end().map(|()| event)
}

/// Puts the field before an error of [`from_json`]. Tracking the path costs time, so the data is read again for it.
pub(crate) fn with_field<E: DeserializeOwned>(error: Error, name: &str, data: &[u8]) -> Error {
    let mut json = serde_json::Deserializer::from_slice(data);
    let mut track = serde_path_to_error::Track::new();
    let data = serde_path_to_error::Deserializer::new(&mut json, &mut track);
    let has_failed = E::deserialize(Variant { name, data }).is_err();
    let path = track.path();
    if has_failed && path.iter().next().is_some() { Error::custom(format!("{path}: {error}")) } else { error }
}

pub(crate) struct Variant<'n, D> {
    pub(crate) name: &'n str,
    pub(crate) data: D,
}

impl<'de, D: Deserializer<'de, Error = Error>> Deserializer<'de> for Variant<'_, D> {
    type Error = Error;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, Error> {
        Err(Error::custom(REPRESENTATION))
    }

    fn deserialize_enum<V: Visitor<'de>>(self, _: &str, _: Names, visitor: V) -> Result<V::Value, Error> {
        visitor.visit_enum(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 u8 u16 u32 u64 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple tuple_struct map struct identifier ignored_any
    }
}

impl<'de, D: Deserializer<'de, Error = Error>> de::EnumAccess<'de> for Variant<'_, D> {
    type Error = Error;
    type Variant = Self;

    fn variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<(S::Value, Self), Error> {
        seed.deserialize(self.name.into_deserializer()).map(|variant| (variant, self))
    }
}

impl<'de, D: Deserializer<'de, Error = Error>> de::VariantAccess<'de> for Variant<'_, D> {
    type Error = Error;

    fn unit_variant(self) -> Result<(), Error> {
        self.struct_variant(&[], IgnoredAny).map(drop)
    }

    fn newtype_variant_seed<S: DeserializeSeed<'de>>(self, seed: S) -> Result<S::Value, Error> {
        seed.deserialize(self.data)
    }

    fn tuple_variant<V: Visitor<'de>>(self, _: usize, visitor: V) -> Result<V::Value, Error> {
        self.deserialize_any(visitor)
    }

    fn struct_variant<V: Visitor<'de>>(self, fields: Names, visitor: V) -> Result<V::Value, Error> {
        self.data.deserialize_struct("", fields, visitor)
    }
}
