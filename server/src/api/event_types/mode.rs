//! Sets the mode of a boundary's schemas, and decides whether the boundary may become strict.

use std::sync::Arc;

use parking_lot::Mutex;
use tidemark_proto::{ApiError, query_text::name_text, v1};
use tidemark_schema::Schemas;
use tidemark_state_machine::{
    catalog::schemas::{SchemaChange, SchemaMode, TYPES_MAX},
    read::Census,
};
use tokio::time::Instant;

use crate::{
    api::Api,
    reads::ReadLevel,
    schemas::{compile, wording},
};

/// Scheduled events that one view reads.
const STEP_ROWS: usize = 1_024;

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
        let (name, mode) = (&request.boundary, request.mode.and_then(|mode| SchemaMode::try_from(mode).ok()));
        let mode = mode.ok_or_else(|| ApiError::invalid("mode", "must be OFF, REPORT, ENFORCE or STRICT"))?;
        loop {
            let (mut boundary, row) = self.changeable_schemas(name, deadline).await?;
            let before = row.mode();
            let mut strict = None;
            // Also if it is strict already: an earlier attempt may have ended before its second check.
            if mode == SchemaMode::Strict {
                let schemas =
                    self.validator.in_turn(boundary.hash(), deadline, move |_| compile(&row)).await?;
                if !self.check_stored(name, strict.insert(Arc::new(schemas)), deadline).await? {
                    return Ok(v1::SetSchemaModeResponse { complete: false });
                }
            }
            if before == mode {
                break;
            } else if !self.change_schemas(&mut boundary, SchemaChange::Mode(mode), deadline).await? {
                continue;
            }
            // Appends went on between the check and the change.
            let Some(schemas) = strict else { break };
            let checked = self.check_stored(name, &schemas, deadline).await;
            if !matches!(checked, Ok(true)) {
                self.change_schemas(&mut boundary, SchemaChange::Mode(before), self.deadline(None)).await?;
            }
            return checked.map(|complete| v1::SetSchemaModeResponse { complete });
        }
        Ok(v1::SetSchemaModeResponse { complete: true })
    }

    /// Refuses stored types and names that are in no schema. False: they are still being counted.
    async fn check_stored(
        &self,
        name: &str,
        schemas: &Arc<Schemas>,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let (own, schemas) = (Arc::clone(schemas), Arc::clone(schemas));
        if self.with_census(name, deadline, move |census| check(&own, census)).await?.transpose()?.is_none() {
            return Ok(false);
        }
        let (scheduled, mut from) = (Arc::new(Mutex::new(Census::default())), None);
        while Instant::now() < deadline {
            let census = Arc::clone(&scheduled);
            let step = self.reads.read(name, ReadLevel::Local, deadline, move |snapshot, boundary| {
                census.lock().add_scheduled(snapshot, boundary, from, STEP_ROWS)
            });
            from = step.await?.0;
            if from.is_none() {
                return self
                    .environment
                    .blocking(move || check(&schemas, &scheduled.lock()))
                    .await
                    .map(|()| true);
            }
        }
        Err(ApiError::DeadlineExceeded)
    }
}

fn check(schemas: &Schemas, census: &Census) -> Result<(), ApiError> {
    if census.unlisted > 0 {
        return Err(ApiError::invalid(
            "mode",
            format!("a boundary with more than {TYPES_MAX} types cannot be strict"),
        ));
    }
    let unknown = schemas.unknown_in(census).into_iter().map(|(event_type, name)| match name {
        Some(name) => format!("{} of {event_type}", name_text(name)),
        None => format!("the type {event_type}"),
    });
    if unknown.len() == 0 {
        return Ok(());
    }
    let why = format!(
        "strict would refuse conditions about stored events, because no schema has {}. Declare schemas with these names; \
         `tidemark type infer` writes them, and retired ones count too",
        wording::listed(unknown)
    );
    Err(ApiError::invalid("mode", why))
}
