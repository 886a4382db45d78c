//! JSON Schema 2020-12 for the data of events, and what schemas say about queries. ADR 050 says why this is not a library.
//!
//! **Invariant**: nothing here opens a file or a connection, recursion is bounded, and every check ends with its [`Budget`].

mod binding;
mod budget;
mod compile;
mod dialect;
mod disagreements;
mod fields;
mod gaps;
mod infer;
mod json;
mod misfit;
mod model;
mod names;
mod pattern;
mod renames;
mod set;
mod slips;
mod validate;

pub use budget::{Budget, OverBudget};
pub use compile::{InvalidSchema, canonical};
pub use dialect::{SchemaWarning, declared_form, warnings};
pub use disagreements::{Disagreement, Disagreements};
pub use gaps::Gap;
pub use infer::Inference;
pub use renames::{field_of, may_have_aliases, may_rename};
pub use set::{Event, Schemas, Verdict};
pub use slips::{Slip, SlipKind};
