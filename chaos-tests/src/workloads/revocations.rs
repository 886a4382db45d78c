//! Rights that come and go: one client makes users with tokens, saves with them on any node, and takes them away again.

use std::{sync::Arc, time::Duration};

use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_proto::{ApiError, v1};
use tokio::time::{Instant, sleep};

use super::{ATTEMPT, Nodes, Request, reads, requests::WithToken};
use crate::history::{History, Standing, TokenUse};

/// A node that hears the leader refuses a revoked token after this time.
const REVOKED_WITHIN: Duration = Duration::from_secs(1);

const LINEARIZABLE: v1::read_consistency::Level =
    v1::read_consistency::Level::Linearizable(v1::Linearizable {});

/// The client. It makes the cluster enforce access.
pub struct Revocations<N> {
    nodes: N,
    /// No other client saves there.
    boundary: String,
    /// Of an administrator, on every node.
    admin_token: String,
    random: SmallRng,
    uses: Vec<TokenUse>,
}

impl<N: Nodes> Revocations<N> {
    /// A client of `boundary`.
    pub fn new(seed: u64, nodes: N, boundary: &str, admin_token: String) -> Self {
        Self {
            nodes,
            boundary: boundary.to_owned(),
            admin_token,
            random: SmallRng::seed_from_u64(seed),
            uses: Vec::new(),
        }
    }

    /// Works until `until`.
    pub async fn run(mut self, history: Arc<Mutex<History>>, until: Instant) {
        self.administer(v1::SetAccessRequest { mode: v1::AccessMode::Enforced.into(), audit: 0 }, until)
            .await;
        for round in 0.. {
            if self.one_user(format!("{}_{round}", self.boundary), until).await.is_none() {
                break;
            }
        }
        // A save without an answer may have been written.
        for node in 1..=self.nodes.count() {
            let events =
                reads::read(&self.nodes, node, &self.boundary, LINEARIZABLE, Instant::now() + ATTEMPT).await;
            for used in &mut self.uses {
                used.is_written |= events.iter().flatten().any(|event| event.event_id == used.event_id);
            }
        }
        history.lock().token_uses.append(&mut self.uses);
    }

    /// Nothing when the time is up.
    async fn one_user(&mut self, name: String, until: Instant) -> Option<()> {
        let grant = v1::Grant {
            rights: vec![v1::Right::Append.into()],
            boundary: self.boundary.clone(),
            names: String::new(),
        };
        let user = v1::User { name: name.clone(), grants: vec![grant], ..Default::default() };
        let user = self.administer(v1::PutUserRequest { user: Some(user) }, until).await??.user?;
        let issued = self
            .administer(v1::IssueTokenRequest { user: name.clone(), ..Default::default() }, until)
            .await??;
        for _ in 0..self.random.random_range(1..6) {
            let node = self.any_node();
            self.save(node, &issued.secret, Standing::Granted).await;
        }
        match self.random.random_range(0..3) {
            0 => drop(self.administer(v1::RevokeTokenRequest { id: issued.token?.id }, until).await?),
            1 => drop(self.administer(v1::DeleteUserRequest { name }, until).await?),
            _ => drop(
                self.administer(
                    v1::PutUserRequest { user: Some(v1::User { grants: Vec::new(), ..user }) },
                    until,
                )
                .await?,
            ),
        }
        let (late, mut in_touch) = (Instant::now() + REVOKED_WITHIN, Vec::new());
        for node in 1..=self.nodes.count() {
            let request =
                v1::GetEventsRequest { boundary: self.boundary.clone(), count: 1, ..Default::default() };
            if let Ok(Ok(_)) = self.nodes.ask(node, request, Instant::now() + REVOKED_WITHIN / 4).await {
                in_touch.push(node);
            }
        }
        tokio::time::sleep_until(late).await;
        for node in in_touch {
            self.save(node, &issued.secret, Standing::Revoked).await;
        }
        Some(())
    }

    /// Repeats a request until it is known to be done. No answer: an earlier attempt has removed what it is about.
    async fn administer<R: Clone>(
        &mut self,
        request: R,
        until: Instant,
    ) -> Option<Option<<WithToken<R> as Request>::Response>>
    where
        WithToken<R>: Request,
    {
        while Instant::now() < until {
            let (node, request) = (self.any_node(), WithToken(self.admin_token.clone(), request.clone()));
            match self.nodes.ask(node, request, Instant::now() + ATTEMPT).await {
                Ok(Ok(answer)) => return Some(Some(answer)),
                Ok(Err(ApiError::NotFound { .. })) => return Some(None),
                Ok(Err(_)) | Err(_) => sleep(Duration::from_millis(50)).await,
            }
        }
        None
    }

    async fn save(&mut self, node: u64, token: &str, standing: Standing) {
        let event_id = format!("use-{}", self.uses.len());
        let event = v1::EventToSave {
            event_id: event_id.clone(),
            event_type: "Used".into(),
            data: "{}".into(),
            ..Default::default()
        };
        let save = v1::SaveEventsRequest {
            boundary: self.boundary.clone(),
            events: vec![event],
            ..Default::default()
        };
        let saved = self.nodes.ask(node, WithToken(token.to_owned(), save), Instant::now() + ATTEMPT).await;
        let is_refused = matches!(&saved, Ok(Err(error)) if error.is_about_caller());
        self.uses.push(TokenUse {
            event_id,
            node,
            standing,
            is_refused,
            is_written: matches!(saved, Ok(Ok(_))),
        });
    }

    fn any_node(&mut self) -> u64 {
        self.random.random_range(1..=self.nodes.count())
    }
}
