//! Cuts values out of JSON text. Keys and values that stay keep their bytes, and each of several equal keys is treated alike.

use std::ops::Range;

use serde::de::IgnoredAny;

use super::selection::{Extent, Removed, Selection, text_of};
use crate::query::{
    Value,
    fields::from_json,
    nested::{self, Tokens, Visitor},
};

/// The text of a valid JSON object.
pub(super) fn object(bytes: &[u8]) -> Option<&str> {
    let text = str::from_utf8(bytes).ok()?.trim_ascii();
    (text.starts_with('{') && serde_json::from_str::<IgnoredAny>(text).is_ok()).then_some(text)
}

/// What remains of an [`object`]; nothing if it has nothing to remove.
pub(super) fn erase(
    object: &str,
    selection: &Selection,
    visit: &mut dyn FnMut(&str, Removed<'_>),
) -> Option<String> {
    let (mut tokens, mut rest, mut name) = (Tokens(&object[1..]), String::from("{"), String::new());
    // For each open container below the root, the length of its name.
    let (mut open, mut is_changed) = (Vec::new(), false);
    loop {
        let mut ahead = Tokens(tokens.0);
        let Some(token) = ahead.next() else { return is_changed.then_some(rest) };
        if matches!(token, "," | "}" | "]") {
            if token != "," {
                open.pop();
                rest.push_str(token);
            }
            tokens = ahead;
            continue;
        }
        name.truncate(open.last().copied().unwrap_or(0));
        let key = ahead.take_colon().then_some(token);
        if let Some(key) = key {
            name.extend([if open.is_empty() { "" } else { "." }, text_of(&from_json(key)).unwrap_or(key)]);
            tokens = ahead;
        }
        let extent = selection.extent(&name);
        let mut value = if extent == Extent::Part { tokens.next()? } else { tokens.skip_value() };
        if matches!(value, "{" | "[") {
            open.push(name.len());
        } else if extent == Extent::All
            || extent == Extent::Part
                && value != "null"
                && selection.removes(&name, text_of(&from_json(value)))
        {
            visit(&name, Removed::Json(value));
            is_changed = true;
            if extent == Extent::All || key.is_none() {
                continue;
            }
            // Without this member, queries would see an earlier one with the same key.
            value = "null";
        }
        if !rest.ends_with(['{', '[']) {
            rest.push(',');
        }
        rest.extend(key.map_or(["", "", value], |key| [key, ":", value]));
    }
}

impl Removed<'_> {
    /// Visits each string, number and boolean in it with its full name.
    pub(super) fn visit_values(self, name: &str, visit: &mut dyn FnMut(&str, Value<'_>)) {
        match self {
            Self::Value(value) => visit(name, value),
            Self::Json(json) => nested::walk(name, json, &mut Each(visit)),
            Self::Payload(bytes) => match object(bytes) {
                Some(json) => nested::walk(name, json, &mut Each(visit)),
                None => visit(name, Value::Text(String::from_utf8_lossy(bytes))),
            },
        }
    }
}

struct Each<'v>(&'v mut dyn FnMut(&str, Value<'_>));

impl<'a> Visitor<'a> for Each<'_> {
    fn enters(&self, _: &str) -> bool {
        true
    }

    fn take(&mut self, name: &str, value: Value<'a>) {
        (self.0)(name, value);
    }

    fn kept(&self) -> usize {
        0
    }

    fn withdraw(&mut self, _: Range<usize>) {}
}
