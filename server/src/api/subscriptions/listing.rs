//! Lists the subscriptions of all nodes with their lag, and the stored positions.

use std::sync::Arc;

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::{MemberStatus, peer::PeerError};
use tidemark_state_machine::{
    Boundary, BoundaryState, CommittedPosition, Fault, PositionReader, positions, read,
};
use tidemark_storage::BoundaryHash;
use tokio::time::Instant;

use super::lag::{Lag, Lags};
use crate::{
    api::{Api, page::PageSize, validate},
    config::RelayMode,
    convert::{errors, event, position_to_message},
    relay_status as relay,
    subscriptions::registry::ActiveSubscription,
};

/// A member that does not answer within this time is named in the answer instead.
const ANSWER_TIMEOUT: std::time::Duration = std::time::Duration::from_millis(800);

impl Api {
    /// Who is subscribed at all nodes, and the positions that the store keeps.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when what the store keeps cannot be shown to be current. A node that does not answer is part of the
    /// answer.
    pub async fn list_subscriptions(
        &self,
        request: &v1::ListSubscriptionsRequest,
        deadline: Instant,
    ) -> Result<v1::ListSubscriptionsResponse, ApiError> {
        if !request.boundary.is_empty() {
            validate::boundary_of(&request.boundary, &self.limits)?;
        }
        self.reads.serving(deadline).await?;
        self.raft.read_barrier(deadline).await.map_err(errors::barrier)?;
        let of_peers = peer::ListSubscriptionsRequest {
            boundary: request.boundary.clone(),
            only_relays: false,
            from_token: request.from_token.clone(),
            count: request.count,
        };
        // Where the pages of members end. From the first of these places on, the list is incomplete.
        let mut ends = Vec::new();
        let (mut subscriptions, mut unanswered) = (Vec::new(), Vec::new());
        for (node_id, answer) in self.ask_members(of_peers).await {
            match answer.and_then(|answer| Ok((decoded(answer.subscriptions)?, answer.next_token))) {
                Ok((found, end)) => {
                    subscriptions.extend(found);
                    ends.push(end);
                }
                Err(error) => unanswered.push(v1::UnansweredNode { node_id, problem: error.to_string() }),
            }
        }
        let (lags, only) = (self.lags(), request.boundary.clone());
        let stored = self.environment.blocking(move || stored(&lags()?, &only)).await;
        let mut stored = stored.map_err(|fault| errors::fault(&fault))?;
        let end = ends.into_iter().filter(|end| !end.is_empty()).min();
        if let Some(end) = &end {
            // The subscription that it belongs to is on the next page.
            stored.retain(|stored| {
                !end.starts_with(name_token(&stored.boundary, &stored.subscriber).as_bytes())
            });
        }
        add_stored(&mut subscriptions, stored);
        subscriptions.retain(|one| end.as_ref().is_none_or(|end| token(one) < *end));
        let (subscriptions, next) = page(subscriptions, &request.from_token, self.page_size(request.count));
        unanswered.sort_by_key(|node| node.node_id);
        Ok(v1::ListSubscriptionsResponse {
            subscriptions,
            unanswered,
            next_token: next.or(end).unwrap_or_default(),
        })
    }

    /// The relays of all nodes that answer.
    pub(in crate::api) async fn relay_statuses(&self) -> Vec<v1::RelayStatus> {
        let request = peer::ListSubscriptionsRequest { only_relays: true, ..Default::default() };
        let answers = self.ask_members(request).await.into_iter();
        answers.filter_map(|(_, answer)| decoded(answer.ok()?.relays).ok()).flatten().collect()
    }

    async fn ask_members(
        &self,
        request: peer::ListSubscriptionsRequest,
    ) -> Vec<(u64, Result<peer::ListSubscriptionsResponse, PeerError>)> {
        let members = self.raft.status().members;
        let asked: FuturesUnordered<_> = members
            .iter()
            .map(|member| async { (member.node_id, self.ask_member(member, request.clone()).await) })
            .collect();
        asked.collect().await
    }

    async fn ask_member(
        &self,
        member: &MemberStatus,
        request: peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
        if member.node_id == self.raft.identity().node_id {
            return self.subscriptions_here(&request).await;
        }
        let peer = self.raft.peer(member);
        let asked = tokio::time::timeout(ANSWER_TIMEOUT, peer.list_subscriptions(request)).await;
        asked.unwrap_or(Err(PeerError::TimedOut))
    }

    /// Who is subscribed at this node, for another member.
    ///
    /// # Errors
    ///
    /// [`PeerError`] when the database cannot be read.
    pub(crate) async fn subscriptions_here(
        &self,
        request: &peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
        let mut all = self.subscriptions.registry().all();
        all.retain(|active| {
            let of = &active.description.subject.boundary;
            !request.only_relays && (request.boundary.is_empty() || *of == request.boundary)
        });
        let relays = if request.only_relays { self.relays.all() } else { Vec::new() };
        let (lags, node_id) = (self.lags(), self.raft.identity().node_id);
        let described = self.environment.blocking(move || {
            let lags = lags()?;
            Ok::<_, Fault>((describe(&lags, node_id, &all)?, describe_relays(&lags, relays)?))
        });
        let (subscriptions, relays) =
            described.await.map_err(|fault| PeerError::Unavailable(errors::fault(&fault).to_string()))?;
        let mut size = self.page_size(request.count);
        if request.count > 0 {
            size = self.for_member(size);
        }
        let (subscriptions, next) = page(subscriptions, &request.from_token, size);
        Ok(peer::ListSubscriptionsResponse {
            next_token: next.unwrap_or_default(),
            subscriptions: subscriptions.iter().map(|one| one.encode_to_vec().into()).collect(),
            relays: relays.iter().map(|relay| relay.encode_to_vec().into()).collect(),
        })
    }
}

/// The subscriptions that fit from the token `from` on, and the token of the next one.
fn page(
    mut all: Vec<v1::Subscription>,
    from: &Bytes,
    size: PageSize,
) -> (Vec<v1::Subscription>, Option<Bytes>) {
    all.retain(|one| token(one) >= *from);
    all.sort_by_cached_key(token);
    let (page, next) = size.take(all);
    (page, next.as_ref().map(token))
}

/// The place of a subscription in the list.
pub(in crate::api) fn token(subscription: &v1::Subscription) -> Bytes {
    let v1::Subscription { boundary, subscriber_name, node_id, id, .. } = subscription;
    format!("{}{node_id:016x}{id:016x}", name_token(boundary, subscriber_name)).into()
}

/// No name has a NUL in it.
fn name_token(boundary: &str, subscriber: &str) -> String {
    format!("{boundary}\0{subscriber}\0")
}

/// What this node sends to others.
pub(crate) struct Deliveries {
    pub(crate) subscriptions: Vec<v1::Subscription>,
    /// Events sent to subscribers since the node started.
    pub(crate) events_sent: u64,
    pub(crate) relays: Vec<v1::RelayStatus>,
}

impl Api {
    /// Opening a view may block, so that is left to the caller's thread.
    fn lags(&self) -> impl FnOnce() -> Result<Lags, Fault> + Send + use<> {
        let (db, clock) = (self.raft.database(), Arc::clone(&self.environment.clock));
        move || Lags::new(&*db, &clock)
    }

    pub(in crate::api) async fn local_subscriptions(&self) -> Result<Vec<v1::Subscription>, ApiError> {
        let (lags, node_id, all) =
            (self.lags(), self.raft.identity().node_id, self.subscriptions.registry().all());
        self.environment
            .blocking(move || describe(&lags()?, node_id, &all))
            .await
            .map_err(|fault| errors::fault(&fault))
    }

    /// The stored positions of all subscribers, as if none were connected. Blocks on the database.
    pub(crate) fn stored_subscribers(&self) -> Result<Vec<v1::Subscription>, Fault> {
        let mut all = Vec::new();
        add_stored(&mut all, stored(&self.lags()()?, "")?);
        Ok(all)
    }

    /// What this node sends to others now. Blocks on the database.
    pub(crate) fn deliveries(&self) -> Result<Deliveries, Fault> {
        let (lags, registry) = (self.lags()()?, self.subscriptions.registry());
        Ok(Deliveries {
            subscriptions: describe(&lags, self.raft.identity().node_id, &registry.all())?,
            events_sent: registry.events_sent(),
            relays: describe_relays(&lags, self.relays.all())?,
        })
    }
}

fn decoded<M: Message + Default>(encoded: Vec<Bytes>) -> Result<Vec<M>, PeerError> {
    let decoded = encoded.into_iter().map(M::decode).collect::<Result<_, _>>();
    decoded.map_err(|error| PeerError::Unavailable(format!("its response cannot be read: {error}")))
}

/// The relays of this node with the lag of each.
fn describe_relays(lags: &Lags, relays: Vec<(String, relay::State)>) -> Result<Vec<v1::RelayStatus>, Fault> {
    let described = relays.into_iter().map(|(boundary, relay)| {
        let lag = lags.after(&boundary, relay.position, None)?;
        let mode = match relay.mode {
            RelayMode::Hint => v1::RelayMode::Hint,
            RelayMode::Event => v1::RelayMode::Event,
        };
        Ok(v1::RelayStatus {
            boundary,
            epoch: relay.epoch,
            mode: mode.into(),
            state: relay.state.into(),
            position: relay.position.map(position_to_message),
            lag_events: lag.events,
            lag_ms: lag.age_ms,
            lag_is_exact: lag.is_exact,
            published: relay.published,
            last_error: relay.last_error,
        })
    });
    described.collect()
}

/// The subscriptions of this node with the lag of each.
fn describe(
    lags: &Lags,
    node_id: u64,
    all: &[Arc<ActiveSubscription>],
) -> Result<Vec<v1::Subscription>, Fault> {
    let mut described = Vec::with_capacity(all.len());
    for active in all {
        let description = &active.description;
        let name = &description.subject.boundary;
        let state = active.state();
        let mut handled = state.position;
        if let Some(start) = description.reports_after {
            handled = handled.min(lags.committed(name, &description.subscriber)?.or(Some(start)));
        }
        let lag = lags.after(name, handled, description.asked.as_deref())?;
        described.push(v1::Subscription {
            boundary: name.clone(),
            subscriber_name: description.subscriber.clone(),
            node_id,
            started_at: Some(event::timestamp(description.started_at_ms)),
            epoch: description.epoch,
            position: state.position.map(position_to_message),
            committed_position: None,
            committed_at: None,
            lag_events: lag.events,
            lag_ms: lag.age_ms,
            lag_is_exact: lag.is_exact,
            events_sent: state.events_sent,
            query: description.query.clone(),
            id: active.id,
            failure: None,
        });
    }
    Ok(described)
}

/// A position that the store keeps for a subscriber.
struct Stored {
    boundary: String,
    subscriber: String,
    committed: CommittedPosition,
    failure: Option<v1::SubscriberFailure>,
    lag: Lag,
}

fn stored(lags: &Lags, only: &str) -> Result<Vec<Stored>, Fault> {
    let snapshot = &*lags.snapshot;
    let mut found = Vec::new();
    let mut of = |boundary: &Boundary| {
        if boundary.state != BoundaryState::Active {
            return Ok(());
        }
        for (reader, committed, failure) in positions::first_stored(snapshot, boundary.hash(), usize::MAX)? {
            let failure = failure.map(|failure| v1::SubscriberFailure {
                message: failure.message,
                position: failure.position.map(position_to_message),
                failed_at: Some(event::timestamp(failure.failed_at_ms)),
            });
            let PositionReader::Subscriber(subscriber) = reader else { continue };
            let lag = lags.after(&boundary.definition.name, Some(committed.position), None)?;
            found.push(Stored {
                boundary: boundary.definition.name.clone(),
                subscriber,
                committed,
                failure,
                lag,
            });
        }
        Ok::<_, Fault>(())
    };
    if !only.is_empty() {
        if let Some(boundary) = read::boundary_by_name(snapshot, only)? {
            of(&boundary)?;
        }
        return Ok(found);
    }
    let mut from: Option<BoundaryHash> = None;
    loop {
        let page = read::boundaries(snapshot, from, BOUNDARIES_AT_ONCE)?;
        page.boundaries.iter().try_for_each(&mut of)?;
        match page.next {
            Some(next) => from = Some(next),
            None => return Ok(found),
        }
    }
}

/// Boundaries read at a time.
const BOUNDARIES_AT_ONCE: usize = 1_000;

/// Adds what is stored to the subscription of that name, or by itself if no subscriber has that name.
fn add_stored(subscriptions: &mut Vec<v1::Subscription>, stored: Vec<Stored>) {
    let subscribed = subscriptions.len();
    for Stored { boundary, subscriber, committed, failure, lag } in stored {
        let position = Some(position_to_message(committed.position));
        let at = Some(event::timestamp(committed.committed_at_ms));
        let of_name = |subscription: &&mut v1::Subscription| {
            subscription.boundary == boundary && subscription.subscriber_name == subscriber
        };
        if let Some(active) = subscriptions[..subscribed].iter_mut().find(of_name) {
            active.committed_position = position;
            active.committed_at = at;
            active.failure = failure;
            continue;
        }
        subscriptions.push(v1::Subscription {
            boundary,
            subscriber_name: subscriber,
            position,
            committed_position: position,
            committed_at: at,
            failure,
            lag_events: lag.events,
            lag_ms: lag.age_ms,
            lag_is_exact: lag.is_exact,
            ..v1::Subscription::default()
        });
    }
}

#[cfg(test)]
mod tests {
    use tidemark_storage::Position;

    use super::*;

    fn at(commit_position: i64, prepare_position: i64) -> Position {
        Position { commit_position, prepare_position }
    }

    #[test]
    fn what_is_stored_is_shown_with_who_is_subscribed_or_alone() {
        let active = v1::Subscription {
            boundary: "b".to_owned(),
            subscriber_name: "s".to_owned(),
            node_id: 2,
            ..v1::Subscription::default()
        };
        let stored = |subscriber: &str| Stored {
            boundary: "b".to_owned(),
            subscriber: subscriber.to_owned(),
            committed: CommittedPosition { position: at(1, 2), committed_at_ms: 3_000 },
            failure: None,
            lag: Lag { events: 7, age_ms: 8, is_exact: true },
        };
        let mut all = vec![active];
        add_stored(&mut all, vec![stored("s"), stored("t")]);
        let shown: Vec<_> =
            all.iter().map(|one| (one.node_id, one.committed_position, one.lag_events)).collect();
        let position = Some(position_to_message(at(1, 2)));
        assert_eq!(shown, [(2, position, 0), (0, position, 7)]);
    }
}
