//! Simulator seeds, seeded faults and the simulated disk, for `make test-rust`.

mod disk;
mod failover;
mod histories;
mod ordered_groups;
#[cfg(feature = "seeded-faults")]
mod relay_faults;
#[cfg(feature = "seeded-faults")]
mod seeded_faults;
mod simulation;
#[path = "../../../node/tests/support/skip.rs"]
mod skip;
