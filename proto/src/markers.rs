//! The words by which a detail of an error is found again in its message.
//!
//! ADR 027 keeps the variants of `ApiError` as they are, so newer details travel inside their strings. Programs of other releases
//! parse these words, and so they must never change.

/// Separates the name of a limit from the field that exceeds it.
pub(crate) const FOR_FIELD: &str = " for ";

/// Separates the name of a scan budget from the index that is still being built.
pub(crate) const UNFINISHED_INDEX: &str = " until the build of ";

/// Begins the message of `OTHER_CLUSTER`. The cluster's identity follows.
pub(crate) const OTHER_CLUSTER: &str = "the node belongs to another cluster, ";

/// Begins the message of `HISTORY_LOST`. The last position that has survived follows.
pub(crate) const HISTORY_LOST: &str = "the position belongs to a history that a restore has lost after ";

/// Begins the message of `HISTORY_REMOVED`.
pub(crate) const HISTORY_REMOVED: &str = "old events are removed";

/// Follows [`HISTORY_REMOVED`] if the cut is known, and stands before it.
pub(crate) const REMOVED_UP_TO: &str = " up to ";

/// Stands before the place of a mistake in a query text.
pub(crate) const QUERY_PLACE: &str = " (character ";

/// Stands before the suggested correction of a query text.
pub(crate) const QUERY_SUGGESTION: &str = "; write: ";

#[cfg(test)]
mod tests {
    use crate::{ApiError, ClusterIdentity, query_text, v1};

    #[test]
    fn messages_have_the_words_that_other_releases_parse() {
        let position = v1::Position { commit_position: 7, prepare_position: 9 };
        let over_budget = ApiError::ScanBudgetExceeded {
            limit: "check_scan_keys".to_owned(),
            maximum: 1,
            index: 0,
            fields: Vec::new(),
        };
        let mistake = query_text::parse_query("a==1").unwrap_err().refusal("query.text");
        let messages = [
            (
                ApiError::history_lost(position),
                "the position belongs to a history that a restore has lost after 7/9:",
            ),
            (ApiError::history_removed(Some(position), "advice"), "old events are removed up to 7/9:"),
            (ApiError::field_too_large("data", "event_bytes", 1, 2), "event_bytes for data"),
            (over_budget.with_unfinished_index(Some("by_sku")), "check_scan_keys until the build of by_sku"),
            (
                ApiError::other_cluster(ClusterIdentity::new([0xab; 16], None)),
                "the node belongs to another cluster, abab",
            ),
            (mistake.clone(), " (character 3, "),
            (mistake, "; write: a"),
        ];
        for (error, words) in messages {
            assert!(format!("{error:?}").contains(words), "{error:?}");
        }
    }
}
