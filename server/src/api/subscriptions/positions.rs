//! Deletes and rewinds stored positions, and stores the failures of subscribers.

use tidemark_proto::{
    ApiError,
    v1::{self, delete_position_request::Owner},
};
use tidemark_state_machine::{
    Boundary, PositionOutcome, PositionReader,
    command::{CommitPositions, PositionAction, PositionCommit, ReportedHealth},
    consumer_group::REASON_BYTES_MAX,
    positions::{self, SubscriberFailure},
    retention::Release,
};
use tidemark_storage::Position;
use tokio::time::Instant;

use crate::{
    api::{
        Api,
        validate::{self, RewindTarget},
    },
    convert::{errors, position_from_message, position_to_message},
    reads::ReadLevel,
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

/// Stored positions of a boundary that has a storage quota.
const POSITIONS_MAX: usize = 10_000;

impl Api {
    /// Deletes the position of a subscriber, of the relay or of a tracked source.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if none is stored.
    pub async fn delete_position(
        &self,
        request: &v1::DeletePositionRequest,
        deadline: Instant,
    ) -> Result<v1::DeletePositionResponse, ApiError> {
        let checked = |field, name: &String| {
            validate::group_of(&request.boundary, field, name, &self.limits).map(|()| name.clone())
        };
        let reader = match &request.owner {
            Some(Owner::SubscriberName(name)) => {
                PositionReader::Subscriber(checked("subscriber_name", name)?)
            }
            Some(Owner::Source(name)) => PositionReader::Source(checked("source", name)?),
            Some(Owner::Relay(true)) => PositionReader::Relay,
            Some(Owner::Relay(false)) | None => {
                return Err(ApiError::invalid("owner", "set subscriber_name, relay or source"));
            }
        };
        let boundary = self.current_boundary(&request.boundary, deadline).await?;
        let release = Release::Reader(reader.clone());
        let removes = self.announce(&request.boundary, release, request.confirm, deadline).await?;
        self.change_position(&boundary, reader, PositionAction::Delete, Position::START, deadline).await?;
        Ok(v1::DeletePositionResponse { removes })
    }

    /// Moves a subscriber's stored position back.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::SubscriberBusy`] while the subscriber is connected, because its next commit would undo this.
    pub async fn rewind_position(
        &self,
        request: &v1::RewindPositionRequest,
        deadline: Instant,
    ) -> Result<v1::RewindPositionResponse, ApiError> {
        let name = &request.subscriber_name;
        validate::group_of(&request.boundary, "subscriber_name", name, &self.limits)?;
        let target = RewindTarget::new(request.after_position, request.since)?;
        if let RewindTarget::After(position) = target {
            self.reads.check_survived(&request.boundary, position, deadline).await?;
        }
        let found = self.reads.read(
            &request.boundary,
            ReadLevel::Linearizable,
            deadline,
            move |snapshot, boundary| Ok((boundary.clone(), target.position(snapshot, boundary)?)),
        );
        let ((boundary, position), _) = found.await?;
        let _name = self.subscriptions.reserve_name(&boundary, name, deadline).await?;
        let reader = PositionReader::Subscriber(name.clone());
        let stored =
            self.change_position(&boundary, reader, PositionAction::Rewind, position, deadline).await?;
        if stored != position {
            return Err(errors::not_backward(stored));
        }
        Ok(v1::RewindPositionResponse { position: Some(position_to_message(stored)) })
    }

    async fn current_boundary(&self, name: &str, deadline: Instant) -> Result<Boundary, ApiError> {
        validate::boundary_of(name, &self.limits)?;
        Ok(self
            .reads
            .read(name, ReadLevel::Linearizable, deadline, |_, boundary| Ok(boundary.clone()))
            .await?
            .0)
    }

    /// A quota must not stop the readers of a full boundary, so their positions have a bound of their own.
    pub(super) async fn check_room_for_position(
        &self,
        boundary: &str,
        reader: &PositionReader,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        if self.write_path().quotas().of(boundary).is_none_or(|quota| quota.stored_bytes == 0) {
            return Ok(());
        }
        let reader = reader.clone();
        let is_full = self.reads.read(boundary, ReadLevel::Local, deadline, move |snapshot, known| {
            let is_new = positions::stored(snapshot, known.hash(), &reader)?.is_none();
            Ok(is_new && positions::count(snapshot, known.hash(), POSITIONS_MAX)? == POSITIONS_MAX)
        });
        if is_full.await?.0 {
            let maximum = POSITIONS_MAX as u64;
            return Err(ApiError::too_large(
                "the number of subscribers of a boundary with a storage quota",
                maximum,
                maximum + 1,
            ));
        }
        Ok(())
    }

    /// What a commit does beyond an advance.
    pub(super) async fn report_in(
        &self,
        request: &v1::CommitPositionRequest,
        reader: &PositionReader,
        deadline: Instant,
    ) -> Result<(PositionAction, ReportedHealth), ApiError> {
        let action = if request.rewind { PositionAction::Replace } else { PositionAction::Advance };
        if let Some(failure) = &request.failure {
            let message = failure.message[..failure.message.floor_char_boundary(REASON_BYTES_MAX)].to_owned();
            let position = failure.position.as_ref().map(position_from_message);
            return Ok((
                action,
                ReportedHealth::Failed(SubscriberFailure { message, position, failed_at_ms: 0 }),
            ));
        }
        if !request.has_recovered {
            return Ok((action, ReportedHealth::Unchanged));
        }
        // Projections say this with each commit, and most have not failed.
        let reader = reader.clone();
        let found = self.reads.read(
            &request.boundary,
            ReadLevel::Linearizable,
            deadline,
            move |snapshot, boundary| {
                Ok(positions::stored(snapshot, boundary.hash(), &reader)?.and_then(|(_, failure)| failure))
            },
        );
        Ok((action, found.await?.0.map_or(ReportedHealth::Unchanged, |_| ReportedHealth::Recovered)))
    }

    async fn change_position(
        &self,
        boundary: &Boundary,
        reader: PositionReader,
        action: PositionAction,
        position: Position,
        deadline: Instant,
    ) -> Result<Position, ApiError> {
        let commit = PositionCommit {
            boundary: boundary.hash(),
            incarnation: boundary.incarnation,
            reader,
            position,
            fence: None,
            action,
            health: ReportedHealth::Unchanged,
        };
        self.commit_alone(&boundary.definition.name, commit, deadline).await
    }

    /// In a command of its own, because the commits that share one need no feature level.
    pub(super) async fn commit_alone(
        &self,
        boundary: &str,
        commit: PositionCommit,
        deadline: Instant,
    ) -> Result<Position, ApiError> {
        let command = UnstampedCommand::CommitPositions(CommitPositions {
            time_ms: 0,
            archive: None,
            commits: vec![commit],
        });
        match self.router.submit(WriteRequest::Single(command), deadline).await? {
            WriteAnswer::CommitPositions(outcomes) if outcomes.len() == 1 => match outcomes[0] {
                PositionOutcome::Committed(stored) => Ok(stored),
                PositionOutcome::Rejected(rejection) => Err(errors::position_rejection(rejection, boundary)),
            },
            WriteAnswer::Refused(error) => Err(error),
            _ => Err(ApiError::Internal { what: "match a response to a change of a position".to_owned() }),
        }
    }
}
