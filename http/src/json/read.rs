//! Reads a request in JSON, and writes it as protobuf.
//!
//! No message is built in between. Three bytes of JSON can be an event that takes hundreds in memory, and the services
//! count the items of a request before they decode it.

use std::fmt::{self, Display};

use base64::{
    Engine, alphabet,
    engine::{DecodePaddingMode, GeneralPurpose, GeneralPurposeConfig},
};
use prost::{
    Message,
    encoding::{self, WireType},
};
use prost_reflect::{EnumDescriptor, FieldDescriptor, Kind, MessageDescriptor};
use prost_types::Timestamp;
use tidemark_proto::{
    ApiError,
    query_text::parse_observed,
    v1::{Position, Query},
};

use super::{POSITION, QUERY, TIMESTAMP, payload, unsupported, walk};

/// Names in errors are cut after this many bytes.
const NAME_BYTES_MAX: usize = 64;

/// Whole numbers up to this size are exact as floats.
const EXACT_FLOAT_MAX: f64 = (1u64 << 53) as f64;

/// The protobuf encoding of `json`, a message of the type `descriptor` in either [`Form`](super::Form).
///
/// # Errors
///
/// [`ApiError::InvalidRequest`] names the first field that is unknown, repeated or of the wrong type.
pub fn read(descriptor: &MessageDescriptor, json: &[u8]) -> Result<Vec<u8>, ApiError> {
    let json = walk::document(json).map_err(|why| Path::Root.invalid(why))?;
    let mut out = Vec::with_capacity(json.len());
    message(descriptor, json, &Path::Root, &mut out)?;
    Ok(out)
}

/// The place of a value, with the names that the request uses.
enum Path<'a> {
    Root,
    Field(&'a Path<'a>, &'a str),
    Item(&'a Path<'a>, usize),
}

impl Path<'_> {
    fn invalid(&self, why: impl Into<String>) -> ApiError {
        ApiError::invalid(self.to_string(), why)
    }
}

impl Display for Path<'_> {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::Root => f.write_str("body"),
            Self::Field(Self::Root, name) => f.write_str(name),
            Self::Field(parent, name) => write!(f, "{parent}.{name}"),
            Self::Item(parent, index) => write!(f, "{parent}[{index}]"),
        }
    }
}

fn message(
    descriptor: &MessageDescriptor,
    json: &str,
    path: &Path<'_>,
    out: &mut Vec<u8>,
) -> Result<(), ApiError> {
    match (descriptor.full_name(), json.starts_with('{')) {
        (TIMESTAMP, _) => {
            let time = text(json, path)?.parse::<Timestamp>();
            time.map_err(|_| path.invalid("must be a time such as \"2013-01-05T11:58:03Z\""))?
                .encode_raw(out);
        }
        (_, true) => fields(descriptor, json, path, out)?,
        (POSITION, false) => position(json, path)?.encode_raw(out),
        (QUERY, false) => Query { text: text(json, path)?, ..Query::default() }.encode_raw(out),
        (_, false) => return Err(path.invalid("must be an object")),
    }
    Ok(())
}

fn fields(
    descriptor: &MessageDescriptor,
    json: &str,
    path: &Path<'_>,
    out: &mut Vec<u8>,
) -> Result<(), ApiError> {
    let (mut named, mut chosen) = (Vec::new(), Vec::<FieldDescriptor>::new());
    walk::members(json, |name, json| {
        let path = Path::Field(path, &name[..name.floor_char_boundary(NAME_BYTES_MAX)]);
        let Some(field) =
            descriptor.get_field_by_json_name(name).or_else(|| descriptor.get_field_by_name(name))
        else {
            return Err(path.invalid(unknown(descriptor)));
        };
        if named.contains(&field.number()) {
            return Err(path.invalid("is given twice: give it once"));
        }
        named.push(field.number());
        if json == "null" {
            return Ok(());
        }
        if let Some(oneof) = field.containing_oneof() {
            if let Some(other) = chosen.iter().find(|other| other.containing_oneof().as_ref() == Some(&oneof))
            {
                return Err(
                    path.invalid(format!("cannot stand beside {}: give one of them", other.json_name()))
                );
            }
            chosen.push(field.clone());
        }
        match (field.is_list(), json.starts_with('[')) {
            (false, _) => value(&field, json, &path, out),
            (true, true) => {
                walk::items(json, |index, item| value(&field, item, &Path::Item(&path, index), out))
            }
            (true, false) => Err(path.invalid("must be a list: put it in [ and ]")),
        }
    })
}

fn unknown(descriptor: &MessageDescriptor) -> String {
    let names: Vec<_> = descriptor.fields().map(|field| field.json_name().to_owned()).collect();
    let names = if names.is_empty() { "none".to_owned() } else { names.join(", ") };
    format!("is not a field of {}, which has {names}", descriptor.name())
}

fn value(field: &FieldDescriptor, json: &str, path: &Path<'_>, out: &mut Vec<u8>) -> Result<(), ApiError> {
    let number = field.number();
    match field.kind() {
        Kind::Bool => {
            let value = json.parse().map_err(|_| path.invalid("must be true or false"))?;
            encoding::bool::encode(number, &value, out);
        }
        Kind::Int32 => encoding::int32::encode(number, &integer(json, path, i32::MIN, i32::MAX)?, out),
        Kind::Int64 => encoding::int64::encode(number, &integer(json, path, i64::MIN, i64::MAX)?, out),
        Kind::Sint64 => encoding::sint64::encode(number, &integer(json, path, i64::MIN, i64::MAX)?, out),
        Kind::Uint32 => encoding::uint32::encode(number, &integer(json, path, 0, u32::MAX)?, out),
        Kind::Uint64 => encoding::uint64::encode(number, &integer(json, path, 0, u64::MAX)?, out),
        Kind::Enum(values) => encoding::int32::encode(number, &enum_number(&values, json, path)?, out),
        Kind::String => encoding::string::encode(number, &text(json, path)?, out),
        Kind::Bytes => encoding::bytes::encode(number, &bytes(field, json, path)?, out),
        Kind::Message(inner) if !field.is_map() => {
            encoding::encode_key(number, WireType::LengthDelimited, out);
            let start = out.len();
            message(&inner, json, path, out)?;
            let length = out.len() - start;
            encoding::encode_varint(length as u64, out);
            out[start..].rotate_left(length);
        }
        _ => return Err(unsupported(field)),
    }
    Ok(())
}

fn text(json: &str, path: &Path<'_>) -> Result<String, ApiError> {
    let why = if json.starts_with('"') { "has an invalid escape sequence" } else { "must be a string" };
    serde_json::from_str(json).map_err(|_| path.invalid(why))
}

/// Protobuf's JSON allows quotes, a fraction of zero and an exponent.
fn integer<T: TryFrom<i128> + Display>(json: &str, path: &Path<'_>, min: T, max: T) -> Result<T, ApiError> {
    let digits = json.trim_matches('"');
    let exact = |float: &f64| float.fract() == 0.0 && float.abs() < EXACT_FLOAT_MAX;
    let number = digits.parse().ok().or_else(|| digits.parse().ok().filter(exact).map(|float| float as i128));
    let number = number.and_then(|number| T::try_from(number).ok());
    number.ok_or_else(|| path.invalid(format!("must be a whole number from {min} to {max}")))
}

fn enum_number(values: &EnumDescriptor, json: &str, path: &Path<'_>) -> Result<i32, ApiError> {
    let named = || Some(values.get_value_by_name(&text(json, path).ok()?)?.number());
    json.parse().ok().or_else(named).ok_or_else(|| {
        let names: Vec<_> = values.values().map(|value| value.name().to_owned()).collect();
        path.invalid(format!("must be one of {}", names.join(", ")))
    })
}

/// Protobuf's JSON allows both alphabets of base64, with and without padding.
fn bytes(field: &FieldDescriptor, json: &str, path: &Path<'_>) -> Result<Vec<u8>, ApiError> {
    const LENIENT: GeneralPurposeConfig =
        GeneralPurposeConfig::new().with_decode_padding_mode(DecodePaddingMode::Indifferent);
    const ALPHABETS: [GeneralPurpose; 2] = [
        GeneralPurpose::new(&alphabet::STANDARD, LENIENT),
        GeneralPurpose::new(&alphabet::URL_SAFE, LENIENT),
    ];
    let is_payload = payload::is_payload(field);
    if is_payload && json.starts_with('{') {
        return Ok(json.into());
    }
    let text = text(json, path).ok();
    text.and_then(|text| ALPHABETS.iter().find_map(|alphabet| alphabet.decode(&text).ok())).ok_or_else(|| {
        let object = if is_payload { "a JSON object without quotes around it, or " } else { "" };
        path.invalid(format!("must be {object}a string in base64"))
    })
}

fn position(json: &str, path: &Path<'_>) -> Result<Position, ApiError> {
    parse_observed(&text(json, path).unwrap_or_default())
        .ok_or_else(|| path.invalid("must be a position such as \"1357387083000/42\", or \"none\""))
}
