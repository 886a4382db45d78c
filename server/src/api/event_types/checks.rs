//! Checks appends, queries and imports against schemas.

use std::sync::{Arc, atomic::Ordering::Relaxed};

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    AppendOutcome, Boundary,
    boundary::Retention,
    catalog::schemas::{self, SchemaMode, SchemasRow},
    command::AppendRequest,
    query::Query,
    read, seeded,
};
use tidemark_storage::{BoundaryHash, tables};
use tokio::time::Instant;

use super::schemas::with_declared;
use crate::{
    api::{Api, validate},
    reads::ReadLevel,
    schemas::{Judgement, Passed, Rules, compile, wording},
};

pub(super) fn refusal(field: impl Into<String>, why: &str) -> ApiError {
    ApiError::invalid(field, format!("{why} Nothing was written"))
}

impl Api {
    /// That an append may be written, or the outcome of its first attempt.
    pub(in crate::api) async fn judge(
        &self,
        boundary: &Boundary,
        request: Arc<AppendRequest>,
        indexes: Vec<u32>,
        deadline: Instant,
    ) -> Result<Result<Passed, AppendOutcome>, ApiError> {
        let (name, idempotency) =
            (&boundary.definition.name, request.idempotency.filter(|_| !seeded!(SchemasBeforeKey)));
        let judged = self.validator.with_rules(boundary, deadline, move |rules, cancelled| {
            Ok((rules.revision, rules.judge(&request, &indexes, cancelled)?))
        });
        let (revision, field, why) = match judged.await? {
            // If these rules are later ones, apply rejects the request.
            (_, Judgement::Passes(passed)) => return Ok(Ok(passed)),
            (revision, Judgement::Refused(field, why)) => (revision, field, why),
        };
        // An attempt that earlier schemas let pass is either in this view, or is rejected by apply.
        let current =
            self.reads.read_short(name, ReadLevel::Linearizable, deadline, move |snapshot, current, _| {
                let first =
                    idempotency.map(|key| read::recorded_save(snapshot, current.hash(), key.key_hash));
                Ok((current.revision(), first.transpose()?.flatten().zip(idempotency)))
            });
        match current.await?.0 {
            (_, Some((first, key))) => Ok(Err(first.repeated(key.request_digest))),
            (current, None) if current != revision => {
                Err(ApiError::BoundaryNotInstalled { boundary: name.clone() })
            }
            (_, None) => {
                self.validator.refusals.fetch_add(1, Relaxed);
                Err(refusal(field, &why))
            }
        }
    }

    /// Why `boundary` would refuse `query` as a condition, now or once an event has a name that it lacks.
    pub(in crate::api) async fn slip(
        &self,
        boundary: &Boundary,
        query: Query,
        deadline: Instant,
    ) -> Result<Option<String>, ApiError> {
        if boundary.schema_mode != SchemaMode::Strict {
            return Ok(None);
        }
        let slip = self.validator.with_rules(boundary, deadline, move |rules, _| {
            Ok(rules.slip_of(&query).or_else(|| Some(format!("the query {}", rules.lacking_names(&query)?))))
        });
        slip.await
    }

    /// Checks the definition of a group or an index. `find` returns the part of the request that has a mistake, and the mistake.
    pub(in crate::api) async fn refuse_slip(
        &self,
        name: &str,
        deadline: Instant,
        find: impl FnOnce(&Rules) -> Option<(&'static str, String)> + Send + 'static,
    ) -> Result<(), ApiError> {
        self.reads.serving(deadline).await?;
        self.reads.refresh_catalog(deadline).await?;
        let Some(boundary) = self.catalog.get(name).filter(|known| known.schema_mode == SchemaMode::Strict)
        else {
            return Ok(());
        };
        let check = self.validator.with_rules(&boundary, deadline, move |rules, _| {
            find(rules).map_or(Ok(()), |(field, why)| Err(refusal(field, &why)))
        });
        check.await
    }

    /// Refuses the query of a group in a strict queue if it lacks a renamed name.
    pub(in crate::api) async fn refuse_lacking_names(
        &self,
        name: &str,
        query: Option<Query>,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        let is_strict_queue = |known: &Arc<Boundary>| {
            (known.schema_mode, known.definition.retention) == (SchemaMode::Strict, Retention::UntilSettled)
        };
        let Some(boundary) = self.catalog.get(name).filter(is_strict_queue) else { return Ok(()) };
        let loss = self
            .validator
            .with_rules(&boundary, deadline, move |rules, _| Ok(rules.loss_in_queue(query.as_ref())));
        loss.await?.map_or(Ok(()), |why| Err(ApiError::invalid("confirm", why)))
    }

    /// Apply takes any string for a schema, and one that does not compile would refuse every append.
    pub(in crate::api) async fn check_imported_schemas(
        &self,
        request: &v1::ImportRowsRequest,
        deadline: Instant,
    ) -> Result<(), ApiError> {
        for row in request.rows.iter().filter(|row| row.key.first() == Some(&tables::SCHEMAS)) {
            let value = row.value.clone();
            let checked =
                self.validator.in_turn(BoundaryHash::of(&request.boundary), deadline, move |_| {
                    let row = schemas::imported(&value);
                    compile(&row.ok_or_else(|| {
                        ApiError::invalid("rows", "the schemas are damaged, or exceed a limit")
                    })?)
                    .map(drop)
                });
            checked.await?;
        }
        Ok(())
    }

    /// The events that an append would be refused for.
    ///
    /// # Errors
    ///
    /// [`ApiError`], also for a mistake in a condition.
    pub async fn validate_events(
        &self,
        request: v1::ValidateEventsRequest,
        deadline: Instant,
    ) -> Result<v1::ValidateEventsResponse, ApiError> {
        let v1::ValidateEventsRequest { boundary: name, events, mut consistency } = request;
        validate::boundary_of(&name, &self.limits)?;
        let (boundary, _) =
            self.reads.read(&name, ReadLevel::Linearizable, deadline, |_, known| Ok(known.clone())).await?;
        let limits = self.limits;
        let refused = self.validator.with_rules(&boundary, deadline, move |rules, cancelled| {
            let mut refused = Vec::new();
            for (index, event) in (0..).zip(events) {
                let (boundary, consistency) = (name.clone(), std::mem::take(&mut consistency));
                let alone = v1::SaveEventsRequest {
                    boundary,
                    events: vec![event],
                    consistency,
                    ..Default::default()
                };
                let judged = validate::save(alone, &limits, String::new).and_then(|valid| {
                    let request = AppendRequest::from_record(valid.request);
                    let request = request.map_err(|error| ApiError::invalid("events", error.to_string()))?;
                    rules.judge(&request, &valid.observation_indexes, cancelled)
                });
                let why = match judged {
                    Ok(Judgement::Passes(_)) => continue,
                    Ok(Judgement::Refused(field, why)) if field.starts_with("consistency") => {
                        return Err(refusal(field, &why));
                    }
                    Ok(Judgement::Refused(_, why)) => why,
                    Err(error)
                        if cancelled.is_cancelled()
                            || error.field().is_some_and(|field| field.starts_with("consistency")) =>
                    {
                        return Err(error);
                    }
                    Err(error) => error.to_string().replace("events[0].", ""),
                };
                refused.push(v1::RefusedEvent { index, why: format!("{:.300}", why.trim_end_matches('.')) });
            }
            Ok(refused)
        });
        Ok(v1::ValidateEventsResponse { refused: refused.await? })
    }

    /// The stored events that lack a field which a query compares, or have it in another JSON type.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn check_query(
        &self,
        request: v1::CheckQueryRequest,
        deadline: Instant,
    ) -> Result<v1::CheckQueryResponse, ApiError> {
        let v1::CheckQueryRequest { boundary: name, query, schemas, mut until_position } = request;
        let query = validate::checked_query(&name, query.as_ref(), &self.limits)?;
        validate::event_schemas(&schemas, &self.limits)?;
        let expected = self.validator.in_turn(BoundaryHash::of(&name), deadline, move |_| {
            compile(&with_declared(SchemasRow::default(), &schemas)?.0)
        });
        let expected = expected.await?;
        let gaps = self
            .with_census(&name, &mut until_position, deadline, move |census| expected.gaps(&query, census));
        let Some(gaps) = gaps.await? else {
            return Ok(v1::CheckQueryResponse { until_position, ..Default::default() });
        };
        let gaps = gaps
            .map_err(|_| ApiError::invalid("query", "it takes too many steps; check its parts one by one"))?;
        let (findings, _) = self.full_page(0).take(gaps.into_iter().map(wording::finding));
        Ok(v1::CheckQueryResponse { complete: true, findings, until_position })
    }
}
