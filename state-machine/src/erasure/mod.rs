//! Erasure takes fields out of events, which stay in their places (ADR 037).
//!
//! A [`Planner`] has the query and the removed values in memory, and finds the rows on a snapshot. Its steps name only rows and
//! fields, and apply edits the bytes that those rows have then. So repeated and overlapping erasures restore nothing.

mod catalog;
mod changed;
mod id;
mod indexed;
mod json;
mod kept;
mod offline;
mod plan;
mod report;
pub(crate) mod rows;
mod scope;
mod selection;
#[cfg(test)]
mod tests;
mod unmatched;
mod values;

pub use catalog::{
    ErasureEvent, ErasureRow, ErasureState, find, is_in_effect, lease_name, state_of, visit_newest,
};
pub use id::{Reach, new_id, time_of};
pub use kept::KEPT_CONDITION;
pub use offline::{erase_offline, erase_offline_with, record_offline};
pub use plan::{MATCHES_MAX, Pass, Plan, PlanError, Planner, Request};
pub use report::{Counts, RemovedName, Report};
pub use scope::{FindMissed, OtherNames};
pub use selection::{DATA, Field, ID, METADATA, Selection, covers, overlap};
pub use values::SEARCHED_MAX;
