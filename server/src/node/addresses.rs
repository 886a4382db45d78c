//! Where a node listens for the addresses of its configuration.
//!
//! Debian's installer writes `127.0.1.1 NAME` into the hosts file, so that a machine's name means loopback to itself and its
//! network address to all others. A node with such a name also listens on the address from which it reaches the other members.
//! It does not listen on all addresses: the name chose one network, and another one may not be trusted.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
};

use tidemark_raft::network::listener::{Bounds, Connection, Listener};

use super::StartError;
use crate::config::{Address, Config};

/// Listens on `address`, one of those in `config`.
pub(super) async fn bind(config: &Config, address: &Address, bounds: Bounds) -> Result<Listener, StartError> {
    let bound = async {
        let mut listener = Listener::bind(address.resolve()?, bounds).await?;
        if is_hidden(address, &listener) {
            for host in outward_hosts(config, address)? {
                let outward = SocketAddr::new(host, listener.address().port());
                listener.add(outward).await?;
                tracing::info!(
                    "{} means loopback on this machine: listening on {outward}, too",
                    address.host
                );
            }
        }
        Ok(listener)
    };
    bound.await.map_err(|source| StartError::Listen { address: address.clone(), source })
}

/// The address for clients that other nodes and clients are told.
pub(super) fn advertised(config: &Config, clients: &Listener) -> Address {
    match &config.advertise {
        Some(address) => address.clone(),
        None if is_hidden(&config.listen, clients) => {
            Address::new(&config.listen.host, clients.address().port())
        }
        None => clients.address().into(),
    }
}

/// Whether a name that is meant for other machines has led to loopback.
fn is_hidden(address: &Address, listener: &Listener) -> bool {
    !address.is_loopback() && listener.address().ip().is_loopback()
}

/// The addresses of this machine from which it reaches members on other machines.
fn outward_hosts(config: &Config, address: &Address) -> io::Result<BTreeSet<IpAddr>> {
    let founders = config.cluster.initial_members.iter().filter(|(id, _)| **id != config.node_id());
    let others: Vec<&Address> = founders.map(|(_, other)| other).chain(&config.cluster.join).collect();
    let mut hosts: BTreeSet<IpAddr> = others.iter().filter_map(|other| source_for(other).ok()).collect();
    if hosts.is_empty() {
        let problem = format!(
            "{} means loopback on this machine, where no other machine reaches the node: give the name this machine's \
             network address in /etc/hosts, or use that address",
            address.host
        );
        if let Some(other) = others.first() {
            return Err(io::Error::other(format!(
                "there is no route to the member at {other}, and {problem}"
            )));
        }
        tracing::warn!("{problem}");
    }
    hosts.retain(|host| !host.is_loopback());
    Ok(hosts)
}

/// Asks the routing table: connecting a UDP socket sends nothing.
fn source_for(other: &Address) -> io::Result<IpAddr> {
    let other = other.resolve()?;
    let any: IpAddr =
        if other.is_ipv4() { Ipv4Addr::UNSPECIFIED.into() } else { Ipv6Addr::UNSPECIFIED.into() };
    let socket = UdpSocket::bind((any, 0))?;
    socket.connect(other)?;
    Ok(socket.local_addr()?.ip())
}

/// A listener as axum takes it.
pub(super) struct Http(pub(super) Listener);

impl axum::serve::Listener for Http {
    type Io = Connection;
    type Addr = SocketAddr;

    async fn accept(&mut self) -> (Connection, SocketAddr) {
        self.0.accept().await
    }

    fn local_addr(&self) -> io::Result<SocketAddr> {
        Ok(self.0.address())
    }
}
