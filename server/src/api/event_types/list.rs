//! Lists the event types of a boundary.

use std::{ops::Bound, sync::Arc, time::Duration};

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    Boundary,
    counters::counters,
    read::{self, Census, FieldCounts, TypeCounts},
};
use tidemark_storage::Position;
use tokio::time::{Instant, timeout_at};

use crate::{
    api::{Api, validate},
    census::Wanted,
    convert::{position_from_message, position_to_message},
    reads::ReadLevel,
    scan_budget::ScanBudget,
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
        let page = move |census: &Census, cut: Option<Position>, is_whole: bool| {
            let rest = census.types.range::<str, _>((Bound::Included(&*token.from_name), Bound::Unbounded));
            let complete = census.counted_to >= until;
            let (types, next) = size.take(rest.take_while(|_| complete || is_first).map(type_message));
            let next_name = if complete { next.map(|next| next.name) } else { Some(token.from_name.clone()) };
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
                has_more_scheduled: !is_whole,
            }
        };
        let budgets = self.reads.read_budgets();
        let upcoming = (request.with_scheduled && stored.scheduled > 0).then_some(budgets);
        self.describe_census(boundary, wanted, upcoming, deadline, page).await
    }

    /// Shows the count of all stored events to `describe`, if it reaches `until` within a second. That becomes the head if it is absent.
    pub(super) async fn with_census<T: Send + 'static>(
        &self,
        name: &str,
        until: &mut Option<v1::Position>,
        deadline: Instant,
        describe: impl FnOnce(&Census) -> T + Send + 'static,
    ) -> Result<Option<T>, ApiError> {
        let view = self.reads.read(name, ReadLevel::Linearizable, deadline, |snapshot, boundary| {
            Ok((boundary.clone(), read::head(snapshot, boundary)?))
        });
        let ((boundary, head), state) = view.await?;
        let end = position_from_message(until.get_or_insert(position_to_message(head))).min(head);
        if end.commit_position < 0 || end.prepare_position < 0 {
            return Err(ApiError::invalid("until_position", "must be absent, or that of a response"));
        }
        let wanted = Wanted { until: end, since_index: 0, applied_index: state.applied_index };
        let (clock, time) = (Arc::clone(&self.environment.clock), deadline - Instant::now());
        let budgets = move || ScanBudget::new(Arc::clone(&clock), u64::MAX, time.as_millis() as u64);
        let describe = move |census: &Census, _, is_whole: bool| {
            is_whole.then(|| (census.counted_to >= end).then(|| describe(census)))
        };
        self.describe_census(boundary, wanted, Some(budgets), deadline, describe)
            .await?
            .ok_or(ApiError::DeadlineExceeded)
    }

    /// With a budget for `upcoming` events, a complete count includes those. `describe` also gets the cut at which the count began,
    /// and whether the budget has sufficed.
    async fn describe_census<T: Send + 'static>(
        &self,
        boundary: Boundary,
        wanted: Wanted,
        upcoming: Option<impl Fn() -> ScanBudget + Send + Sync + 'static>,
        deadline: Instant,
        describe: impl FnOnce(&Census, Option<Position>, bool) -> T + Send + 'static,
    ) -> Result<T, ApiError> {
        let described = async {
            let Some(budgets) = upcoming else {
                return self
                    .censuses
                    .describe(&boundary, wanted, wait_until(deadline), |census, cut| {
                        describe(census, cut, true)
                    })
                    .await;
            };
            let copy = self
                .censuses
                .describe(&boundary, wanted, wait_until(deadline), |census, cut| (census.clone(), cut));
            let (counted, cut) = copy.await?;
            let added = self.reads.read(
                &boundary.definition.name,
                ReadLevel::Local,
                deadline,
                move |view, current| {
                    let mut census = counted.clone();
                    let is_whole = census.counted_to < wanted.until
                        || census.add_upcoming(view, current, &mut budgets())?;
                    Ok((census, is_whole))
                },
            );
            let (census, is_whole) = added.await?.0;
            Ok(self.environment.blocking(move || describe(&census, cut, is_whole)).await)
        };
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
        scheduled: counts.scheduled,
        first_position: (counts.events > counts.scheduled).then(|| position_to_message(counts.first)),
        last_position: (counts.events > counts.scheduled).then(|| position_to_message(counts.last)),
        fields: counts.fields.iter().map(field_message).collect(),
        has_more_fields: counts.has_more_fields,
    }
}

fn field_message((name, counts): (&String, &FieldCounts)) -> v1::FieldSummary {
    let FieldCounts { events, strings, numbers, booleans, nulls, attributes, .. } = *counts;
    v1::FieldSummary { name: name.clone(), events, strings, numbers, booleans, nulls, attributes }
}
