//! Typed events, models and projections against a node in this process.

#![allow(clippy::unwrap_used, reason = "tests")]

mod commands;
#[path = "../../examples/courses/domain.rs"]
mod domain;
mod events;
mod projections;
mod queries;

fn vectors(section: &str) -> Vec<serde_json::Value> {
    let all: serde_json::Value =
        serde_json::from_str(include_str!("../../../clients/conformance/typed.json")).unwrap();
    all[section].as_array().unwrap().clone()
}
