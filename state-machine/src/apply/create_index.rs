//! Applies the creation of an index: new events have entries from here on, the history gets them in the background.

use crate::{
    command::CreateIndex,
    fault::Fault,
    index::{
        CreatedIndex,
        definition::CREATED_MAX,
        entry::created_prefix,
        progress::{Cursor, Progress},
    },
    outcome::{CreateIndexOutcome, IndexRejection, Outcome},
    state::State,
};

pub(super) fn apply(state: &mut State<'_>, create: &CreateIndex) -> Result<Outcome, Fault> {
    let now_ms = state.advance_clock(create.time_ms)?;
    if create.event_id <= state.cache.last_id {
        return Ok(Outcome::StaleBatch { last_id: state.cache.last_id });
    }
    state.observe_id(create.event_id);
    Ok(Outcome::CreateIndex(match check(state, create)? {
        Some(outcome) => outcome,
        None => CreateIndexOutcome::Created(created(state, create, now_ms)?),
    }))
}

/// The answer if nothing is to be created.
fn check(state: &mut State<'_>, create: &CreateIndex) -> Result<Option<CreateIndexOutcome>, Fault> {
    let rejected = |rejection| Ok(Some(CreateIndexOutcome::Rejected(rejection)));
    if let Err(error) = create.definition.check() {
        return rejected(IndexRejection::Definition(error));
    }
    if let Some(rejection) = super::index_rejection(state, create.boundary, create.incarnation)? {
        return rejected(rejection);
    }
    let indexes = state.indexes(create.boundary, create.incarnation)?;
    if let Some(existing) = indexes.find(&create.definition.name) {
        return Ok(Some(if existing.definition.satisfies(&create.definition) {
            CreateIndexOutcome::AlreadyExists(existing.clone())
        } else {
            CreateIndexOutcome::Rejected(IndexRejection::IndexExists)
        }));
    }
    if indexes.created().len() >= CREATED_MAX {
        return rejected(IndexRejection::TooManyIndexes);
    }
    Ok(None)
}

fn created(state: &mut State<'_>, create: &CreateIndex, now_ms: u64) -> Result<CreatedIndex, Fault> {
    let index = CreatedIndex::new(create.event_id, now_ms, create.definition.clone());
    let mut indexes = (*state.indexes(create.boundary, create.incarnation)?).clone();
    indexes.add_created(index.clone());
    let mut progress = Progress::load(&state.overlay, create.boundary)?;
    progress.set(&created_prefix(index.id), Some(Cursor::default()));
    state.put_indexes(create.boundary, indexes, &progress);
    Ok(index)
}
