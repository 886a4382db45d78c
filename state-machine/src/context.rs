//! The context of a save: the facts that its decision was based on (Command Context Consistency).
//!
//! An [`Observation`] says of one query which event is the latest visible one that matches it. A save commits only if
//! all of its observations hold when it is applied. The leader checks them against the history, outside of apply, on
//! a snapshot; the snapshot's frontier goes into the log with the save, and apply checks what became visible after it.

mod basis;

use std::{collections::BTreeSet, ops::Range, sync::Arc};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::Position;

pub use self::basis::Basis;
use crate::{
    access::Verifier,
    fault::Malformed,
    query::{Comparison, Criterion, Predicate, Query, Tag},
    read::PreparedQuery,
    seeded,
};

/// One fact: the latest visible event that matches `query` is the one at `position`, or as its [`ObservationKind`] says.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Observation {
    /// In canonical form.
    pub query: Query,
    /// [`Position::NONE`]: nothing matches.
    pub position: Position,
}

/// What an observation says of its position.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum ObservationKind {
    /// The latest match is there.
    Latest,
    /// Nothing after it matches, whatever is there or before it.
    After,
}

/// The events that an observation means, but misses because they have other names.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Missed {
    /// Index of the observation within its context.
    pub observation_index: u32,
    /// In canonical form.
    pub query: Query,
    /// Instead, `query` replaces that of the observation, whose negations would let events with other names match.
    pub replaces: bool,
}

/// The observations of one save, decoded and as the bytes that the log and the table of write contexts hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct WriteContext {
    observations: Arc<[Observation]>,
    /// One for each observation; none if all are [`ObservationKind::Latest`], which spares most saves an allocation.
    kinds: Option<Arc<[ObservationKind]>>,
    encoded: Bytes,
    /// No part of `encoded`, which readers get.
    verifier: Verifier,
    /// No part of `encoded` either.
    basis: Option<Box<Basis>>,
}

impl WriteContext {
    /// The context of these observations of latest matches, at least one.
    pub fn new(observations: Vec<Observation>) -> Self {
        Self::of_kinds(
            observations.into_iter().map(|observation| (observation, ObservationKind::Latest)).collect(),
        )
    }

    /// The context of these observations, at least one.
    pub fn of_kinds(observations: Vec<(Observation, ObservationKind)>) -> Self {
        let record = record::WriteContext { observations: observations.iter().map(to_record).collect() };
        Self::with_encoding(observations, record.encode_to_vec().into())
    }

    fn with_encoding(observations: Vec<(Observation, ObservationKind)>, encoded: Bytes) -> Self {
        let kinds = || observations.iter().map(|(_, kind)| *kind);
        let kinds = kinds().any(|kind| kind != ObservationKind::Latest).then(|| kinds().collect());
        Self {
            observations: observations.into_iter().map(|(observation, _)| observation).collect(),
            kinds,
            encoded,
            verifier: Verifier::default(),
            basis: None,
        }
    }

    /// With further observations after its own.
    #[must_use]
    pub fn and(&self, more: impl Iterator<Item = (Observation, ObservationKind)>) -> Self {
        Self::of_kinds(self.iter().map(|(own, kind)| (own.clone(), kind)).chain(more).collect())
            .with_basis(self.basis().filter(|_| !seeded!(GuardDropsBasis)))
    }

    /// A `fire_if` that also fails if one of the `missed` events comes after the position of its observation.
    #[must_use]
    pub fn with_missed(&self, missed: &[Missed]) -> Self {
        if missed.is_empty() {
            return self.clone();
        }
        let mut all = Vec::from_iter(self.iter().map(|(own, kind)| (own.clone(), kind)));
        for Missed { observation_index, query, .. } in missed.iter().filter(|one| one.replaces) {
            all.get_mut(*observation_index as usize)
                .into_iter()
                .for_each(|(own, _)| own.query.clone_from(query));
        }
        all.extend(missed.iter().filter(|one| !one.replaces).map(
            |Missed { observation_index, query, .. }| {
                let own = self.observations.get(*observation_index as usize);
                let position = own.map_or(Position::START, |own| own.position.max(Position::START));
                (Observation { query: query.clone(), position }, ObservationKind::After)
            },
        ));
        Self::of_kinds(all)
    }

    /// The own observation for which the one at `index` of [`with_missed`](Self::with_missed) stands.
    pub fn own_index(&self, index: u32, missed: &[Missed]) -> u32 {
        let added = (index as usize)
            .checked_sub(self.observations.len())
            .and_then(|at| missed.iter().filter(|one| !one.replaces).nth(at));
        added.map_or(index, |added| added.observation_index)
    }

    /// Reads the encoded form.
    pub fn decode(encoded: Bytes) -> Result<Self, Malformed> {
        let record = record::WriteContext::decode(encoded.clone()).map_err(|_| Malformed::Context)?;
        let observations: Vec<_> =
            record.observations.into_iter().map(from_record).collect::<Result<_, _>>()?;
        if observations.is_empty() {
            return Err(Malformed::Context);
        }
        Ok(Self::with_encoding(observations, encoded))
    }

    /// The observations, in the order of the request.
    pub fn observations(&self) -> &[Observation] {
        &self.observations
    }

    /// The observations with their kinds.
    pub fn iter(&self) -> impl ExactSizeIterator<Item = (&Observation, ObservationKind)> {
        let kind = |index: usize| self.kinds.as_ref().map_or(ObservationKind::Latest, |kinds| kinds[index]);
        self.observations.iter().enumerate().map(move |(index, observation)| (observation, kind(index)))
    }

    /// The names of the tags that an erasure has replaced by `exists`, in these observations.
    pub fn erased_names(&self, indexes: Range<usize>) -> BTreeSet<String> {
        let observations =
            record::WriteContext::decode(self.encoded.clone()).unwrap_or_default().observations;
        let queries = observations
            .into_iter()
            .take(indexes.end)
            .skip(indexes.start)
            .filter_map(|observation| observation.query);
        let tags = queries.flat_map(|query| query.criteria).flat_map(|criterion| criterion.tags);
        tags.filter(|tag| tag.erased).map(|tag| tag.key).collect()
    }

    /// The query of each observation, without a copy.
    pub(crate) fn prepared_queries(&self) -> impl Iterator<Item = PreparedQuery> {
        (0..self.observations.len())
            .map(|index| PreparedQuery::observed(Arc::clone(&self.observations), index))
    }

    /// Whether it needs [feature level 11](crate::command::FEATURE_LEVEL_NAMES).
    pub fn is_extended(&self) -> bool {
        self.kinds.is_some() || self.observations.iter().any(|observation| observation.query.is_extended())
    }

    /// The context of a change of access that brings the hash of a secret with it.
    #[must_use]
    pub fn with_verifier(self, verifier: Verifier) -> Self {
        Self { verifier, ..self }
    }

    pub(crate) fn verifier(&self) -> &Verifier {
        &self.verifier
    }

    /// The context of a decision that may have read a stale view.
    #[must_use]
    pub fn with_basis(self, basis: Option<Basis>) -> Self {
        Self { basis: basis.map(Box::new), ..self }
    }

    pub(crate) fn basis(&self) -> Option<Basis> {
        self.basis.as_deref().copied()
    }

    /// The encoded form.
    pub fn encoded(&self) -> &Bytes {
        &self.encoded
    }
}

/// What the leader's check of a context against the history found: all observations held.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CheckedHistory {
    /// Bucket of the clock and last event id of the snapshot that was checked. Whatever becomes visible later sorts
    /// after it.
    pub frontier: Position,
    /// When the observed event of each observation expires; `None`: never, or nothing was observed.
    pub observed_expires_at_ms: Vec<Option<u64>>,
    /// The snapshot's clock, milliseconds since 1970. It tells a leader what has come due since.
    pub clock_ms: u64,
}

/// Stands for "never" where every observation needs a number.
const NEVER_MS: u64 = u64::MAX;

impl CheckedHistory {
    pub(crate) fn to_record(&self) -> record::CheckedHistory {
        record::CheckedHistory {
            frontier: Some(position_to_record(self.frontier)),
            observed_expires_at_ms: self
                .observed_expires_at_ms
                .iter()
                .map(|expires_at_ms| expires_at_ms.unwrap_or(NEVER_MS))
                .collect(),
            clock_ms: self.clock_ms,
        }
    }

    pub(crate) fn from_record(checked: record::CheckedHistory) -> Result<Self, Malformed> {
        let frontier = position_from_record(checked.frontier.ok_or(Malformed::Context)?);
        if frontier < Position::START {
            return Err(Malformed::Context);
        }
        let expires = checked.observed_expires_at_ms.into_iter();
        let expires = expires.map(|expires_at_ms| (expires_at_ms != NEVER_MS).then_some(expires_at_ms));
        Ok(Self { frontier, observed_expires_at_ms: expires.collect(), clock_ms: checked.clock_ms })
    }
}

fn to_record((observation, kind): &(Observation, ObservationKind)) -> record::Observation {
    record::Observation {
        query: Some(query_to_record(&observation.query)),
        position: Some(position_to_record(observation.position)),
        after: *kind == ObservationKind::After,
    }
}

fn from_record(observation: record::Observation) -> Result<(Observation, ObservationKind), Malformed> {
    let kind = if observation.after { ObservationKind::After } else { ObservationKind::Latest };
    let (Some(query), Some(position)) = (observation.query, observation.position) else {
        return Err(Malformed::Context);
    };
    Ok((Observation { query: query_from_record(query)?, position: position_from_record(position) }, kind))
}

/// A query as it is stored.
pub fn query_to_record(query: &Query) -> record::Query {
    let tag = |tag: &Tag| {
        let Predicate { comparison, by_name, negated } = tag.operator.predicate();
        let operator = comparison_to_record(comparison).into();
        record::Tag {
            key: tag.key.clone(),
            operator,
            value: tag.value.clone(),
            by_name,
            negated,
            erased: false,
        }
    };
    let criterion =
        |criterion: &Criterion| record::Criterion { tags: criterion.tags.iter().map(tag).collect() };
    record::Query { criteria: query.criteria.iter().map(criterion).collect() }
}

/// Reads a stored query. One that could not have been accepted is malformed: in the log it would have no meaning.
pub fn query_from_record(query: record::Query) -> Result<Query, Malformed> {
    let tag = |tag: record::Tag| {
        let record::Tag { key, operator, value, by_name, negated, .. } = tag;
        let is_it = |comparison: &Comparison| i32::from(comparison_to_record(*comparison)) == operator;
        let comparison = Comparison::ALL.into_iter().find(is_it).ok_or(Malformed::Context)?;
        Ok(Tag { key, operator: Predicate { comparison, by_name, negated }.into(), value })
    };
    let criterion = |criterion: record::Criterion| {
        Ok(Criterion { tags: criterion.tags.into_iter().map(tag).collect::<Result<_, Malformed>>()? })
    };
    let criteria = query.criteria.into_iter().map(criterion).collect::<Result<_, Malformed>>()?;
    let query = Query { criteria };
    query.check().map_err(|_| Malformed::Context)?;
    Ok(query)
}

fn comparison_to_record(comparison: Comparison) -> record::Operator {
    match comparison {
        Comparison::Eq => record::Operator::Eq,
        Comparison::Ne => record::Operator::Ne,
        Comparison::Gt => record::Operator::Gt,
        Comparison::Gte => record::Operator::Gte,
        Comparison::Lt => record::Operator::Lt,
        Comparison::Lte => record::Operator::Lte,
        Comparison::Prefix => record::Operator::Prefix,
        Comparison::Exists => record::Operator::Exists,
    }
}

/// A position as it is stored, logged and sent between members.
pub fn position_to_record(position: Position) -> record::Position {
    record::Position {
        commit_position: position.commit_position,
        prepare_position: position.prepare_position,
    }
}

/// A position that was stored, logged or sent; whether it is a place is for the reader to check.
pub fn position_from_record(position: record::Position) -> Position {
    Position { commit_position: position.commit_position, prepare_position: position.prepare_position }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::query::Operator;

    fn observation(operator: Operator, position: Position) -> Observation {
        let tag = Tag { key: "a".into(), operator, value: "1".into() };
        Observation { query: Query { criteria: vec![Criterion { tags: vec![tag] }] }, position }
    }

    #[test]
    fn a_context_round_trips() {
        let operators =
            [Operator::Eq, Operator::Ne, Operator::Gt, Operator::Gte, Operator::Lt, Operator::Lte];
        let observations = operators.map(|operator| observation(operator, Position::NONE)).to_vec();
        let context = WriteContext::new(observations.clone());
        let decoded = WriteContext::decode(context.encoded().clone()).expect("well formed");
        assert_eq!(decoded, context);
        assert_eq!(decoded.observations(), observations);
        assert!(!decoded.is_extended());
    }

    #[test]
    fn names_negations_and_kinds_round_trip_and_need_the_newer_level() {
        for comparison in Comparison::ALL {
            for bits in 1..8 {
                let predicate = Predicate { comparison, by_name: bits & 1 != 0, negated: bits & 2 != 0 };
                let kind = if bits & 4 == 0 { ObservationKind::Latest } else { ObservationKind::After };
                let observation = observation(predicate.into(), Position::START);
                let encoded = WriteContext::of_kinds(vec![(observation.clone(), kind)]).encoded().clone();
                let decoded = WriteContext::decode(encoded).expect("well formed");
                assert!(decoded.iter().eq([(&observation, kind)]) && decoded.is_extended(), "{decoded:?}");
            }
        }
    }

    #[test]
    fn what_no_leader_may_propose_is_malformed() {
        assert!(WriteContext::decode(Bytes::new()).is_err(), "no observation");
        assert!(WriteContext::decode(Bytes::from_static(b"\xff")).is_err(), "no message");
        let no_criteria = record::WriteContext {
            observations: vec![record::Observation {
                query: Some(record::Query::default()),
                position: Some(record::Position::default()),
                after: false,
            }],
        };
        assert!(WriteContext::decode(no_criteria.encode_to_vec().into()).is_err());
        let no_position = record::WriteContext { observations: vec![record::Observation::default()] };
        assert!(WriteContext::decode(no_position.encode_to_vec().into()).is_err());
        let unknown = record::Tag { key: "a".into(), operator: 9, value: "1".into(), ..Default::default() };
        let query = record::Query { criteria: vec![record::Criterion { tags: vec![unknown] }] };
        assert!(query_from_record(query).is_err());
    }

    #[test]
    fn a_checked_history_round_trips() {
        let checked = CheckedHistory {
            frontier: Position { commit_position: 7, prepare_position: 3 },
            observed_expires_at_ms: vec![None, Some(0), Some(u64::MAX - 1)],
            clock_ms: 9,
        };
        assert_eq!(CheckedHistory::from_record(checked.to_record()).expect("well formed"), checked);
        assert!(CheckedHistory::from_record(record::CheckedHistory::default()).is_err());
    }
}
