//! Takes counts and names out of an answer, if its caller could not get them with a call of their own (ADR 072).
//!
//! A count for a query of the caller's choice would give away any stored value. What remains is whether the count is 0, because
//! refusals that prevent a loss depend on that.

use tidemark_proto::{
    ApiError,
    record::Right::{Consume, Manage, Read},
    v1,
};
use tidemark_state_machine::{consumer_group::Counted, counters::counters, retention::Preview};
use tidemark_storage::BoundaryHash;

use super::Api;
use crate::{
    access::{Caller, caller_may},
    convert::errors,
};

const NOT_SHOWN: &str = "(not shown)";

/// Whether the caller may learn how many events match the query of `group`.
#[derive(Clone, Copy)]
pub(super) struct Counts {
    are_shown: bool,
}

impl Counts {
    /// A consumer of the group gets those events anyway.
    pub(super) fn of_group(boundary: &str, group: &str) -> Self {
        Self { are_shown: caller_may(Read, boundary, None) || caller_may(Consume, boundary, Some(group)) }
    }

    /// Makes "at least 1" of every number but 0.
    pub(super) fn shown(self, counted: Counted) -> Counted {
        if self.are_shown || counted.events == 0 { counted } else { Counted { events: 1, is_exact: false } }
    }
}

/// What retention removes may depend on the queries of all groups, so its numbers need `READ`.
pub(super) fn preview(boundary: &str, preview: Preview) -> Preview {
    if preview.events == 0 || caller_may(Read, boundary, None) {
        return preview;
    }
    Preview {
        events: 1,
        bytes: 0,
        is_exact: false,
        undelivered: preview.undelivered.min(1),
        scheduled: 0,
        ..preview
    }
}

/// The name of a group, if `caller` may list it.
pub(super) fn group_name<'n>(caller: Option<&Caller>, boundary: &str, name: &'n str) -> &'n str {
    let may_list =
        |caller: &Caller| caller.may(Manage, boundary, None) || caller.may(Consume, boundary, Some(name));
    if caller.is_none_or(may_list) { name } else { NOT_SHOWN }
}

/// The name of an index, if `caller` may list it.
pub(super) fn index_name<'n>(caller: Option<&Caller>, boundary: &str, name: &'n str) -> &'n str {
    let may_list = |caller: &Caller| caller.may(Manage, boundary, None) || caller.may(Read, boundary, None);
    if caller.is_none_or(may_list) { name } else { NOT_SHOWN }
}

impl Api {
    /// Replaces the backlog of each group with a query by an upper bound that the caller may know: all events of the boundary.
    pub(super) async fn conceal_backlogs(
        &self,
        boundary: &str,
        groups: &mut [v1::Group],
    ) -> Result<(), ApiError> {
        let is_concealed = |group: &&mut v1::Group| {
            let Some(definition) = &group.definition else { return false };
            group.backlog > 0
                && definition.query.is_some()
                && !Counts::of_group(boundary, &definition.name).are_shown
        };
        let concealed = Vec::from_iter(groups.iter_mut().filter(is_concealed));
        if concealed.is_empty() {
            return Ok(());
        }
        let db = self.raft.database();
        let hash = BoundaryHash::of(boundary);
        let all = self
            .environment
            .blocking(move || counters(&*db, hash))
            .await
            .map_err(|fault| errors::fault(&fault))?;
        for group in concealed {
            // This replica may not have the events yet that the leader has counted.
            group.backlog = all.events.max(1);
            group.backlog_is_exact = false;
        }
        Ok(())
    }
}
