//! What the schemas and the mode of a boundary refuse.

use std::{collections::BTreeSet, iter::once, time::Duration};

use parking_lot::Mutex;
use prost::Message;
use tidemark_proto::{ApiError, record::StoredEvent};
use tidemark_schema::{Budget, Event, OverBudget, Schemas, Verdict};
use tidemark_state_machine::{
    Boundary, Observation, ObservationKind, WriteContext,
    catalog::schemas::{SchemaMode, SchemasRow},
    command::{AppendRequest, EventToAppend},
    context::Missed,
    query::{Comparison, Predicate, Query, Tag},
    seeded,
};
use tidemark_storage::{EventId, Position};
use tokio::time::Instant;
use tokio_util::sync::CancellationToken;

use super::wording;

/// Larger appends are not validated on a runtime thread.
const QUICK_BYTES_MAX: usize = 64 << 10;

/// How often a condition that lacks a renamed name makes the node look for the indexes of that name.
const CHECK_INDEXES_EVERY: Duration = Duration::from_secs(60);

pub(crate) struct Rules {
    pub(crate) revision: EventId,
    name: String,
    mode: SchemaMode,
    pub(super) schemas: Schemas,
    checked_indexes_at: Mutex<Option<Instant>>,
}

pub(crate) enum Judgement {
    Passes(Passed),
    /// The field of the request, and why.
    Refused(String, String),
}

/// An append that the schemas let pass.
#[derive(Default)]
pub(crate) struct Passed {
    /// Its events that fit no schema.
    pub(super) misfits: u64,
    pub(super) has_unknown_names: bool,
    /// What its conditions would miss, with the names that they lack.
    missed: Vec<(Missed, BTreeSet<String>)>,
}

impl Passed {
    /// The request with further conditions, that there is no missed event. So apply decides that together with the others.
    pub(crate) fn guarded(&self, request: &AppendRequest) -> Option<AppendRequest> {
        let own = request.context.as_ref().filter(|_| !self.missed.is_empty())?;
        let guards = self.missed.iter().map(|(missed, _)| {
            (Observation { query: missed.query.clone(), position: Position::NONE }, ObservationKind::Latest)
        });
        Some(AppendRequest { context: Some(own.and(guards)), ..request.clone() })
    }

    /// The client's condition and the names that it lacks, if `index` is that of a condition which was added to its `own`.
    pub(crate) fn guard(&self, index: u32, own: usize) -> Option<(u32, &BTreeSet<String>)> {
        let (missed, names) = self.missed.get((index as usize).checked_sub(own)?)?;
        Some((missed.observation_index, names))
    }
}

pub(crate) fn compile(row: &SchemasRow) -> Result<Schemas, ApiError> {
    compile_declared(row, row.schemas.len())
}

/// As [`compile`], if only the first `stored` schemas of `row` are stored already.
pub(crate) fn compile_declared(row: &SchemasRow, stored: usize) -> Result<Schemas, ApiError> {
    let mut schemas = match row.mode() {
        SchemaMode::Strict => Schemas::strict(),
        _ => Schemas::default(),
    };
    for (place, known) in row.schemas.iter().enumerate().filter(|(_, known)| !known.withdrawn) {
        if place >= stored {
            schemas.begin_new();
        }
        let added = if known.binding && !known.retired {
            schemas.add_binding(&known.event_type, &known.schema, known.number)
        } else {
            schemas.add(&known.event_type, &known.schema, !known.retired)
        };
        added.map_err(|why| wording::invalid_schema(&known.event_type, &why))?;
    }
    Ok(schemas)
}

pub(super) fn queries(context: &WriteContext) -> impl Iterator<Item = &Query> {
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
            checked_indexes_at: Mutex::default(),
        })
    }

    /// Whether it is the caller's turn to look for missing indexes.
    pub(super) fn checks_indexes(&self) -> bool {
        let mut checked_at = self.checked_indexes_at.lock();
        let is_due = checked_at.is_none_or(|at| at.elapsed() >= CHECK_INDEXES_EVERY);
        *checked_at = if is_due { Some(Instant::now()) } else { *checked_at };
        is_due
    }

    fn is_strict(&self) -> bool {
        self.mode == SchemaMode::Strict
    }

    fn verdict(
        &self,
        event: &StoredEvent,
        passed: &mut Passed,
        budget: &mut Budget,
    ) -> Result<Verdict, OverBudget> {
        let StoredEvent { event_type, content_type, data, attributes, .. } = event;
        let (attributes, mut unknown) =
            (&Vec::from_iter(attributes.iter().map(|one| &*one.key)), BTreeSet::new());
        let event = Event { event_type, content_type, data, attributes };
        let verdict = self.schemas.judge(event, self.is_strict().then_some(&mut unknown), budget);
        passed.has_unknown_names |= !unknown.is_empty();
        verdict
    }

    fn admits(&self, verdict: &Verdict, passed: &mut Passed) -> bool {
        match verdict {
            Verdict::Fits => true,
            Verdict::Undeclared => self.mode < SchemaMode::Strict,
            Verdict::Misfit(_) => {
                passed.misfits += 1;
                self.mode < SchemaMode::Enforce
            }
        }
    }

    /// Without a `budget`, it takes the full one.
    fn missed<'q>(
        &self,
        queries: impl Iterator<Item = &'q Query>,
        budget: Option<&mut Budget>,
    ) -> Result<Vec<(Missed, BTreeSet<String>)>, OverBudget> {
        if !self.is_strict() || !self.schemas.has_renames() || seeded!(ConditionsIgnoreRenames) {
            return Ok(Vec::new());
        }
        let queries = Vec::from_iter(queries);
        self.schemas.missed(&queries, budget.unwrap_or(&mut Budget::for_renames(&queries)))
    }

    pub(super) fn pass_quickly(&self, request: &AppendRequest) -> Option<Passed> {
        let bytes = request.events.iter().map(|event| event.stored.len()).sum();
        let mut budget = (bytes <= QUICK_BYTES_MAX).then(|| Budget::quick(bytes))?;
        let mut contexts =
            request.context.iter().chain(request.events.iter().flat_map(|event| &event.fire_if));
        if self.mode == SchemaMode::Strict
            && contexts.any(|context| self.schemas.has_slip(queries(context), &mut budget) != Ok(false))
        {
            return None;
        }
        let missed = self.missed(request.context.iter().flat_map(queries), Some(&mut budget)).ok()?;
        let mut passed = Passed { missed, ..Passed::default() };
        for event in &request.events {
            self.missed(event.fire_if.iter().flat_map(queries), Some(&mut budget)).ok()?;
            let verdict = self.verdict(&decode(event), &mut passed, &mut budget).ok()?;
            self.admits(&verdict, &mut passed).then_some(())?;
        }
        Some(passed)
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
        let Ok(missed) = self.missed(request.context.iter().flat_map(queries), None) else {
            return Ok(Judgement::Refused(
                "consistency".to_owned(),
                format!("{}.", wording::TOO_MANY_SPELLINGS),
            ));
        };
        let mut passed = Passed { missed, ..Passed::default() };
        for (index, event) in request.events.iter().enumerate() {
            match self.judge_event(event, &mut passed) {
                _ if cancelled.is_cancelled() => return Err(ApiError::DeadlineExceeded),
                Ok(()) => {}
                Err((field, why)) => return Ok(Judgement::Refused(format!("events[{index}].{field}"), why)),
            }
        }
        Ok(Judgement::Passes(passed))
    }

    /// The error has the field of the event, and why.
    fn judge_event(&self, event: &EventToAppend, passed: &mut Passed) -> Result<(), (String, String)> {
        if let Some((index, why)) = self.slip(event.fire_if.iter().flat_map(queries)) {
            return Err((format!("fire_if[{index}].query"), why));
        } else if self.missed(event.fire_if.iter().flat_map(queries), None).is_err() {
            return Err(("fire_if".to_owned(), format!("{}.", wording::TOO_MANY_SPELLINGS)));
        }
        let event = decode(event);
        let verdict = self.verdict(&event, passed, &mut Budget::full(event.data.len()));
        match verdict.unwrap_or_else(|over| Verdict::Misfit(over.to_string())) {
            verdict if self.admits(&verdict, passed) => Ok(()),
            Verdict::Misfit(why) => {
                Err(("data".to_owned(), format!("{} fits no schema: {why}.", event.event_type)))
            }
            _ => {
                let declared = self.schemas.declared().cloned().collect();
                Err((
                    "event_type".to_owned(),
                    wording::unknown_type(&self.name, &event.event_type, &declared),
                ))
            }
        }
    }

    /// Why no event that `query` selects has a value of `field`. Without `by_name`, it is a key at the root.
    pub(crate) fn slip_of_field(&self, field: &str, by_name: bool, query: Option<&Query>) -> Option<String> {
        let operator = Predicate { comparison: Comparison::Exists, by_name, negated: false }.into();
        let tag = Tag { key: field.to_owned(), operator, value: String::new() };
        let slip = self.is_strict().then(|| self.schemas.slip_of_field(&tag, query))??;
        Some(wording::slip(&self.name, &slip))
    }

    /// Why a group with `query` needs a confirmation in a queue.
    pub(crate) fn loss_in_queue(&self, query: Option<&Query>) -> Option<String> {
        let misses = self.lacking_names(query?)?;
        Some(format!(
            "the query {misses}, and retention removes what no group wants. Nothing was changed: add that name, or confirm the loss"
        ))
    }

    /// Says which renamed names `query` lacks, as a predicate.
    pub(crate) fn lacking_names(&self, query: &Query) -> Option<String> {
        wording::misses(&self.schemas.lacking_names(query))
    }

    pub(crate) fn slip_of(&self, query: &Query) -> Option<String> {
        self.slip(once(query)).map(|(_, why)| why)
    }

    fn slip<'q>(&self, queries: impl Iterator<Item = &'q Query>) -> Option<(usize, String)> {
        let slip = (self.mode == SchemaMode::Strict).then(|| self.schemas.slip(queries))??;
        Some((slip.query, wording::slip(&self.name, &slip)))
    }
}
