//! Gives each node its own Linux network namespace on one bridge, so that messages between nodes can be dropped.
//! With a [`Wire`], they also pass links that can be made bad. Clients always use the bridge.

use std::{
    collections::BTreeMap,
    io,
    net::{Ipv4Addr, SocketAddr},
    process::Stdio,
};

use tidemark_local_cluster::Host;

use crate::{invariants::liveness::Link, processes::machine::wire::Wire};

/// A black hole drops larger packets, as an overlay network does whose MTU is set too high.
const BLACK_HOLE_BYTES: u16 = 1_400;

/// Why hosts could not be made, or messages not be dropped.
#[derive(Debug, thiserror::Error)]
pub enum HostsError {
    /// A program is not there.
    #[error("run {program}: {source}; partitions need Linux with `ip`, `nsenter` and `iptables`")]
    Run {
        /// Its name.
        program: &'static str,
        /// The cause.
        #[source]
        source: io::Error,
    },
    /// It refused.
    #[error("{command}: {said}; network namespaces need root")]
    Refused {
        /// With its arguments.
        command: String,
        /// What it wrote to standard error.
        said: String,
    },
    /// The program that carries the packets of bad links has failed. It has said why on standard error.
    #[error("run the links between hosts: {0}; they need a C compiler, root and /dev/net/tun")]
    Wire(#[source] io::Error),
}

/// The hosts. They go when this is dropped.
pub(super) struct Hosts {
    /// Part of all names, so that runs do not meet.
    mark: String,
    /// The third byte of all addresses is the second one of these.
    subnet: [u8; 2],
    hosts: BTreeMap<u64, String>,
    wire: Option<Wire>,
}

impl Hosts {
    /// Makes hosts with the ids from 1.
    pub(super) fn new(count: u64, wire: Option<Wire>) -> Result<Self, HostsError> {
        let mark = format!("tm{:06x}", rand::random::<u32>() >> 8);
        let subnet = [rand::random::<u8>() | 0x80, rand::random()];
        let mut hosts = Self { mark, subnet, hosts: BTreeMap::new(), wire };
        let bridge = hosts.mark.clone();
        ip(&["link", "add", &bridge, "type", "bridge"])?;
        ip(&["addr", "add", &format!("{}/24", hosts.address(0)), "dev", &bridge])?;
        ip(&["link", "set", &bridge, "up"])?;
        (1..=count).try_for_each(|id| hosts.add(id))?;
        Ok(hosts)
    }

    /// Makes another one.
    pub(super) fn add(&mut self, id: u64) -> Result<(), HostsError> {
        let (namespace, outside) = (format!("{}-{id}", self.mark), format!("{}v{id}", self.mark));
        ip(&["netns", "add", &namespace])?;
        self.hosts.insert(id, namespace.clone());
        ip(&["link", "add", &outside, "type", "veth", "peer", "name", "eth0", "netns", &namespace])?;
        ip(&["link", "set", &outside, "master", &self.mark, "up"])?;
        let address = format!("{}/24", self.address(id));
        ip(&["-n", &namespace, "addr", "add", &address, "dev", "eth0"])?;
        ip(&["-n", &namespace, "link", "set", "eth0", "up"])?;
        ip(&["-n", &namespace, "link", "set", "lo", "up"])?;
        let address = self.address(id);
        let Some(wire) = &mut self.wire else { return Ok(()) };
        wire.attach(address, &format!("/run/netns/{namespace}")).map_err(HostsError::Wire)
    }

    /// Of a host; 0: of this one.
    pub(super) fn address(&self, id: u64) -> Ipv4Addr {
        let last = u8::try_from(if id == 0 { 254 } else { id }).expect("there are few hosts");
        Ipv4Addr::new(10, self.subnet[0], self.subnet[1], last)
    }

    /// Where a node runs.
    pub(super) fn host(&self, id: u64) -> Host {
        let launcher = vec!["nsenter".to_owned(), self.network(id)];
        Host { address: self.address(id).into(), launcher }
    }

    /// Unlike `ip netns exec`, `nsenter` with nothing but this does not copy the mounts: a copy keeps the disk of another run
    /// from being unmounted.
    fn network(&self, id: u64) -> String {
        format!("--net=/run/netns/{}", self.hosts[&id])
    }

    /// Drops everything that the first one sends to the second one. That ends connections both ways, as it does anywhere.
    pub(super) fn cut(&self, from: u64, to: u64) -> Result<(), HostsError> {
        let source = self.address(from).to_string();
        self.filter(to, &["-A", "INPUT", "-s", &source, "-j", "DROP"])
    }

    /// Undoes one cut. What was cut twice stays cut once.
    pub(super) fn mend(&self, from: u64, to: u64) -> Result<(), HostsError> {
        let source = self.address(from).to_string();
        self.filter(to, &["-D", "INPUT", "-s", &source, "-j", "DROP"])
    }

    /// Resets the connections between two hosts, and refuses new ones.
    pub(super) fn reject(&self, follower: u64, leader: u64) -> Result<(), HostsError> {
        self.change_rejection("-A", follower, leader)
    }

    /// Undoes one rejection.
    pub(super) fn accept(&self, follower: u64, leader: u64) -> Result<(), HostsError> {
        self.change_rejection("-D", follower, leader)
    }

    /// Only the sender of a packet gets a reset. So the leader's data still pass, and the follower is reset when it responds.
    fn change_rejection(&self, change: &str, follower: u64, leader: u64) -> Result<(), HostsError> {
        for (from, to, packets) in [(leader, follower, "--syn"), (follower, leader, "--tcp-flags RST NONE")] {
            let source = self.address(from);
            let rule =
                format!("{change} INPUT -s {source} -p tcp {packets} -j REJECT --reject-with tcp-reset");
            self.filter(to, &Vec::from_iter(rule.split(' ')))?;
        }
        Ok(())
    }

    /// Changes the link between a host and all others.
    pub(super) fn set_link(&mut self, id: u64, link: Link) -> Result<(), HostsError> {
        self.wire().set(id, link, None).map_err(HostsError::Wire)
    }

    /// Lets the link of a host drop all large packets, without telling their senders.
    pub(super) fn open_black_hole(&mut self, id: u64) -> Result<(), HostsError> {
        self.wire().set(id, Link::default(), Some(BLACK_HOLE_BYTES)).map_err(HostsError::Wire)
    }

    /// Undoes that.
    pub(super) fn close_black_hole(&mut self, id: u64) -> Result<(), HostsError> {
        self.set_link(id, Link::default())
    }

    fn wire(&mut self) -> &mut Wire {
        self.wire.as_mut().expect("it is started when a nemesis needs it")
    }

    /// Leads a host's new connections to `target`, a `host:port`, to `proxy` instead, and resets those that it has.
    pub(super) fn divert(&self, from: u64, target: &str, proxy: SocketAddr) -> Result<(), HostsError> {
        self.change_diversion("-A", from, target, proxy)
    }

    /// Undoes one diversion. Connections through the proxy last until that ends them.
    pub(super) fn undivert(&self, from: u64, target: &str, proxy: SocketAddr) -> Result<(), HostsError> {
        self.change_diversion("-D", from, target, proxy)
    }

    /// The filter sees a packet after its address was translated, so it rejects only those of earlier connections.
    fn change_diversion(
        &self,
        change: &str,
        from: u64,
        target: &str,
        proxy: SocketAddr,
    ) -> Result<(), HostsError> {
        let (host, port) = target.rsplit_once(':').expect("an address has a port");
        let packets = format!("{change} OUTPUT -d {host} -p tcp --dport {port}");
        let translation = format!("-t nat {packets} -j DNAT --to-destination {proxy}");
        let rejection = format!("{packets} ! --syn -j REJECT --reject-with tcp-reset");
        [translation, rejection]
            .iter()
            .try_for_each(|rule| self.filter(from, &Vec::from_iter(rule.split(' '))))
    }

    fn filter(&self, id: u64, arguments: &[&str]) -> Result<(), HostsError> {
        run("nsenter", &[&[self.network(id).as_str(), "iptables", "-w"], arguments].concat())
    }
}

impl Drop for Hosts {
    fn drop(&mut self) {
        // Leftovers do no harm: no process uses them, and their names are never reused.
        for namespace in self.hosts.values() {
            let _ = ip(&["netns", "del", namespace]);
        }
        let _ = ip(&["link", "del", &self.mark]);
    }
}

fn ip(arguments: &[&str]) -> Result<(), HostsError> {
    run("ip", arguments)
}

fn run(program: &'static str, arguments: &[&str]) -> Result<(), HostsError> {
    let mut command = std::process::Command::new(program);
    let output = command.args(arguments).stdin(Stdio::null()).output();
    let output = output.map_err(|source| HostsError::Run { program, source })?;
    if output.status.success() {
        return Ok(());
    }
    let said = String::from_utf8_lossy(&output.stderr).trim().replace('\n', "; ");
    Err(HostsError::Refused { command: format!("{program} {}", arguments.join(" ")), said })
}
