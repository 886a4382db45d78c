//! Reserves ports on loopback.

use std::{fmt, io, net::Ipv4Addr, ops::Range};

use tokio::net::TcpSocket;

use crate::platform::Claim;

/// Ports outside the range from which Linux takes those of outgoing connections (from 32768). They also stay free in the
/// network namespace of a node, where a reservation has no effect.
pub(crate) const PORTS: Range<u16> = 15_000..32_000;

/// Many more than there are ports in use on any sensible machine.
const TRIES: usize = 2_000;

/// A port on loopback that Linux gives to nobody else while this exists. It refuses connections, except while a server with
/// `SO_REUSEADDR` listens on it. It is shown as its number.
///
/// On macOS the port was free when it was reserved, and only this process knows of the reservation.
#[derive(Debug)]
pub struct ReservedPort {
    number: u16,
    _claim: Claim,
}

impl ReservedPort {
    /// Reserves any free one.
    ///
    /// # Errors
    /// The system has no port or descriptor left.
    pub fn new() -> io::Result<Self> {
        // On macOS, a port of the system's choice could go to an outgoing connection before the server listens.
        for _ in 0..TRIES {
            match Self::at(rand::random_range(PORTS)) {
                Err(error) if error.kind() == io::ErrorKind::AddrInUse => {}
                outcome => return outcome,
            }
        }
        Err(io::ErrorKind::AddrInUse.into())
    }

    fn at(number: u16) -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.bind((Ipv4Addr::LOCALHOST, number).into())?;
        // Only after `bind`, which would otherwise succeed beside another reservation.
        socket.set_reuseaddr(true)?;
        Ok(Self { number, _claim: Claim::new(socket)? })
    }
}

impl fmt::Display for ReservedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}
