//! Changes the settings and the query of consumer groups, and moves their floors.

use std::sync::Arc;

use tidemark_proto::{ApiError, query_text::observed_text, text::groups::at_least, v1};
use tidemark_state_machine::{
    Boundary, Fault, Group,
    command::{ChangeGroups, GroupChange, UpdateGroup},
    consumer_group::{self, Backlog, Counted},
    query::Query,
    read,
    retention::Release,
};
use tidemark_storage::Snapshot;
use tokio::time::Instant;

use super::{group_in, unknown};
use crate::{
    api::{
        Api,
        concealed::Counts,
        validate::{self, RewindTarget},
    },
    convert::{position_from_message, position_to_message},
    reads::ReadLevel,
    write_path::{GroupRequest, UnstampedCommand, WriteRequest},
};

/// The inner error refuses the update.
type Planned<T> = Result<Result<T, ApiError>, Fault>;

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
        let settings = request.clone();
        let plan = move |_: &dyn Snapshot, _: &Boundary, _, update: &mut UpdateGroup| {
            update.definition = validate::changed_settings(&settings, update.definition.clone());
            Ok(Ok(()))
        };
        let (group, ()) = self.update_group(&request.boundary, &request.name, plan, deadline).await?;
        Ok(v1::ChangeGroupResponse {
            group: Some(self.describe_stored(&request.boundary, &group, deadline).await),
        })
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
        let counts = Counts::of_group(&request.boundary, &request.name);
        let plan = move |snapshot: &dyn Snapshot,
                         known: &Boundary,
                         backlog: Backlog,
                         update: &mut UpdateGroup| {
            let to = *update.rewind_to.insert(target.position(snapshot, known)?);
            let forgotten =
                counts.shown(Counted { events: backlog.count_forgotten(snapshot, to)?, is_exact: true });
            let why = format!(
                "the rewind would forget {}, parked or retrying, that the group's query no longer matches. Nothing was changed: \
                 replay or purge them, or widen the query",
                at_least(forgotten.events, forgotten.is_exact)
            );
            Ok(if forgotten.events == 0 { Ok(()) } else { Err(ApiError::invalid("after_position", why)) })
        };
        let (group, ()) = self.update_group(&request.boundary, &request.name, plan, deadline).await?;
        Ok(v1::RewindGroupResponse {
            group: Some(self.describe_stored(&request.boundary, &group, deadline).await),
        })
    }

    /// Changes which of the events after its floor a group delivers.
    ///
    /// # Errors
    ///
    /// As [`change_group`](Self::change_group); [`ApiError::InvalidRequest`] if that drops events and is not confirmed.
    pub async fn change_group_query(
        &self,
        request: &v1::ChangeGroupQueryRequest,
        deadline: Instant,
    ) -> Result<v1::ChangeGroupQueryResponse, ApiError> {
        let v1::ChangeGroupQueryRequest { boundary, name, query, confirm } = request;
        let query = validate::group_query(query.as_ref(), &self.limits)?;
        let (group, dropped, passed) = self.replace_query(boundary, name, query, *confirm, deadline).await?;
        let coded_warnings = Vec::from_iter(self.warn_of_renames(boundary, &group, deadline).await);
        Ok(v1::ChangeGroupQueryResponse {
            group: Some(self.describe_stored(boundary, &group, deadline).await),
            dropped: dropped.events,
            passed: passed.events,
            is_exact: dropped.is_exact && passed.is_exact,
            warning: v1::Warning::joined(&coded_warnings),
            coded_warnings,
        })
    }

    /// Returns the group, the events that it drops, and those that it has passed.
    pub(super) async fn replace_query(
        &self,
        boundary: &str,
        name: &str,
        query: Option<Query>,
        is_confirmed: bool,
        deadline: Instant,
    ) -> Result<(Group, Counted, Counted), ApiError> {
        let checked = query.clone();
        self.refuse_slip(boundary, deadline, move |rules| Some(("query", rules.slip_of(&checked?)?))).await?;
        let lacking = if is_confirmed {
            None
        } else {
            self.refuse_lacking_names(boundary, query.clone(), deadline).await.err()
        };
        let (budgets, what) = (self.reads.read_budgets(), format!("the group {name} of {boundary}"));
        let counts = Counts::of_group(boundary, name);
        let plan = move |snapshot: &dyn Snapshot,
                         known: &Boundary,
                         backlog: Backlog,
                         update: &mut UpdateGroup| {
            let dropped =
                counts.shown(backlog.count_dropped(snapshot, known, query.as_ref(), &mut budgets())?);
            if !is_confirmed && (dropped.events > 0 || !dropped.is_exact) {
                let why = format!(
                    "the new query would drop {} from the backlog of {what}, which includes scheduled events. Nothing was \
                     changed: keep the former query as an alternative, let a consumer settle them, or confirm the loss",
                    at_least(dropped.events, dropped.is_exact)
                );
                return Ok(Err(ApiError::invalid("confirm", why)));
            }
            update.changes_query = update.definition.query != query;
            if let Some(refusal) = lacking.clone().filter(|_| update.changes_query) {
                return Ok(Err(refusal));
            }
            update.definition.query.clone_from(&query);
            let passed =
                counts.shown(backlog.count_passed(snapshot, known, query.as_ref(), &mut budgets())?);
            Ok(Ok((dropped, passed)))
        };
        let (group, (dropped, passed)) = self.update_group(boundary, name, plan, deadline).await?;
        Ok((group, dropped, passed))
    }

    /// Counts a group's backlog up to a position, and with a confirmation gives it up.
    ///
    /// # Errors
    ///
    /// As [`change_group`](Self::change_group).
    pub async fn skip_backlog(
        &self,
        request: &v1::SkipBacklogRequest,
        deadline: Instant,
    ) -> Result<v1::SkipBacklogResponse, ApiError> {
        let v1::SkipBacklogRequest { boundary, name, until_position, confirm } = request;
        let (until, budgets) =
            (until_position.as_ref().map(position_from_message), self.reads.read_budgets());
        if let Some(until) = until {
            self.reads.check_survived(boundary, until, deadline).await?;
        }
        let preview =
            move |snapshot: &dyn Snapshot, known: &Boundary, backlog: Backlog, _: &mut UpdateGroup| {
                let head = read::head(snapshot, known)?;
                let to = until.unwrap_or(head);
                if to > head || to.commit_position < 0 || to.prepare_position < 0 {
                    let head = observed_text(Some(&position_to_message(head)));
                    return Ok(Err(ApiError::invalid(
                        "until_position",
                        format!("must be from 0/0 to the head, {head}"),
                    )));
                }
                Ok(Ok((to, backlog.count_skipped(snapshot, known, to, &mut budgets())?)))
            };
        let (mut group, (to, skipped)) = self.update_group(boundary, name, preview, deadline).await?;
        let skipped = if group.definition.query.is_some() {
            Counts::of_group(boundary, name).shown(skipped)
        } else {
            skipped
        };
        let removes = self.announce(boundary, Release::Skipped(name.clone(), to), true, deadline).await?;
        let (epoch, mut is_done) = (group.life.epoch, !confirm);
        // One step passes only so many settled ranges.
        while !is_done {
            let gone = unknown(name);
            let step =
                move |snapshot: &dyn Snapshot, _: &Boundary, backlog: Backlog, update: &mut UpdateGroup| {
                    if update.group.epoch != epoch {
                        return Ok(Err(gone.clone()));
                    }
                    update.skip_to = backlog.begins_by(snapshot, to)?.then_some(to);
                    Ok(Ok(update.skip_to.is_none()))
                };
            (group, is_done) = self.update_group(boundary, name, step, deadline).await?;
        }
        Ok(v1::SkipBacklogResponse {
            group: Some(self.describe_stored(boundary, &group, deadline).await),
            skipped: skipped.events,
            is_exact: skipped.is_exact,
            until_position: Some(position_to_message(to)),
            removes,
        })
    }

    /// Proposes what `plan` makes of an update that changes nothing, and plans again if another update came first.
    async fn update_group<T: Send + 'static>(
        &self,
        boundary: &str,
        name: &str,
        plan: impl Fn(&dyn Snapshot, &Boundary, Backlog, &mut UpdateGroup) -> Planned<T> + Send + Sync + 'static,
        deadline: Instant,
    ) -> Result<(Group, T), ApiError> {
        validate::group_of(boundary, "name", name, &self.limits)?;
        let plan = Arc::new(plan);
        loop {
            let (asked, plan) = (name.to_owned(), Arc::clone(&plan));
            let found =
                self.reads.read(boundary, ReadLevel::Linearizable, deadline, move |snapshot, known| {
                    let Some(group) = consumer_group::group(snapshot, known.hash(), &asked)? else {
                        return Ok(None);
                    };
                    let Some(backlog) = Backlog::of(snapshot, group.clone())? else { return Ok(None) };
                    let mut update = UpdateGroup::of(&group);
                    let planned = plan(snapshot, known, backlog, &mut update)?;
                    Ok(Some(planned.map(|result| (group, known.incarnation, update, result))))
                });
            let (group, incarnation, update, result) = found.await?.0.ok_or_else(|| unknown(name))??;
            if update == UpdateGroup::of(&group) {
                return Ok((group, result));
            }
            let change = ChangeGroups {
                change: GroupChange::Update(Box::new(update)),
                incarnations: vec![incarnation],
            };
            let work =
                WriteRequest::Single(UnstampedCommand::Group(GroupRequest::Change { term: None, change }));
            match group_in(self.router.submit(work, deadline).await?) {
                // Another update came first.
                Err(ApiError::NotFound { .. }) => {}
                updated => return Ok((updated?, result)),
            }
        }
    }
}
