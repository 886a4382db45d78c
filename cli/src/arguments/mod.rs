//! Parses and prints the values that several commands take as arguments.

pub mod command_line;
pub mod consistency;
pub mod invocation;
pub mod overview;
pub mod position;
pub mod query;
pub mod rewind;
pub mod time;
pub mod time_span;
pub mod version;

#[cfg(all(test, feature = "console", feature = "orisun"))]
mod reference;
