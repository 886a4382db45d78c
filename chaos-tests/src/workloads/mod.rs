//! What clients do to a cluster, and how they note it in a [`crate::history::History`].
//!
//! A workload makes single requests to nodes that it chooses itself, without a client library that would repeat them
//! or go elsewhere. It does not know whether the nodes are simulated or processes: that is up to [`Nodes`].

mod attempts;
pub mod churn;
mod consumer;
pub mod decisions;
pub mod erasure;
pub mod groups;
pub mod ledger;
mod newest_seen;
pub mod optimistic;
mod reads;
pub mod registration;
mod requests;
pub mod retention;
pub mod revocations;
mod saves;
pub mod schedules;
pub mod schemas;
pub mod subscriber;

use std::time::Duration;

use tidemark_proto::{ApiError, v1};
use tidemark_storage::Position;
use tokio::{sync::mpsc, time::Instant};

pub(crate) use attempts::ATTEMPT;
pub use consumer::Connection;
pub(crate) use reads::{all_events, catalog, read_request};
pub(crate) use requests::{Request, WithToken, with_token};

use crate::simulation::trace::What;

/// A node did not answer.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum NoAnswer {
    /// It is down and got nothing.
    NotSent,
    /// It crashed with the request in its hands, or took too long.
    Lost,
}

/// What a stream of a subscription sends.
pub type Messages = mpsc::Receiver<Result<v1::CatchUpSubscribeToEventsResponse, ApiError>>;

/// The nodes that a workload talks to, by their places from 1 on. Clones are the same nodes.
pub trait Nodes: Clone + Send + Sync + 'static {
    /// How many there are.
    fn count(&self) -> u64;

    /// Time since the start of the run.
    fn now(&self) -> Duration;

    /// Notes what a client saw, if steps are kept.
    fn note(&self, what: What);

    /// Makes a request to a node, which is to answer by `deadline`; the client listens until `listens_until`.
    ///
    /// # Errors
    ///
    /// [`NoAnswer`] if the node is down, crashes or takes longer.
    fn ask_until<R: Request>(
        &self,
        node: u64,
        request: R,
        deadline: Instant,
        listens_until: Instant,
    ) -> impl Future<Output = Result<Result<R::Response, ApiError>, NoAnswer>> + Send;

    /// Makes a request to a node, which is to answer by `deadline`.
    ///
    /// # Errors
    ///
    /// [`NoAnswer`] if the node is down, crashes or takes longer.
    fn ask<R: Request>(
        &self,
        node: u64,
        request: R,
        deadline: Instant,
    ) -> impl Future<Output = Result<Result<R::Response, ApiError>, NoAnswer>> + Send {
        self.ask_until(node, request, deadline, deadline)
    }

    /// Opens a stream that ends with the node. Nothing if the node is down.
    fn subscribe(&self, node: u64, request: v1::CatchUpSubscribeToEventsRequest) -> Option<Messages>;

    /// Opens the stream of a consumer, which ends with the node. Nothing if the node is down.
    fn consume(&self, node: u64, open: v1::ConsumeOpen) -> Option<Connection>;

    /// The event id of the latest step of an erasure that a running node has applied. Nothing: only the nodes know.
    fn erased_id(&self, _boundary: &str) -> Option<i64> {
        None
    }

    /// When a leader sent what a consumer of this name has got. Nothing: only the leader knows.
    fn sent(&self, consumer: &str, event_id: &str, attempt: u32) -> Option<Duration>;
}

/// A position on the wire.
pub(crate) fn to_message(position: Position) -> v1::Position {
    v1::Position { commit_position: position.commit_position, prepare_position: position.prepare_position }
}

/// Indexes on the fields that the conditions of the workloads compare. Conditions take other paths with them than without,
/// and others again if the indexes hold their events.
pub(crate) fn indexes(holds_events: bool) -> [v1::IndexDefinition; 3] {
    [saves::ACCOUNT_KEY, ledger::HOLDER_KEY, registration::NAME_KEY].map(|key| v1::IndexDefinition {
        name: format!("by_{key}"),
        fields: vec![v1::IndexField { json_key: key.to_owned(), ..Default::default() }],
        holds_events,
        ..Default::default()
    })
}
