//! Brings the value of a comparison into the forms in which a field stores it, or refuses it.

use super::field::Field;
use crate::{
    json::{Json, is_number},
    names::Expected,
};

/// The value of a comparison.
pub(super) struct Operand {
    /// The texts to compare with. Only an enum with aliases has several.
    pub(super) forms: Vec<String>,
    /// As the field reads it, if it is one of its values.
    pub(super) value: Option<Json>,
}

impl Field {
    pub(super) fn operand(&self, operator: &str, text: &str) -> Result<Operand, String> {
        let as_given = Ok(Operand { forms: vec![text.to_owned()], value: None });
        let (is_range, is_prefix) = (!matches!(operator, "eq" | "ne" | "prefix"), operator == "prefix");
        if self.sample.is_none() {
            return as_given;
        }
        if !self.accepted.is_empty()
            && self.accepted.iter().all(|(_, written)| written.is_none())
            && self.accepted.len() > 1
        {
            return Err("it is never written".to_owned());
        }
        match self.kind {
            Some("object") => {
                return Err(
                    "it is stored as an object: name one of its fields after a dot, or use with_value".into(),
                );
            }
            Some(kind) if is_prefix && kind != "string" => return Err(format!("a {kind} has no prefix")),
            Some("number") if is_range && is_number(text) => return as_given,
            _ if is_prefix => return as_given,
            _ => {}
        }
        let mut error = String::new();
        let read = readings(text).into_iter().filter_map(|value| {
            let written = self.written_with(value.clone()).map_err(|why| error = why).ok()?;
            Some(self.value_in(&written).unwrap_or(value))
        });
        let mut read = Vec::from_iter(read);
        read.sort_by_key(|value| !value.holds("eq", text));
        let value = read.into_iter().next();
        if is_range && !self.keeps_order(value.as_ref(), text) {
            return Err(
                "it is stored in a form that sorts otherwise than its values: use is_in, or store a number"
                    .into(),
            );
        }
        let Some(value) = value else {
            // The beginning of a time, or an element of a tuple.
            let is_unknown = self.accepted.is_empty() && self.is_list;
            return if is_range || is_unknown {
                as_given
            } else {
                Err(format!("it has no value {text:?} ({error})"))
            };
        };
        let form = if value.holds("eq", text) { Some(text.to_owned()) } else { value.text() };
        let mut forms =
            vec![form.ok_or("it is stored as an object or a list: name one of its fields after a dot")?];
        if let Expected::Variants(names) = self.expected {
            let is_read_so = |name: &str| {
                self.written_with(Json::Text(name.to_owned())).is_ok_and(|written| {
                    self.value_in(&written)
                        .map_or(forms.iter().any(|form| form == name), |read| read == value)
                })
            };
            if is_read_so("\0") {
                return Err(
                    "any unknown name is read as this variant: exclude the other variants instead".to_owned()
                );
            }
            let aliases = names.iter().filter(|name| forms[0] != **name && is_read_so(name));
            forms.extend(Vec::from_iter(aliases.map(|name| (*name).to_owned())));
        }
        Ok(Operand { forms, value: Some(value) })
    }

    fn keeps_order(&self, value: Option<&Json>, text: &str) -> bool {
        let mut strings = self.accepted.iter().filter_map(|(given, written)| match written {
            Some(Json::Text(written)) => Some((given, written)),
            _ => None,
        });
        match value {
            _ if matches!(self.expected, Expected::Variants(_)) => false,
            Some(Json::Text(written)) if is_sortable(written) => true,
            Some(Json::Text(_)) => {
                strings.any(|(given, written)| written == "x y" && given.holds("eq", written))
            }
            Some(other) => matches!(other, Json::Number(_)),
            None => {
                let is_beginning = text.len() >= 4 && text.bytes().take(4).all(|byte| byte.is_ascii_digit());
                is_beginning && strings.any(|(_, written)| is_sortable(written))
            }
        }
    }
}

/// The JSON values that a node finds equal to the text.
fn readings(text: &str) -> Vec<Json> {
    let mut readings = vec![Json::Text(text.to_owned())];
    readings.extend(text.parse().map(Json::Bool));
    if is_number(text) {
        readings.extend([text, text.trim_end_matches(".0")].map(|number| Json::Number(number.to_owned())));
    }
    readings
}

/// Dates and times of ISO 8601 without an offset, and UUIDs, sort as their values do.
fn is_sortable(text: &str) -> bool {
    let pattern =
        |digit: fn(&char) -> bool| String::from_iter(text.chars().map(|c| if digit(&c) { '0' } else { c }));
    let time = pattern(char::is_ascii_digit);
    let time = time.trim_end_matches('Z');
    let time = time
        .split_once('.')
        .filter(|(_, rest)| rest.bytes().all(|byte| byte == b'0'))
        .map_or(time, |(whole, _)| whole);
    ["0000-00", "0000-00-00", "0000-00-00T00:00:00", "0000-00-00 00:00:00", "00:00:00"].contains(&time)
        || pattern(char::is_ascii_hexdigit) == "00000000-0000-0000-0000-000000000000"
}
