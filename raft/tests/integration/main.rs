//! Tests of the segment log and of Raft groups.

mod breakable;
mod database_faults;
mod log_crash;
mod log_damage;
mod log_fixture;
mod log_format;
mod log_operation;
mod log_suite;
mod membership;
#[path = "../../../storage/tests/support/property_cases.rs"]
mod property_cases;
