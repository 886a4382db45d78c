//! Queries, which must match what they match in Orisun.
//!
//! For `eq` and `ne`, Orisun compares the text of a field, even of an array or an object. The format of that text depends on
//! its database, and a key of `tidemark.v1` has no value there.

use std::collections::BTreeSet;

use serde_json::value::RawValue;
use tidemark_proto::{ApiError, v1};

use super::{is_write_id_of_orisun, key};
use crate::pb;

const NOT_EQUAL: &str = "not eq";
const EXISTS: &str = "exists";

pub(crate) fn criterion(criterion: pb::Criterion, type_key: &str) -> Result<v1::Criterion, ApiError> {
    let (mut tags, mut added) = (Vec::with_capacity(criterion.tags.len()), Vec::new());
    for tag in criterion.tags {
        check(&tag)?;
        let (key, mut operator) = (key(tag.key, type_key), tag.operator);
        // A name reaches into arrays and objects. With a dot it would also reach fields that the key does not mean.
        if operator == "ne" && !key.starts_with("__") && !key.contains('.') {
            added.push(v1::Tag { field: key.clone(), operator: EXISTS.to_owned(), ..Default::default() });
            NOT_EQUAL.clone_into(&mut operator);
        }
        tags.push(v1::Tag { key, operator, value: tag.value, ..Default::default() });
    }
    // Errors name tags by their places in the request.
    tags.append(&mut added);
    Ok(v1::Criterion { tags })
}

/// Nothing if it has no criteria.
pub(crate) fn query(query: Option<pb::Query>, type_key: &str) -> Result<Option<v1::Query>, ApiError> {
    let criteria = query.map(|query| query.criteria).filter(|criteria| !criteria.is_empty());
    criteria.map(|criteria| criteria.into_iter().map(|one| criterion(one, type_key)).collect()).transpose()
}

/// As [`query`], for a save, which must not pass because its condition overlooks an event.
pub(crate) fn condition(asked: Option<pb::Query>, type_key: &str) -> Result<Option<v1::Query>, ApiError> {
    let mut tags = asked.iter().flat_map(|query| &query.criteria).flat_map(|criterion| &criterion.tags);
    match tags.find(|tag| compares_text(tag) && is_array_or_object(&tag.value)) {
        Some(tag) => Err(refusal(tag, "arrays and objects are not compared as a whole: use a scalar field")),
        None => query(asked, type_key),
    }
}

/// Refuses a field of the store that is missing here, or has another format.
fn check(tag: &pb::Tag) -> Result<(), ApiError> {
    let why = match &*tag.key {
        "__metadata" => "metadata is not searched: put the value into the data",
        "__writeId" if is_write_id_of_orisun(&tag.value) => {
            "copied events have lost their write ids: use __commitPosition"
        }
        "__dateCreated" if compares_text(tag) && tag.value.len() != "2026-03-01T09:30:00.000Z".len() => {
            "dates have three decimals here, as in 2026-03-01T09:30:00.000Z"
        }
        _ => return Ok(()),
    };
    Err(refusal(tag, why))
}

fn compares_text(tag: &pb::Tag) -> bool {
    matches!(&*tag.operator, "" | "eq" | "ne")
}

fn is_array_or_object(value: &str) -> bool {
    value.starts_with(['[', '{']) && serde_json::from_str::<&RawValue>(value).is_ok()
}

fn refusal(tag: &pb::Tag, why: &str) -> ApiError {
    ApiError::invalid(
        "query",
        format!("the tag {:?} cannot be evaluated as Orisun would, because {why}", tag.key),
    )
}

/// Only releases that call the type `__eventType` can read write contexts, so that key stays.
pub(crate) fn stored_observation(observation: v1::Observation) -> pb::ConsistencyObservation {
    pb::ConsistencyObservation {
        query: observation
            .query
            .map(|query| pb::Query { criteria: query.criteria.iter().map(stored_criterion).collect() }),
        position: observation.position.or(observation.after).map(Into::into),
    }
}

/// Joins the two tags that [`criterion`] makes of `ne`.
fn stored_criterion(criterion: &v1::Criterion) -> pb::Criterion {
    let names = |operator: &str| -> BTreeSet<&str> {
        criterion.tags.iter().filter(|tag| tag.operator == operator).map(v1::Tag::name).collect()
    };
    let joined = &names(EXISTS) & &names(NOT_EQUAL);
    let tag = |tag: &v1::Tag| {
        let operator = match &*tag.operator {
            EXISTS if joined.contains(tag.name()) => return None,
            NOT_EQUAL if joined.contains(tag.name()) => "ne",
            operator => operator,
        };
        Some(pb::Tag { key: tag.name().to_owned(), value: tag.value.clone(), operator: operator.to_owned() })
    };
    pb::Criterion { tags: criterion.tags.iter().filter_map(tag).collect() }
}
