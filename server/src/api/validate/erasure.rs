//! Checks the request for an erasure.

use tidemark_proto::{ApiError, text::erasure::name_and_prefix, v1};
use tidemark_state_machine::{
    erasure::{DATA, Field, ID, METADATA, Request, Selection, time_of},
    query::{Query, fields::STORE_PREFIX},
};

use super::{field::Field as Path, query::Queries};
use crate::config::limits::Limits;

/// Entries of each list, and the bytes of one. Every step carries them through the log.
const FIELDS_MAX: usize = 100;
const FIELD_BYTES_MAX: u64 = 1_024;

/// Without an id, the request has no time limit yet.
pub(crate) fn erasure(request: &v1::EraseRequest, limits: &Limits) -> Result<Request, ApiError> {
    let query = request
        .query
        .as_ref()
        .ok_or_else(|| ApiError::invalid("query", "is missing: say which events lose fields"))?;
    let query = Queries::new(limits).check("query", query)?;
    let selection = Selection {
        fields: fields("fields", &request.fields, &query)?,
        all_except: fields("all_except", &request.all_except, &query)?,
    };
    if selection == Selection::default() {
        return Err(ApiError::invalid(
            "fields",
            "is empty: name what is removed, or in all_except what stays",
        ));
    }
    super::event_schemas(&request.schemas, limits)?;
    let release = fields("release", &request.release, &query)?.into_iter().map(|field| field.name).collect();
    Path::Request("reference").label(&request.reference, limits)?;
    hides_values("reference", &request.reference, &query)?;
    let until_ms = match time_of(&request.id) {
        None if request.id.is_empty() && !request.confirm => u64::MAX,
        None => {
            return Err(ApiError::invalid(
                "id",
                "must be the id that the dry run of this erasure has returned",
            ));
        }
        Some(until_ms) => until_ms,
    };
    Ok(Request {
        id: request.id.clone(),
        query,
        selection,
        release,
        reference: request.reference.clone(),
        until_ms,
    })
}

fn fields(list: &'static str, texts: &[String], query: &Query) -> Result<Vec<Field>, ApiError> {
    if texts.len() > FIELDS_MAX {
        return Err(ApiError::too_large(format!("entries of {list}"), FIELDS_MAX as u64, texts.len() as u64));
    }
    let fields = texts.iter().map(|text| {
        Path::Request(list).at_most(text.len() as u64, "the limit in bytes", FIELD_BYTES_MAX)?;
        let field = field(text.trim()).map_err(|why| ApiError::invalid(list, format!("{text:?}: {why}")))?;
        hides_values(list, field.prefix.as_deref().unwrap_or_default(), query).map(|()| field)
    });
    fields.collect()
}

fn field(text: &str) -> Result<Field, &'static str> {
    const FORMS: &str = "write a name as in queries, NAME^=PREFIX, @id, @metadata or @data";
    let (name, prefix) = match text {
        "@metadata" => return Ok(Field { name: METADATA.to_owned(), prefix: None }),
        "@data" => return Ok(Field { name: DATA.to_owned(), prefix: None }),
        _ => name_and_prefix(text).ok_or(FORMS)?,
    };
    if name.starts_with(STORE_PREFIX) && (name != ID || prefix.is_some()) {
        return Err("position, type, times and write id always stay, and @id is removed only as a whole");
    }
    Ok(Field { name, prefix })
}

/// The catalog keeps `text` for good. Types, times and positions stay anyway.
fn hides_values(path: &'static str, text: &str, query: &Query) -> Result<(), ApiError> {
    let text = text.to_lowercase();
    let mut personal = query.tags().filter(|tag| {
        (1..=text.len()).contains(&tag.value.len()) && (tag.key == ID || !tag.key.starts_with(STORE_PREFIX))
    });
    match personal.find(|tag| text.contains(&tag.value.to_lowercase())) {
        Some(tag) => Err(ApiError::invalid(
            path,
            format!("contains the query's value of {}, and would be stored: leave that value out", tag.key),
        )),
        None => Ok(()),
    }
}
