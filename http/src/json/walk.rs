//! Goes through JSON one level at a time. Values stay texts, so that event data keeps every byte.

use std::fmt;

use serde::{
    Deserializer,
    de::{Error, MapAccess, SeqAccess, Visitor},
};
use serde_json::value::RawValue;
use tidemark_proto::ApiError;

const BYTE_ORDER_MARK: &str = "\u{feff}";

/// The one JSON value in `bytes`, or why there is none.
pub(super) fn document(bytes: &[u8]) -> Result<&str, String> {
    // Windows PowerShell writes files in UTF-16.
    if matches!(bytes, [0xff, 0xfe, ..] | [0xfe, 0xff, ..] | [b'{', 0, ..] | [0, b'{', ..]) {
        return Err("is in UTF-16: send it in UTF-8".to_owned());
    }
    let text = str::from_utf8(bytes).map_err(|error| {
        format!("is not valid UTF-8 after {} bytes: send it in UTF-8", error.valid_up_to())
    })?;
    let text = text.strip_prefix(BYTE_ORDER_MARK).unwrap_or(text);
    let mut values = serde_json::Deserializer::from_str(text).into_iter::<&RawValue>();
    let first = values.next().ok_or("is empty: send {} for a request without fields")?;
    let first = first.map_err(|error| format!("is not JSON: {error}"))?;
    match values.next() {
        None => Ok(first.get()),
        Some(Err(error)) => Err(format!("is not JSON: {error}")),
        Some(Ok(_)) => {
            Err("holds several values: a stream of requests has one on each line, as application/x-ndjson \
                            (curl keeps line breaks with --data-binary)"
                .to_owned())
        }
    }
}

/// Calls `visit` with the name and the value of each member of `object`, which is a part of a [`document`].
pub(super) fn members(
    object: &str,
    mut visit: impl FnMut(&str, &str) -> Result<(), ApiError>,
) -> Result<(), ApiError> {
    each(object, &mut visit)
}

/// Calls `visit` with the index and the value of each item of `list`, which is a part of a [`document`].
pub(super) fn items(
    list: &str,
    mut visit: impl FnMut(usize, &str) -> Result<(), ApiError>,
) -> Result<(), ApiError> {
    let mut index = 0;
    each(list, &mut |_, item| {
        index += 1;
        visit(index - 1, item)
    })
}

type Visit<'a> = &'a mut dyn FnMut(&str, &str) -> Result<(), ApiError>;

fn each(json: &str, visit: Visit<'_>) -> Result<(), ApiError> {
    let mut each = Each { visit, refusal: None };
    let walked = serde_json::Deserializer::from_str(json).deserialize_any(&mut each);
    // The syntax was checked before, but not the escapes in names.
    let unreadable = || ApiError::invalid("body", "has a name with an invalid escape sequence");
    walked.map_err(|_| each.refusal.unwrap_or_else(unreadable))
}

struct Each<'a> {
    visit: Visit<'a>,
    refusal: Option<ApiError>,
}

impl Each<'_> {
    fn visit<E: Error>(&mut self, name: &str, value: &RawValue) -> Result<(), E> {
        self.refusal = (self.visit)(name, value.get()).err();
        if self.refusal.is_some() { Err(E::custom("refused")) } else { Ok(()) }
    }
}

impl<'de> Visitor<'de> for &mut Each<'_> {
    type Value = ();

    fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("an object or a list")
    }

    fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<(), A::Error> {
        while let Some((name, value)) = members.next_entry::<String, &RawValue>()? {
            self.visit(&name, value)?;
        }
        Ok(())
    }

    fn visit_seq<A: SeqAccess<'de>>(self, mut items: A) -> Result<(), A::Error> {
        while let Some(item) = items.next_element::<&RawValue>()? {
            self.visit("", item)?;
        }
        Ok(())
    }
}
