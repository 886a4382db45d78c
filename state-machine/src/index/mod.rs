//! Indexes: which events have certain values in certain fields, in the order of the values and then of positions.
//!
//! ```text
//! 'i' | index                       | values of its fields, each as `encoding` has it, | bucket | event id
//!     |                             | cut to 256 bytes                                 |  u64   |  u64
//!     +-----------------------------+
//!     | 00 | index id u64           |   created on request
//!     | 01 | incarnation u64        |   the event type
//!     | 02 | incarnation u64 | u16  |   an attribute, by the number of its appearance
//! ```
//!
//! Every boundary has an index on the event type and one on each attribute, from the attribute's first appearance on;
//! fields of JSON data are indexed on request. Definitions are replicated; entries, and how much of the history
//! has some, belong to each replica, which makes them from its events.
//!
//! **Invariant**: an entry only proposes an event, and the evaluator decides (ADR 006). An index proposes every visible
//! event that can match, so it changes how fast an answer comes and never the answer. An index may also hold copies of its
//! events (`held`).

pub mod backfill;
pub mod definition;
pub mod encoding;
pub(crate) mod entry;
pub(crate) mod held;
mod moment;
pub mod orphans;
pub(crate) mod plan;
pub(crate) mod progress;
pub(crate) mod search;
pub(crate) mod set;
pub(crate) mod spans;
pub(crate) mod values;

pub use definition::{IndexDefinition, IndexField, ValueType};
pub use entry::Named;
pub use plan::{attribute_index_name, type_index_name, unfinished_index};
pub use set::{BoundaryIndexes, CreatedIndex};
