//! What only Linux has, with fallbacks for macOS. The feature `portable` selects the fallbacks on Linux too.

#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
pub(crate) use fallback::Claim;
#[cfg(all(target_os = "linux", not(feature = "portable")))]
pub(crate) use linux::Claim;

#[cfg(all(target_os = "linux", not(feature = "portable")))]
mod linux {
    use std::io;

    use tokio::net::TcpSocket;

    /// Keeps a port by keeping its socket. Linux lets a server listen beside it if both have `SO_REUSEADDR`.
    #[derive(Debug)]
    pub(crate) struct Claim {
        _bound: TcpSocket,
    }

    impl Claim {
        #[allow(clippy::unnecessary_wraps, reason = "the fallback can fail")]
        pub(crate) fn new(bound: TcpSocket) -> io::Result<Self> {
            Ok(Self { _bound: bound })
        }
    }
}

#[cfg(not(all(target_os = "linux", not(feature = "portable"))))]
mod fallback {
    use std::{
        collections::BTreeSet,
        io,
        sync::{Mutex, MutexGuard, PoisonError},
    };

    use tokio::net::TcpSocket;

    /// Keeps a port from the other claims of this process. It closes the socket, because macOS would let no server listen beside it.
    #[derive(Debug)]
    pub(crate) struct Claim {
        port: u16,
    }

    impl Claim {
        pub(crate) fn new(bound: TcpSocket) -> io::Result<Self> {
            let port = bound.local_addr()?.port();
            drop(bound);
            let is_new = claimed_ports().insert(port);
            if is_new { Ok(Self { port }) } else { Err(io::ErrorKind::AddrInUse.into()) }
        }
    }

    impl Drop for Claim {
        fn drop(&mut self) {
            claimed_ports().remove(&self.port);
        }
    }

    fn claimed_ports() -> MutexGuard<'static, BTreeSet<u16>> {
        static PORTS: Mutex<BTreeSet<u16>> = Mutex::new(BTreeSet::new());
        PORTS.lock().unwrap_or_else(PoisonError::into_inner)
    }
}
