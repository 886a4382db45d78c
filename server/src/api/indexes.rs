//! Indexes: create, drop, show, list.

use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{
    BoundaryState, CreateIndexOutcome, DropIndexOutcome, IndexDefinition, IndexField,
    command::{CreateIndex, DropIndex},
    index::{
        BoundaryIndexes, CreatedIndex, attribute_index_name,
        backfill::{BackfillProgress, built},
        type_index_name,
    },
};
use tidemark_storage::{BoundaryHash, EventId};
use tokio::time::Instant;

use super::{Api, validate};
use crate::{
    convert::{errors, event, index_to_message},
    reads::ReadLevel,
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

impl Api {
    /// Creates an index; the same name and definition again is no error. It returns at once: the history is indexed in
    /// the background.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; only `OutcomeUnknown` means that it may have been created.
    pub async fn create_index(
        &self,
        request: v1::CreateIndexRequest,
        deadline: Instant,
    ) -> Result<v1::CreateIndexResponse, ApiError> {
        let definition = validate::create_index(&request, &self.limits)?;
        let index = definition.name.clone();
        let IndexDefinition { fields, condition, .. } = definition.clone();
        let checked = self.refuse_slip(&request.boundary, deadline, move |rules| {
            let of_field = |field: &IndexField| {
                Some(("definition.fields", rules.slip_of_field(&field.key, true, condition.as_ref())?))
            };
            let of_condition =
                condition.as_ref().and_then(|query| Some(("definition.conditions", rules.slip_of(query)?)));
            of_condition.or_else(|| fields.iter().find_map(of_field))
        });
        // An index from before the boundary became strict stays as it is.
        if let Err(slip) = checked.await
            && !self
                .indexes(&request.boundary, ReadLevel::Local, deadline)
                .await?
                .iter()
                .any(|known| name_of(known) == index)
        {
            return Err(slip);
        }
        let created = self.submit_index(&request.boundary, definition, deadline).await?;
        // This node may lag and not have the index yet; then nothing is indexed.
        let shown = self.indexes(&request.boundary, ReadLevel::Local, deadline).await.unwrap_or_default();
        let shown = shown.into_iter().find(|shown| name_of(shown) == index);
        let unbuilt = BackfillProgress::Building { events_scanned: 0, percent: 0 };
        Ok(v1::CreateIndexResponse {
            index: Some(shown.unwrap_or_else(|| created_message(&created, unbuilt))),
        })
    }

    pub(super) async fn submit_index(
        &self,
        boundary: &str,
        definition: IndexDefinition,
        deadline: Instant,
    ) -> Result<CreatedIndex, ApiError> {
        let make = |incarnation| {
            WriteRequest::Single(UnstampedCommand::CreateIndex(CreateIndex {
                time_ms: 0,
                event_id: EventId::ZERO,
                boundary: BoundaryHash::of(boundary),
                incarnation,
                definition: definition.clone(),
            }))
        };
        match self.change_index(boundary, &definition.name, deadline, make).await? {
            WriteAnswer::CreateIndex(
                CreateIndexOutcome::Created(created) | CreateIndexOutcome::AlreadyExists(created),
            ) => Ok(created),
            _ => Err(ApiError::Internal { what: "match a response to the creation of an index".to_owned() }),
        }
    }

    /// Drops an index that was created on request.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is none of this name.
    pub async fn drop_index(
        &self,
        request: v1::DropIndexRequest,
        deadline: Instant,
    ) -> Result<v1::DropIndexResponse, ApiError> {
        validate::index_name(&request.boundary, &request.name, &self.limits)?;
        let make = |incarnation| {
            WriteRequest::Single(UnstampedCommand::DropIndex(DropIndex {
                time_ms: 0,
                boundary: BoundaryHash::of(&request.boundary),
                incarnation,
                name: request.name.clone(),
            }))
        };
        match self.change_index(&request.boundary, &request.name, deadline, make).await? {
            WriteAnswer::DropIndex(DropIndexOutcome::Dropped) => Ok(v1::DropIndexResponse {}),
            _ => Err(ApiError::Internal { what: "match a response to the dropping of an index".to_owned() }),
        }
    }

    /// One index, as this node has built it.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is none of this name.
    pub async fn get_index(
        &self,
        request: v1::GetIndexRequest,
        deadline: Instant,
    ) -> Result<v1::GetIndexResponse, ApiError> {
        validate::index_name(&request.boundary, &request.name, &self.limits)?;
        let indexes = self.indexes(&request.boundary, ReadLevel::Linearizable, deadline).await?;
        let found = indexes.into_iter().find(|index| name_of(index) == request.name);
        let missing = || ApiError::NotFound { what: format!("index {}", request.name) };
        Ok(v1::GetIndexResponse { index: Some(found.ok_or_else(missing)?) })
    }

    /// A page of the indexes of a boundary, as this node has built them.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn list_indexes(
        &self,
        request: v1::ListIndexesRequest,
        deadline: Instant,
    ) -> Result<v1::ListIndexesResponse, ApiError> {
        self.indexes_page(true, request, deadline).await
    }

    /// The index of an attribute is named after its key, which is event data: only a caller who `may_read` sees it.
    pub(super) async fn indexes_page(
        &self,
        may_read: bool,
        request: v1::ListIndexesRequest,
        deadline: Instant,
    ) -> Result<v1::ListIndexesResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        let mut indexes = self.indexes(&request.boundary, ReadLevel::Linearizable, deadline).await?;
        indexes.retain(|index| {
            !index.built_in || request.include_built_in && (may_read || name_of(index) == type_index_name())
        });
        indexes.retain(|index| order(name_of(index)) >= order(&request.from_name));
        indexes.sort_by(|a, b| order(name_of(a)).cmp(&order(name_of(b))));
        let (indexes, next) = self.page_size(request.count).take(indexes);
        Ok(v1::ListIndexesResponse { indexes, next_name: next.as_ref().map_or("", name_of).to_owned() })
    }

    async fn change_index(
        &self,
        boundary: &str,
        index: &str,
        deadline: Instant,
        make: impl Fn(EventId) -> WriteRequest,
    ) -> Result<WriteAnswer, ApiError> {
        self.reads.serving(deadline).await?;
        let named = |error| errors::with_boundary(errors::with_index(error, index), boundary);
        let make = &make;
        let submit = |incarnation| async move {
            match self.router.submit(make(incarnation), deadline).await? {
                WriteAnswer::CreateIndex(CreateIndexOutcome::Rejected(rejection))
                | WriteAnswer::DropIndex(DropIndexOutcome::Rejected(rejection)) => {
                    Err(errors::index_rejection(rejection, boundary, index))
                }
                WriteAnswer::Refused(error) => Err(error),
                answer => Ok(answer),
            }
        };
        // A boundary that is being imported gets its indexes before its first query.
        let states = [BoundaryState::Active, BoundaryState::Importing];
        self.reads
            .with_boundary_in(&states, boundary, deadline, |known| submit(known.incarnation))
            .await
            .map_err(named)
    }

    /// Created ones ascending by name, then those that the store makes by itself.
    async fn indexes(
        &self,
        boundary: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<Vec<v1::Index>, ApiError> {
        let read = self.reads.read(boundary, level, deadline, |snapshot, boundary| {
            let (indexes, built) = built(snapshot, boundary)?;
            Ok(messages(&indexes, &built, boundary.created_at_ms))
        });
        Ok(read.await?.0)
    }
}

fn messages(
    indexes: &BoundaryIndexes,
    built: &[BackfillProgress],
    boundary_created_ms: u64,
) -> Vec<v1::Index> {
    let (of_type, rest) = built.split_first().expect("every boundary has an index on the event type");
    let attributes = indexes.attributes().count();
    let created = indexes.created().iter().zip(&rest[attributes..]);
    let mut all: Vec<_> = created.map(|(index, built)| created_message(index, *built)).collect();
    let type_index = type_index_name();
    all.push(built_in(type_index.to_owned(), type_index, *of_type, boundary_created_ms));
    all.extend(indexes.attributes().zip(rest).map(|((key, created_at_ms), built)| {
        built_in(attribute_index_name(key), key, *built, created_at_ms)
    }));
    all
}

/// Built-in indexes come last. No other index can have a name like theirs.
fn order(name: &str) -> (bool, &str) {
    (name == type_index_name() || name.starts_with(&attribute_index_name("")), name)
}

fn name_of(index: &v1::Index) -> &str {
    index.definition.as_ref().map_or("", |definition| &definition.name)
}

fn created_message(index: &CreatedIndex, built: BackfillProgress) -> v1::Index {
    message(index_to_message(&index.definition), false, built, index.created_at_ms)
}

fn built_in(name: String, key: &str, built: BackfillProgress, created_at_ms: u64) -> v1::Index {
    let field = v1::IndexField { json_key: key.to_owned(), value_type: v1::IndexValueType::Any.into() };
    let definition = v1::IndexDefinition { name, fields: vec![field], ..Default::default() };
    message(definition, true, built, created_at_ms)
}

fn message(
    definition: v1::IndexDefinition,
    built_in: bool,
    built: BackfillProgress,
    created_at_ms: u64,
) -> v1::Index {
    let (state, events_scanned, percent) = match built {
        BackfillProgress::Ready => (v1::IndexState::Ready, 0, 100),
        BackfillProgress::Building { events_scanned, percent } => {
            (v1::IndexState::Building, events_scanned, percent)
        }
    };
    v1::Index {
        definition: Some(definition),
        built_in,
        created_at: Some(event::timestamp(created_at_ms)),
        state: state.into(),
        events_scanned,
        percent: percent.into(),
    }
}
