//! The span of time that all matches of a query lie in. A search begins and ends there.

use crate::query::{Comparison, Criterion, Query, date, fields::StoreField};

/// Milliseconds since 1970; both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    pub(crate) first_ms: u64,
    pub(crate) last_ms: u64,
}

impl Times {
    /// The smallest span that holds those of all criteria.
    pub(crate) fn of(query: &Query) -> Self {
        let lowest =
            query.criteria.iter().map(|all| bounds(all, [Comparison::Gt, Comparison::Gte]).max()).min();
        let highest: Option<Vec<&str>> =
            query.criteria.iter().map(|all| bounds(all, [Comparison::Lt, Comparison::Lte]).min()).collect();
        let first_ms = lowest.flatten().and_then(|bound| date::first_time(|time| time >= bound));
        let highest = highest.into_iter().flatten().max();
        let end_ms = highest.and_then(|bound| date::first_time(|time| time > bound));
        Self {
            first_ms: first_ms.unwrap_or(0),
            last_ms: end_ms.map_or(u64::MAX, |end| end.saturating_sub(1)),
        }
    }
}

fn bounds(criterion: &Criterion, side: [Comparison; 2]) -> impl Iterator<Item = &str> {
    let of_time = criterion.tags.iter().filter(|tag| tag.key == StoreField::DateCreated.key());
    let of_side = of_time.filter(move |tag| tag.operator.narrowing().is_some_and(|own| side.contains(&own)));
    of_side.map(|tag| tag.value.as_str())
}
