//! What only Linux has, with fallbacks for macOS. The feature `portable` selects the fallbacks on Linux too.
//!
//! A sync needs no fallback: on macOS, the standard library's `sync_data` and `sync_all` call `F_FULLFSYNC`, which empties the
//! drive's cache.

#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
pub(crate) use fallback::*;
#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use linux::*;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux {
    use std::{fs::File, time::Duration};

    use rustix::{
        fs::{Advice, FallocateFlags},
        io::retry_on_intr,
        time::ClockId,
    };
    use tokio::net::TcpStream;

    /// A clock that never goes back, and that goes on while the machine sleeps.
    pub(crate) const BOOT_CLOCK: ClockId = ClockId::Boottime;

    /// Reserves disk space for the first `length` bytes of `file`, and makes it at least so long.
    pub(crate) fn reserve(file: &File, length: u64) -> rustix::io::Result<()> {
        retry_on_intr(|| rustix::fs::fallocate(file, FallocateFlags::empty(), 0, length))
    }

    /// Advises the system to drop the cached pages of `file`.
    pub(crate) fn release_cached_pages(file: &File) {
        // Where the file system does not take advice, everything is as it was.
        let _ = rustix::fs::fadvise(file, 0, None, Advice::DontNeed);
    }

    /// Lets a connection end when sent data stays unacknowledged for `limit` (RFC 5482).
    pub(crate) fn limit_unacknowledged_time(stream: &TcpStream, limit: Duration) {
        let limit_ms = u32::try_from(limit.as_millis()).unwrap_or(0);
        let _ = rustix::net::sockopt::set_tcp_user_timeout(stream, limit_ms);
    }
}

#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
mod fallback {
    use std::{fs::File, time::Duration};

    use rustix::{io::Errno, time::ClockId};
    use tokio::net::TcpStream;

    /// On macOS this clock goes on while the machine sleeps, as clock_gettime(3) says; the clock of `Instant` does not.
    pub(crate) const BOOT_CLOCK: ClockId = ClockId::Monotonic;

    /// Answers as a file system does that cannot reserve space. The call that `rustix` has for macOS would cut a longer file.
    pub(crate) fn reserve(_file: &File, _length: u64) -> rustix::io::Result<()> {
        Err(Errno::OPNOTSUPP)
    }

    /// Does nothing: the system drops the pages when it needs their memory.
    pub(crate) fn release_cached_pages(_file: &File) {}

    /// Does nothing: the members' own checks for a standstill end a dead connection, although later.
    pub(crate) fn limit_unacknowledged_time(_stream: &TcpStream, _limit: Duration) {}
}
