//! Lets a test compare each shortcut of checks, reads and apply with the general path that it replaces. A difference panics.

use std::cell::Cell;

thread_local! {
    /// Per thread, as seeded faults are: a simulation runs on one thread.
    static ENABLED: Cell<bool> = const { Cell::new(false) };
}

/// Turns the comparisons on for the current thread. They change no outcome, and cost more than the shortcuts save.
pub fn enable() {
    ENABLED.set(true);
}

/// Whether the comparisons are on for the current thread.
pub fn is_enabled() -> bool {
    ENABLED.get()
}
