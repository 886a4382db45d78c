//! Checks queries and observations, and brings them into their canonical form.

use std::{collections::BTreeMap, fmt::Display};

use prost::Message;
use tidemark_proto::{ApiError, query_text::parse_redundant_query, v1};
use tidemark_state_machine::{
    Observation, ObservationKind, WriteContext,
    query::{Comparison, Criterion, Operator, Predicate, Query, QueryError, Tag, fields::STORE_PREFIX},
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
    /// Of what texts came to.
    text_bytes: u64,
}

impl<'a> Queries<'a> {
    pub(super) fn new(limits: &'a Limits) -> Self {
        Self { limits, observations: 0, criteria: 0, tags: 0, text_bytes: 0 }
    }

    /// Checks the query in the field `path`, which is written out only for an error.
    pub(super) fn check(&mut self, path: impl Display + Copy, query: &v1::Query) -> Result<Query, ApiError> {
        if query.text.is_empty() {
            return self.check_criteria(path, &query.criteria);
        }
        let field = format!("{path}.text");
        let parsed = self.parse(&field, &query.text, &query.criteria)?;
        self.check_criteria(path, &parsed)
            .map_err(|error| of_text(error, &format!("{path}.criteria"), &field))
    }

    /// The criteria of the text in `field`. The request must have no `others`.
    fn parse(
        &mut self,
        field: &str,
        text: &str,
        others: &[v1::Criterion],
    ) -> Result<Vec<v1::Criterion>, ApiError> {
        if !others.is_empty() {
            return Err(ApiError::invalid(field, "must be empty if there are criteria: give one of the two"));
        }
        let parsed = parse_redundant_query(text).map_err(|error| error.refusal(field))?;
        // A short text may stand for many copies of a long value.
        self.text_bytes += parsed.encoded_len() as u64;
        size("max_save_bytes", self.text_bytes, self.limits.max_save_bytes)?;
        Ok(parsed.criteria)
    }

    fn check_criteria(
        &mut self,
        path: impl Display + Copy,
        criteria: &[v1::Criterion],
    ) -> Result<Query, ApiError> {
        self.criteria += criteria.len() as u64;
        self.tags += criteria.iter().map(|criterion| criterion.tags.len() as u64).sum::<u64>();
        size("max_criteria", self.criteria, self.limits.max_criteria as u64)?;
        size("max_tags", self.tags, self.limits.max_tags as u64)?;
        let criteria = criteria
            .iter()
            .enumerate()
            .map(|(index, criterion)| self.criterion(format_args!("{path}.criteria[{index}]"), criterion))
            .collect::<Result<_, _>>()?;
        let query = Query { criteria };
        query.check().map_err(|error| invalid(path, &query, &error))?;
        Ok(query.into_canonical())
    }

    fn criterion(&self, path: impl Display, criterion: &v1::Criterion) -> Result<Criterion, ApiError> {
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
        let invalid = |what: &str, why: &str| ApiError::invalid(format!("{}.{what}", path()), why);
        if !tag.key.is_empty() && !tag.field.is_empty() {
            return Err(invalid("field", "must be empty if there is a key: give one of the two"));
        }
        let name = tag.name();
        if name.len() > key_max {
            let what = if tag.field.is_empty() { "key" } else { "field" };
            return Err(too_long(what, name.len(), "max_key_bytes", key_max as u64));
        }
        if tag.value.len() as u64 > value_max {
            return Err(too_long("value", tag.value.len(), "max_tag_value_bytes", value_max));
        }
        if let Some(why) = tag.refusal() {
            return Err(invalid("field", why));
        }
        let operator = Operator::parse(&tag.operator).ok_or_else(|| {
            let known = "eq, ne, gt, gte, lt, lte, prefix, exists, nor one of them after \"not \"";
            invalid("operator", &format!("{:?} is none of {known}", tag.operator))
        })?;
        let by_name = !tag.field.is_empty() && !name.starts_with(STORE_PREFIX);
        let predicate = Predicate { by_name, ..operator.predicate() };
        if predicate.comparison == Comparison::Exists && !tag.value.is_empty() {
            return Err(invalid("value", "must be empty with exists; for the opposite write \"not exists\""));
        }
        Ok(Tag { key: name.to_owned(), operator: predicate.into(), value: tag.value.clone() })
    }
}

fn invalid(path: impl Display, query: &Query, error: &QueryError) -> ApiError {
    let (field, why) = match error {
        QueryError::NoCriteria => (format!("{path}.criteria"), "must hold at least one criterion".to_owned()),
        QueryError::NoTags { criterion } => {
            (format!("{path}.criteria[{criterion}].tags"), "must hold at least one tag".to_owned())
        }
        QueryError::EmptyKey { criterion, tag } => {
            (format!("{path}.criteria[{criterion}].tags[{tag}].key"), "must not be empty".to_owned())
        }
        QueryError::NulInKey { criterion, tag } => {
            let by_name = query.criteria[*criterion].tags[*tag].operator.predicate().by_name;
            let what = if by_name { "field" } else { "key" };
            (format!("{path}.criteria[{criterion}].tags[{tag}].{what}"), "must not contain NUL".to_owned())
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

/// Lets an error about `criteria` name the `field` of their text: the client has sent no criteria.
fn of_text(error: ApiError, criteria: &str, field: &str) -> ApiError {
    renamed(error, |path: &str| if path.starts_with(criteria) { field } else { path }.to_owned())
}

/// Each criterion of `request` as a query of its own, in the order given.
pub(super) fn each_alternative(
    request: &v1::GetLatestByCriteriaRequest,
    limits: &Limits,
) -> Result<Vec<Query>, ApiError> {
    if request.text.is_empty() {
        return each_criterion(&request.criteria, limits);
    }
    let criteria = Queries::new(limits).parse("text", &request.text, &request.criteria)?;
    each_criterion(&criteria, limits).map_err(|error| of_text(error, "criteria[", "text"))
}

fn each_criterion(criteria: &[v1::Criterion], limits: &Limits) -> Result<Vec<Query>, ApiError> {
    if criteria.is_empty() {
        return Err(ApiError::invalid("criteria", "must hold at least one criterion"));
    }
    let mut queries = Queries::new(limits);
    let queries = criteria.iter().enumerate().map(|(index, criterion)| {
        // The path of the only criterion of a query of its own, made the path of this one.
        let rename = |path: &str| path.replacen(".criteria[0]", &format!("criteria[{index}]"), 1);
        queries.check_criteria("", std::slice::from_ref(criterion)).map_err(|error| renamed(error, rename))
    });
    queries.collect()
}

/// The observations of a save, and for each its index in the request.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct ValidContext {
    /// In the order of the request, equivalent ones merged.
    pub observations: Vec<Observation>,
    /// Where each stands in the request; of several that were merged the first that has its position.
    pub indexes: Vec<u32>,
    /// What each says of its position.
    pub kinds: Vec<ObservationKind>,
}

impl ValidContext {
    /// The context, or nothing without observations; and the indexes.
    pub(super) fn build(self) -> (Option<WriteContext>, Vec<u32>) {
        let observations: Vec<_> = self.observations.into_iter().zip(self.kinds).collect();
        ((!observations.is_empty()).then(|| WriteContext::of_kinds(observations)), self.indexes)
    }
}

/// Checks the observations in the field `field`.
pub(super) fn context(
    field: &str,
    observations: &[v1::Observation],
    queries: &mut Queries<'_>,
) -> Result<ValidContext, ApiError> {
    queries.observations += observations.len() as u64;
    size("max_observations", queries.observations, queries.limits.max_observations as u64)?;
    // The place of each in `valid`.
    let mut known: BTreeMap<(Query, ObservationKind), usize> = BTreeMap::new();
    let mut valid = ValidContext::default();
    for (index, observation) in (0..).zip(observations) {
        let path = |what: &str| format!("{field}[{index}].{what}");
        let missing = |what| ApiError::invalid(path(what), "is missing");
        let query = observation.query.as_ref().ok_or_else(|| missing("query"))?;
        let (what, kind, position) = match (&observation.position, &observation.after) {
            (Some(position), None) => ("position", ObservationKind::Latest, position_from_message(position)),
            (None, Some(after)) => ("after", ObservationKind::After, position_from_message(after)),
            (None, None) => return Err(missing("position")),
            (Some(_), Some(_)) => {
                return Err(ApiError::invalid(path("after"), "must be absent if there is a position"));
            }
        };
        let query = queries.check(format_args!("{field}[{index}].query"), query)?;
        if position != Position::NONE && !is_place(position) {
            return Err(ApiError::invalid(path(what), "must be (-1,-1), or both parts at least 0"));
        }
        // A single one is equivalent to no other, and needs no copy.
        let at = if observations.len() == 1 {
            0
        } else {
            *known.entry((query.clone(), kind)).or_insert(valid.observations.len())
        };
        let Some(earlier) = valid.observations.get_mut(at) else {
            valid.observations.push(Observation { query, position });
            valid.indexes.push(index);
            valid.kinds.push(kind);
            continue;
        };
        if kind == ObservationKind::After && position < earlier.position {
            (earlier.position, valid.indexes[at]) = (position, index);
        } else if kind == ObservationKind::Latest && position != earlier.position {
            let Position { commit_position, prepare_position } = earlier.position;
            let why = format!(
                "{field}[{}] observes an equivalent query at ({commit_position},{prepare_position}): only one can hold",
                valid.indexes[at]
            );
            return Err(ApiError::invalid(path(what), why));
        }
    }
    Ok(valid)
}
