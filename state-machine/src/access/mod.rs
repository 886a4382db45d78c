//! Who may do what: users, roles, tokens, the mode of access, and quotas.
//!
//! Each change is an event of the catalog, and apply derives the rows from it. The hash of a password or token travels beside
//! its event, never in it, and goes into a table of its own.
//!
//! **Invariant**: [`check`] alone decides whether a change fits the rows. A node asks it for the reason before it proposes a
//! change, and apply asks it again.

mod change;
mod event;
pub mod grant;
pub mod rows;
mod rules;

pub(crate) use change::{forget_quota, take_effect};
pub use event::{AccessEvent, SUBJECT_ATTRIBUTE, Subject, Verifier};
pub use rules::{Refusal, check};

/// The boundary of the audit records that are no events of the catalog.
pub const AUDIT_BOUNDARY: &str = tidemark_proto::names::AUDIT_BOUNDARY;

/// The built-in role with the right `ADMIN`.
pub const ADMIN_ROLE: &str = "admin";

/// The built-in role of callers without credentials.
pub const ANONYMOUS_ROLE: &str = "anonymous";
