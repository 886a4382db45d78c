//! Checks requests about scheduled and conditional events.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::command::ScheduledEvent;
use tidemark_storage::{EventId, Position};

use super::{
    field::boundary_name,
    read::{count, from_position, level, place},
};
use crate::{config::limits::Limits, reads::ReadLevel};

/// A page of the schedule that can be read once its boundary is known.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct ValidSchedulePage {
    /// It begins here, itself included; none: at the next event.
    pub from: Option<Position>,
    /// The largest number of events in the page.
    pub count: usize,
    /// How fresh it must be.
    pub level: ReadLevel,
}

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`] for a count above `max_count`.
pub fn list_scheduled(
    request: &v1::ListScheduledRequest,
    limits: &Limits,
) -> Result<ValidSchedulePage, ApiError> {
    boundary_name(&request.boundary, limits)?;
    count(request.count, limits)?;
    Ok(ValidSchedulePage {
        from: request.from_position.as_ref().map(from_position).transpose()?,
        count: request.count as usize,
        level: level(request.consistency.as_ref())?,
    })
}

/// Checks which event of which boundary is to be changed: it has a position or a handle, which is 0 if it is missing.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub(crate) fn scheduled_event(
    boundary: &str,
    position: Option<&v1::Position>,
    handle: u64,
    limits: &Limits,
) -> Result<ScheduledEvent, ApiError> {
    boundary_name(boundary, limits)?;
    match (position, handle) {
        (position, 0) => place("position", position).map(ScheduledEvent::At),
        (None, handle) => to_handle(handle).map(ScheduledEvent::Conditional),
        (Some(_), _) => {
            Err(ApiError::invalid("handle", "cannot be combined with position: give one of them"))
        }
    }
}

/// Checks whose outcome is asked for.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub fn scheduled_outcome(
    request: &v1::GetScheduledOutcomeRequest,
    limits: &Limits,
) -> Result<(EventId, ReadLevel), ApiError> {
    boundary_name(&request.boundary, limits)?;
    Ok((to_handle(request.handle)?, level(request.consistency.as_ref())?))
}

/// Checks a request for the `fire_if` of the event with a handle.
pub(crate) fn pending_context(
    request: &v1::GetWriteContextRequest,
    limits: &Limits,
) -> Result<(EventId, ReadLevel), ApiError> {
    boundary_name(&request.boundary, limits)?;
    if !request.write_id.is_empty() {
        return Err(ApiError::invalid("handle", "is set together with a write_id: give only one of them"));
    }
    Ok((to_handle(request.handle)?, level(request.consistency.as_ref())?))
}

fn to_handle(handle: u64) -> Result<EventId, ApiError> {
    let handle = EventId::new(handle).ok().filter(|handle| *handle > EventId::ZERO);
    handle.ok_or_else(|| ApiError::invalid("handle", "was not returned by an append"))
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::convert::position_from_message;

    fn refused<T: std::fmt::Debug>(result: Result<T, ApiError>) -> String {
        match result {
            Err(ApiError::InvalidRequest { field, .. }) => field,
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_page_has_a_count_and_begins_at_a_place() {
        let request = v1::ListScheduledRequest { boundary: "b".to_owned(), count: 5, ..Default::default() };
        let page = list_scheduled(&request, &Limits::DEFAULT).expect("valid");
        assert_eq!((page.from, page.count, page.level), (None, 5, ReadLevel::Linearizable));
        let none = v1::Position { commit_position: -1, prepare_position: -1 };
        let from = v1::ListScheduledRequest { from_position: Some(none), ..request.clone() };
        assert_eq!(refused(list_scheduled(&from, &Limits::DEFAULT)), "from_position");
        let none = v1::ListScheduledRequest { count: 0, ..request.clone() };
        assert_eq!(refused(list_scheduled(&none, &Limits::DEFAULT)), "count");
        let unnamed = v1::ListScheduledRequest { boundary: String::new(), ..request };
        assert_eq!(refused(list_scheduled(&unnamed, &Limits::DEFAULT)), "boundary");
    }

    #[test]
    fn an_event_is_named_by_its_position_or_by_its_handle() {
        let at = v1::Position { commit_position: 3, prepare_position: 4 };
        let named =
            |boundary, position, handle| scheduled_event(boundary, position, handle, &Limits::DEFAULT);
        assert_eq!(named("b", Some(&at), 0), Ok(ScheduledEvent::At(position_from_message(&at))));
        assert_eq!(refused(named("b", None, 0)), "position");
        assert_eq!(refused(named("", Some(&at), 0)), "boundary");
        let handle = EventId::new(7).expect("in range");
        assert_eq!(named("b", None, 7), Ok(ScheduledEvent::Conditional(handle)));
        assert_eq!(refused(named("b", Some(&at), 7)), "handle");
        assert_eq!(refused(named("b", None, u64::MAX)), "handle");
        let outcome = |handle| {
            let request =
                v1::GetScheduledOutcomeRequest { boundary: "b".to_owned(), handle, ..Default::default() };
            scheduled_outcome(&request, &Limits::DEFAULT)
        };
        assert_eq!(outcome(7), Ok((handle, ReadLevel::Linearizable)));
        assert_eq!(refused(outcome(0)), "handle");
    }
}
