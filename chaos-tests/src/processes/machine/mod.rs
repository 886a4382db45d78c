//! What the harness takes from the machine: disks, shifted clocks, bad links and other programs.

pub(super) mod command;
pub(super) mod disks;
pub(super) mod other_clock;
pub(super) mod wire;
