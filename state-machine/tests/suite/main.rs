//! The state machine from outside: golden scripts, properties against a naive reference, and crashes.

mod catalog;
mod codec;
mod conditional;
mod contexts;
mod crafted;
mod encodings;
mod first_format;
mod first_visible;
mod fixture;
mod golden;
mod groups;
mod history;
mod indexes;
mod leases;
mod names;
mod positions;
mod properties;
#[path = "../../../storage/tests/support/property_cases.rs"]
mod property_cases;
mod queries;
mod query_reference;
mod query_texts;
mod reference;
mod retention;
mod scenarios;
mod schedule;
#[cfg(feature = "seeded-faults")]
mod seeded_faults;
