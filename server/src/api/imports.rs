//! Imports a boundary from another cluster. It takes requests only after this cluster's clock has reached that of the
//! source.

use tidemark_proto::{ApiError, record::Right, v1};
use tidemark_state_machine::{
    Boundary, BoundaryState, ImportOutcome, ImportRejection,
    boundary::BoundaryDefinition,
    catalog::CatalogEvent,
    command::{IMPORTED_ID_MAX, ImportRows},
};
use tidemark_storage::{BoundaryHash, EventId, Position, tables};
use tokio::time::Instant;

use super::{
    Api,
    boundaries::{Decision, existing, life, to_message},
    validate,
};
use crate::{
    access::caller_may,
    convert::{errors, position_from_message},
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

/// For each millisecond since 1970. A restore skips a quarter as many for each millisecond of its age.
const PLAUSIBLE_IDS_PER_MS: u64 = 1 << 12;

impl Api {
    /// Creates a boundary for rows of another cluster, or finds it if its import was begun before.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that it may have been created.
    pub async fn begin_import(
        &self,
        request: v1::BeginImportRequest,
        deadline: Instant,
    ) -> Result<v1::BeginImportResponse, ApiError> {
        let missing = || ApiError::invalid("definition", "is missing");
        let definition = validate::boundary_definition(request.definition.as_ref().ok_or_else(missing)?)?;
        if definition.placement_group != 0 {
            return Err(ApiError::invalid("definition.placement", "there is only group 0"));
        }
        let definition =
            BoundaryDefinition { time_bucket_ms: definition.time_bucket_ms.max(1), ..definition };
        let name = definition.name.clone();
        let decide = move |known: Option<&Boundary>| match known {
            Some(known) if known.state == BoundaryState::Importing && known.definition == definition => {
                Ok(Decision::Done(Box::new(known.clone())))
            }
            Some(known) if known.state == BoundaryState::Inactive => Err(errors::unavailable(known)),
            Some(known) if known.state == BoundaryState::Deleted => {
                let width = known.definition.time_bucket_ms;
                if width != definition.time_bucket_ms {
                    return Err(errors::time_bucket_kept(width));
                }
                Ok(Decision::Write(CatalogEvent::ImportBegun(definition.clone())))
            }
            Some(_) => Err(ApiError::BoundaryExists { boundary: definition.name.clone() }),
            None => Ok(Decision::Write(CatalogEvent::ImportBegun(definition.clone()))),
        };
        let boundary = self.change_catalog(&name, deadline, decide).await?;
        Ok(v1::BeginImportResponse { boundary: Some(to_message(boundary)) })
    }

    /// Puts rows into a boundary that is being imported. Rows that are there already do no harm.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::InvalidRequest`] names a row that the boundary cannot have.
    pub async fn import_rows(
        &self,
        request: v1::ImportRowsRequest,
        deadline: Instant,
    ) -> Result<v1::ImportRowsResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        self.reads.serving(deadline).await?;
        self.check_imported_schemas(&request, deadline).await?;
        self.check_imported_ids(&request)?;
        let id = |field: &'static str, id: u64, most: u64| {
            let id = EventId::new(id).ok().filter(|id| id.get() <= most);
            id.ok_or_else(|| ApiError::invalid(field, format!("is more than {most}")))
        };
        let work = WriteRequest::Single(UnstampedCommand::ImportRows(ImportRows {
            time_ms: 0,
            boundary: BoundaryHash::of(&request.boundary),
            incarnation: id("incarnation", request.incarnation, EventId::MAX.get())?,
            last_event_id: id("last_event_id", request.last_event_id, IMPORTED_ID_MAX)?,
            rows: request.rows.into_iter().map(|row| (row.key, row.value)).collect(),
        }));
        match self.router.submit(work, deadline).await? {
            WriteAnswer::Import(ImportOutcome::Done) => Ok(v1::ImportRowsResponse {}),
            WriteAnswer::Import(ImportOutcome::Outdated) => Err(not_importing(&request.boundary)),
            WriteAnswer::Import(ImportOutcome::Rejected { row, why }) => {
                let why = match why {
                    ImportRejection::Malformed => "is not valid for this boundary",
                    ImportRejection::Conflict => "differs from the existing one: delete the boundary first",
                };
                Err(ApiError::invalid(format!("rows[{row}]"), why))
            }
            WriteAnswer::Refused(error) => Err(error),
            _ => Err(ApiError::Internal { what: "match a response to an import".to_owned() }),
        }
    }

    /// All boundaries share one sequence of ids, which continues after the imported ones. So only an operator may move it further than
    /// any cluster can have come. That bound rises faster than ids are used, so what is exported afterwards can still be imported anywhere.
    fn check_imported_ids(&self, request: &v1::ImportRowsRequest) -> Result<(), ApiError> {
        let by_time = self.environment.clock.wall_ms().saturating_mul(PLAUSIBLE_IDS_PER_MS);
        let plausible = by_time.max(self.raft.progress().borrow().last_event_id);
        let event_keys = request.rows.iter().filter(|row| tables::is_event_key(&row.key));
        let event_ids =
            event_keys.filter_map(|row| tables::parse_event_key(&row.key).ok()).map(|key| key.event_id.get());
        let largest = event_ids.fold(request.last_event_id, u64::max);
        if largest > plausible && !caller_may(Right::Operate, "", None) {
            let what = format!(
                "importing the event id {largest}, which is above {plausible}, without the permission OPERATE"
            );
            return Err(ApiError::PermissionDenied { what });
        }
        Ok(())
    }

    /// Lets an imported boundary take requests, or says how long the clock takes to be where it was in the other cluster.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn finish_import(
        &self,
        request: v1::FinishImportRequest,
        deadline: Instant,
    ) -> Result<v1::FinishImportResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        let wait_ms = request.clock_ms.saturating_sub(self.environment.clock.wall_ms());
        if wait_ms > 0 && self.raft.progress().borrow().clock_ms < request.clock_ms {
            return Ok(v1::FinishImportResponse { wait_ms, boundary: None });
        }
        let removed_to = request.removed_to.as_ref().map_or(Position::NONE, position_from_message);
        let decide = |known: Option<&Boundary>| {
            let known = existing(known, &request.boundary)?;
            if known.incarnation.get() != request.incarnation {
                return Err(not_importing(&request.boundary));
            }
            match known.state {
                BoundaryState::Importing => Ok(Decision::Write(CatalogEvent::Imported {
                    life: life(known),
                    clock_ms: request.clock_ms,
                    removed_to,
                    last_event_id: request.last_event_id,
                })),
                BoundaryState::Provisioning | BoundaryState::Active => {
                    Ok(Decision::Done(Box::new(known.clone())))
                }
                BoundaryState::Failed | BoundaryState::Inactive | BoundaryState::Deleted => {
                    Err(errors::unavailable(known))
                }
            }
        };
        let boundary = self.change_catalog(&request.boundary, deadline, decide).await?;
        Ok(v1::FinishImportResponse { wait_ms: 0, boundary: Some(to_message(boundary)) })
    }
}

fn not_importing(boundary: &str) -> ApiError {
    ApiError::NotFound { what: format!("an import of boundary {boundary:?} in this incarnation") }
}
