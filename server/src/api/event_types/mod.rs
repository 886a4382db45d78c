//! The event types of a boundary: what is stored, and what is declared.

mod checks;
mod list;
mod mode;
mod renames;
mod schemas;
