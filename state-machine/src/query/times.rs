//! The span of time that all matches of a query lie in. An event's bucket follows from its time, so a search begins and
//! ends there.

use tidemark_storage::{Bucket, EventId, Position, key};

use crate::query::{Comparison, Criterion, Query, date, fields::StoreField};

/// Milliseconds since 1970; both ends are included.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Times {
    first_ms: u64,
    last_ms: u64,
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

    /// The first and the last position that an event of these times can have.
    pub(crate) fn positions(self, time_bucket_ms: u64) -> (Position, Position) {
        let bucket = |time_ms: u64| -> Bucket { key::bucket_now(time_ms, time_bucket_ms) };
        (
            Position::new(bucket(self.first_ms), EventId::ZERO),
            Position::new(bucket(self.last_ms), EventId::MAX),
        )
    }
}

fn bounds(criterion: &Criterion, side: [Comparison; 2]) -> impl Iterator<Item = &str> {
    let of_time = criterion.tags.iter().filter(|tag| tag.key == StoreField::DateCreated.key());
    let of_side = of_time.filter(move |tag| tag.operator.narrowing().is_some_and(|own| side.contains(&own)));
    of_side.map(|tag| tag.value.as_str())
}
