//! Sets the mode of a boundary's schemas, and decides whether the boundary may be strict.

use std::collections::BTreeSet;

use tidemark_proto::{ApiError, v1};
use tidemark_schema::field_of;
use tidemark_state_machine::{
    Boundary,
    catalog::schemas::{SchemaChange, SchemaMode, SchemasRow, TYPES_MAX},
    read::Census,
    seeded,
};
use tokio::time::Instant;

use crate::{
    api::Api,
    schemas::{renames::for_names, wording},
};

/// The change for which stored events are checked.
#[derive(Clone)]
pub(super) enum Subject {
    Mode,
    /// Of one of these schemas.
    Withdrawal(SchemasRow),
}

impl Api {
    /// Sets what the schemas of a boundary do.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn set_schema_mode(
        &self,
        request: v1::SetSchemaModeRequest,
        deadline: Instant,
    ) -> Result<v1::SetSchemaModeResponse, ApiError> {
        self.set_mode(true, request, deadline).await
    }

    /// Only a caller who `may_read` learns the names of stored events.
    pub(in crate::api) async fn set_mode(
        &self,
        may_read: bool,
        request: v1::SetSchemaModeRequest,
        deadline: Instant,
    ) -> Result<v1::SetSchemaModeResponse, ApiError> {
        let known = |mode: Option<i32>| SchemaMode::try_from(mode?).ok();
        let mode = known(request.mode)
            .ok_or_else(|| ApiError::invalid("mode", "must be OFF, REPORT, ENFORCE or STRICT"))?;
        let mut progress = request.progress.unwrap_or_default();
        // Only the call that has changed the mode restores it. Otherwise a refused request could set any mode.
        progress.previous_mode =
            progress.previous_mode.filter(|previous| *previous == i32::from(SchemaMode::Strict));
        let mut has_switched = false;
        let mut is_up_to_head = progress.until_position.is_none();
        loop {
            let (mut boundary, row) = self.changeable_schemas(&request.boundary, deadline).await?;
            // Also if it is strict already: appends went on between the first check and the change.
            if mode == SchemaMode::Strict {
                if row.mode() == mode && progress.previous_mode.is_none() {
                    progress = v1::SchemaModeProgress { until_position: None, previous_mode: Some(row.mode) };
                }
                let until = &mut progress.until_position;
                let checked =
                    self.check_stored(&boundary, &row, (&Subject::Mode, may_read), until, deadline).await;
                let must_restore = |previous: &SchemaMode| {
                    !matches!(checked, Ok(true)) && has_switched && *previous != row.mode()
                };
                if let Some(previous) = known(progress.previous_mode).filter(must_restore) {
                    self.change_schemas(&mut boundary, SchemaChange::Mode(previous), self.deadline(None))
                        .await?;
                    progress.previous_mode = None;
                }
                if !checked? {
                    return Ok(v1::SetSchemaModeResponse { complete: false, progress: Some(progress) });
                }
                if !is_up_to_head && row.mode() != mode {
                    // The caller's position may be old. The mode changes only after the events since then have passed, too.
                    (progress.until_position, is_up_to_head) = (None, true);
                    continue;
                }
            }
            // An earlier attempt that gave up may still be restoring the previous mode. Writing the mode again makes that change conflict.
            let was_strict_before = mode == SchemaMode::Strict && known(progress.previous_mode) == Some(mode);
            let needs_fence = row.mode() == mode && was_strict_before && !seeded!(StrictIsNotFenced);
            if needs_fence && !self.change_schemas(&mut boundary, SchemaChange::Mode(mode), deadline).await? {
                continue;
            }
            if row.mode() != mode {
                if !self.change_schemas(&mut boundary, SchemaChange::Mode(mode), deadline).await? {
                    continue;
                } else if mode == SchemaMode::Strict {
                    has_switched = true;
                    progress = v1::SchemaModeProgress { until_position: None, previous_mode: Some(row.mode) };
                    continue;
                }
            }
            return Ok(v1::SetSchemaModeResponse { complete: true, progress: None });
        }
    }

    /// Refuses stored types and names that are in no schema of `row`. False: they are still being counted.
    pub(super) async fn check_stored(
        &self,
        boundary: &Boundary,
        row: &SchemasRow,
        (subject, may_read): (&Subject, bool),
        until: &mut Option<v1::Position>,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let (row, subject) = (row.clone(), subject.clone());
        let check = move |census: &Census| check(&row, census, &subject, may_read);
        Ok(self.with_census(&boundary.definition.name, until, deadline, check).await?.transpose()?.is_some())
    }
}

fn check(row: &SchemasRow, census: &Census, subject: &Subject, may_read: bool) -> Result<(), ApiError> {
    let schemas = for_names(row, |_| true);
    let mut unknown = BTreeSet::from_iter(schemas.unknown_in(census));
    let (field, has) = match subject {
        Subject::Mode if census.unlisted > 0 => {
            return Err(ApiError::invalid(
                "mode",
                format!("a boundary with more than {TYPES_MAX} types cannot be strict"),
            ));
        }
        Subject::Mode => ("mode", "no schema has"),
        Subject::Withdrawal(before) => {
            let earlier = for_names(before, |_| true);
            unknown = &unknown - &BTreeSet::from_iter(earlier.unknown_in(census));
            let unlinked = schemas.unlinked_in(&earlier, census);
            unknown.extend(unlinked.into_iter().map(|(event_type, name)| (event_type, Some(name))));
            ("withdraw", "no other schema has")
        }
    };
    let names = match unknown.len() {
        0 => return Ok(()),
        _ if !may_read => "some names of theirs, which a caller with READ is told".to_owned(),
        _ => wording::listed(unknown.into_iter().map(|(event_type, name)| {
            name.map_or_else(|| format!("the type {event_type}"), |name| field_of(name, event_type))
        })),
    };
    let why = format!(
        "strict would refuse conditions about stored events, because {has} {names}. Declare schemas with these names; \
         `tidemark type infer` writes them, and retired ones count too"
    );
    Err(ApiError::invalid(field, why))
}
