//! Tests of the engines, and of the layers of the workspace.

mod engines_against_a_model;
mod layers;
#[path = "../support/property_cases.rs"]
mod property_cases;
mod sizes;
