//! Reads the facts of a decision as of one position (ADR 030), with one barrier, and only what is new (ADR 048).

use std::sync::atomic::{AtomicUsize, Ordering};

use futures::future::try_join_all;
use tidemark_proto::{ApiError, query_text::parse_query, v1, v1::read_consistency::Level};
use tokio::time::Instant;

use super::{Depth, Facts, history::History};
use crate::{
    client::Client,
    context::{Context, Found, order},
    decide::DecideError,
    error::Error,
    read_stream::FEW_EVENTS,
    types::NOTHING,
};

pub(crate) struct FactReader<'d> {
    client: &'d Client,
    boundary: &'d str,
    events_max: usize,
    until: Option<v1::Position>,
    is_optimistic: bool,
    /// The events in all histories.
    held: AtomicUsize,
}

/// Why the facts were not read.
enum Failed {
    TooManyEvents,
    Client(Error),
}

impl From<Error> for Failed {
    fn from(error: Error) -> Self {
        Self::Client(error)
    }
}

/// The view of the first read, for all others.
type First<'v> = Option<&'v v1::ReadState>;

impl<'d> FactReader<'d> {
    pub(crate) fn new(
        client: &'d Client,
        boundary: &'d str,
        events_max: usize,
        until: Option<v1::Position>,
    ) -> Self {
        Self { client, boundary, events_max, until, is_optimistic: false, held: AtomicUsize::new(0) }
    }

    /// Without the barrier, if the cluster can check the basis of an append (ADR 060).
    pub(crate) fn optimistic(self) -> Self {
        Self { is_optimistic: true, ..self }
    }

    /// Also gives the view that fixed the position. The context has the events of `histories` until [`put_back`].
    pub(crate) async fn read<E>(
        &self,
        facts: &[Facts],
        histories: &mut [History<'_>],
        attempt: u32,
    ) -> Result<(Context, v1::ReadState), DecideError<E>> {
        let deadline = Instant::now() + self.client.options().request_timeout;
        loop {
            match self.read_once(facts, histories).await {
                Ok(Some((found, view))) => return Ok((Context::new(attempt, found), view)),
                Ok(None) if Instant::now() < deadline => {}
                Ok(None) => {
                    let what =
                        "reading several queries as of one position while they keep changing".to_owned();
                    return Err(Error::Unavailable { last: Some(ApiError::NotSupported { what }) }.into());
                }
                Err(Failed::TooManyEvents) => {
                    return Err(DecideError::TooManyEvents { events_max: self.events_max });
                }
                Err(Failed::Client(error)) => return Err(error.into()),
            }
        }
    }

    /// Nothing if the reads do not show one state.
    async fn read_once(
        &self,
        facts: &[Facts],
        histories: &mut [History<'_>],
    ) -> Result<Option<(Vec<Found>, v1::ReadState)>, Failed> {
        self.held.store(histories.iter().map(|history| history.events.len()).sum(), Ordering::Relaxed);
        let (latest, first) = self.read_one(&facts[0], &mut histories[0], None).await?;
        let others = facts.iter().zip(histories.iter_mut()).skip(1);
        let mut reads =
            try_join_all(others.map(|(facts, history)| self.read_one(facts, history, Some(&first)))).await?;
        reads.insert(0, (latest, first));
        // A read lacks what had expired or was removed by then, perhaps a part of the same save.
        let fits = |view: &v1::ReadState| {
            let life = |view: &v1::ReadState| view.cluster_digest.zip(view.incarnation);
            life(view).zip(life(&first)).is_none_or(|(own, first)| own == first)
                && histories.iter().all(|history| !history.mark.has_lost_events(view))
        };
        if reads.len() > 1 && !reads.iter().all(|(_, view)| fits(view)) {
            return Ok(None);
        }
        let found = reads.into_iter().zip(histories).map(|((latest, _), history)| {
            latest.unwrap_or_else(|| Found::all(std::mem::take(&mut history.events), history.mark.latest()))
        });
        Ok(Some((found.collect(), first)))
    }

    /// Gives the latest matches, or adds all new ones to `history`.
    async fn read_one(
        &self,
        Facts { query, depth }: &Facts,
        history: &mut History<'_>,
        first: First<'_>,
    ) -> Result<(Option<Found>, v1::ReadState), Failed> {
        if !history.mark.can_continue() {
            self.clear(history);
        }
        if *depth == Depth::All {
            return Ok((None, Box::pin(self.read_all(query, history, first)).await?));
        }
        let criteria = match query.text.as_str() {
            "" => query.criteria.clone(),
            text => parse_query(text).map_err(|error| Error::Api(error.refusal("query.text")))?.criteria,
        };
        let request = v1::GetLatestByCriteriaRequest {
            boundary: self.boundary.to_owned(),
            criteria,
            consistency: self.consistency(first),
            until_position: self.end(first),
            ..Default::default()
        };
        let answer = self.client.get_latest_by_criteria(request).await?;
        let latest = answer.results.into_iter().map(|result| result.event).collect();
        let found = Found::latest_of_each(latest, answer.context_position.unwrap_or(NOTHING));
        found.events().iter().for_each(|event| history.mark.add(event));
        self.held.fetch_add(found.events().len(), Ordering::Relaxed);
        Ok((Some(found), answer.read_state.unwrap_or_default()))
    }

    async fn read_all(
        &self,
        query: &v1::Query,
        history: &mut History<'_>,
        first: First<'_>,
    ) -> Result<v1::ReadState, Failed> {
        let mut request = v1::GetEventsRequest {
            boundary: self.boundary.to_owned(),
            query: Some(query.clone()),
            from_position: history.mark.next(),
            count: FEW_EVENTS,
            direction: v1::Direction::Ascending.into(),
            consistency: self.consistency(first),
        };
        match self.client.page_on_stream(&request).await {
            Ok(Some(v1::GetEventsResponse { events, has_more, read_state: Some(view), .. })) => {
                let (continues, head) =
                    (history.mark.continues_in(&view, events.first()), self.end(first.or(Some(&view))));
                for event in
                    events.into_iter().take_while(|event| continues && !is_beyond(event.position, head))
                {
                    self.add(history, event)?;
                }
                if continues && !has_more {
                    history.mark.pass(head);
                    return Ok(view);
                } else if !(continues || self.is_optimistic) || !history.mark.can_continue() {
                    self.clear(history);
                }
                request.consistency = as_fresh_as(Some(&view));
            }
            Err(Error::Api(error)) if error.is_about_caller() => return Err(Error::Api(error).into()),
            // The call gets the same refusal, unless only a page has that limit.
            Ok(_) | Err(Error::Api(_)) => {}
            Err(error) => return Err(error.into()),
        }
        // A lagging node must neither replace a cached state nor fill a snapshot.
        request.consistency = request.consistency.filter(|_| !self.is_optimistic);
        let (states, patience) = (self.client.states(), self.client.options().request_timeout);
        let mut _lead = None;
        if let Some(fold) = &mut history.fold
            && let Some(name) = fold.name()
        {
            _lead = states.lead_or_wait(name, patience).await;
            history.mark = fold.adopt(states).unwrap_or(history.mark);
        }
        loop {
            let continues = history.mark.can_continue();
            match Box::pin(self.read_rest(request.clone(), history, first)).await {
                Err(Failed::Client(Error::Api(
                    ApiError::HistoryRemoved { .. } | ApiError::HistoryLost { .. },
                ))) if continues => {}
                Ok(None) => {}
                Ok(Some(view)) => {
                    if let Some(fold) = &mut history.fold {
                        fold.publish(states, history.mark);
                    }
                    return Ok(view);
                }
                Err(failed) => return Err(failed),
            }
            self.clear(history);
        }
    }

    /// Nothing if `history` is stale.
    async fn read_rest(
        &self,
        v1::GetEventsRequest { boundary, query, direction, consistency, .. }: v1::GetEventsRequest,
        history: &mut History<'_>,
        first: First<'_>,
    ) -> Result<Option<v1::ReadState>, Failed> {
        let from_position = history.mark.next();
        let mut reader = self.client.read_events(v1::ReadEventsRequest {
            boundary,
            query,
            from_position,
            count: 0,
            direction,
            consistency,
        });
        let mut next = reader.next().await?;
        let view = reader.read_state().copied().unwrap_or_default();
        if !history.mark.continues_in(&view, next.as_ref()) {
            return Ok(None);
        }
        let head = self.end(first.or(Some(&view)));
        while let Some(event) = next.filter(|event| !is_beyond(event.position, head)) {
            self.add(history, event)?;
            next = reader.next().await?;
        }
        history.mark.pass(head);
        Ok(Some(view))
    }

    fn consistency(&self, first: First<'_>) -> Option<v1::ReadConsistency> {
        match first {
            None if self.is_optimistic => {
                Some(v1::ReadConsistency { level: Some(Level::Optimistic(v1::Optimistic {})) })
            }
            _ => as_fresh_as(first),
        }
    }

    /// The last position that counts.
    fn end(&self, first: First<'_>) -> Option<v1::Position> {
        first.and_then(|first| first.head_position).into_iter().chain(self.until).min_by_key(order)
    }

    fn add(&self, history: &mut History<'_>, event: v1::Event) -> Result<(), Failed> {
        if event.position == Some(history.mark.latest()) {
            return Ok(());
        }
        if history.fold.is_none() && self.held.fetch_add(1, Ordering::Relaxed) >= self.events_max {
            return Err(Failed::TooManyEvents);
        }
        history.add(event);
        Ok(())
    }

    fn clear(&self, history: &mut History<'_>) {
        self.held.fetch_sub(history.events.len(), Ordering::Relaxed);
        history.clear();
    }
}

/// Keeps the events of an attempt for the next one.
pub(crate) fn put_back(context: Context, histories: &mut [History<'_>]) {
    histories.iter_mut().zip(context.into_events()).for_each(|(history, events)| history.events = events);
}

/// Linearizable without an earlier view.
pub(crate) fn as_fresh_as(view: Option<&v1::ReadState>) -> Option<v1::ReadConsistency> {
    let level = match view {
        Some(&v1::ReadState {
            applied_index,
            applied_event_id,
            clock_ms,
            cluster_digest: Some(cluster_digest),
            ..
        }) => Level::AsFreshAs(v1::EarlierRead { applied_index, applied_event_id, clock_ms, cluster_digest }),
        _ => Level::Linearizable(v1::Linearizable {}),
    };
    Some(v1::ReadConsistency { level: Some(level) })
}

fn is_beyond(position: Option<v1::Position>, head: Option<v1::Position>) -> bool {
    position.zip(head).is_some_and(|(position, head)| order(&position) > order(&head))
}
