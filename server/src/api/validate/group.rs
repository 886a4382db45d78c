//! Checks requests about consumer groups, and the first message of a consumer.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    GroupDefinition,
    consumer_group::definition::{GroupDefinitionError, Ordering},
    query::Query,
};
use tidemark_storage::Position;

use super::{
    field::{Field, boundary_name},
    query::Queries,
    read::{count, from_position, is_place},
};
use crate::{config::limits::Limits, convert::position_from_message};

const WORKER_ID_BYTES_MAX: usize = 32;

/// A group that can be created once its boundary is known.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidGroup {
    /// The boundary's name.
    pub boundary: String,
    /// What to create, with all defaults filled in.
    pub definition: GroupDefinition,
    /// Deliveries begin after it; none: with what happens from now on.
    pub after: Option<Position>,
}

/// A validated request to consume.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ValidConsumer {
    /// The boundary's name.
    pub boundary: String,
    /// Name of the group; none: fan-out.
    pub group: Option<String>,
    /// For people.
    pub name: String,
    /// The initial credit, in events.
    pub credit: u32,
    /// The group is created like this if there is none.
    pub create: Option<GroupDefinition>,
    /// Where a new group, or the fan-out, begins.
    pub after: Option<Position>,
}

/// Some parked events of a group.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidParkedRange {
    /// None before this position.
    pub first: Position,
    /// None after this position; none: up to the last one.
    pub last: Option<Position>,
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn create_group(request: &v1::CreateGroupRequest, limits: &Limits) -> Result<ValidGroup, ApiError> {
    boundary_name(&request.boundary, limits)?;
    let asked = request.definition.as_ref();
    let asked = asked.ok_or_else(|| Field::Request("definition").invalid("is missing"))?;
    Ok(ValidGroup {
        boundary: request.boundary.clone(),
        definition: definition("definition", asked, limits)?,
        after: after(request.after_position.as_ref())?,
    })
}

/// Checks the first message of a consumer.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn consumer(open: &v1::ConsumeOpen, limits: &Limits) -> Result<ValidConsumer, ApiError> {
    boundary_name(&open.boundary, limits)?;
    Field::Request("group").label(&open.group, limits)?;
    Field::Request("consumer_name").label(&open.consumer_name, limits)?;
    if open.worker_id.len() > WORKER_ID_BYTES_MAX {
        return Err(Field::Request("worker_id").invalid(format!("has more than {WORKER_ID_BYTES_MAX} bytes")));
    }
    let group = (!open.group.is_empty()).then(|| open.group.clone());
    let create = match (&open.create, &group) {
        (Some(asked), Some(name)) => {
            let asked = v1::GroupDefinition { name: name.clone(), ..asked.clone() };
            Some(definition("create", &asked, limits)?)
        }
        (Some(_), None) => return Err(Field::Request("create").invalid("needs the name of a group")),
        (None, _) if open.change_query => {
            return Err(Field::Request("change_query").invalid("needs `create`"));
        }
        (None, _) => None,
    };
    Ok(ValidConsumer {
        boundary: open.boundary.clone(),
        group,
        name: open.consumer_name.clone(),
        credit: open.credit,
        create,
        after: after(open.after_position.as_ref())?,
    })
}

/// Checks the name of a group in a boundary.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub(crate) fn group_of(
    boundary: &str,
    field: &'static str,
    name: &str,
    limits: &Limits,
) -> Result<(), ApiError> {
    boundary_name(boundary, limits)?;
    Field::Request(field).required(name)?;
    Field::Request(field).label(name, limits)
}

/// Checks `request` and gives where the page begins.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`] for a count above `max_count`.
pub fn list_parked(request: &v1::ListParkedRequest, limits: &Limits) -> Result<Position, ApiError> {
    group_of(&request.boundary, "group", &request.group, limits)?;
    count(request.count, limits)?;
    let from = request.from_position.as_ref().map(from_position).transpose()?;
    Ok(from.unwrap_or(Position::START))
}

/// Checks which parked events are meant.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub(crate) fn parked_range(
    first: Option<&v1::Position>,
    last: Option<&v1::Position>,
) -> Result<ValidParkedRange, ApiError> {
    let checked = |field, position: Option<&v1::Position>| match position.map(position_from_message) {
        Some(position) if !is_place(position) => {
            Err(Field::Request(field).invalid("both parts must be at least 0"))
        }
        position => Ok(position),
    };
    let (first, last) = (checked("first", first)?, checked("last", last)?);
    Ok(ValidParkedRange { first: first.unwrap_or(Position::START), last })
}

/// Checks the new query of a group; nothing stands for every event.
pub(crate) fn group_query(query: Option<&v1::Query>, limits: &Limits) -> Result<Option<Query>, ApiError> {
    let definition =
        GroupDefinition { query: super::read::query(query, limits)?, ..GroupDefinition::new("any") };
    definition.check().map_err(|error| ApiError::invalid("query", error.to_string()))?;
    Ok(definition.query)
}

fn after(position: Option<&v1::Position>) -> Result<Option<Position>, ApiError> {
    let after = position.map(position_from_message);
    if after.is_some_and(|after| !is_place(after)) {
        let why = "both parts must be at least 0; (0,0) is before every event";
        return Err(Field::Request("after_position").invalid(why));
    }
    Ok(after)
}

fn definition(
    path: &'static str,
    asked: &v1::GroupDefinition,
    limits: &Limits,
) -> Result<GroupDefinition, ApiError> {
    let usual = GroupDefinition::new(asked.name.clone());
    let query = asked.query.as_ref();
    let query = query.map(|query| Queries::new(limits).check(&format!("{path}.query"), query)).transpose()?;
    let definition = GroupDefinition {
        query,
        ack_timeout_ms: or(asked.ack_timeout_ms, usual.ack_timeout_ms),
        max_attempts: or(asked.max_attempts, usual.max_attempts),
        shortest_backoff_ms: or(asked.shortest_backoff_ms, usual.shortest_backoff_ms),
        longest_backoff_ms: or(asked.longest_backoff_ms, usual.longest_backoff_ms),
        max_in_flight: or(asked.max_in_flight, usual.max_in_flight),
        ordering: match asked.ordered_by.as_str() {
            "" => Ordering::Unordered,
            field => Ordering::ByKey(field.to_owned()),
        },
        ..usual
    };
    definition.check().map_err(|error| {
        let field = match error {
            GroupDefinitionError::Name => "name",
            GroupDefinitionError::Query => "query",
            GroupDefinitionError::AckTimeout => "ack_timeout_ms",
            GroupDefinitionError::MaxAttempts => "max_attempts",
            GroupDefinitionError::Backoff => "longest_backoff_ms",
            GroupDefinitionError::MaxInFlight => "max_in_flight",
            GroupDefinitionError::OrderedBy => "ordered_by",
        };
        ApiError::invalid(format!("{path}.{field}"), error.to_string())
    })?;
    Ok(definition)
}

/// The definition that `request` makes of the present one. Apply checks its bounds.
pub(crate) fn changed_settings(
    request: &v1::ChangeGroupRequest,
    present: GroupDefinition,
) -> GroupDefinition {
    GroupDefinition {
        ack_timeout_ms: or(request.ack_timeout_ms, present.ack_timeout_ms),
        max_attempts: or(request.max_attempts, present.max_attempts),
        shortest_backoff_ms: or(request.shortest_backoff_ms, present.shortest_backoff_ms),
        longest_backoff_ms: or(request.longest_backoff_ms, present.longest_backoff_ms),
        max_in_flight: or(request.max_in_flight, present.max_in_flight),
        ..present
    }
}

/// What was asked for, unless that is nothing.
fn or<T: Default + PartialEq>(asked: T, usual: T) -> T {
    if asked == T::default() { usual } else { asked }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request(definition: v1::GroupDefinition) -> v1::CreateGroupRequest {
        let definition = Some(v1::GroupDefinition { name: "billing".to_owned(), ..definition });
        v1::CreateGroupRequest { boundary: "b".to_owned(), definition, after_position: None, confirm: false }
    }

    #[test]
    fn what_is_not_asked_for_is_as_usual() {
        let checked = create_group(&request(v1::GroupDefinition::default()), &Limits::DEFAULT).unwrap();
        assert_eq!(checked.definition, GroupDefinition::new("billing"));
        assert_eq!(checked.after, None);
    }

    #[test]
    fn a_definition_that_makes_no_sense_is_refused_with_its_field() {
        for (wrong, field) in [
            (v1::GroupDefinition { ack_timeout_ms: 1, ..Default::default() }, "definition.ack_timeout_ms"),
            (v1::GroupDefinition { max_attempts: 9_999, ..Default::default() }, "definition.max_attempts"),
            (
                v1::GroupDefinition { longest_backoff_ms: 1, ..Default::default() },
                "definition.longest_backoff_ms",
            ),
            (
                v1::GroupDefinition { max_in_flight: u32::MAX, ..Default::default() },
                "definition.max_in_flight",
            ),
            (
                v1::GroupDefinition { ordered_by: "__no".to_owned(), ..Default::default() },
                "definition.ordered_by",
            ),
            (
                v1::GroupDefinition { query: Some(v1::Query::default()), ..Default::default() },
                "definition.query.criteria",
            ),
        ] {
            match create_group(&request(wrong), &Limits::DEFAULT) {
                Err(ApiError::InvalidRequest { field: named, .. }) => assert_eq!(named, field),
                other => panic!("{field}: {other:?}"),
            }
        }
    }

    #[test]
    fn a_consumer_creates_its_own_group_and_no_other() {
        let create = Some(v1::GroupDefinition { name: "another".to_owned(), ..Default::default() });
        let open = v1::ConsumeOpen {
            boundary: "b".to_owned(),
            group: "billing".to_owned(),
            create,
            ..Default::default()
        };
        let checked = consumer(&open, &Limits::DEFAULT).unwrap();
        assert_eq!(checked.create, Some(GroupDefinition::new("billing")));
        let nameless = v1::ConsumeOpen { group: String::new(), ..open };
        assert!(matches!(consumer(&nameless, &Limits::DEFAULT), Err(ApiError::InvalidRequest { .. })));
        let fan_out = v1::ConsumeOpen { create: None, ..nameless };
        assert_eq!(consumer(&fan_out, &Limits::DEFAULT).unwrap().group, None);
    }
}
