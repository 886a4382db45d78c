//! Checks subscriptions and what belongs to them.

use std::time::Duration;

use tidemark_proto::{ApiError, v1};
use tidemark_storage::Position;

use super::{
    field::{Field, boundary_name},
    read::{is_place, level, place, query},
};
use crate::{config::limits::Limits, convert::position_from_message, subscriptions::ValidSubscription};

/// The default idle time after which a subscription sends a heartbeat.
const HEARTBEAT_DEFAULT: Duration = Duration::from_secs(10);

/// More heartbeats would be a load of their own.
const HEARTBEAT_MS_MIN: u32 = 100;

/// Checks `request`.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field, [`ApiError::LimitExceeded`].
pub fn subscription(
    request: &v1::CatchUpSubscribeToEventsRequest,
    limits: &Limits,
) -> Result<ValidSubscription, ApiError> {
    boundary_name(&request.boundary, limits)?;
    let subscriber = (!request.subscriber_name.is_empty()).then(|| request.subscriber_name.clone());
    if let Some(name) = &subscriber {
        Field::Request("subscriber_name").label(name, limits)?;
    }
    if request.resume && subscriber.is_none() {
        let why = "needs a subscriber_name, for which the store keeps a position";
        return Err(Field::Request("resume").invalid(why));
    }
    let after = request.after_position.as_ref().map(position_from_message);
    if after.is_some_and(|after| !is_place(after)) {
        let why = "both parts must be at least 0; (0,0) is before every event";
        return Err(Field::Request("after_position").invalid(why));
    }
    let heartbeat = match request.heartbeat_ms {
        0 => HEARTBEAT_DEFAULT,
        short if short < HEARTBEAT_MS_MIN => {
            let why = format!("must be 0 or at least {HEARTBEAT_MS_MIN}");
            return Err(Field::Request("heartbeat_ms").invalid(why));
        }
        heartbeat_ms => Duration::from_millis(heartbeat_ms.into()),
    };
    Ok(ValidSubscription {
        boundary: request.boundary.clone(),
        query: query(request.query.as_ref(), limits)?,
        after,
        subscriber,
        level: level(request.consistency.as_ref())?,
        resume: request.resume,
        heartbeat,
    })
}

/// Checks `request`: who commits which position.
///
/// # Errors
/// [`ApiError::InvalidRequest`] with the field.
pub fn commit_position(
    request: &v1::CommitPositionRequest,
    limits: &Limits,
) -> Result<(String, Position), ApiError> {
    boundary_name(&request.boundary, limits)?;
    Field::Request("subscriber_name").required(&request.subscriber_name)?;
    Field::Request("subscriber_name").label(&request.subscriber_name, limits)?;
    Ok((request.subscriber_name.clone(), place("position", request.position.as_ref())?))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn request() -> v1::CatchUpSubscribeToEventsRequest {
        v1::CatchUpSubscribeToEventsRequest { boundary: "b".to_owned(), ..Default::default() }
    }

    fn refused(request: &v1::CatchUpSubscribeToEventsRequest) -> String {
        match subscription(request, &Limits::DEFAULT) {
            Err(error) => error.field().expect("it names the field").to_owned(),
            other => panic!("{other:?}"),
        }
    }

    #[test]
    fn a_subscription_begins_at_the_latest_match_unless_it_says_where() {
        let checked = subscription(&request(), &Limits::DEFAULT).unwrap();
        assert_eq!((checked.after, checked.subscriber, checked.heartbeat), (None, None, HEARTBEAT_DEFAULT));
        let start = v1::Position { commit_position: 0, prepare_position: 0 };
        let checked = subscription(
            &v1::CatchUpSubscribeToEventsRequest { after_position: Some(start), ..request() },
            &Limits::DEFAULT,
        );
        assert_eq!(checked.unwrap().after, Some(Position::START));
    }

    #[test]
    fn what_cannot_be_is_refused_with_its_field() {
        let nothing = v1::Position { commit_position: -1, prepare_position: -1 };
        for (wrong, field) in [
            (v1::CatchUpSubscribeToEventsRequest { boundary: String::new(), ..request() }, "boundary"),
            (
                v1::CatchUpSubscribeToEventsRequest { after_position: Some(nothing), ..request() },
                "after_position",
            ),
            (
                v1::CatchUpSubscribeToEventsRequest { subscriber_name: "n".repeat(129), ..request() },
                "subscriber_name",
            ),
            (v1::CatchUpSubscribeToEventsRequest { resume: true, ..request() }, "resume"),
            (v1::CatchUpSubscribeToEventsRequest { heartbeat_ms: 99, ..request() }, "heartbeat_ms"),
        ] {
            assert_eq!(refused(&wrong), field);
        }
    }

    #[test]
    fn a_position_is_committed_under_a_name() {
        let position = Some(v1::Position { commit_position: 1, prepare_position: 2 });
        let request = v1::CommitPositionRequest {
            boundary: "b".to_owned(),
            subscriber_name: "s".to_owned(),
            position,
            ..Default::default()
        };
        let checked = commit_position(&request, &Limits::DEFAULT);
        assert_eq!(checked, Ok(("s".to_owned(), Position { commit_position: 1, prepare_position: 2 })));
        for wrong in [
            v1::CommitPositionRequest { subscriber_name: String::new(), ..request.clone() },
            v1::CommitPositionRequest { position: None, ..request.clone() },
        ] {
            assert!(matches!(
                commit_position(&wrong, &Limits::DEFAULT),
                Err(ApiError::InvalidRequest { .. })
            ));
        }
    }
}
