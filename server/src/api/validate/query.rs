//! Checks queries and observations, and brings them into their canonical form.

use std::collections::BTreeMap;

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Observation,
    query::{Criterion, Operator, Query, QueryError, Tag},
};
use tidemark_storage::Position;

use super::{
    field::{renamed, size},
    read::is_place,
};
use crate::{config::limits::Limits, convert::position_from_message};

/// Counts observations, criteria and tags over all queries of one request.
pub(super) struct Queries<'a> {
    limits: &'a Limits,
    observations: u64,
    criteria: u64,
    tags: u64,
}

impl<'a> Queries<'a> {
    pub(super) fn new(limits: &'a Limits) -> Self {
        Self { limits, observations: 0, criteria: 0, tags: 0 }
    }

    /// Checks the query in the field `path`.
    pub(super) fn check(&mut self, path: &str, query: &v1::Query) -> Result<Query, ApiError> {
        let criteria = &query.criteria;
        self.criteria += criteria.len() as u64;
        self.tags += criteria.iter().map(|criterion| criterion.tags.len() as u64).sum::<u64>();
        size("max_criteria", self.criteria, self.limits.max_criteria as u64)?;
        size("max_tags", self.tags, self.limits.max_tags as u64)?;
        let criteria = criteria
            .iter()
            .enumerate()
            .map(|(index, criterion)| self.criterion(&format!("{path}.criteria[{index}]"), criterion))
            .collect::<Result<_, _>>()?;
        let query = Query { criteria };
        query.check().map_err(|error| invalid(path, &error))?;
        Ok(query.into_canonical())
    }

    fn criterion(&self, path: &str, criterion: &v1::Criterion) -> Result<Criterion, ApiError> {
        let tags = criterion
            .tags
            .iter()
            .enumerate()
            .map(|(index, tag)| self.tag(|| format!("{path}.tags[{index}]"), tag))
            .collect::<Result<_, _>>()?;
        Ok(Criterion { tags })
    }

    fn tag(&self, path: impl Fn() -> String, tag: &v1::Tag) -> Result<Tag, ApiError> {
        let too_long = |what: &str, bytes: usize, limit: &str, maximum: u64| {
            ApiError::field_too_large(format!("{}.{what}", path()), limit, maximum, bytes as u64)
        };
        let (key_max, value_max) = (self.limits.max_key_bytes, self.limits.max_tag_value_bytes);
        if tag.key.len() > key_max {
            return Err(too_long("key", tag.key.len(), "max_key_bytes", key_max as u64));
        }
        if tag.value.len() as u64 > value_max {
            return Err(too_long("value", tag.value.len(), "max_tag_value_bytes", value_max));
        }
        let operator = Operator::parse(&tag.operator).ok_or_else(|| {
            let why = format!("{:?} is none of eq, ne, gt, gte, lt, lte", tag.operator);
            ApiError::invalid(format!("{}.operator", path()), why)
        })?;
        Ok(Tag { key: tag.key.clone(), operator, value: tag.value.clone() })
    }
}

fn invalid(path: &str, error: &QueryError) -> ApiError {
    let (field, why) = match error {
        QueryError::NoCriteria => (format!("{path}.criteria"), "must hold at least one criterion".to_owned()),
        QueryError::NoTags { criterion } => {
            (format!("{path}.criteria[{criterion}].tags"), "must hold at least one tag".to_owned())
        }
        QueryError::EmptyKey { criterion, tag } => {
            (format!("{path}.criteria[{criterion}].tags[{tag}].key"), "must not be empty".to_owned())
        }
        QueryError::NulInKey { criterion, tag } => {
            (format!("{path}.criteria[{criterion}].tags[{tag}].key"), "must not contain NUL".to_owned())
        }
        QueryError::NulInValue { criterion, tag } => {
            (format!("{path}.criteria[{criterion}].tags[{tag}].value"), "must not contain NUL".to_owned())
        }
        QueryError::TwoValues { criterion, tag, key } => (
            format!("{path}.criteria[{criterion}].tags[{tag}].value"),
            format!("an earlier tag of the criterion wants another value of {key:?}: nothing can have both"),
        ),
    };
    ApiError::invalid(field, why)
}

/// Each of `criteria` as a query of its own, in the order given.
pub(super) fn each_criterion(criteria: &[v1::Criterion], limits: &Limits) -> Result<Vec<Query>, ApiError> {
    if criteria.is_empty() {
        return Err(ApiError::invalid("criteria", "must hold at least one criterion"));
    }
    let mut queries = Queries::new(limits);
    let queries = criteria.iter().enumerate().map(|(index, criterion)| {
        let one = v1::Query { criteria: vec![criterion.clone()] };
        // The path of the only criterion of a query of its own, made the path of this one.
        let rename = |path: &str| path.replacen(".criteria[0]", &format!("criteria[{index}]"), 1);
        queries.check("", &one).map_err(|error| renamed(error, rename))
    });
    queries.collect()
}

/// The observations of a save, and for each its index in the request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidContext {
    /// In the order of the request, equivalent ones merged.
    pub observations: Vec<Observation>,
    /// Where each stands in the request; of several that were merged the first.
    pub indexes: Vec<u32>,
}

/// Checks the observations in the field `field`.
pub(super) fn context(
    field: &str,
    observations: &[v1::Observation],
    queries: &mut Queries<'_>,
) -> Result<ValidContext, ApiError> {
    queries.observations += observations.len() as u64;
    size("max_observations", queries.observations, queries.limits.max_observations as u64)?;
    let mut known: BTreeMap<Query, (usize, Position)> = BTreeMap::new();
    let mut valid = ValidContext::default();
    for (index, observation) in observations.iter().enumerate() {
        let path = |what: &str| format!("{field}[{index}].{what}");
        let missing = |what| ApiError::invalid(path(what), "is missing");
        let query = observation.query.as_ref().ok_or_else(|| missing("query"))?;
        let position =
            position_from_message(observation.position.as_ref().ok_or_else(|| missing("position"))?);
        let query = queries.check(&path("query"), query)?;
        if position != Position::NONE && !is_place(position) {
            return Err(ApiError::invalid(path("position"), "must be (-1,-1), or both parts at least 0"));
        }
        match known.get(&query) {
            None => {
                known.insert(query.clone(), (index, position));
                valid.observations.push(Observation { query, position });
                valid.indexes.push(u32::try_from(index).unwrap_or(u32::MAX));
            }
            Some((_, same)) if *same == position => {}
            Some((earlier, other)) => {
                let why = format!(
                    "{field}[{earlier}] observes an equivalent query at ({},{}): only one can hold",
                    other.commit_position, other.prepare_position
                );
                return Err(ApiError::invalid(path("position"), why));
            }
        }
    }
    Ok(valid)
}
