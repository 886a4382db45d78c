//! Explains a query: which indexes each criterion uses.

use tidemark_storage::Read;

use crate::{
    boundary::Boundary,
    fault::Fault,
    index::plan::{CriterionPlan, Planner},
    query::{Criterion, Query},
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
    let plans = Planner::load(source, boundary)?.plan(query);
    let explained = query.criteria.iter().zip(plans).map(|(criterion, plan)| {
        let (indexes, way) = match plan {
            None => (Vec::new(), AccessPath::Scan),
            Some(CriterionPlan::Ranges(ranges)) => (vec![ranges.index], AccessPath::Range),
            Some(CriterionPlan::Intersect(lists)) => {
                let way = if lists.len() == 1 { AccessPath::Seek } else { AccessPath::Intersect };
                (lists.into_iter().map(|lists| lists.index).collect(), way)
            }
        };
        CriterionExplanation { criterion: criterion.clone(), indexes, way }
    });
    Ok(explained.collect())
}
