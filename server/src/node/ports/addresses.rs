//! Where a node listens for the addresses of its configuration.
//!
//! Debian's installer writes `127.0.1.1 NAME` into the hosts file, so that a machine's name means loopback to itself and its
//! network address to all others. A node with such a name also listens on the address from which it reaches the other members.
//! It does not listen on all addresses: the name chose one network, and another one may not be trusted.

use std::{
    collections::BTreeSet,
    io,
    net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr, UdpSocket},
    path::Path,
};

use futures::future::OptionFuture;
use tidemark_raft::{
    Handle,
    network::listener::{Bounds, Listener},
};

use crate::{
    config::{Address, Config},
    node::StartError,
};

/// Listens on `address`.
pub(in crate::node) async fn bind(address: &Address, bounds: Bounds) -> Result<Listener, StartError> {
    let bound = async { Listener::bind(address.resolve()?, bounds).await };
    bound.await.map_err(|source| StartError::Listen { address: address.clone(), source })
}

/// Listens on `address`, if there is one.
pub(in crate::node) async fn bind_if_set(
    address: Option<&Address>,
    bounds: Bounds,
) -> Result<Option<Listener>, StartError> {
    OptionFuture::from(address.map(|address| bind(address, bounds))).await.transpose()
}

/// The name of a node within its process. It stays the same after a restart, so clients reconnect.
pub(in crate::node) fn in_process_name(data_dir: &Path) -> String {
    let path = data_dir.canonicalize().unwrap_or_else(|_| data_dir.to_owned());
    blake3::hash(path.as_os_str().as_encoded_bytes()).to_hex()[..32].to_owned()
}

/// If `address` means loopback here, makes its `listener` reachable for the `others`.
pub(in crate::node) async fn expose(
    listener: &mut Listener,
    address: &Address,
    others: &[Address],
) -> Result<(), StartError> {
    if !is_hidden(address, listener) {
        return Ok(());
    }
    let added = async {
        for host in outward_hosts(address, others)? {
            let outward = SocketAddr::new(host, listener.address().port());
            listener.add(outward).await?;
            tracing::info!("{} means loopback on this machine: listening on {outward}, too", address.host);
        }
        Ok(())
    };
    added.await.map_err(|source| StartError::Listen { address: address.clone(), source })
}

/// The other members. The configuration knows only those of the first start, and the log knows none before a leader has
/// called.
pub(in crate::node) fn other_members(config: &Config, raft: &Handle) -> Vec<Address> {
    let own_id = raft.identity().node_id;
    let founders = config.cluster.initial_members.iter().filter(|(id, _)| **id != config.node_id());
    let configured = founders.map(|(_, other)| other).chain(&config.cluster.join).cloned();
    let logged = raft.status().members.into_iter().filter(|member| member.node_id != own_id);
    let mut others: Vec<Address> = logged.filter_map(|member| member.peer_address.parse().ok()).collect();
    for address in configured {
        if !others.contains(&address) {
            others.push(address);
        }
    }
    others
}

/// The address for clients that other nodes and clients are told.
pub(in crate::node) fn advertised(config: &Config, clients: &Listener) -> Address {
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
fn outward_hosts(address: &Address, others: &[Address]) -> io::Result<BTreeSet<IpAddr>> {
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
