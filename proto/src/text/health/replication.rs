//! Says why a member does not keep up, from what its leader has measured.

use crate::{
    text::figures::{bytes, duration_ms},
    v1::Replication,
};

/// An entry that has waited this long for a majority is an outage, and for one member, a problem.
pub const WAIT_MS: u64 = 5_000;

/// A member that has answered no heartbeat for this long is out of the leader's reach.
pub const SILENCE_MS: u64 = 3_000;

/// Less than this is what pings and new connections amount to.
pub const MOVING_BYTES_PER_SECOND: u64 = 1_024;

/// What is wrong with a member whose disk was reverted.
pub const LOST_ENTRIES: &str = "it has lost entries that it had acknowledged";

/// What to do about a member that has lost entries.
pub const REPLACE: &str = "Its disk was probably set back to an earlier copy, so it may have forgotten a vote too. Replace it: \
                           empty its data directory, and start it with `--rejoin`, or with `--join` and then `tidemark cluster replace`.";

/// What to do about links that carry only small packets.
pub const CHECK_MTU: &str =
    "Check the MTU and the packet loss of the path: `ping -M do -s 1472` should pass.";

/// Why a member does not keep up.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Cause {
    /// A clause in which "it" is the member.
    pub what: String,
    /// The next step, in sentences.
    pub next: &'static str,
}

/// Whether the member lacks an entry that the leader had five seconds ago, or will never get another.
pub fn is_stalled(progress: &Replication) -> bool {
    progress.wait_ms >= WAIT_MS || progress.has_lost_entries
}

/// Whether its entries or its snapshot are known to arrive.
pub fn is_moving(progress: &Replication) -> bool {
    progress.bytes_per_second.is_some_and(|rate| rate >= MOVING_BYTES_PER_SECOND)
}

/// The first cause that the measurements prove. They name a disk only if the member is busy with what it has received.
pub fn cause(progress: &Replication) -> Cause {
    let error = if progress.error.is_empty() { String::new() } else { format!(" ({})", progress.error) };
    let (what, next) = if progress.has_lost_entries {
        (LOST_ENTRIES.to_owned(), REPLACE)
    } else if progress.silent_ms >= SILENCE_MS {
        let what = format!("it has not answered the leader for {}{error}", duration_ms(progress.silent_ms));
        (what, "Check that it runs, and the network from the leader to it.")
    } else if progress.is_refused {
        (format!("it does not accept them{error}"), "Its log says why.")
    } else if progress.is_disk_busy {
        let next = "It catches up by itself. If the lag grows, check its disk.";
        ("the entries that it has received wait for its disk".to_owned(), next)
    } else {
        match progress.bytes_per_second {
            Some(rate) if is_moving(progress) => {
                let next = "It catches up by itself. If the lag grows, check its network and its processor.";
                (format!("it receives {}/s", bytes(rate)), next)
            }
            Some(_) => ("heartbeats arrive, but entries do not".to_owned(), CHECK_MTU),
            None => {
                ("the cause is not known yet".to_owned(), "If this lasts, read its log and the leader's.")
            }
        }
    };
    Cause { what, next }
}
