//! Recognises bounds that stand for one time. Python and TypeScript compare a time so, to find its finer spellings too (ADR 071).

use super::spans::is_prefix;
use crate::query::{Comparison, Tag, date::milliseconds};

/// Whether only times within two adjacent milliseconds meet `bounds`. Few events have such a time, as with `eq`.
pub(super) fn is_one_moment(bounds: &[&Tag]) -> bool {
    let first_of = |comparison| {
        let tag = bounds.iter().find(|tag| tag.operator.predicate().comparison == comparison)?;
        milliseconds(&tag.value)
    };
    let has_prefix = bounds.iter().any(|tag| is_prefix(tag) && milliseconds(&tag.value).is_some());
    let range = first_of(Comparison::Gte).zip(first_of(Comparison::Lte));
    has_prefix || range.is_some_and(|(first, last)| last - first <= 1)
}
