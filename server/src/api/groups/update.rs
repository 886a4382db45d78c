//! Changes the settings of consumer groups, and rewinds them.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    GroupDefinition,
    command::{ChangeGroups, GroupChange, UpdateGroup},
};
use tokio::time::Instant;

use super::{group_in, unknown};
use crate::{
    api::{
        Api,
        validate::{self, RewindTarget},
    },
    consumer_groups,
    reads::ReadLevel,
    write_path::{GroupRequest, UnstampedCommand, WriteRequest},
};

impl Api {
    /// Changes the settings of a group. Its consumers connect again.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is no such group. A repeated request does no harm.
    pub async fn change_group(
        &self,
        request: &v1::ChangeGroupRequest,
        deadline: Instant,
    ) -> Result<v1::ChangeGroupResponse, ApiError> {
        let settings = |present| validate::changed_settings(request, present);
        let group = self.update_group(&request.boundary, &request.name, settings, None, deadline).await?;
        Ok(v1::ChangeGroupResponse { group: Some(group) })
    }

    /// Delivers all events after a position or since a time again.
    ///
    /// # Errors
    ///
    /// As [`change_group`](Self::change_group), but a repeated request rewinds again.
    pub async fn rewind_group(
        &self,
        request: &v1::RewindGroupRequest,
        deadline: Instant,
    ) -> Result<v1::RewindGroupResponse, ApiError> {
        let target = RewindTarget::new(request.after_position, request.since)?;
        if let RewindTarget::After(position) = target {
            self.reads.check_survived(&request.boundary, position, deadline).await?;
        }
        let group = self
            .update_group(&request.boundary, &request.name, |present| present, Some(target), deadline)
            .await?;
        Ok(v1::RewindGroupResponse { group: Some(group) })
    }

    async fn update_group(
        &self,
        boundary: &str,
        name: &str,
        settings: impl Fn(GroupDefinition) -> GroupDefinition,
        target: Option<RewindTarget>,
        deadline: Instant,
    ) -> Result<v1::Group, ApiError> {
        validate::group_of(boundary, "name", name, &self.limits)?;
        let group = loop {
            let asked = name.to_owned();
            let found =
                self.reads.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, known| {
                    let group = consumer_groups::find(snapshot, known.hash(), &asked)?;
                    let rewind_to = target.map(|target| target.position(snapshot, known)).transpose()?;
                    Ok(group.map(|(group, _)| (group, known.incarnation, rewind_to)))
                });
            let (group, incarnation, rewind_to) = found.await?.0.ok_or_else(|| unknown(name))?;
            let definition = settings(group.definition.clone());
            if definition == group.definition && rewind_to.is_none() {
                break group;
            }
            let update = UpdateGroup { time_ms: 0, group: group.life, definition, rewind_to };
            let change = ChangeGroups {
                change: GroupChange::Update(Box::new(update)),
                incarnations: vec![incarnation],
            };
            let work =
                WriteRequest::Single(UnstampedCommand::Group(GroupRequest::Change { term: None, change }));
            match group_in(self.router.submit(work, deadline).await?) {
                // Another update came first.
                Err(ApiError::NotFound { .. }) => {}
                updated => break updated?,
            }
        };
        Ok(self.describe_stored(boundary, &group, deadline).await)
    }
}
