//! An application is released again and again, while its earlier releases still append.
//!
//! No change is ever undone, so a request that arrives late cannot change what the client knows.

use std::{sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use tidemark_proto::{ApiError, v1};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Nodes, Request};
use crate::history::{History, Judged, SchemaResponse};

const TYPE: &str = "Released";

/// The client of one boundary, which it creates.
pub struct SchemaClient<N> {
    /// The cluster.
    pub nodes: N,
    /// No other client uses it.
    pub boundary: String,
    /// Gets the responses.
    pub history: Arc<Mutex<History>>,
    /// When it stops.
    pub until: Instant,
}

impl<N: Nodes> SchemaClient<N> {
    /// Declares one schema after the other, and retires the one before.
    pub async fn run(self) {
        self.releases().await;
    }

    async fn releases(&self) -> Option<()> {
        let boundary = || self.boundary.clone();
        let definition = Some(v1::BoundaryDefinition { name: boundary(), ..Default::default() });
        self.insist(0, v1::CreateBoundaryRequest { definition, wait_ms: None }).await?;
        let mut acknowledged = Vec::new();
        for release in 1.. {
            let schema = format!(
                r#"{{"properties":{{"release":{{"const":{release}}},"size":{{"type":"integer"}}}}}}"#
            );
            let schemas =
                vec![v1::EventTypeSchema { event_type: TYPE.to_owned(), schema, ..Default::default() }];
            self.insist(
                release,
                v1::DeclareSchemasRequest { boundary: boundary(), schemas, ..Default::default() },
            )
            .await?;
            let keys = |what: &str| {
                Vec::from_iter((0..self.nodes.count()).map(|node| format!("{what}-{release}-{node}")))
            };
            let own = self.append(release, keys("new"), true, false).await;
            let number = release - 1;
            if number == 0 {
                let mode = Some(v1::SchemaMode::Strict.into());
                while !self
                    .insist(0, v1::SetSchemaModeRequest { boundary: boundary(), mode, progress: None })
                    .await?
                    .complete
                {}
            } else {
                let retire = v1::RetireSchemaRequest {
                    boundary: boundary(),
                    event_type: TYPE.to_owned(),
                    number,
                    ..Default::default()
                };
                self.insist(release, retire).await?;
            }
            self.append(number, keys("old"), false, false).await;
            self.append(number, std::mem::replace(&mut acknowledged, own), false, true).await;
            sleep(Duration::from_millis(200)).await;
        }
        None
    }

    async fn insist<R: Request + Clone>(&self, first: u32, request: R) -> Option<R::Response> {
        for turn in (u64::from(first)..).take_while(|_| Instant::now() < self.until) {
            if let Ok(Ok(response)) =
                self.nodes.ask(1 + turn % self.nodes.count(), request.clone(), Instant::now() + ATTEMPT).await
            {
                return Some(response);
            }
            sleep(Duration::from_millis(100)).await;
        }
        None
    }

    /// Sends each key to another node, and returns those that were acknowledged.
    async fn append(&self, release: u32, keys: Vec<String>, passes: bool, is_repeat: bool) -> Vec<String> {
        let appends = keys.into_iter().rev().zip(1..).map(|(key, node)| async move {
            let data = format!(r#"{{"release":{release},"size":1e400}}"#).into();
            let request = v1::SaveEventsRequest {
                boundary: self.boundary.clone(),
                events: vec![v1::EventToSave { event_type: TYPE.to_owned(), data, ..Default::default() }],
                idempotency_key: key.clone(),
                ..Default::default()
            };
            let response = match self.nodes.ask(node, request, Instant::now() + ATTEMPT).await.ok()? {
                Ok(result) if result.already_applied => SchemaResponse::AlreadyApplied,
                Ok(_) => SchemaResponse::Written,
                Err(ApiError::InvalidRequest { field, .. }) if field == "events[0].data" => {
                    SchemaResponse::Refused
                }
                Err(ApiError::InvalidRequest { .. }) => SchemaResponse::Rejected,
                Err(_) => return None,
            };
            self.history.lock().judged.push(Judged { key: key.clone(), passes, is_repeat, response });
            (response == SchemaResponse::Written).then_some(key)
        });
        join_all(appends).await.into_iter().flatten().collect()
    }
}
