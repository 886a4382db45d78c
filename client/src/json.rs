//! Writes JSON so that equal values give equal bytes in every process, and refuses numbers that serde_json would write as `null`.
//! It is public for `tidemark-eventsourcing`.

use std::{any::type_name, cell::Cell};

use serde::ser::{self, Error as _, Serialize, Serializer};
use serde_json::value::{RawValue, to_raw_value};

/// The JSON of a value.
#[derive(Debug)]
#[non_exhaustive]
pub struct Written {
    /// Hash maps and hash sets are sorted.
    pub bytes: Vec<u8>,
    /// How many `Some` have another `Option` in them.
    pub nested_options: usize,
}

/// # Errors
/// JSON cannot hold the value, for example because it has a NaN.
pub fn write(value: &(impl Serialize + ?Sized)) -> Result<Written, serde_json::Error> {
    let notes = Notes::default();
    let bytes = serde_json::to_vec(&Noted(value, &notes))?;
    Ok(Written { bytes, nested_options: notes.nested_options.get() })
}

/// serde does not say whether the order of a collection means anything, but the name of its type does.
fn is_hashed<T: ?Sized>() -> bool {
    let outer = type_name::<T>().split('<').next().unwrap_or_default();
    outer.ends_with("HashMap") || outer.ends_with("HashSet")
}

#[derive(Default)]
struct Notes {
    nested_options: Cell<usize>,
}

impl Notes {
    /// The JSON of a value that is to be sorted.
    fn raw<E: ser::Error>(&self, value: &(impl Serialize + ?Sized)) -> Result<Box<RawValue>, E> {
        to_raw_value(&Noted(value, self)).map_err(E::custom)
    }
}

/// Wraps a value, a serializer, or one of its compounds.
struct Noted<'n, T>(T, &'n Notes);

impl<T: Serialize> Serialize for Noted<'_, T> {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        self.0.serialize(Noted(serializer, self.1))
    }
}

macro_rules! plain {
    ($($method:ident($($name:ident: $argument:ty),*))*) => {
        $(fn $method(self, $($name: $argument),*) -> Result<S::Ok, S::Error> { self.0.$method($($name),*) })*
    };
}

macro_rules! finite {
    ($($method:ident($float:ty))*) => {
        $(fn $method(self, number: $float) -> Result<S::Ok, S::Error> {
            if number.is_finite() { self.0.$method(number) } else { Err(S::Error::custom(format!("{number} is not a valid JSON number"))) }
        })*
    };
}

macro_rules! opening {
    ($($kind:ident = $method:ident($($name:ident: $argument:ty),*);)*) => {$(
        type $kind = Noted<'n, S::$kind>;

        fn $method(self, $($name: $argument),*) -> Result<Self::$kind, S::Error> {
            Ok(Noted(self.0.$method($($name),*)?, self.1))
        }
    )*};
}

type Name = &'static str;

impl<'n, S: Serializer> Serializer for Noted<'n, S> {
    type Ok = S::Ok;
    type Error = S::Error;
    type SerializeMap = Entries<'n, S::SerializeMap>;

    plain! {
        serialize_bool(v: bool) serialize_char(v: char) serialize_str(v: &str) serialize_bytes(v: &[u8])
        serialize_i8(v: i8) serialize_i16(v: i16) serialize_i32(v: i32) serialize_i64(v: i64) serialize_i128(v: i128)
        serialize_u8(v: u8) serialize_u16(v: u16) serialize_u32(v: u32) serialize_u64(v: u64) serialize_u128(v: u128)
        serialize_none() serialize_unit() serialize_unit_struct(name: Name)
        serialize_unit_variant(name: Name, index: u32, variant: Name)
    }

    finite! { serialize_f32(f32) serialize_f64(f64) }

    opening! {
        SerializeSeq = serialize_seq(length: Option<usize>);
        SerializeTuple = serialize_tuple(length: usize);
        SerializeTupleStruct = serialize_tuple_struct(name: Name, length: usize);
        SerializeTupleVariant = serialize_tuple_variant(name: Name, index: u32, variant: Name, length: usize);
        SerializeStruct = serialize_struct(name: Name, length: usize);
        SerializeStructVariant = serialize_struct_variant(name: Name, index: u32, variant: Name, length: usize);
    }

    fn serialize_some<T: Serialize + ?Sized>(self, value: &T) -> Result<S::Ok, S::Error> {
        if type_name::<T>().starts_with("core::option::Option<") {
            self.1.nested_options.set(self.1.nested_options.get() + 1);
        }
        self.0.serialize_some(&Noted(value, self.1))
    }

    fn serialize_newtype_struct<T: Serialize + ?Sized>(
        self,
        name: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.0.serialize_newtype_struct(name, &Noted(value, self.1))
    }

    fn serialize_newtype_variant<T: Serialize + ?Sized>(
        self,
        name: Name,
        index: u32,
        variant: Name,
        value: &T,
    ) -> Result<S::Ok, S::Error> {
        self.0.serialize_newtype_variant(name, index, variant, &Noted(value, self.1))
    }

    fn serialize_map(self, length: Option<usize>) -> Result<Self::SerializeMap, S::Error> {
        Ok(Entries {
            map: self.0.serialize_map(length)?,
            notes: self.1,
            is_flattened: length.is_none(),
            waiting: Vec::new(),
        })
    }

    fn collect_seq<I: IntoIterator<Item: Serialize>>(self, elements: I) -> Result<S::Ok, S::Error> {
        let Self(serializer, notes) = self;
        if !is_hashed::<I>() {
            return serializer.collect_seq(elements.into_iter().map(|element| Noted(element, notes)));
        }
        let mut sorted =
            elements.into_iter().map(|element| notes.raw(&element)).collect::<Result<Vec<_>, _>>()?;
        sorted.sort_by(|a, b| a.get().cmp(b.get()));
        serializer.collect_seq(sorted)
    }

    fn collect_map<K: Serialize, V: Serialize, I: IntoIterator<Item = (K, V)>>(
        self,
        entries: I,
    ) -> Result<S::Ok, S::Error> {
        let Self(serializer, notes) = self;
        let entries = entries.into_iter().map(|(key, value)| (key, Noted(value, notes)));
        if !is_hashed::<I>() {
            return serializer.collect_map(entries);
        }
        let mut sorted =
            entries.map(|entry| Ok((notes.raw(&entry.0)?, entry))).collect::<Result<Vec<_>, _>>()?;
        sorted.sort_by(|(a, _), (b, _)| a.get().cmp(b.get()));
        serializer.collect_map(sorted.into_iter().map(|(_, entry)| entry))
    }
}

macro_rules! compound {
    ($($kind:ident: $method:ident($($name:ident)?);)*) => {
        $(impl<C: ser::$kind> ser::$kind for Noted<'_, C> {
            type Ok = C::Ok;
            type Error = C::Error;

            fn $method<T: Serialize + ?Sized>(&mut self, $($name: Name,)? value: &T) -> Result<(), C::Error> {
                self.0.$method($($name,)? &Noted(value, self.1))
            }

            fn end(self) -> Result<C::Ok, C::Error> {
                self.0.end()
            }
        })*
    };
}

compound! {
    SerializeSeq: serialize_element();
    SerializeTuple: serialize_element();
    SerializeTupleStruct: serialize_field();
    SerializeTupleVariant: serialize_field();
    SerializeStruct: serialize_field(key);
    SerializeStructVariant: serialize_field(key);
}

/// A map that is written entry by entry. serde's `flatten` hides the type of an inner map, so such entries are always sorted.
struct Entries<'n, M> {
    map: M,
    notes: &'n Notes,
    is_flattened: bool,
    waiting: Vec<(String, Box<RawValue>)>,
}

impl<M: ser::SerializeMap> Entries<'_, M> {
    fn flush(&mut self) -> Result<&mut M, M::Error> {
        self.waiting.sort_by(|(a, _), (b, _)| a.cmp(b));
        self.waiting.drain(..).try_for_each(|(key, value)| self.map.serialize_entry(&key, &value))?;
        Ok(&mut self.map)
    }
}

impl<M: ser::SerializeMap> ser::SerializeMap for Entries<'_, M> {
    type Ok = M::Ok;
    type Error = M::Error;

    fn serialize_key<K: Serialize + ?Sized>(&mut self, key: &K) -> Result<(), M::Error> {
        self.flush()?.serialize_key(key)
    }

    fn serialize_value<V: Serialize + ?Sized>(&mut self, value: &V) -> Result<(), M::Error> {
        self.map.serialize_value(&Noted(value, self.notes))
    }

    fn serialize_entry<K: Serialize + ?Sized, V: Serialize + ?Sized>(
        &mut self,
        key: &K,
        value: &V,
    ) -> Result<(), M::Error> {
        // The key of a field is a `str`, and that of a map is borrowed from its iterator.
        if self.is_flattened
            && type_name::<K>().starts_with('&')
            && let Ok(serde_json::Value::String(key)) = serde_json::to_value(key)
        {
            self.waiting.push((key, self.notes.raw(value)?));
            return Ok(());
        }
        let value = Noted(value, self.notes);
        self.flush()?.serialize_entry(key, &value)
    }

    fn end(mut self) -> Result<M::Ok, M::Error> {
        self.flush()?;
        self.map.end()
    }
}

#[cfg(test)]
mod tests {
    use std::collections::{BTreeMap, HashMap, HashSet};

    use crate::EventToSave;

    #[test]
    fn an_event_with_a_number_that_json_lacks_is_refused() {
        let data = |number: f32| BTreeMap::from([("readings", vec![None, Some((1_u128, number))])]);
        assert!(EventToSave::json("Measured", &data(0.5)).is_ok());
        for number in [f32::NAN, f32::NEG_INFINITY] {
            let error = EventToSave::json("Measured", &data(number)).unwrap_err();
            assert_eq!(error.to_string(), format!("{number} is not a valid JSON number"));
        }
    }

    #[test]
    fn hash_maps_and_sets_are_sorted_and_nothing_else_is() {
        #[derive(serde::Serialize)]
        struct Data<M, S> {
            z: Vec<S>,
            nested: Option<M>,
            #[serde(flatten)]
            rest: M,
            a: [u8; 2],
        }
        fn data<M: FromIterator<(String, S)>, S: FromIterator<char>>() -> Data<M, S> {
            let map = || ('b'..='p').map(|key| (key.to_string(), ('a'..=key).collect())).collect();
            Data {
                z: vec![('n'..='z').collect(), ('a'..='m').collect()],
                nested: Some(map()),
                rest: map(),
                a: [2, 1],
            }
        }
        let sorted = serde_json::to_vec(&data::<BTreeMap<_, _>, Vec<_>>()).unwrap();
        let hashed = data::<HashMap<_, _>, HashSet<_>>();
        let written = super::write(&hashed).unwrap();
        assert_eq!(written.bytes, sorted);
    }
}
