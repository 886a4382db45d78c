//! A second evaluator of queries, which shares no code with the store.

use tidemark_storage::Position;

use crate::history::{Facts, Query, SeenEvent, TYPE_KEY, Tag};

/// The place of the latest match among `events`, which ascend.
pub(super) fn latest(events: &[SeenEvent], query: &Query) -> Position {
    let found = events.iter().rev().find(|event| matches(query, &event.facts));
    found.map_or(Position::NONE, |event| event.position)
}

/// Whether any criterion matches with all of its tags.
pub(super) fn matches(query: &Query, facts: &Facts) -> bool {
    query.0.iter().any(|tags| tags.iter().all(|tag| holds(tag, facts)))
}

fn holds(tag: &Tag, facts: &Facts) -> bool {
    if tag.key == TYPE_KEY {
        facts.event_type == tag.value
    } else {
        facts.fields.get(&tag.key) == Some(&tag.value)
    }
}

#[cfg(test)]
mod tests {
    use super::{
        super::fixture::{at, event, fact, of_account, of_type, tag},
        *,
    };

    #[test]
    fn all_tags_of_any_criterion_match() {
        let facts = fact("x", 1, "Opened", "a1").facts;
        assert!(matches(&of_type("Opened"), &facts) && matches(&of_account("a1"), &facts));
        let both = |account| Query(vec![vec![tag(TYPE_KEY, "Opened"), tag("account", account)]]);
        assert!(matches(&both("a1"), &facts) && !matches(&both("a2"), &facts));
        let either = Query(vec![vec![tag(TYPE_KEY, "Closed")], vec![tag("account", "a1")]]);
        assert!(matches(&either, &facts));
        assert!(!matches(&of_account("a1"), &event("y", 2).facts), "no such field");
    }

    #[test]
    fn the_latest_match_is_the_last_one() {
        let log = [fact("x", 1, "Opened", "a1"), fact("y", 2, "Moved", "a1"), fact("z", 3, "Moved", "a2")];
        assert_eq!(latest(&log, &of_account("a1")), at(2));
        assert_eq!(latest(&log[..1], &of_account("a1")), at(1));
        assert_eq!(latest(&log, &of_type("Closed")), Position::NONE);
    }
}
