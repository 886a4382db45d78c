//! Lists the subscriptions of all nodes with their lag, and the stored positions.

use std::collections::BTreeMap;

use bytes::Bytes;
use futures::{StreamExt, stream::FuturesUnordered};
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::{MemberStatus, peer::PeerError};
use tidemark_state_machine::{
    Boundary, BoundaryState, CommittedPosition, Fault, PositionReader, positions, read,
};
use tidemark_storage::{BoundaryHash, Position, Snapshot, contract::Db};
use tokio::time::Instant;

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
                    subscriptions.extend(with_ids(found));
                    ends.push(end);
                }
                Err(error) => unanswered.push(v1::UnansweredNode { node_id, problem: error.to_string() }),
            }
        }
        let (db, only) = (self.raft.database(), request.boundary.clone());
        let stored = self.environment.blocking(move || stored(&*db, &only)).await;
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
    pub async fn subscriptions_here(
        &self,
        request: &peer::ListSubscriptionsRequest,
    ) -> Result<peer::ListSubscriptionsResponse, PeerError> {
        let mut all = self.subscriptions.registry().all();
        all.retain(|active| {
            let of = &active.description.subject.boundary;
            !request.only_relays && (request.boundary.is_empty() || *of == request.boundary)
        });
        let relays = if request.only_relays { self.relays.all() } else { Vec::new() };
        let (db, node_id) = (self.raft.database(), self.raft.identity().node_id);
        let described = self.environment.blocking(move || {
            Ok::<_, Fault>((describe(&*db, node_id, &all)?, describe_relays(&*db, relays)?))
        });
        let (subscriptions, relays) =
            described.await.map_err(|fault| PeerError::Unavailable(errors::fault(&fault).to_string()))?;
        let mut size = self.page_size(request.count);
        if request.count > 0 {
            // Members take no larger messages from each other.
            size.bytes = size.bytes.min(usize::try_from(self.limits.max_entry_bytes).unwrap_or(usize::MAX));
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

/// A member of an older release gives no ids. It sends all of its subscriptions, in the order in which they began.
fn with_ids(found: Vec<v1::Subscription>) -> impl Iterator<Item = v1::Subscription> {
    (1..).zip(found).map(|(id, one)| if one.id == 0 { v1::Subscription { id, ..one } } else { one })
}

/// What this node sends to others.
pub(crate) struct Deliveries {
    pub(crate) subscriptions: Vec<v1::Subscription>,
    /// Events sent to subscribers since the node started.
    pub(crate) events_sent: u64,
    pub(crate) relays: Vec<v1::RelayStatus>,
}

impl Api {
    /// What this node sends to others now. Blocks on the database.
    pub(crate) fn deliveries(&self) -> Result<Deliveries, Fault> {
        let (db, registry) = (self.raft.database(), self.subscriptions.registry());
        Ok(Deliveries {
            subscriptions: describe(&*db, self.raft.identity().node_id, &registry.all())?,
            events_sent: registry.events_sent(),
            relays: describe_relays(&*db, self.relays.all())?,
        })
    }
}

fn decoded<M: Message + Default>(encoded: Vec<Bytes>) -> Result<Vec<M>, PeerError> {
    let decoded = encoded.into_iter().map(M::decode).collect::<Result<_, _>>();
    decoded.map_err(|error| PeerError::Unavailable(format!("its answer cannot be read: {error}")))
}

/// The width of a bucket and the last event of an active boundary.
fn end(snapshot: &dyn Snapshot, name: &str) -> Result<Option<(u64, Position)>, Fault> {
    let boundary = read::boundary_by_name(snapshot, name)?;
    let Some(boundary) = boundary.filter(|boundary| boundary.state == BoundaryState::Active) else {
        return Ok(None);
    };
    let last = read::last(snapshot, &boundary)?;
    Ok(last.map(|last| (boundary.definition.time_bucket_ms, last)))
}

/// The relays of this node with the lag of each.
fn describe_relays(db: &dyn Db, relays: Vec<(String, relay::State)>) -> Result<Vec<v1::RelayStatus>, Fault> {
    if relays.is_empty() {
        return Ok(Vec::new());
    }
    let snapshot = db.snapshot()?;
    let clock_ms = read::clock_ms(&*snapshot)?;
    let described = relays.into_iter().map(|(boundary, relay)| {
        let end = end(&*snapshot, &boundary)?;
        let lag = end.and_then(|(width_ms, last)| lag(relay.position?, last, width_ms, clock_ms));
        let (lag_events, lag_ms) = lag.unwrap_or_default();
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
            lag_events,
            lag_ms,
            published: relay.published,
            last_error: relay.last_error,
        })
    });
    described.collect()
}

/// The subscriptions of this node with the lag of each.
fn describe(
    db: &dyn Db,
    node_id: u64,
    all: &[std::sync::Arc<ActiveSubscription>],
) -> Result<Vec<v1::Subscription>, Fault> {
    let snapshot = db.snapshot()?;
    let clock_ms = read::clock_ms(&*snapshot)?;
    // The width of a bucket and the last event, by boundary; several may be subscribed to the same.
    let mut ends = BTreeMap::<String, Option<(u64, Position)>>::new();
    let mut described = Vec::with_capacity(all.len());
    for active in all {
        let description = &active.description;
        let name = &description.subject.boundary;
        if !ends.contains_key(name) {
            ends.insert(name.clone(), end(&*snapshot, name)?);
        }
        let state = active.state();
        let lag = ends[name].and_then(|(width_ms, last)| lag(state.position?, last, width_ms, clock_ms));
        let (lag_events, lag_ms) = lag.unwrap_or_default();
        described.push(v1::Subscription {
            boundary: name.clone(),
            subscriber_name: description.subscriber.clone(),
            node_id,
            started_at: Some(event::timestamp(description.started_at_ms)),
            epoch: description.epoch,
            position: state.position.map(position_to_message),
            committed_position: None,
            committed_at: None,
            lag_events,
            lag_ms,
            events_sent: state.events_sent,
            query: description.query.clone(),
            id: active.id + 1,
        });
    }
    Ok(described)
}

/// By how many ids and milliseconds a subscriber at `position` lags, if the last event is after it.
fn lag(position: Position, last: Position, width_ms: u64, clock_ms: u64) -> Option<(u64, u64)> {
    if last <= position {
        return None;
    }
    let ids = last.prepare_position.saturating_sub(position.prepare_position).max(1).unsigned_abs();
    let reached_ms = position.commit_position.max(0).unsigned_abs().saturating_mul(width_ms);
    Some((ids, clock_ms.saturating_sub(reached_ms)))
}

/// A position that the store keeps for a subscriber.
struct Stored {
    boundary: String,
    subscriber: String,
    committed: CommittedPosition,
    lag: Option<(u64, u64)>,
}

fn stored(db: &dyn Db, only: &str) -> Result<Vec<Stored>, Fault> {
    let snapshot = db.snapshot()?;
    let clock_ms = read::clock_ms(&*snapshot)?;
    let mut found = Vec::new();
    let mut of = |boundary: &Boundary| {
        if boundary.state != BoundaryState::Active {
            return Ok(());
        }
        let committed = positions::all_committed(&*snapshot, boundary.hash())?;
        if committed.is_empty() {
            return Ok(());
        }
        let last = read::last(&*snapshot, boundary)?;
        for (reader, committed) in committed {
            let PositionReader::Subscriber(subscriber) = reader else { continue };
            let width_ms = boundary.definition.time_bucket_ms;
            let lag = last.and_then(|last| lag(committed.position, last, width_ms, clock_ms));
            found.push(Stored { boundary: boundary.definition.name.clone(), subscriber, committed, lag });
        }
        Ok::<_, Fault>(())
    };
    if !only.is_empty() {
        if let Some(boundary) = read::boundary_by_name(&*snapshot, only)? {
            of(&boundary)?;
        }
        return Ok(found);
    }
    let mut from: Option<BoundaryHash> = None;
    loop {
        let page = read::boundaries(&*snapshot, from, BOUNDARIES_AT_ONCE)?;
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
    for Stored { boundary, subscriber, committed, lag } in stored {
        let position = Some(position_to_message(committed.position));
        let at = Some(event::timestamp(committed.committed_at_ms));
        let of_name = |subscription: &&mut v1::Subscription| {
            subscription.boundary == boundary && subscription.subscriber_name == subscriber
        };
        if let Some(active) = subscriptions[..subscribed].iter_mut().find(of_name) {
            active.committed_position = position;
            active.committed_at = at;
            continue;
        }
        let (lag_events, lag_ms) = lag.unwrap_or_default();
        subscriptions.push(v1::Subscription {
            boundary,
            subscriber_name: subscriber,
            position,
            committed_position: position,
            committed_at: at,
            lag_events,
            lag_ms,
            ..v1::Subscription::default()
        });
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn at(commit_position: i64, prepare_position: i64) -> Position {
        Position { commit_position, prepare_position }
    }

    #[test]
    fn lag_counts_ids_and_time_up_to_now_and_is_none_for_who_has_everything() {
        assert_eq!(lag(at(10, 4), at(20, 9), 1, 25), Some((5, 15)));
        assert_eq!(lag(at(2, 4), at(3, 9), 1_000, 3_500), Some((5, 1_500)));
        assert_eq!(lag(at(20, 9), at(20, 9), 1, 25), None);
        assert_eq!(lag(at(21, 12), at(20, 9), 1, 25), None);
        // An event that was scheduled earlier than the one that was seen has a smaller id.
        assert_eq!(lag(at(20, 9), at(21, 3), 1, 25), Some((1, 5)));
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
            lag: Some((7, 8)),
        };
        let mut all = vec![active];
        add_stored(&mut all, vec![stored("s"), stored("t")]);
        let shown: Vec<_> =
            all.iter().map(|one| (one.node_id, one.committed_position, one.lag_events)).collect();
        let position = Some(position_to_message(at(1, 2)));
        assert_eq!(shown, [(2, position, 0), (0, position, 7)]);
    }
}
