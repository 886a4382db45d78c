//! Lists the event types of a boundary.

use std::{ops::Bound, time::Duration};

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    counters::counters,
    read::{self, Census, FieldCounts, TypeCounts},
};
use tidemark_storage::Position;
use tokio::time::{Instant, timeout_at};

use crate::{
    api::{Api, validate},
    census::Wanted,
    convert::position_to_message,
    reads::ReadLevel,
};

/// How long a call waits for the count before it reports progress.
const WAIT: Duration = Duration::from_secs(1);

/// What the first call of a listing has fixed, and the next type. It means the same on every node.
struct Token {
    until: Position,
    since_index: u64,
    from_name: String,
}

impl Token {
    fn parse(text: &str) -> Option<Self> {
        let [commit, prepare, index, name] = Vec::from_iter(text.splitn(4, '/'))[..] else { return None };
        let until =
            Position { commit_position: commit.parse().ok()?, prepare_position: prepare.parse().ok()? };
        let token = Self { until, since_index: index.parse().ok()?, from_name: name.to_owned() };
        (until.commit_position >= 0 && until.prepare_position >= 0).then_some(token)
    }

    fn text(&self, from_name: &str) -> String {
        let Position { commit_position, prepare_position } = self.until;
        format!("{commit_position}/{prepare_position}/{}/{from_name}", self.since_index)
    }
}

impl Api {
    /// A page of the event types of a boundary, as far as this node has counted them within a second.
    ///
    /// # Errors
    ///
    /// [`ApiError`]: of the request, of the boundary, or because the wanted freshness was not there in time.
    pub async fn list_event_types(
        &self,
        request: v1::ListEventTypesRequest,
        deadline: Instant,
    ) -> Result<v1::ListEventTypesResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        let (level, token) =
            (validate::level(request.consistency.as_ref())?, Token::parse(&request.from_token));
        if token.is_none() && !request.from_token.is_empty() {
            return Err(ApiError::invalid("from_token", "must be empty, or the next_token of a response"));
        }
        let view = self.reads.read(&request.boundary, level, deadline, |snapshot, boundary| {
            Ok((boundary.clone(), read::head(snapshot, boundary)?, counters(snapshot, boundary.hash())?))
        });
        let ((boundary, head, stored), state) = view.await?;
        let applied_index = state.applied_index;
        let since_index = if request.fresh { applied_index } else { 0 };
        let token = token.unwrap_or(Token { until: head, since_index, from_name: String::new() });
        // Without a barrier, this node may be behind the one that issued the token.
        let (until, since_index) = (token.until.min(head), token.since_index.min(applied_index));
        let (wanted, size) = (Wanted { until, since_index, applied_index }, self.full_page(request.count));
        let is_first = request.from_token.is_empty();
        let described =
            self.censuses.describe(&boundary, wanted, wait_until(deadline), move |census, cut| {
                let rest =
                    census.types.range::<str, _>((Bound::Included(&*token.from_name), Bound::Unbounded));
                let complete = census.counted_to >= until;
                let (types, next) = size.take(rest.take_while(|_| complete || is_first).map(type_message));
                let next_name =
                    if complete { next.map(|next| next.name) } else { Some(token.from_name.clone()) };
                v1::ListEventTypesResponse {
                    types,
                    next_token: next_name.map(|name| token.text(&name)).unwrap_or_default(),
                    complete,
                    counted_after: cut.map(position_to_message),
                    counted_to: Some(position_to_message(census.counted_to)),
                    events_counted: census.events,
                    events_stored: stored.events.saturating_sub(stored.scheduled),
                    events_unlisted: census.unlisted,
                    read_state: Some(state),
                }
            });
        timeout_at(deadline, described).await.map_err(|_| ApiError::DeadlineExceeded)?
    }

    /// Shows the count of all visible events to `describe`, if it is complete within a second.
    pub(super) async fn with_census<T: Send + 'static>(
        &self,
        name: &str,
        deadline: Instant,
        describe: impl FnOnce(&Census) -> T + Send + 'static,
    ) -> Result<Option<T>, ApiError> {
        let view = self.reads.read(name, ReadLevel::Linearizable, deadline, |snapshot, boundary| {
            Ok((boundary.clone(), read::head(snapshot, boundary)?))
        });
        let ((boundary, until), state) = view.await?;
        let wanted = Wanted { until, since_index: 0, applied_index: state.applied_index };
        let described = self.censuses.describe(&boundary, wanted, wait_until(deadline), move |census, _| {
            (census.counted_to >= until).then(|| describe(census))
        });
        timeout_at(deadline, described).await.map_err(|_| ApiError::DeadlineExceeded)?
    }
}

fn wait_until(deadline: Instant) -> Instant {
    Instant::now() + WAIT.min((deadline - Instant::now()) / 2)
}

fn type_message((name, counts): (&String, &TypeCounts)) -> v1::EventTypeSummary {
    v1::EventTypeSummary {
        name: name.clone(),
        events: counts.events,
        first_position: Some(position_to_message(counts.first)),
        last_position: Some(position_to_message(counts.last)),
        fields: counts.fields.iter().map(field_message).collect(),
        has_more_fields: counts.has_more_fields,
    }
}

fn field_message((name, counts): (&String, &FieldCounts)) -> v1::FieldSummary {
    let FieldCounts { events, strings, numbers, booleans, nulls, attributes, .. } = *counts;
    v1::FieldSummary { name: name.clone(), events, strings, numbers, booleans, nulls, attributes }
}
