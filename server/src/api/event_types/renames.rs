//! Prepares a boundary for a rename: names the readers that would miss the new name, and creates its indexes.

use std::{sync::atomic::Ordering::Relaxed, time::Duration};

use prost::Message;
use tidemark_proto::{
    ApiError,
    query_text::observed_text,
    v1::{self, Warning, WarningCode},
};
use tidemark_schema::{Schemas, field_of};
use tidemark_state_machine::{
    Boundary, Fault, IndexDefinition,
    catalog::schemas::{self, SchemaMode, SchemasRow},
    consumer_group::{self, GROUPS_MAX},
    counters::counters,
    index::{
        backfill::{BackfillProgress, built},
        definition::CREATED_MAX,
    },
};
use tidemark_storage::Snapshot;
use tokio::time::{Instant, sleep};

use super::checks::refusal;
use crate::{
    access::{Caller, restricted_caller},
    api::{Api, concealed},
    reads::ReadLevel,
    schemas::{Passed, renames, wording},
};

const POLL_EVERY: Duration = Duration::from_millis(50);

/// Of the readers in a refusal, which has to fit into a header.
const NAMED_BYTES_MAX: usize = 1_500;

/// A search that takes this part of its budget slows appends down.
const NOTICEABLE_SHARE: u64 = 100;

/// What the renames of some schemas mean for a boundary.
#[derive(Default)]
struct Effects {
    /// Sentences about the readers that begin to miss events.
    readers: Vec<String>,
    /// The indexes to create, each after the name of the one that it stands for.
    indexes: Vec<(String, IndexDefinition)>,
    /// The renamed fields that no index has, in words.
    unindexed: Vec<String>,
    events: u64,
}

impl Effects {
    fn of(
        view: &dyn Snapshot,
        boundary: &Boundary,
        before: &Schemas,
        after: &Schemas,
        caller: Option<&Caller>,
    ) -> Result<Self, Fault> {
        let (mut effects, name) = (Self::default(), &boundary.definition.name);
        for group in consumer_group::groups(view, boundary.hash(), "", GROUPS_MAX)?.groups {
            let Some(query) = group.definition.query.as_ref().filter(|_| !group.is_deleted) else { continue };
            let misses = wording::misses(&(&after.lacking_names(query) - &before.lacking_names(query)));
            effects.readers.extend(misses.map(|misses| {
                format!(
                    "the group {} of {name} {misses}: add that name with `tidemark group change --query`",
                    concealed::group_name(caller, name, &group.life.name)
                )
            }));
        }
        let mut present =
            Vec::from_iter(built(view, boundary)?.0.created().iter().map(|index| index.definition.clone()));
        for index in present.clone() {
            let wanted = after.counterparts(&index, &present);
            let is_possible = |all: &&Vec<IndexDefinition>| {
                present.len() + all.len() <= CREATED_MAX
                    && all.iter().all(|one| {
                        one.check().is_ok() && one.condition.iter().all(|query| query.check().is_ok())
                    })
            };
            let Some(possible) = wanted.as_ref().ok().filter(is_possible) else {
                if wanted != before.counterparts(&index, &present) {
                    effects.readers.push(format!(
                        "the index {} of {name} misses a renamed name, and the limits allow none for that: drop or simplify an index",
                        concealed::index_name(caller, name, &index.name)
                    ));
                }
                continue;
            };
            for other in possible {
                let digest = blake3::hash(&other.to_record().encode_to_vec()).to_hex();
                let other = IndexDefinition {
                    name: format!("{:.46}_renamed_{:.8}", index.name, &*digest),
                    ..other.clone()
                };
                present.push(other.clone());
                effects.indexes.push((index.name.clone(), other));
            }
        }
        let indexed =
            || present.iter().flat_map(|index| &index.fields).flat_map(|field| field.key.split('.'));
        let renamed = after.keys_renamed_beyond(before).into_iter();
        let unindexed = renamed.filter(|(_, key)| !indexed().any(|own| own == *key));
        effects.unindexed = unindexed.map(|(event_type, key)| field_of(key, event_type)).collect();
        effects.events = counters(view, boundary.hash())?.events;
        Ok(effects)
    }
}

impl Api {
    /// The effects if `row` replaces the stored schemas, or if those stay; and whether it has a new rename.
    async fn rename_effects(
        &self,
        name: &str,
        row: Option<SchemasRow>,
        deadline: Instant,
    ) -> Result<(Effects, bool), ApiError> {
        let caller = restricted_caller();
        let found = self.reads.read(name, ReadLevel::Local, deadline, move |view, boundary| {
            let (before, after) =
                (renames::of(&schemas::read(view, boundary.hash())?), row.as_ref().map(renames::of));
            let after = after.as_ref().unwrap_or(&before);
            Ok((
                Effects::of(view, boundary, &before, after, caller.as_ref())?,
                after.has_renames_beyond(&before),
            ))
        });
        Ok(found.await?.0)
    }

    /// Runs before `row` is stored, and returns warnings.
    pub(super) async fn prepare_renames(
        &self,
        request: &v1::DeclareSchemasRequest,
        row: &SchemasRow,
        deadline: Instant,
    ) -> Result<Vec<Warning>, ApiError> {
        let (name, is_strict) = (&request.boundary, row.mode() == SchemaMode::Strict);
        let (Effects { readers, indexes, unindexed, events }, is_new) =
            self.rename_effects(name, Some(row.clone()), deadline).await?;
        if is_strict && !request.confirm && !readers.is_empty() {
            let mut bytes = 0;
            let named = readers
                .iter()
                .take_while(|reader| {
                    bytes += reader.len();
                    bytes - reader.len() < NAMED_BYTES_MAX
                })
                .count();
            let more = match readers.len() - named {
                0 => String::new(),
                more => format!("; a confirmed dry run lists {more} more"),
            };
            let why = format!(
                "with these schemas, {}{more}. Nothing was declared. If you will do that before an event has the new name, confirm the rename",
                readers[..named].join("; ")
            );
            return Err(ApiError::invalid("confirm", why));
        }
        let mut warnings =
            Vec::from_iter(readers.into_iter().map(|reader| Warning::new(WarningCode::RenameMissed, reader)));
        if is_strict && !unindexed.is_empty() && events > self.limits.check_scan_keys / NOTICEABLE_SHARE {
            warnings.push(Warning::new(WarningCode::RenameNotIndexed, format!(
                "{name} has no index on {}. A condition that has only one of its names now searches the whole history, and can \
                 exceed check_scan_keys: if there are such conditions, create that index",
                wording::listed(unindexed.into_iter())
            )));
        }
        let caller = restricted_caller();
        for (original, index) in indexes {
            let original = concealed::index_name(caller.as_ref(), name, &original);
            let gets = if request.dry_run { "would get" } else { "gets" };
            warnings.push(Warning::new(
                WarningCode::IndexAdded,
                format!(
                    "{name} {gets} the index {}, because {original} misses a renamed name",
                    concealed::index_name(caller.as_ref(), name, &index.name)
                ),
            ));
            if !request.dry_run {
                self.submit_index(name, index, deadline).await?;
            }
        }
        if is_strict && is_new && !request.dry_run {
            self.await_indexes(name, deadline).await?;
        }
        Ok(warnings)
    }

    /// From the declaration on, the conditions of the old release also search under the new name.
    async fn await_indexes(&self, name: &str, deadline: Instant) -> Result<(), ApiError> {
        let until = deadline - (deadline - Instant::now()) / 4;
        loop {
            let found = self
                .reads
                .read(name, ReadLevel::Linearizable, deadline, |view, boundary| Ok(built(view, boundary)?.1));
            if found.await?.0.iter().all(|progress| matches!(progress, BackfillProgress::Ready)) {
                return Ok(());
            } else if Instant::now() + POLL_EVERY >= until {
                let why = format!(
                    "conditions need indexes for the renamed names, which are being built. Nothing was declared: repeat this when \
                     `tidemark index list {name}` shows them as ready"
                );
                return Err(ApiError::invalid("schemas", why));
            }
            sleep(POLL_EVERY).await;
        }
    }

    /// An index may be younger than a rename, and an earlier release has declared renames without indexes.
    pub(in crate::api) async fn keep_indexes_renamed(&self, boundary: &Boundary, deadline: Instant) {
        let name = &boundary.definition.name;
        let create = async {
            for (original, index) in self.rename_effects(name, None, deadline).await?.0.indexes {
                tracing::info!(
                    boundary = name,
                    original,
                    index = index.name,
                    "creating an index for a renamed name"
                );
                self.submit_index(name, index, deadline).await?;
            }
            Ok::<_, ApiError>(())
        };
        if self.validator.checks_indexes(boundary.hash())
            && let Err(error) = create.await
        {
            tracing::warn!(boundary = name, %error, "cannot create the indexes for renamed names");
        }
    }

    /// An error about a condition that the node has added becomes one about the client's. `indexes` has the places of those.
    pub(in crate::api) fn blame_rename(
        &self,
        mut error: ApiError,
        passed: &Passed,
        indexes: &[u32],
    ) -> ApiError {
        match &mut error {
            ApiError::ContextConflict { observation_index, actual, .. } => {
                let Some((own, names)) = passed.guard(*observation_index, indexes.len()) else {
                    return error;
                };
                self.validator.refusals.fetch_add(1, Relaxed);
                let why = format!(
                    "the condition {}, and there is such an event at {}. Read under both names, or run a release that does.",
                    wording::misses(names).unwrap_or_default(),
                    observed_text(Some(actual))
                );
                return refusal(format!("consistency[{}].query", indexes[own as usize]), &why);
            }
            ApiError::ScanBudgetExceeded { index, .. } => {
                *index = passed.guard(*index, indexes.len()).map_or(*index, |(own, _)| own);
            }
            _ => {}
        }
        error
    }
}
