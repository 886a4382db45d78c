//! Why a configuration is not accepted.

use std::path::PathBuf;

use super::{Address, Engine, Origin};

/// Why a configuration could not be loaded or does not make sense.
#[derive(Debug, thiserror::Error)]
pub enum ConfigError {
    /// The file cannot be read.
    #[error("cannot read the configuration file {}", path.display())]
    Unreadable {
        /// The file.
        path: PathBuf,
        /// Why.
        #[source]
        source: std::io::Error,
    },
    /// The file is no TOML.
    #[error("{} is not valid TOML in line {line}: {why}", path.display())]
    Syntax {
        /// The file.
        path: PathBuf,
        /// The line, from 1.
        line: usize,
        /// What is wrong there.
        why: String,
    },
    /// There is no such key.
    #[error("unknown key {key} in {origin}{}", suggested(suggestion.as_deref()))]
    UnknownKey {
        /// As it was written.
        key: String,
        /// Where.
        origin: Origin,
        /// The known one that looks most like it.
        suggestion: Option<String>,
    },
    /// A value is not what its key takes.
    #[error("{key}{} is {value}, but must be {expected}", placed(origin))]
    WrongValue {
        /// The key.
        key: &'static str,
        /// Where.
        origin: Origin,
        /// As it was written.
        value: String,
        /// What it may be.
        expected: &'static str,
    },
    /// An address can be reached from outside, and nothing protects it.
    #[error(
        "{key} is {address}, which is reachable from outside this machine, and connections are not encrypted: \
         set tls.certificate and tls.key (docs/operations/security.md), listen on a loopback address, or set \
         insecure = true (--insecure) if the network is trusted"
    )]
    NotLoopback {
        /// The key.
        key: &'static str,
        /// The address.
        address: Address,
    },
    /// The peer address is reachable from outside, and peers are not authenticated.
    #[error(
        "peer_listen is {0}, which is reachable from outside this machine, but nodes use no peer certificates: set \
         peer_tls.ca, peer_tls.certificate and peer_tls.key (`tidemark cert` makes them), or insecure = true (--insecure) if \
         the network is trusted"
    )]
    PeersNotLoopback(Address),
    /// Only some of the three `peer_tls` keys are set.
    #[error("peer_tls.ca, peer_tls.certificate and peer_tls.key must be set together or not at all")]
    PeerIdentity,
    /// A key is set without another one that it needs.
    #[error("{key} is set, so {needed} must be set, too")]
    Incomplete {
        /// The one that is set.
        key: &'static str,
        /// The one that is not.
        needed: &'static str,
    },
    /// Somebody on the way could exchange the keys.
    #[error("oidc.keys is {0:?}, but must be a file, an https URL, or an http URL of a loopback address")]
    KeysUrl(String),
    /// The prefix cannot begin a subject.
    #[error("nats.prefix is {0:?}, but must be tokens of a subject: printable ASCII without spaces, * and >")]
    NatsPrefix(String),
    /// A certificate without its key, or the other way round.
    #[error("nats.tls_certificate and nats.tls_key must be set together or not at all")]
    NatsIdentity,
    /// This binary does not contain the engine.
    #[error("engine {0} is not compiled into this binary: choose another, or build with the feature {0}")]
    EngineMissing(Engine),
    /// A node joins a cluster or founds one.
    #[error(
        "cluster.join (--join) is set, so cluster.node_id and cluster.initial_members must not be: the cluster gives this \
         node its id"
    )]
    JoinsAndFounds,
    /// The members could not reach the node.
    #[error(
        "cluster.join (--join) is set, so peer_listen (--peer-listen) must say where the other nodes reach this one"
    )]
    JoinsUnreachable,
    /// The address does not lead to this node from elsewhere.
    #[error("peer_listen is {0}, but the other nodes are told this address: name the host and the port")]
    JoinsAnywhere(Address),
    /// Members are named, but not which one this node is.
    #[error(
        "cluster.initial_members is set, so cluster.node_id (--node-id) must say which of them this node is"
    )]
    NodeIdMissing,
    /// This node is not among the members.
    #[error("cluster.node_id is {node_id}, which is not among cluster.initial_members ({members})")]
    NotAMember {
        /// This node.
        node_id: u64,
        /// The ids named.
        members: String,
    },
    /// Two members share an address.
    #[error("members {0} and {1} of cluster.initial_members have the same address {2}")]
    SharedAddress(u64, u64, Address),
    /// A member's address has no port that others could connect to.
    #[error("the address {address} of member {node_id} in cluster.initial_members has no port")]
    MemberWithoutPort {
        /// The member.
        node_id: u64,
        /// Its address.
        address: Address,
    },
    /// One value must be larger than another one.
    #[error("{key} is {value}, but must be at least {minimum}: {why}")]
    TooSmall {
        /// The key.
        key: &'static str,
        /// Its value.
        value: u64,
        /// What it must reach.
        minimum: u64,
        /// Where the bound comes from.
        why: &'static str,
    },
    /// A value is above what the state machine takes.
    #[error("{key} is {value}, but must be at most {maximum}: {why}")]
    TooLarge {
        /// The key.
        key: &'static str,
        /// Its value.
        value: u64,
        /// What it must not exceed.
        maximum: u64,
        /// Where the bound comes from.
        why: &'static str,
    },
    /// The log filter cannot be parsed.
    #[error("log.level {filter:?} is not a level or filter")]
    LogFilter {
        /// As it was written.
        filter: String,
        /// Why.
        #[source]
        source: tracing_subscriber::filter::ParseError,
    },
}

fn placed(origin: &Origin) -> String {
    if *origin == Origin::Default { String::new() } else { format!(" in {origin}") }
}

fn suggested(suggestion: Option<&str>) -> String {
    match suggestion {
        Some(name) => format!("; did you mean {name}?"),
        None => "; docs/reference/configuration.md lists all keys".to_owned(),
    }
}
