//! The calls of subscribers: subscribe, commit a position, list.

mod lag;
mod listing;
mod positions;

pub(crate) use listing::Deliveries;
pub(super) use listing::token;

use std::sync::Arc;

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    command::{PositionAction, PositionCommit, ReportedHealth},
    positions::PositionReader,
};
use tidemark_storage::{BoundaryHash, EventId};
use tokio::time::Instant;

use super::{Api, validate};
use crate::{
    convert::{errors, position_to_message},
    reads::ReadLevel,
    subscriptions::SubscriptionStream,
};

impl Api {
    /// Subscribes: all matching events after a position, then those that are still to come. The first read is as fresh
    /// as the request says; what comes later is what this node applies.
    ///
    /// # Errors
    ///
    /// [`ApiError`] of the request, the boundary and the name, [`ApiError::SubscriberBusy`] among them; whatever ends the
    /// subscription later is the last item of the stream.
    pub async fn subscribe(
        self: &Arc<Self>,
        request: &v1::CatchUpSubscribeToEventsRequest,
        deadline: Instant,
    ) -> Result<SubscriptionStream, ApiError> {
        Ok(self.subscribe_within(None, 0, request, deadline).await?.0)
    }

    /// As [`subscribe`](Self::subscribe), only in the incarnation `meant` if there is one; also returns its id and the incarnation.
    pub(super) async fn subscribe_within(
        self: &Arc<Self>,
        meant: Option<u64>,
        previous_epoch: u64,
        request: &v1::CatchUpSubscribeToEventsRequest,
        deadline: Instant,
    ) -> Result<(SubscriptionStream, u64, EventId), ApiError> {
        let wanted = &validate::subscription(request, &self.limits)?;
        if wanted.level != ReadLevel::Local {
            self.reads.serving(deadline).await?;
        }
        let open = |incarnation| async move {
            check_meant(meant, incarnation, &request.boundary)?;
            if let Some(after) = wanted.after {
                self.reads.check_start(&wanted.boundary, after, deadline).await?;
            }
            if let Some(awaited) = wanted.level.awaited() {
                self.reads.check_survived(&wanted.boundary, awaited, deadline).await?;
            }
            let stream = self.subscriptions.subscribe(incarnation, request, wanted, previous_epoch, deadline);
            stream.await.map(|(stream, id)| (stream, id, incarnation))
        };
        self.reads.with_boundary(&wanted.boundary, deadline, open).await
    }

    /// Stores how far a subscriber has come; the answer tells what is stored, which may be a later position of before.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; one that was outdated or came twice does no harm.
    pub async fn commit_position(
        &self,
        request: &v1::CommitPositionRequest,
        deadline: Instant,
    ) -> Result<v1::CommitPositionResponse, ApiError> {
        self.commit_position_within(None, request, deadline).await
    }

    /// As [`commit_position`](Self::commit_position), only in the incarnation `meant` if there is one.
    pub(super) async fn commit_position_within(
        &self,
        meant: Option<u64>,
        request: &v1::CommitPositionRequest,
        deadline: Instant,
    ) -> Result<v1::CommitPositionResponse, ApiError> {
        let (subscriber, position) = validate::commit_position(request, &self.limits)?;
        self.reads.serving(deadline).await?;
        let reader = &PositionReader::Subscriber(subscriber);
        let submit = |incarnation| async move {
            check_meant(meant, incarnation, &request.boundary)?;
            self.reads.check_survived(&request.boundary, position, deadline).await?;
            self.check_room_for_position(&request.boundary, reader, deadline).await?;
            let (action, health) = self.report_in(request, reader, deadline).await?;
            let commit = PositionCommit {
                boundary: BoundaryHash::of(&request.boundary),
                incarnation,
                reader: reader.clone(),
                position,
                fence: None,
                action,
                health,
            };
            if commit.action != PositionAction::Advance || commit.health != ReportedHealth::Unchanged {
                let stored = self.commit_alone(&request.boundary, commit, deadline).await?;
                return Ok(v1::CommitPositionResponse { position: Some(position_to_message(stored)) });
            }
            let stored = self.subscriptions.commit(commit, deadline).await?;
            let stored =
                stored.map_err(|rejection| errors::position_rejection(rejection, &request.boundary))?;
            Ok(v1::CommitPositionResponse { position: Some(position_to_message(stored)) })
        };
        self.reads.with_boundary(&request.boundary, deadline, submit).await
    }
}

/// A position of one incarnation says nothing about the events of another.
fn check_meant(meant: Option<u64>, incarnation: EventId, boundary: &str) -> Result<(), ApiError> {
    if meant.is_some_and(|meant| meant != incarnation.get()) {
        return Err(ApiError::BoundaryDeleted { boundary: boundary.to_owned() });
    }
    Ok(())
}
