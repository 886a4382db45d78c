//! Finds free ports on loopback.

use std::{
    fmt, io,
    net::{Ipv4Addr, TcpListener},
};

use tokio::net::TcpSocket;

/// Ports outside the range from which Linux takes those of outgoing connections (from 32768): the port of a node
/// that was killed stays free until it is restarted.
pub(crate) const PORTS: std::ops::Range<u16> = 15_000..32_000;

/// Distinct ports that are free at the moment. All are held until the last one is found.
pub(crate) fn free_ports(count: usize) -> Option<Vec<u16>> {
    // Many more tries than ports in use on any sensible machine.
    const TRIES: usize = 2_000;
    let mut held = Vec::new();
    for _ in 0..TRIES {
        if held.len() == count {
            break;
        }
        let port = rand::random_range(PORTS);
        if let Ok(listener) = TcpListener::bind((Ipv4Addr::LOCALHOST, port)) {
            held.push((port, listener));
        }
    }
    (held.len() == count).then(|| held.into_iter().map(|(port, _)| port).collect())
}

/// A port on loopback that Linux gives to nobody else while this exists. It refuses connections, except while a server with
/// `SO_REUSEADDR` listens on it. It is shown as its number.
#[derive(Debug)]
pub struct ReservedPort {
    number: u16,
    _bound: TcpSocket,
}

impl ReservedPort {
    /// Reserves any free one.
    ///
    /// # Errors
    /// The system has no port or descriptor left.
    pub fn new() -> io::Result<Self> {
        let socket = TcpSocket::new_v4()?;
        socket.set_reuseaddr(true)?;
        socket.bind((Ipv4Addr::LOCALHOST, 0).into())?;
        Ok(Self { number: socket.local_addr()?.port(), _bound: socket })
    }
}

impl fmt::Display for ReservedPort {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.number.fmt(f)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// A port that was only free a moment ago went to another test before its server had started, or while that was dead.
    #[test]
    fn a_reserved_port_stays_taken_after_its_server_has_ended() {
        let port = ReservedPort::new().unwrap();
        let address = format!("127.0.0.1:{port}").parse().unwrap();
        drop(TcpListener::bind(address).unwrap());
        assert_eq!(TcpSocket::new_v4().unwrap().bind(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
        assert_eq!(
            std::net::TcpStream::connect(address).unwrap_err().kind(),
            io::ErrorKind::ConnectionRefused
        );
    }

    #[test]
    fn free_ports_are_distinct_and_can_be_bound() {
        let mut ports = free_ports(8).unwrap();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 8);
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }
}
