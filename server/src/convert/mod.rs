//! Turns outcomes, faults, events and queries into messages and errors of the API.

mod boundary;
pub(crate) mod erasure;
pub mod errors;
pub(crate) mod event;
pub(crate) mod event_batch;
mod index;
mod position;
mod query;
mod write_result;

pub use boundary::definition_to_message;
pub(crate) use boundary::{hold_to_message, preview_to_message};
pub use index::index_to_message;
pub(crate) use position::position_from_message;
pub use position::position_to_message;
pub(crate) use query::{criterion_to_message, observation_to_message, query_to_message, tag_to_message};
pub use tidemark_proto::text::event_lines::attributes_to_json;
pub use write_result::write_result;
