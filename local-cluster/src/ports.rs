//! Finds free ports on loopback.

use std::net::{Ipv4Addr, TcpListener};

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

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn free_ports_are_distinct_and_can_be_bound() {
        let mut ports = free_ports(8).unwrap();
        ports.sort_unstable();
        ports.dedup();
        assert_eq!(ports.len(), 8);
        assert!(ports.iter().all(|port| PORTS.contains(port)));
    }
}
