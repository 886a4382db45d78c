//! Declares, retires and lists schemas.

use std::collections::{BTreeMap, BTreeSet};

use prost::Message;
use tidemark_proto::{
    ApiError,
    v1::{self, Warning, WarningCode},
};
use tidemark_schema::{SchemaWarning, Schemas};
use tidemark_state_machine::{
    Boundary,
    catalog::{
        ADMIN_BOUNDARY,
        schemas::{self, Excess, SchemaChange, SchemaEvent, SchemaMode, SchemaRow, SchemasRow},
    },
};
use tokio::time::Instant;

use super::mode::Subject;
use crate::{
    access::author,
    api::{Api, validate},
    catalog::{catalog_request, change},
    reads::ReadLevel,
    schemas::{compile_declared, wording},
};

fn too_large((limit, maximum, actual): Excess) -> ApiError {
    ApiError::too_large(limit, maximum as u64, actual as u64)
}

fn places_in(row: &SchemasRow) -> BTreeMap<(&String, &String), usize> {
    let places = row.schemas.iter().zip(0..).filter(|(known, _)| !known.withdrawn);
    places.map(|(known, at)| ((&known.event_type, &known.schema), at)).collect()
}

/// `row` with `declared`, and the place of each of them in it.
pub(super) fn with_declared(
    row: SchemasRow,
    declared: &[v1::EventTypeSchema],
) -> Result<(SchemasRow, Vec<usize>), ApiError> {
    let known = places_in(&row);
    let canonical = declared.iter().map(|v1::EventTypeSchema { event_type, schema, .. }| {
        let schema = tidemark_schema::canonical(schema).and_then(|schema| {
            // An application may lack the permission to declare what it has declared before in a new form.
            if known.contains_key(&(event_type, &schema)) {
                Ok(schema)
            } else {
                tidemark_schema::declared_form(&schema)
            }
        });
        Ok((event_type.clone(), schema.map_err(|why| wording::invalid_schema(event_type, &why))?))
    });
    let canonical = canonical.collect::<Result<Vec<_>, ApiError>>()?;
    let row = SchemaChange::Declared(canonical.clone()).applied_to(row).map_err(too_large)?;
    let places = places_in(&row);
    let places = canonical.iter().map(|(event_type, schema)| places[&(event_type, schema)]).collect();
    Ok((row, places))
}

/// Warns of what the schemas of one type do to each other.
fn warnings_of_type(boundary: &str, event_type: &str, compiled: &Schemas) -> Vec<Warning> {
    let narrowed = Some(compiled.narrowed(event_type)).filter(|names| !names.is_empty());
    let narrowed = narrowed.map(|names| {
        Warning::new(WarningCode::SchemaNarrowed, wording::narrowed(boundary, event_type, names))
    });
    let disagreements = wording::disagreements(boundary, event_type, compiled.disagreements(event_type))
        .map(|message| Warning::new(WarningCode::SchemasDisagree, message));
    narrowed.into_iter().chain(disagreements).map(|warning| warning.about(event_type)).collect()
}

/// Warns of what one schema of a request does not do.
fn warnings_of_schema(boundary: &str, row: &SchemaRow, is_new: bool) -> Vec<Warning> {
    let SchemaRow { event_type, number, schema, retired, .. } = row;
    let warning = |code, what: &str| {
        Warning::new(code, format!("schema {number} of {event_type} in {boundary} {what}")).about(event_type)
    };
    let own = tidemark_schema::warnings(schema, is_new).into_iter().map(|found| {
        let code = match found {
            SchemaWarning::Ignores(_) => WarningCode::KeywordIgnored,
            SchemaWarning::AcceptsEverything => WarningCode::SchemaAcceptsEverything,
        };
        warning(code, &found.to_string())
    });
    let retired = retired.then(|| {
        warning(WarningCode::SchemaRetired, "is retired; `tidemark type retire --undo` accepts it again")
    });
    own.chain(retired).collect()
}

impl Api {
    /// Adds schemas to those that their types accept, unless equal ones are there.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn declare_schemas(
        &self,
        request: v1::DeclareSchemasRequest,
        deadline: Instant,
    ) -> Result<v1::DeclareSchemasResponse, ApiError> {
        validate::event_schemas(&request.schemas, &self.limits)?;
        'again: loop {
            let (mut boundary, before) = self.changeable_schemas(&request.boundary, deadline).await?;
            let (known, declared) = (before.schemas.len(), request.schemas.clone());
            let name = request.boundary.clone();
            let checked = self.validator.in_turn(boundary.hash(), deadline, move |_| {
                let (row, places) = with_declared(before, &declared)?;
                let compiled =
                    (row.schemas.len() > known).then(|| compile_declared(&row, known)).transpose()?;
                let mut warnings = Vec::new();
                if let Some(compiled) = &compiled {
                    let changed = BTreeSet::from_iter(row.schemas[known..].iter().map(|new| &new.event_type));
                    warnings
                        .extend(changed.into_iter().flat_map(|one| warnings_of_type(&name, one, compiled)));
                }
                for at in BTreeSet::from_iter(&places) {
                    warnings.extend(warnings_of_schema(&name, &row.schemas[*at], *at >= known));
                }
                Ok((row, places, warnings))
            });
            let (row, places, mut warnings) = checked.await?;
            if row.schemas[known..].iter().any(|new| tidemark_schema::may_rename(&new.schema)) {
                warnings.splice(..0, self.prepare_renames(&request, &row, deadline).await?);
            }
            let mut new = if request.dry_run { &[] } else { &row.schemas[known..] };
            while !new.is_empty() {
                // Escaping can double a schema, and readers of the catalog expect no event above the limit.
                let (mut size, pair) =
                    (self.page_size(0), |new: &SchemaRow| (new.event_type.clone(), new.schema.clone()));
                size.bytes = usize::try_from(self.limits.max_event_bytes / 3).unwrap_or(usize::MAX);
                let (part, _) = size.take_by(new, |schema| schema.encoded_len());
                new = &new[part.len()..];
                let change = SchemaChange::Declared(part.into_iter().map(pair).collect());
                if !self.change_schemas(&mut boundary, change, deadline).await? {
                    continue 'again;
                }
            }
            let schemas = Vec::from_iter(places.into_iter().map(|at| {
                let SchemaRow { ref event_type, number, retired, .. } = row.schemas[at];
                v1::DeclaredSchema { event_type: event_type.clone(), number, is_new: at >= known, retired }
            }));
            // The response has each message twice.
            let (coded_warnings, _) =
                self.full_page(0).take_by(warnings, |warning| 2 * warning.encoded_len());
            let warnings = Warning::messages(&coded_warnings);
            return Ok(v1::DeclareSchemasResponse { warnings, coded_warnings, schemas, mode: row.mode });
        }
    }

    /// Stops accepting a schema, withdraws it, or accepts it again.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn retire_schema(
        &self,
        request: v1::RetireSchemaRequest,
        deadline: Instant,
    ) -> Result<v1::RetireSchemaResponse, ApiError> {
        self.retire(true, request, deadline).await
    }

    /// Only a caller who `may_read` learns the names of stored events.
    pub(in crate::api) async fn retire(
        &self,
        may_read: bool,
        request: v1::RetireSchemaRequest,
        deadline: Instant,
    ) -> Result<v1::RetireSchemaResponse, ApiError> {
        let v1::RetireSchemaRequest { boundary: name, event_type, number, undo, withdraw } = request;
        let change = match (undo, withdraw) {
            (false, false) => SchemaChange::Retired,
            (true, false) => SchemaChange::Reinstated,
            (false, true) => SchemaChange::Withdrawn,
            (true, true) => return Err(ApiError::invalid("withdraw", "cannot be combined with undo")),
        }(event_type.clone(), number);
        let is_of_type = |schema: &&SchemaRow| schema.event_type == event_type;
        loop {
            let (mut boundary, row) = self.changeable_schemas(&name, deadline).await?;
            let Some(found) = row.schemas.iter().filter(is_of_type).find(|schema| schema.number == number)
            else {
                let types = row.schemas.iter().map(|schema| schema.event_type.clone()).collect();
                return Err(match row.schemas.iter().filter(is_of_type).count() {
                    0 => ApiError::invalid("event_type", wording::unknown_type(&name, &event_type, &types)),
                    last => ApiError::invalid(
                        "number",
                        format!("{event_type} has no schema {number}; its latest is {last}"),
                    ),
                });
            };
            if undo && found.withdrawn {
                return Err(ApiError::invalid(
                    "number",
                    format!("schema {number} of {event_type} is withdrawn; declare it again"),
                ));
            }
            let (is_done, withdrawn) = if withdraw {
                (found.withdrawn, found.schema.clone())
            } else {
                (found.retired != undo, String::new())
            };
            let (subject, row) =
                (Subject::Withdrawal(row.clone()), change.applied_to(row).map_err(too_large)?);
            if withdraw && !is_done {
                let mut until = None;
                while row.mode() == SchemaMode::Strict
                    && !self.check_stored(&boundary, &row, (&subject, may_read), &mut until, deadline).await?
                {
                }
            }
            if is_done || self.change_schemas(&mut boundary, change.clone(), deadline).await? {
                let accepted = row.schemas.iter().filter(is_of_type).filter(|schema| !schema.retired);
                return Ok(v1::RetireSchemaResponse {
                    accepted: accepted.map(|schema| schema.number).collect(),
                    withdrawn,
                });
            }
        }
    }

    /// A page of the schemas of a boundary.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn list_schemas(
        &self,
        request: v1::ListSchemasRequest,
        deadline: Instant,
    ) -> Result<v1::ListSchemasResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        let (_, row) =
            self.schemas(&request.boundary, validate::level(request.consistency.as_ref())?, deadline).await?;
        let wanted = row
            .schemas
            .into_iter()
            .filter(|schema| !schema.withdrawn && ["", &schema.event_type].contains(&&*request.event_type));
        let wanted = wanted.map(|SchemaRow { event_type, number, schema, retired, .. }| {
            v1::EventTypeSchema { event_type, schema, number, retired }
        });
        let (schemas, next_index) = self.full_page(request.count).take_from(request.from_index, wanted);
        Ok(v1::ListSchemasResponse { schemas, next_index, mode: row.mode })
    }

    async fn schemas(
        &self,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<(Boundary, SchemasRow), ApiError> {
        let found = self.reads.read(name, level, deadline, |snapshot, boundary| {
            Ok((boundary.clone(), schemas::read(snapshot, boundary.hash())?))
        });
        Ok(found.await?.0)
    }

    pub(super) async fn changeable_schemas(
        &self,
        name: &str,
        deadline: Instant,
    ) -> Result<(Boundary, SchemasRow), ApiError> {
        self.check_changeable(name, deadline).await?;
        self.schemas(name, ReadLevel::Linearizable, deadline).await
    }

    /// Writes the change, unless the catalog has another one since `boundary` was read.
    pub(super) async fn change_schemas(
        &self,
        boundary: &mut Boundary,
        change: SchemaChange,
        deadline: Instant,
    ) -> Result<bool, ApiError> {
        let (name, admin) =
            (&boundary.definition.name, self.catalog.get(ADMIN_BOUNDARY).ok_or(ApiError::Recovering)?);
        let event = SchemaEvent { name: name.clone(), incarnation: boundary.incarnation.get(), change };
        let request = catalog_request(
            admin.incarnation,
            event.to_event(self.new_event_id(), author()),
            name,
            boundary.changed_at,
        );
        match change::write(&self.router, request, name, deadline).await {
            Err(ApiError::ContextConflict { .. }) => return Ok(false),
            written => boundary.changed_at = written?,
        }
        Ok(true)
    }
}
