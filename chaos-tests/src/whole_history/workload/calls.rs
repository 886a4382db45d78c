//! Makes requests, searches every response for addresses, and records what commands announce.

use std::{any::type_name, time::Duration};

use prost::Message;
use tidemark_proto::{ApiError, Retry, v1};
use tokio::time::{Instant, sleep};

use super::{Done, Shop};
use crate::{
    whole_history::{
        Feature, Site, planted,
        record::{Command, Id, Listing, Position, Step},
    },
    workloads::{ATTEMPT, Nodes, Request, WithToken},
};

/// More than a history has events.
pub(super) const PAGE: u32 = 1_000;

pub(super) const PAUSE: Duration = Duration::from_millis(100);

/// No fault lasts as long.
const PATIENCE: Duration = Duration::from_secs(40);

#[derive(Clone)]
pub(super) struct User {
    pub token: String,
    pub may_read: bool,
}

/// A request that passes the gate.
pub(super) trait Call: Clone {
    type Response: Message;

    fn by(self, user: &User) -> impl Request<Response = Self::Response> + use<Self>;
}

impl<R: Clone> Call for R
where
    WithToken<R>: Request<Response: Message>,
{
    type Response = <WithToken<R> as Request>::Response;

    fn by(self, user: &User) -> impl Request<Response = Self::Response> + use<R> {
        WithToken(user.token.clone(), self)
    }
}

fn rpc<R>() -> &'static str {
    type_name::<R>().rsplit("::").next().unwrap_or_default().trim_end_matches("Request")
}

pub(super) fn query(text: String) -> v1::Query {
    v1::Query { text, ..Default::default() }
}

pub(super) fn position(at: v1::Position) -> Position {
    (at.commit_position, at.prepare_position)
}

pub(super) fn id_of(event: &v1::Event) -> Id {
    event.event_id.parse().expect("the workload numbers its events")
}

/// What is announced to a caller who may not count events: that some are lost.
pub(super) const ANY_NUMBER: u64 = u64::MAX;

/// The undelivered events that a refusal names, or else its first number.
fn number_in(refusal: &str) -> u64 {
    let undelivered =
        refusal.split_once(" of them undelivered").and_then(|(before, _)| before.rsplit(' ').next());
    undelivered.into_iter().chain(refusal.split(' ')).find_map(|word| word.parse().ok()).unwrap_or(0)
}

impl<S: Site> Shop<'_, S> {
    pub(super) fn any_node(&self) -> u64 {
        u64::from(self.within(0..u32::MAX)) % self.site.nodes().count() + 1
    }

    pub(super) fn search(&self, source: &str, user: &User, bytes: &[u8]) {
        let addresses = planted::find(bytes);
        if !addresses.is_empty() {
            self.record.note(Step::Seen { source: source.to_owned(), may_read: user.may_read, addresses });
        }
    }

    /// Repeats a request until it succeeds or is refused for good.
    pub(super) async fn insist<R: Call>(
        &self,
        user: &User,
        request: R,
    ) -> Done<Result<R::Response, ApiError>> {
        let give_up = Instant::now() + PATIENCE;
        loop {
            let attempt =
                self.site.nodes().ask(self.any_node(), request.clone().by(user), Instant::now() + ATTEMPT);
            match Box::pin(attempt).await {
                Ok(Ok(response)) => return Ok(Ok(response)),
                Ok(Err(error)) if error.retryable() == Retry::Never => return Ok(Err(error)),
                failed if Instant::now() >= give_up => {
                    return Err(format!("{} keeps failing: {:?}", rpc::<R>(), failed.map(Result::err)));
                }
                _ => sleep(PAUSE).await,
            }
        }
    }

    /// The same, and searches the response or the refusal.
    pub(super) async fn ask<R: Call>(&self, user: &User, request: R) -> Done<Result<R::Response, ApiError>> {
        let result = self.insist(user, request).await?;
        let bytes =
            result.as_ref().map_or_else(|error| error.to_string().into_bytes(), Message::encode_to_vec);
        self.search(rpc::<R>(), user, &bytes);
        Ok(result)
    }

    async fn require<R: Call>(&self, user: &User, request: R) -> Done<R::Response> {
        self.ask(user, request).await?.map_err(|error| format!("{} is refused: {error}", rpc::<R>()))
    }

    pub(super) async fn administer<R: Call>(&self, request: R) -> Done<R::Response> {
        self.require(&self.admin, request).await
    }

    pub(super) async fn manage<R: Call>(&self, request: R) -> Done<R::Response> {
        self.require(&self.manager, request).await
    }

    /// Sends a request without `confirm`, and with it if that is refused. Returns the number of events in the refusal.
    pub(super) async fn confirm<R: Call>(&self, user: &User, request: impl Fn(bool) -> R) -> Done<u64> {
        let mut announced = None;
        loop {
            match self.ask(user, request(announced.is_some())).await? {
                Err(ApiError::InvalidRequest { field, why, .. })
                    if field == "confirm" && announced.is_none() =>
                {
                    let is_concealed =
                        !user.may_read && (why.contains("at least 1 event") || why.contains("with READ"));
                    announced = Some(if is_concealed { ANY_NUMBER } else { number_in(&why) });
                }
                // An attempt whose response was lost may have deleted it.
                Ok(_) | Err(ApiError::NotFound { .. }) => return Ok(announced.unwrap_or(0)),
                Err(error) => return Err(format!("{} is refused: {error}", rpc::<R>())),
            }
        }
    }

    /// A call of [`list`](Self::list) must precede the command.
    pub(super) async fn commanded(&self, command: Command, announced: u64) -> Done {
        let after = self.listing().await?;
        self.record.note(Step::Commanded { command, announced, after });
        Ok(())
    }

    pub(super) async fn list(&self) -> Done<Listing> {
        let listing = self.listing().await?;
        self.record.note(Step::Listed(listing.clone()));
        Ok(listing)
    }

    pub(super) async fn touch_all(&self, feature: Feature) -> Done {
        self.list().await?;
        self.record.note(Step::Touched(feature));
        Ok(())
    }

    pub(super) async fn scheduled(&self) -> Done<Vec<v1::Event>> {
        let request =
            v1::ListScheduledRequest { boundary: self.boundary(), count: PAGE, ..Default::default() };
        Ok(self.administer(request).await?.events)
    }

    pub(super) async fn read(&self) -> Done<v1::GetEventsResponse> {
        self.administer(v1::GetEventsRequest { boundary: self.boundary(), count: PAGE, ..Default::default() })
            .await
    }

    async fn listing(&self) -> Done<Listing> {
        // In this order, an event that happens in between is not missed.
        let (scheduled, page) = (self.scheduled().await?, self.read().await?);
        let placed = |event: &v1::Event| (id_of(event), event.position.map(position));
        Ok(Listing {
            clock_ms: page.read_state.unwrap_or_default().clock_ms.cast_signed(),
            visible: page.events.iter().map(placed).filter_map(|(id, at)| Some((id, at?))).collect(),
            scheduled: scheduled.iter().map(placed).collect(),
        })
    }
}
