//! The two ways in which a node arranges its threads (ADR 032), for tests on a machine of any size.

/// `server.raft_threads` and `server.runtime_threads`: those of a machine with four cores in odd turns, and with two in even ones.
pub fn threads_in_turn(turn: u64) -> (usize, usize) {
    let is_small = std::thread::available_parallelism().is_ok_and(|cores| cores.get() <= 2);
    match turn % 2 {
        // Only with the defaults does a single node serve its clients on the Raft thread.
        0 if is_small => (0, 0),
        0 => (1, 2),
        _ => (2, 4),
    }
}
