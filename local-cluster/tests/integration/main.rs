//! Reserved ports. These are integration tests so that `make test` runs them, on macOS and with `PORTABLE=yes` too.

use std::{
    collections::BTreeSet,
    io,
    net::{SocketAddr, TcpListener, TcpStream},
};

use tidemark_local_cluster::ReservedPort;
use tokio::net::TcpSocket;

fn address_of(port: &ReservedPort) -> SocketAddr {
    format!("127.0.0.1:{port}").parse().expect("an address")
}

/// A port that was only free a moment ago went to another test before its server had started, or while that was dead.
#[test]
#[cfg_attr(any(not(target_os = "linux"), feature = "portable"), ignore = "needs the sockets of Linux")]
fn a_reserved_port_stays_taken_after_its_server_has_ended() {
    let port = ReservedPort::new().unwrap();
    let address = address_of(&port);
    drop(TcpListener::bind(address).unwrap());
    assert_eq!(TcpSocket::new_v4().unwrap().bind(address).unwrap_err().kind(), io::ErrorKind::AddrInUse);
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), io::ErrorKind::ConnectionRefused);
}

/// Without reservations, so many random ports would all differ in only one of 40,000 runs.
#[test]
fn a_port_is_reserved_only_once_and_a_server_can_listen_on_it() {
    let ports: Vec<_> = (0..600).map(|_| ReservedPort::new().unwrap()).collect();
    let addresses: BTreeSet<_> = ports.iter().map(address_of).collect();
    assert_eq!(addresses.len(), ports.len());
    assert!(addresses.iter().all(|address| (15_000..32_000).contains(&address.port())));
    TcpListener::bind(address_of(&ports[0])).unwrap();
}

/// Without `SO_REUSEADDR`, Linux refuses a second socket as macOS always does.
#[test]
#[cfg(any(not(target_os = "linux"), feature = "portable"))]
fn the_fallback_leaves_no_socket_in_the_way_of_the_server() {
    let port = ReservedPort::new().unwrap();
    TcpSocket::new_v4().unwrap().bind(address_of(&port)).unwrap();
}
