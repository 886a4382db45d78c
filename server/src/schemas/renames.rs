//! The renames of boundaries, for the readers that follow them in every mode: deadlines, ordered groups and erasures.

use std::sync::Arc;

use quick_cache::{Weighter, sync::Cache};
use tidemark_proto::{ApiError, v1};
use tidemark_schema::{Budget, Schemas, may_have_aliases, may_rename};
use tidemark_state_machine::{
    Fault, ObservationKind, WriteContext,
    catalog::schemas::{self, SchemasRow},
    command::AppendRequest,
    context::Missed,
    erasure::{Planner, Report, Request},
    query::{Operator, Query, Tag, fields::StoreField},
    read, seeded,
};
use tidemark_storage::{BoundaryHash, Position, Read};

use super::{rules::queries, wording};

/// The schemas of `row` that are `wanted`, to be asked about names.
pub(crate) fn for_names(row: &SchemasRow, wanted: fn(&str) -> bool) -> Schemas {
    let mut schemas = Schemas::for_names();
    for known in row.schemas.iter().filter(|known| !known.withdrawn && wanted(&known.schema)) {
        // It was compiled before it was stored.
        drop(schemas.add(&known.event_type, &known.schema, !known.retired));
    }
    schemas
}

pub(crate) fn of(row: &SchemasRow) -> Schemas {
    let has_aliases = row.schemas.iter().any(|known| may_have_aliases(&known.schema));
    for_names(row, if has_aliases { |_| true } else { may_rename })
}

/// Nothing: the `fire_if` has too many spellings.
fn missed_by(fire_if: &WriteContext, renames: &Schemas) -> Option<Vec<Missed>> {
    let mut missed = renames.corrections(&Vec::from_iter(queries(fire_if))).ok()?;
    for narrowed in missed.iter_mut().filter(|one| one.replaces) {
        let (own, kind) = fire_if.iter().nth(narrowed.observation_index as usize)?;
        // The observed event must still match, or it would seem to have gone.
        if kind == ObservationKind::Latest && own.position > Position::START {
            let (key, value) =
                (StoreField::PreparePosition.key().to_owned(), own.position.prepare_position.to_string());
            let (observed, mut criteria) =
                (Tag { key, operator: Operator::Eq, value }, own.query.criteria.clone());
            criteria.iter_mut().for_each(|criterion| criterion.tags.push(observed.clone()));
            criteria.append(&mut narrowed.query.criteria);
            narrowed.query = Query { criteria }.into_canonical();
        }
    }
    Some(missed)
}

/// `request` is the valid form of `message`.
pub(crate) fn erasure_planner(
    request: Request,
    row: &SchemasRow,
    message: &v1::EraseRequest,
) -> Result<Planner, ApiError> {
    let (stored, mut renames) =
        (of(row), if message.only_given_schemas { Schemas::for_names() } else { of(row) });
    for v1::EventTypeSchema { event_type, schema, .. } in &message.schemas {
        renames.add(event_type, schema, false).map_err(|why| wording::invalid_schema(event_type, &why))?;
    }
    if !renames.has_renames() && !stored.has_renames() || seeded!(ErasureIgnoresRenames) {
        return Ok(Planner::new(request));
    }
    let mut others =
        renames.for_erasure(&request).map_err(|_| ApiError::invalid("query", wording::TOO_MANY_SPELLINGS))?;
    let further = message.only_given_schemas.then(|| stored.for_erasure(&request).unwrap_or_default().listed);
    others.ambiguous.extend(further.unwrap_or_default().difference(&others.listed).map(|name| {
        format!("the replay leaves {name} out, as the original did, although a schema links to it: a new erasure would cover it")
    }));
    others.find_missed = Some(Arc::new(move |fire_if| missed_by(fire_if, &stored).unwrap_or_default()));
    Ok(Planner::with_other_names(request, others))
}

/// About the renames that an erasure cannot follow, and the removed fields that an accepted schema requires.
pub(crate) fn warnings(report: &Report, row: &SchemasRow) -> Vec<v1::Warning> {
    let (schemas, mut budget) = (for_names(row, |_| true), Budget::full(0));
    let required = report
        .removed_from
        .iter()
        .filter(|(event_type, name)| schemas.requires(event_type, name, &mut budget));
    let required = required.map(|(event_type, name)| {
        let field = tidemark_schema::field_of(name, event_type);
        let message = format!("a schema requires {field}, so applications may fail to decode those events: give the field a default");
        v1::Warning::new(v1::WarningCode::RequiredFieldRemoved, message).about(event_type)
    });
    let ambiguous = report.ambiguous.iter().map(|why| v1::Warning::new(v1::WarningCode::AmbiguousName, why));
    ambiguous.chain(required).collect()
}

/// With the boundary's latest change.
type Known = (Position, Arc<Schemas>);

#[derive(Clone)]
struct ByBytes;

impl Weighter<BoundaryHash, Known> for ByBytes {
    fn weight(&self, _: &BoundaryHash, (_, schemas): &Known) -> u64 {
        schemas.bytes() as u64
    }
}

/// For blocking threads, because it compiles.
pub(crate) struct RenameCache(Cache<BoundaryHash, Known, ByBytes>);

impl RenameCache {
    pub(crate) fn new() -> Self {
        Self(super::cache(ByBytes))
    }

    /// Extends the context of `request`, which stands for a `fire_if`. Nothing: it has too many spellings.
    pub(crate) fn add_missed(
        &self,
        source: &(impl Read + ?Sized),
        request: &mut AppendRequest,
    ) -> Result<Option<Vec<Missed>>, Fault> {
        let hash = request.boundary;
        let Some((boundary, fire_if)) = read::shared_boundary(source, hash)?.zip(request.context.as_mut())
        else {
            return Ok(Some(Vec::new()));
        };
        let renames = match self.0.get(&hash) {
            Some((changed_at, renames)) if changed_at == boundary.changed_at => renames,
            _ => {
                let renames = Arc::new(of(&schemas::read(source, hash)?));
                self.0.insert(hash, (boundary.changed_at, Arc::clone(&renames)));
                renames
            }
        };
        if !renames.has_renames() || seeded!(ConditionsIgnoreRenames) {
            return Ok(Some(Vec::new()));
        }
        Ok(missed_by(fire_if, &renames).inspect(|missed| *fire_if = fire_if.with_missed(missed)))
    }
}
