//! The text of a checkpoint, which all clients share (ADR 038), and where it lets a projection go on.

use std::fmt;

use tidemark_client::{ApiError, Error, v1};
use tidemark_proto::query_text::{observed_text, parse_position};

use crate::{ProjectionError, selection::order};

/// `POSITION INCARNATION@CLUSTER POSITION APPLIED QUERY BOUNDARY`. Earlier clients write only the first two parts, and may keep the
/// others as they find them.
#[derive(Debug, Clone, Default, PartialEq)]
pub(crate) struct Checkpoint {
    pub(crate) position: v1::Position,
    /// `INCARNATION@CLUSTER`. Empty in the empty checkpoint.
    pub(crate) origin: String,
    /// The last event in the read model.
    pub(crate) applied: v1::Position,
    /// A `v1::Query` in base64. Both are empty if an earlier client has written the checkpoint.
    pub(crate) query: String,
    pub(crate) boundary: String,
}

impl Checkpoint {
    /// # Errors
    /// It is not a checkpoint, or that of another boundary.
    pub(crate) fn parse(text: &str, projection: &str, boundary: &str) -> Result<Self, ProjectionError> {
        let parse = || {
            let parts = Vec::from_iter(text.splitn(6, ' '));
            let (position, origin) = (parse_position(parts[0])?, (*parts.get(1)?).to_owned());
            let [first, _, second, applied, query, boundary] = parts[..] else {
                return Some(Self { position, origin, applied: position, ..Self::default() });
            };
            let applied = if first == second { parse_position(applied)? } else { position };
            Some(Self { position, origin, applied, query: query.to_owned(), boundary: boundary.to_owned() })
        };
        let parsed = if text.is_empty() { Some(Self::default()) } else { parse() };
        let parsed = parsed.ok_or_else(|| ProjectionError::OtherLog(projection.to_owned()))?;
        if !parsed.boundary.is_empty() && parsed.boundary != boundary {
            let (projection, wanted) = (projection.to_owned(), boundary.to_owned());
            return Err(ProjectionError::OtherBoundary { projection, stored: parsed.boundary, wanted });
        }
        Ok(Self { boundary: boundary.to_owned(), ..parsed })
    }
}

impl fmt::Display for Checkpoint {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let [position, applied] =
            [self.position, self.applied].map(|position| observed_text(Some(&position)));
        write!(f, "{position} {} {position} {applied} {} {}", self.origin, self.query, self.boundary)
    }
}

/// The identity of a cluster may grow.
pub(crate) fn is_same_log(one: &str, other: &str) -> bool {
    one.starts_with(other) || other.starts_with(one)
}

/// The log of a boundary, as the cluster has described it.
#[derive(Debug, Clone)]
pub(crate) struct History {
    pub(crate) incarnation: u64,
    pub(crate) cluster: String,
    pub(crate) cut: Option<v1::Position>,
    pub(crate) ancestors: Vec<v1::Ancestor>,
}

impl History {
    pub(crate) fn origin(&self) -> String {
        format!("{}@{}", self.incarnation, self.cluster)
    }

    /// The checkpoint from which a projection goes on in this history.
    pub(crate) fn adopt(&self, stored: Checkpoint, projection: &str) -> Result<Checkpoint, ProjectionError> {
        let origin = self.origin();
        if is_same_log(&stored.origin, &origin) {
            return Ok(Checkpoint { origin: origin.max(stored.origin.clone()), ..stored });
        }
        let is_stored = |ancestor: &&v1::Ancestor| {
            is_same_log(&stored.origin, &format!("{}@{}", self.incarnation, ancestor.cluster_identity))
        };
        let ancestor = self
            .ancestors
            .iter()
            .find(is_stored)
            .ok_or_else(|| ProjectionError::OtherLog(projection.to_owned()))?;
        let [commit_position, prepare_position] =
            [ancestor.clock_ms, ancestor.last_event_id].map(|limit| i64::try_from(limit).unwrap_or(i64::MAX));
        let has_survived = |at: &v1::Position| {
            at.commit_position <= commit_position && at.prepare_position <= prepare_position
        };
        if has_survived(&stored.position) {
            return Ok(Checkpoint { origin, ..stored });
        }
        if !has_survived(&stored.applied) {
            let mut lost = ApiError::history_lost(v1::Position { commit_position, prepare_position });
            if let ApiError::HistoryLost { message, .. } = &mut lost {
                *message += &format!(". The projection {projection} has applied such events: reset it");
            }
            return Err(Error::Api(lost).into());
        }
        let is_between =
            |cut: &v1::Position| order(stored.applied) < order(*cut) && order(*cut) <= order(stored.position);
        let position = self.cut.filter(is_between).filter(has_survived).unwrap_or(stored.applied);
        Ok(Checkpoint { position, origin, ..stored })
    }
}

#[cfg(test)]
mod tests {
    use serde_json::Value;

    use super::*;

    #[test]
    fn a_checkpoint_goes_on_or_is_refused_as_in_the_other_languages() {
        let vectors: Value =
            serde_json::from_str(include_str!("../../clients/conformance/checkpoints.json")).unwrap();
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        let ancestors =
            Vec::from_iter(vectors["ancestors"].as_array().unwrap().iter().map(|one| v1::Ancestor {
                cluster_identity: text(&one["cluster_identity"]),
                last_event_id: one["last_event_id"].as_u64().unwrap(),
                clock_ms: one["clock_ms"].as_u64().unwrap(),
            }));
        for case in vectors["cases"].as_array().unwrap() {
            let position = |key: &str| case[key].as_str().and_then(parse_position);
            let history = History {
                incarnation: vectors["incarnation"].as_u64().unwrap(),
                cluster: text(&vectors["cluster_identity"]),
                cut: position("cut"),
                ancestors: ancestors.clone(),
            };
            let parse = |stored: &str| Checkpoint::parse(stored, "p", &text(&case["boundary"]));
            match (
                parse(&text(&case["checkpoint"])).and_then(|stored| history.adopt(stored, "p")),
                &*text(&case["error"]),
            ) {
                (Ok(adopted), "") => {
                    assert_eq!(
                        [Some(adopted.position), Some(adopted.applied)],
                        ["after", "applied"].map(position),
                        "{case}"
                    );
                    assert_eq!(
                        parse(&adopted.to_string()).unwrap(),
                        Checkpoint { origin: history.origin(), ..adopted }
                    );
                }
                (
                    Err(ProjectionError::Client(Error::Api(ApiError::HistoryLost { last_position, .. }))),
                    "history_lost",
                ) => {
                    assert_eq!(Some(last_position), position("last_position"), "{case}");
                }
                (Err(ProjectionError::OtherLog(_)), "other_log")
                | (Err(ProjectionError::OtherBoundary { .. }), "other_boundary") => {}
                (outcome, _) => panic!("{outcome:?} for {case}"),
            }
        }
    }
}
