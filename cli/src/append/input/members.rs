//! The members of a JSON object, in their order and with their values as written.

use std::fmt;

use serde::{
    Deserializer,
    de::{MapAccess, Visitor},
};
use serde_json::value::RawValue;

#[derive(Default)]
pub struct Members<'j>(pub Vec<(String, &'j str)>);

impl<'j> Members<'j> {
    /// Nothing unless `json` is exactly one object.
    pub fn parse(json: &'j [u8]) -> Option<Self> {
        let mut parser = serde_json::Deserializer::from_slice(json);
        parser.deserialize_map(Self::default()).ok().filter(|_| parser.end().is_ok())
    }

    pub fn get(&self, name: &str) -> Option<&'j str> {
        self.0.iter().find(|(own, _)| own == name).map(|(_, value)| *value)
    }

    /// Removes the first of `names` that the object has.
    pub fn take(&mut self, names: &[&str]) -> Option<&'j str> {
        let index = names.iter().find_map(|name| self.0.iter().position(|(own, _)| own == name))?;
        Some(self.0.remove(index).1).filter(|value| *value != "null")
    }
}

impl<'j> Visitor<'j> for Members<'j> {
    type Value = Self;

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object")
    }

    fn visit_map<A: MapAccess<'j>>(mut self, mut map: A) -> Result<Self, A::Error> {
        while let Some((name, value)) = map.next_entry::<_, &RawValue>()? {
            self.0.push((name, value.get()));
        }
        Ok(self)
    }
}
