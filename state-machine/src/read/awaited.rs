//! A shortcut for readers that wait: the values without which a new event cannot match their query.

use tidemark_storage::Read;

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::plan::Planner,
    query::{Comparison, Criterion, Query, Tag, Value, fields::StoreField},
    recent_values::hash_of,
    seeded,
};

/// The hashes of the values that equal a tag's.
type Equal = Vec<u64>;

/// For each criterion, its indexed `eq` tags. It holds until a chunk names the boundary as [changed](crate::Chunk::changed).
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct AwaitedValues(Vec<Vec<Equal>>);

impl AwaitedValues {
    /// Nothing unless each criterion has such a tag.
    pub fn of(
        source: &(impl Read + ?Sized),
        boundary: &Boundary,
        query: &Query,
    ) -> Result<Option<Self>, Fault> {
        let (planner, hash) = (Planner::load(source, boundary)?, boundary.hash());
        let of_tag =
            |tag: &Tag| Value::equal_to(&tag.value).map(|value| hash_of(hash, &tag.key, &value)).collect();
        let of_criterion = |criterion: &Criterion| {
            let mut tags = Vec::from_iter(criterion.tags.iter().filter(|tag| {
                tag.operator.narrowing() == Some(Comparison::Eq)
                    && (planner.has_field(&tag.key) || seeded!(AwaitsUnindexedValue))
            }));
            // Few events have a certain value, many have a certain type.
            tags.sort_by_key(|tag| tag.key == StoreField::EventType.key());
            (!tags.is_empty()).then(|| tags.into_iter().map(of_tag).collect())
        };
        let criteria: Option<_> = query.criteria.iter().map(of_criterion).collect();
        Ok(criteria.map(Self))
    }

    /// Every match has one of these.
    pub fn keys(&self) -> impl Iterator<Item = u64> {
        self.0.iter().flat_map(|tags| &tags[0]).copied()
    }

    /// Whether events with these [values](crate::Chunk::values), which are sorted, may include a match.
    pub fn may_be_among(&self, values: &[u64]) -> bool {
        let is_there = |equal: &Equal| equal.iter().any(|value| values.binary_search(value).is_ok());
        self.0.iter().any(|tags| tags.iter().all(is_there))
    }
}
