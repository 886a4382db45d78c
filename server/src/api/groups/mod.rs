//! Creates and deletes consumer groups, and replays or purges parked events. `consume` serves consumers; `describe`
//! and `list` show groups.

mod consume;
mod describe;
mod fan_out;
mod forward;
mod list;
mod update;

pub(super) use consume::first;

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    CreateGroupOutcome, DeleteGroupOutcome, Group, GroupDefinition, GroupLife, ParkedOutcome,
    boundary::Retention,
    command::{CreateGroup, DeleteGroup, ParkedRange},
    consumer_group::definition::Ordering,
    read::{self, PreparedQuery},
    retention::{self, Release},
};
use tidemark_storage::{BoundaryHash, EventId, Position};
use tokio::time::{Duration, Instant};

use super::{
    Api,
    validate::{self, ValidGroup, ValidParkedRange},
};
use crate::{
    consumer_groups,
    convert::{errors, position_to_message},
    reads::ReadLevel,
    write_path::{GroupAnswer, GroupRequest, UnstampedCommand, WriteAnswer, WriteRequest},
};

/// The rows of a deleted group are gone soon; a request to create it again is retried after this pause.
const DELETION_PAUSE: Duration = Duration::from_millis(20);

/// The present incarnation of a group and of its boundary, and the frontier of the view that has them.
struct FoundGroup {
    life: GroupLife,
    incarnation: EventId,
    frontier: Position,
}

impl Api {
    /// Creates a consumer group; the same name and definition again is no error.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::GroupExists`] if the name is taken by another definition. Only `OutcomeUnknown` means that
    /// it may have been created.
    pub async fn create_group(
        &self,
        request: &v1::CreateGroupRequest,
        deadline: Instant,
    ) -> Result<v1::CreateGroupResponse, ApiError> {
        let wanted = validate::create_group(request, &self.limits)?;
        let (group, removes) = self.ensure_group(&wanted, request.confirm, deadline).await?;
        let coded_warnings = Vec::from_iter(self.warn_of_renames(&request.boundary, &group, deadline).await);
        Ok(v1::CreateGroupResponse {
            group: Some(self.describe_stored(&request.boundary, &group, deadline).await),
            removes,
            warning: v1::Warning::joined(&coded_warnings),
            coded_warnings,
        })
    }

    async fn warn_of_renames(&self, boundary: &str, group: &Group, deadline: Instant) -> Option<v1::Warning> {
        let known = self.catalog.get(boundary).filter(|known| known.schemas_id.is_some())?;
        let query = group.definition.query.clone()?;
        let misses =
            self.validator.with_rules(&known, deadline, move |rules, _| Ok(rules.lacking_names(&query)));
        let message = format!("the group {} of {boundary} {}", group.life.name, misses.await.ok()??);
        Some(v1::Warning::new(v1::WarningCode::RenameMissed, message))
    }

    /// The group exists, even if the leader cannot say any more what it does.
    async fn describe_stored(&self, boundary: &str, group: &Group, deadline: Instant) -> v1::Group {
        let described =
            self.describe_group(boundary, &group.life.name, ReadLevel::Linearizable, deadline).await;
        described.unwrap_or_else(|_| describe::definition(group))
    }

    /// The group, and what its creation lets retention remove.
    async fn ensure_group(
        &self,
        wanted: &ValidGroup,
        is_confirmed: bool,
        deadline: Instant,
    ) -> Result<(Group, Option<v1::RetentionPreview>), ApiError> {
        self.reads.serving(deadline).await?;
        let ensure = |incarnation| async move {
            let (start, removes) = self.start_of_group(wanted, is_confirmed, deadline).await?;
            Ok((self.ensure_group_in(wanted, start, incarnation, deadline).await?, removes))
        };
        self.reads.with_boundary(&wanted.boundary, deadline, ensure).await
    }

    /// Where a new group starts, unless that would lose events unannounced.
    async fn start_of_group(
        &self,
        wanted: &ValidGroup,
        is_confirmed: bool,
        deadline: Instant,
    ) -> Result<(Option<Position>, Option<v1::RetentionPreview>), ApiError> {
        let (definition, after) = (wanted.definition.clone(), wanted.after);
        let found = self.reads.read(
            &wanted.boundary,
            ReadLevel::Linearizable,
            deadline,
            move |snapshot, boundary| {
                if consumer_groups::find(snapshot, boundary.hash(), &definition.name)?.is_some() {
                    return Ok(Ok(None));
                }
                let asked = definition.query.clone().map(PreparedQuery::new);
                if let Some(after) = after
                    && let Some(gap) = retention::gap(snapshot, boundary, after, asked.as_ref())?
                {
                    return Ok(Err(errors::gap_at(gap, boundary.removed_to)));
                }
                // The start is fixed here, or events that are saved after the preview would be removed undelivered.
                let start = after.unwrap_or(read::head(snapshot, boundary)?);
                Ok(Ok(Some((boundary.definition.retention == Retention::UntilSettled).then_some(start))))
            },
        );
        let Some(start) = found.await?.0? else { return Ok((after, None)) };
        let GroupDefinition { query, ordering, .. } = wanted.definition.clone();
        let checked = self.refuse_slip(&wanted.boundary, deadline, move |rules| {
            query.as_ref().and_then(|query| Some(("definition.query", rules.slip_of(query)?))).or_else(|| {
                let Ordering::ByKey(key) = &ordering else { return None };
                Some(("definition.ordered_by", rules.slip_of_field(key, false, query.as_ref())?))
            })
        });
        checked.await?;
        let Some(start) = start else { return Ok((after, None)) };
        let release = Release::NewGroup { query: wanted.definition.query.clone(), start };
        let removes = self.announce(&wanted.boundary, release, is_confirmed, deadline).await?;
        if !is_confirmed {
            self.refuse_lacking_names(&wanted.boundary, wanted.definition.query.clone(), deadline).await?;
        }
        Ok((Some(start), removes))
    }

    async fn ensure_group_in(
        &self,
        wanted: &ValidGroup,
        start: Option<Position>,
        incarnation: EventId,
        deadline: Instant,
    ) -> Result<Group, ApiError> {
        // A group that exists ignores its start.
        if let Some(after) = wanted.after
            && let Err(error) = self.reads.check_start(&wanted.boundary, after, deadline).await
            && self.find_group(&wanted.boundary, &wanted.definition.name, deadline).await.is_err()
        {
            return Err(error);
        }
        loop {
            let create = CreateGroup {
                time_ms: 0,
                event_id: EventId::ZERO,
                boundary: BoundaryHash::of(&wanted.boundary),
                incarnation,
                definition: wanted.definition.clone(),
                start,
            };
            let work = WriteRequest::Single(UnstampedCommand::Group(GroupRequest::Create(create)));
            let error = match group_in(self.router.submit(work, deadline).await?) {
                Ok(group) => return Ok(group),
                Err(error) => error,
            };
            match error {
                // An earlier group of this name is being removed.
                ApiError::DeadlineExceeded if Instant::now() + DELETION_PAUSE < deadline => {
                    tokio::time::sleep(DELETION_PAUSE).await;
                }
                ApiError::GroupExists { .. } => {
                    return Err(ApiError::GroupExists { group: wanted.definition.name.clone() });
                }
                error => return Err(errors::with_boundary(error, &wanted.boundary)),
            }
        }
    }

    /// Deletes a consumer group with everything that it has settled and parked. Its consumers are told.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is none.
    pub async fn delete_group(
        &self,
        request: &v1::DeleteGroupRequest,
        deadline: Instant,
    ) -> Result<v1::DeleteGroupResponse, ApiError> {
        validate::group_of(&request.boundary, "name", &request.name, &self.limits)?;
        let FoundGroup { life, incarnation, .. } =
            self.find_group(&request.boundary, &request.name, deadline).await?;
        let release = Release::Group(request.name.clone());
        let removes = self.announce(&request.boundary, release, request.confirm, deadline).await?;
        loop {
            let delete = GroupRequest::Delete(DeleteGroup { time_ms: 0, group: life.clone() });
            let delete = delete.within(vec![incarnation]);
            match self.router.submit(WriteRequest::Single(UnstampedCommand::Group(delete)), deadline).await? {
                WriteAnswer::Group(GroupAnswer::Deleted(DeleteGroupOutcome::Deleted { more: true })) => {}
                // Another caller deleted it first.
                WriteAnswer::Group(GroupAnswer::Deleted(
                    DeleteGroupOutcome::Deleted { more: false } | DeleteGroupOutcome::GroupGone,
                )) => return Ok(v1::DeleteGroupResponse { removes }),
                WriteAnswer::Refused(error) => return Err(error),
                _ => return Err(mismatch()),
            }
        }
    }

    /// Delivers parked events again, as if for the first time, as many as the group has room for.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is no such group. Only `OutcomeUnknown` means that some may have been
    /// replayed; the others are still parked, so the request can be repeated.
    pub async fn replay_parked(
        &self,
        request: &v1::ReplayParkedRequest,
        deadline: Instant,
    ) -> Result<v1::ReplayParkedResponse, ApiError> {
        validate::group_of(&request.boundary, "group", &request.group, &self.limits)?;
        let range = validate::parked_range(request.first.as_ref(), request.last.as_ref())?;
        let found = self.find_group(&request.boundary, &request.group, deadline).await?;
        let (replayed, next) = self.change_parked(found, range, GroupRequest::Replay, deadline).await?;
        Ok(v1::ReplayParkedResponse { replayed, next_position: next.map(position_to_message) })
    }

    /// Forgets parked events.
    ///
    /// # Errors
    ///
    /// As [`replay_parked`](Self::replay_parked).
    pub async fn purge_parked(
        &self,
        request: &v1::PurgeParkedRequest,
        deadline: Instant,
    ) -> Result<v1::PurgeParkedResponse, ApiError> {
        validate::group_of(&request.boundary, "group", &request.group, &self.limits)?;
        let range = validate::parked_range(request.first.as_ref(), request.last.as_ref())?;
        let found = self.find_group(&request.boundary, &request.group, deadline).await?;
        let release =
            Release::Parked(request.group.clone(), range.first, range.last.unwrap_or(found.frontier));
        let removes = self.announce(&request.boundary, release, request.confirm, deadline).await?;
        let (purged, _) = self.change_parked(found, range, GroupRequest::Purge, deadline).await?;
        Ok(v1::PurgeParkedResponse { purged, removes })
    }

    /// Changes parked events step by step: how many, and the first one for which there was no room.
    async fn change_parked(
        &self,
        FoundGroup { life: group, incarnation, frontier }: FoundGroup,
        range: ValidParkedRange,
        work: fn(ParkedRange) -> GroupRequest,
        deadline: Instant,
    ) -> Result<(u64, Option<Position>), ApiError> {
        let (mut changed, mut first) = (0, range.first);
        // Nothing beyond what there is now can be parked, and what is parked from now on is not meant.
        let last = range.last.map_or(frontier, |last| last.min(frontier));
        loop {
            let range = ParkedRange { time_ms: 0, group: group.clone(), first, last };
            let work = work(range).within(vec![incarnation]);
            match self.router.submit(WriteRequest::Single(UnstampedCommand::Group(work)), deadline).await? {
                WriteAnswer::Group(GroupAnswer::Parked(ParkedOutcome::Done { count, next })) => {
                    changed += u64::from(count);
                    match next {
                        Some(next) if count > 0 => first = next,
                        next => return Ok((changed, next)),
                    }
                }
                WriteAnswer::Group(GroupAnswer::Parked(ParkedOutcome::GroupGone)) => {
                    return Err(unknown(&group.name));
                }
                WriteAnswer::Refused(error) => return Err(error),
                _ => return Err(mismatch()),
            }
        }
    }

    async fn find_group(
        &self,
        boundary: &str,
        name: &str,
        deadline: Instant,
    ) -> Result<FoundGroup, ApiError> {
        let asked = name.to_owned();
        let found =
            self.reads.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, boundary| {
                let frontier = read::head(snapshot, boundary)?;
                Ok(consumer_groups::find(snapshot, boundary.hash(), &asked)?.map(|(group, _)| FoundGroup {
                    life: group.life,
                    incarnation: boundary.incarnation,
                    frontier,
                }))
            });
        found.await?.0.ok_or_else(|| unknown(name))
    }
}

/// The group that was created or updated. An error lacks the names.
fn group_in(answer: WriteAnswer) -> Result<Group, ApiError> {
    match answer {
        WriteAnswer::Group(GroupAnswer::Created(
            CreateGroupOutcome::Created(group) | CreateGroupOutcome::AlreadyExists(group),
        )) => Ok(group),
        WriteAnswer::Group(GroupAnswer::Created(CreateGroupOutcome::Rejected(rejection))) => {
            Err(errors::group_rejection(rejection, "", ""))
        }
        WriteAnswer::Refused(error) => Err(error),
        _ => Err(mismatch()),
    }
}

fn unknown(name: &str) -> ApiError {
    ApiError::NotFound { what: format!("consumer group {name}") }
}

fn mismatch() -> ApiError {
    ApiError::Internal { what: "match a response to a change of consumer groups".to_owned() }
}
