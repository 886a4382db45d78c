//! What the schemas and the mode of a boundary refuse.

use std::iter::once;

use prost::Message;
use tidemark_proto::{ApiError, record::StoredEvent};
use tidemark_schema::{Budget, Schemas, Verdict};
use tidemark_state_machine::{
    Boundary, WriteContext,
    catalog::schemas::{SchemaMode, SchemasRow},
    command::{AppendRequest, EventToAppend},
    query::Query,
};
use tidemark_storage::EventId;
use tokio_util::sync::CancellationToken;

use super::wording;

/// Larger appends are not validated on a runtime thread.
const QUICK_BYTES_MAX: usize = 64 << 10;

pub(crate) struct Rules {
    pub(crate) revision: EventId,
    name: String,
    mode: SchemaMode,
    pub(super) schemas: Schemas,
}

pub(crate) enum Judgement {
    /// With the number of events that fit no schema.
    Passes(u64),
    /// The field of the request, and why.
    Refused(String, String),
}

pub(crate) fn compile(row: &SchemasRow) -> Result<Schemas, ApiError> {
    let mut schemas = Schemas::default();
    for known in &row.schemas {
        let added = schemas.add(&known.event_type, &known.schema, !known.retired);
        added.map_err(|why| wording::invalid_schema(&known.event_type, &why))?;
    }
    Ok(schemas)
}

fn queries(context: &WriteContext) -> impl Iterator<Item = &Query> {
    context.observations().iter().map(|observation| &observation.query)
}

fn decode(event: &EventToAppend) -> StoredEvent {
    StoredEvent::decode(event.stored.clone()).expect("this node has encoded it")
}

impl Rules {
    pub(super) fn new(boundary: &Boundary, row: &SchemasRow) -> Result<Self, ApiError> {
        let schemas = if boundary.schemas_id.is_some() { compile(row)? } else { Schemas::default() };
        Ok(Self {
            revision: boundary.revision(),
            name: boundary.definition.name.clone(),
            mode: boundary.schema_mode,
            schemas,
        })
    }

    /// What an event adds to the misfits. Nothing: it is refused.
    fn misfits(&self, verdict: &Verdict) -> Option<u64> {
        match verdict {
            Verdict::Fits => Some(0),
            Verdict::Undeclared => (self.mode < SchemaMode::Strict).then_some(0),
            Verdict::Misfit(_) => (self.mode < SchemaMode::Enforce).then_some(1),
        }
    }

    pub(super) fn pass_quickly(&self, request: &AppendRequest) -> Option<u64> {
        let bytes = request.events.iter().map(|event| event.stored.len()).sum();
        let mut budget = (bytes <= QUICK_BYTES_MAX).then(|| Budget::quick(bytes))?;
        let mut contexts =
            request.context.iter().chain(request.events.iter().flat_map(|event| &event.fire_if));
        if self.mode == SchemaMode::Strict
            && contexts.any(|context| self.schemas.has_slip(queries(context), &mut budget) != Ok(false))
        {
            return None;
        }
        let misfits = request.events.iter().map(decode).map(|event| {
            self.misfits(
                &self
                    .schemas
                    .validate_within(&event.event_type, &event.content_type, &event.data, &mut budget)
                    .ok()?,
            )
        });
        misfits.sum()
    }

    /// `indexes` has the place of each condition in the client's request.
    pub(crate) fn judge(
        &self,
        request: &AppendRequest,
        indexes: &[u32],
        cancelled: &CancellationToken,
    ) -> Result<Judgement, ApiError> {
        if let Some((index, why)) = self.slip(request.context.iter().flat_map(queries)) {
            return Ok(Judgement::Refused(format!("consistency[{}].query", indexes[index]), why));
        }
        let mut misfits = 0;
        for (index, event) in request.events.iter().enumerate() {
            match self.judge_event(event) {
                _ if cancelled.is_cancelled() => return Err(ApiError::DeadlineExceeded),
                Judgement::Passes(count) => misfits += count,
                Judgement::Refused(field, why) => {
                    return Ok(Judgement::Refused(format!("events[{index}].{field}"), why));
                }
            }
        }
        Ok(Judgement::Passes(misfits))
    }

    fn judge_event(&self, event: &EventToAppend) -> Judgement {
        if let Some((index, why)) = self.slip(event.fire_if.iter().flat_map(queries)) {
            return Judgement::Refused(format!("fire_if[{index}].query"), why);
        }
        let StoredEvent { event_type, content_type, data, .. } = decode(event);
        let verdict = self.schemas.validate(&event_type, &content_type, &data);
        match (self.misfits(&verdict), verdict) {
            (Some(count), _) => Judgement::Passes(count),
            (None, Verdict::Misfit(why)) => {
                Judgement::Refused("data".to_owned(), format!("{event_type} fits no schema: {why}."))
            }
            (None, _) => {
                let declared = self.schemas.declared().cloned().collect();
                Judgement::Refused(
                    "event_type".to_owned(),
                    wording::unknown_type(&self.name, &event_type, &declared),
                )
            }
        }
    }

    pub(crate) fn slip_of(&self, query: &Query) -> Option<String> {
        self.slip(once(query)).map(|(_, why)| why)
    }

    fn slip<'q>(&self, queries: impl Iterator<Item = &'q Query>) -> Option<(usize, String)> {
        let slip = (self.mode == SchemaMode::Strict).then(|| self.schemas.slip(queries))??;
        Some((slip.query, wording::slip(&self.name, &slip)))
    }
}
