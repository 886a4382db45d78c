//! All indexes of one boundary: the replicated row of their definitions, and the entries that an event has in them.

use std::iter;

use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, EventId, Read, tables};

use super::{
    IndexDefinition, ValueType,
    definition::ATTRIBUTES_MAX,
    entry::{attribute_prefix, created_prefix, put_value, type_prefix},
    values::Entries,
};
use crate::{
    fault::Fault,
    query::{LazyFields, Matcher, Query, Value, fields::StoreField, names::Names},
    stored_event::Event,
};

/// The indexes of one boundary.
#[derive(Clone, Debug)]
pub struct BoundaryIndexes {
    incarnation: EventId,
    created: Vec<CreatedIndex>,
    attributes: Vec<AttributeIndex>,
    /// The fields of all of them.
    names: Names,
}

/// An index that was created on request.
#[derive(Clone, Debug)]
pub struct CreatedIndex {
    /// The event id that its creation consumed.
    pub id: EventId,
    /// Replicated time of the creation, milliseconds since 1970.
    pub created_at_ms: u64,
    /// What was asked for.
    pub definition: IndexDefinition,
    conditions: Vec<(Query, Matcher)>,
}

/// An index on an attribute.
#[derive(Clone, Debug)]
pub(crate) struct AttributeIndex {
    pub(crate) key: String,
    pub(crate) created_at_ms: u64,
}

impl CreatedIndex {
    pub(crate) fn new(id: EventId, created_at_ms: u64, definition: IndexDefinition) -> Self {
        let given = definition.condition.as_ref();
        let by_name = given.map(Query::by_name).filter(|by_name| Some(by_name) != given);
        let conditions =
            given.into_iter().chain(&by_name).map(|query| (query.clone(), Matcher::new(query))).collect();
        Self { id, created_at_ms, definition, conditions }
    }

    /// Reads a stored or forwarded row.
    pub fn from_record(row: record::IndexRow) -> Option<Self> {
        let definition = IndexDefinition::from_record(row.definition?).ok()?;
        Some(Self::new(EventId::new(row.index_id).ok()?, row.created_at_ms, definition))
    }

    /// The row.
    pub fn to_record(&self) -> record::IndexRow {
        record::IndexRow {
            index_id: self.id.get(),
            created_at_ms: self.created_at_ms,
            definition: Some(self.definition.to_record()),
        }
    }
}

impl PartialEq for CreatedIndex {
    fn eq(&self, other: &Self) -> bool {
        // The conditions are compiled from the definition.
        (self.id, self.created_at_ms, &self.definition) == (other.id, other.created_at_ms, &other.definition)
    }
}

impl Eq for CreatedIndex {}

impl BoundaryIndexes {
    /// Reads the indexes of a boundary; those that come with it, if there is no row.
    pub(crate) fn load(
        source: &(impl Read + ?Sized),
        boundary: BoundaryHash,
        incarnation: EventId,
    ) -> Result<Self, Fault> {
        let physical = tables::indexes_key(boundary);
        let Some(row) = source.get(&physical)? else {
            return Ok(Self {
                incarnation,
                created: Vec::new(),
                attributes: Vec::new(),
                names: Names::default(),
            });
        };
        let corrupt = |source| Fault::CorruptRow { table: "indexes", key: physical.to_vec(), source };
        let row = record::IndexesRow::decode(row).map_err(|source| corrupt(Some(source)))?;
        let created: Option<Vec<_>> = row.created.into_iter().map(CreatedIndex::from_record).collect();
        let attribute = |row: record::AttributeIndexRow| AttributeIndex {
            key: row.key,
            created_at_ms: row.created_at_ms,
        };
        Ok(Self {
            incarnation,
            created: created.ok_or_else(|| corrupt(None))?,
            attributes: row.attributes.into_iter().map(attribute).collect(),
            names: Names::default(),
        }
        .with_names())
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        let attribute = |index: &AttributeIndex| record::AttributeIndexRow {
            key: index.key.clone(),
            created_at_ms: index.created_at_ms,
        };
        record::IndexesRow {
            created: self.created.iter().map(CreatedIndex::to_record).collect(),
            attributes: self.attributes.iter().map(attribute).collect(),
        }
        .encode_to_vec()
    }

    pub(crate) fn incarnation(&self) -> EventId {
        self.incarnation
    }

    /// Those created on request, ascending by name.
    pub fn created(&self) -> &[CreatedIndex] {
        &self.created
    }

    /// The one of this name that was created on request.
    pub fn find(&self, name: &str) -> Option<&CreatedIndex> {
        self.created.iter().find(|index| index.definition.name == name)
    }

    /// Attributes that have an index, in order of appearance, and since when in milliseconds since 1970.
    pub fn attributes(&self) -> impl Iterator<Item = (&str, u64)> {
        self.attributes.iter().map(|index| (index.key.as_str(), index.created_at_ms))
    }

    pub(crate) fn add_created(&mut self, index: CreatedIndex) {
        let at = self.created.partition_point(|other| other.definition.name < index.definition.name);
        self.created.insert(at, index);
        self.collect_names();
    }

    pub(crate) fn remove_created(&mut self, name: &str) -> Option<CreatedIndex> {
        let at = self.created.iter().position(|index| index.definition.name == name)?;
        let removed = self.created.remove(at);
        self.collect_names();
        Some(removed)
    }

    /// Adds indexes for attributes of `event` that have none yet; gives their prefixes.
    pub(crate) fn add_attributes(&mut self, event: &Event, now_ms: u64) -> Vec<Vec<u8>> {
        let before = self.attributes.len();
        for attribute in event.attributes() {
            if self.attributes.len() < ATTRIBUTES_MAX && !self.has_attribute(&attribute.key) {
                self.attributes.push(AttributeIndex { key: attribute.key.clone(), created_at_ms: now_ms });
            }
        }
        self.collect_names();
        (before..self.attributes.len()).map(|ordinal| self.attribute_prefix(ordinal)).collect()
    }

    pub(crate) fn knows_attributes_of(&self, event: &Event) -> bool {
        self.attributes.len() >= ATTRIBUTES_MAX
            || event.attributes().iter().all(|attribute| self.has_attribute(&attribute.key))
    }

    fn has_attribute(&self, key: &str) -> bool {
        self.attributes.iter().any(|index| index.key == key)
    }

    /// How the entries of each index begin.
    pub(crate) fn prefixes(&self) -> Vec<Vec<u8>> {
        let mut prefixes = vec![type_prefix(self.incarnation)];
        prefixes.extend((0..self.attributes.len()).map(|ordinal| self.attribute_prefix(ordinal)));
        prefixes.extend(self.created.iter().map(|index| created_prefix(index.id)));
        prefixes
    }

    /// Whether `key` is a field of any index.
    pub(crate) fn has_field(&self, key: &str) -> bool {
        key == StoreField::EventType.key() || self.names.find(key).is_some()
    }

    /// Whether there is no index but the one on the event type.
    pub(crate) fn has_only_type(&self) -> bool {
        self.attributes.is_empty() && self.created.is_empty()
    }

    /// Index and value of the entry that events of this type have in the index on it.
    pub(crate) fn type_entry(&self, event_type: &str) -> Vec<u8> {
        followed_by_type(self.type_prefix(), event_type)
    }

    pub(crate) fn type_prefix(&self) -> Vec<u8> {
        type_prefix(self.incarnation)
    }

    pub(crate) fn attribute_prefix(&self, ordinal: usize) -> Vec<u8> {
        attribute_prefix(self.incarnation, ordinal)
    }

    /// All entries that the event with `fields` has, except in indexes that `wanted` leaves out.
    pub(crate) fn entries(&self, fields: &mut LazyFields<'_>, wanted: impl Fn(&[u8]) -> bool) -> Entries {
        self.entries_and_values(fields, wanted, |_, _| {})
    }

    /// As [`Self::entries`], and visits each value of the event in a field of any index but that on the event type.
    pub(crate) fn entries_and_values(
        &self,
        fields: &mut LazyFields<'_>,
        wanted: impl Fn(&[u8]) -> bool,
        mut visit: impl FnMut(&str, &Value<'_>),
    ) -> Entries {
        let event = fields.event();
        let mut entries = Entries::default();
        let of_type = self.type_prefix();
        if wanted(&of_type) {
            entries.of_keys.push(followed_by_type(of_type, &event.stored.event_type));
        }
        if self.has_only_type() {
            return entries;
        }
        let leaves = self.names.select(fields);
        self.names.values(&leaves).for_each(|(name, value)| visit(name, value));
        let of = |key: &str| self.names.find(key).map_or(&[][..], |name| leaves.of(name));
        for (ordinal, index) in self.attributes.iter().enumerate() {
            // Also the data's values of this name: a query asks for both.
            let values = of(&index.key);
            if !values.is_empty() && wanted(&self.attribute_prefix(ordinal)) {
                entries.add((self.attribute_prefix(ordinal), true), iter::once((values, ValueType::Any)));
            }
        }
        for index in &self.created {
            let (prefix, indexed) = (created_prefix(index.id), &index.definition.fields);
            if wanted(&prefix)
                && !of(&indexed[0].key).is_empty()
                && let Some(condition) = index.first_match(fields)
            {
                entries.add(
                    (prefix, condition == 0),
                    indexed.iter().map(|field| (of(&field.key), field.value_type)),
                );
            }
        }
        entries
    }

    fn with_names(mut self) -> Self {
        self.collect_names();
        self
    }

    fn collect_names(&mut self) {
        let created =
            self.created.iter().flat_map(|index| &index.definition.fields).map(|field| field.key.as_str());
        self.names = Names::new(created.chain(self.attributes.iter().map(|index| index.key.as_str())));
    }
}

fn followed_by_type(mut prefix: Vec<u8>, event_type: &str) -> Vec<u8> {
    put_value(Some(&Value::Text(event_type.into())), ValueType::Any, &mut prefix);
    prefix
}

impl CreatedIndex {
    /// The first of [`Self::conditions`] that the event matches; 0 if there are none.
    fn first_match(&self, fields: &mut LazyFields<'_>) -> Option<usize> {
        let matching = self.conditions.iter().position(|(_, matcher)| matcher.matches_lazily(fields));
        matching.or(self.conditions.is_empty().then_some(0))
    }

    /// Events that match one of these have entries; none: all do. The first is the condition as it was given. If that has
    /// keys, the second has names in their place, so that the index also serves query texts.
    pub(super) fn conditions(&self) -> impl Iterator<Item = &Query> {
        self.conditions.iter().map(|(query, _)| query)
    }
}
