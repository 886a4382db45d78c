//! Decisions that read without a barrier and take their time, while events expire and retention removes others.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::v1::{self, read_consistency::Level};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Nodes, Request};
use crate::history::History;

const BOUNDARY: &str = "optimistic";

/// The matches of a query, as an optimistic read has returned them.
pub(crate) struct View {
    pub query: v1::Query,
    pub page: v1::GetEventsResponse,
}

impl View {
    pub(crate) fn request(boundary: String, query: &v1::Query, is_optimistic: bool) -> v1::GetEventsRequest {
        let level = is_optimistic.then_some(Level::Optimistic(v1::Optimistic {}));
        let (query, consistency) = (Some(query.clone()), Some(v1::ReadConsistency { level }));
        v1::GetEventsRequest { boundary, query, consistency, count: 1_000, ..Default::default() }
    }

    /// Nothing if the cluster cannot check it yet.
    pub(crate) fn new(query: v1::Query, page: v1::GetEventsResponse) -> Option<Self> {
        (!page.has_more && page.read_state?.view_token.is_some()).then_some(Self { query, page })
    }

    /// Makes an append depend on it.
    pub(crate) fn bind(&self, append: &mut v1::SaveEventsRequest) {
        let v1::GetEventsResponse { events, context_position, read_state, .. } = &self.page;
        let expiries = events.iter().filter_map(|event| event.expires_at);
        let expires_at_ms = expiries.map(|at| at.seconds * 1_000 + i64::from(at.nanos / 1_000_000)).min();
        append
            .consistency
            .push(v1::Observation::at(self.query.clone(), context_position.unwrap_or_default()));
        append.basis = read_state.and_then(|state| state.view_token).map(|view_token| v1::Basis {
            view_token,
            first_position: events.first().and_then(|event| event.position),
            expires_at_ms: expires_at_ms.map_or(0, i64::unsigned_abs),
        });
    }

    /// What a later linearizable read lacks. That never comes back, so no append after that read may commit on this view.
    pub(crate) fn lost_in(&self, later: &v1::GetEventsResponse) -> Option<String> {
        let life = |page: &v1::GetEventsResponse| {
            page.read_state.map(|state| (state.cluster_digest, state.incarnation))
        };
        if life(&self.page) != life(later) {
            return Some("its cluster or boundary".to_owned());
        }
        let lost = self.page.events.iter().find(|event| !later.has_more && !later.events.contains(event))?;
        Some(format!("event {} at {:?}", lost.event_id, lost.position))
    }
}

/// The only client of its boundary, which it creates.
pub struct OptimisticClient<N> {
    nodes: N,
    random: SmallRng,
}

impl<N: Nodes> OptimisticClient<N> {
    /// Works until `until`.
    pub async fn run(seed: u64, nodes: N, history: Arc<Mutex<History>>, until: Instant) {
        let (mut client, mut is_created) = (Self { nodes, random: SmallRng::seed_from_u64(seed) }, false);
        while Instant::now() < until {
            sleep(Duration::from_millis(50)).await;
            if !is_created {
                is_created = client.create().await.is_some();
            } else if let Some(lost) = client.decide().await {
                history.lock().lost_before_decision.push(lost);
            }
        }
    }

    async fn ask<R: Request>(&mut self, request: R) -> Option<R::Response> {
        let node = self.random.random_range(1..=self.nodes.count());
        self.nodes.ask(node, request, Instant::now() + ATTEMPT).await.ok()?.ok()
    }

    async fn create(&mut self) -> Option<v1::CreateBoundaryResponse> {
        let retention =
            Some(v1::Retention { max_events: Some(3), partial_history: true, ..Default::default() });
        let definition =
            v1::BoundaryDefinition { name: BOUNDARY.to_owned(), retention, ..Default::default() };
        self.ask(v1::CreateBoundaryRequest { definition: Some(definition), wait_ms: None }).await
    }

    /// What the view had lost, if its append was acknowledged nevertheless.
    async fn decide(&mut self) -> Option<String> {
        let query = v1::Query { text: "@type=Held".to_owned(), ..Default::default() };
        let page = self.ask(View::request(BOUNDARY.to_owned(), &query, true)).await?;
        let view = View::new(query, page)?;
        sleep(Duration::from_millis(self.random.random_range(0..400))).await;
        let later = self.ask(View::request(BOUNDARY.to_owned(), &view.query, false)).await?;
        // The last event stays, so the condition alone would hold.
        let lifetimes = [self.random.random_bool(0.5).then(|| self.random.random_range(100..400)), None];
        let event = |ttl_ms| v1::EventToSave {
            event_type: "Held".to_owned(),
            data: "{}".into(),
            ttl_ms,
            ..Default::default()
        };
        let mut append = v1::SaveEventsRequest {
            boundary: BOUNDARY.to_owned(),
            events: lifetimes.map(event).into(),
            ..Default::default()
        };
        view.bind(&mut append);
        self.ask(append).await?;
        view.lost_in(&later)
    }
}
