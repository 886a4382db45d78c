//! Explains a query: which indexes each criterion uses.

use tidemark_storage::Read;

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::plan::{CriterionPlan, Planner},
    query::{Criterion, Query, Tag},
};

/// How one criterion is searched for.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CriterionExplanation {
    /// The criterion.
    pub criterion: Criterion,
    /// Names of the indexes; none: a scan.
    pub indexes: Vec<String>,
    /// What is done with them.
    pub way: AccessPath,
    /// One of them holds its events, so those are not looked up.
    pub holds_events: bool,
}

/// How a criterion uses indexes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum AccessPath {
    /// Nothing: all events are looked at, also for the other criteria of the query.
    Scan,
    /// The entries of one value are gone through in the order of positions.
    Seek,
    /// As with one, over the positions that are in all of them.
    Intersect,
    /// All entries of a range of values are looked at.
    Range,
}

/// The access path of each criterion of `query`.
pub fn explain(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    query: &Query,
) -> Result<Vec<CriterionExplanation>, Fault> {
    Ok(explain_with_filters(source, boundary, query)?.into_iter().map(|(explained, _)| explained).collect())
}

/// As [`explain`], each with its tags that no index finds: they only filter the events that are looked at.
pub fn explain_with_filters(
    source: &(impl Read + ?Sized),
    boundary: &Boundary,
    query: &Query,
) -> Result<Vec<(CriterionExplanation, Vec<Tag>)>, Fault> {
    let plans = Planner::load(source, boundary)?.plan(query);
    let explained = query.criteria.iter().zip(plans).map(|(criterion, plan)| {
        let holds_events = plan.as_ref().is_some_and(CriterionPlan::holds_events);
        let (indexes, way, found) = match plan {
            None => (Vec::new(), AccessPath::Scan, Vec::new()),
            Some(CriterionPlan::Ranges(ranges)) => (vec![ranges.index], AccessPath::Range, ranges.tags),
            Some(CriterionPlan::Intersect(lists)) => {
                let way = if lists.len() == 1 { AccessPath::Seek } else { AccessPath::Intersect };
                let found = lists.iter().flat_map(|lists| &lists.tags).copied().collect();
                (lists.into_iter().map(|lists| lists.index).collect(), way, found)
            }
        };
        let filters = criterion.tags.iter().enumerate().filter(|(at, _)| !found.contains(at));
        let filters = filters.map(|(_, tag)| tag.clone()).collect();
        (CriterionExplanation { criterion: criterion.clone(), indexes, way, holds_events }, filters)
    });
    Ok(explained.collect())
}
