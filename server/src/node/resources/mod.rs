//! What a node takes from its machine: open files, disk space, memory and threads.

pub(super) mod descriptors;
pub(super) mod disk;
pub(super) mod memory;
pub(super) mod platform;
pub(super) mod threads;
pub(super) mod usage;
