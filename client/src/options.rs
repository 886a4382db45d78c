//! The addresses, timeouts and limits of a client.

use std::env::var_os;
use std::ffi::OsString;
use std::path::PathBuf;
use std::time::Duration;

use tidemark_proto::{ApiError, ClusterIdentity, Dialer};

use crate::credentials::Credentials;
use crate::error::Error;

pub(crate) const ATTEMPT_TIMEOUT: Duration = Duration::from_secs(10);

/// Options of a [`Client`](crate::Client). All durations are wall time.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Options {
    /// Client addresses of members, `host:port`. One is enough. `https://` before it encrypts, `http://` does not; without
    /// a scheme an address is encrypted if there is `tls` or another address has `https://`.
    pub addresses: Vec<String>,
    /// Whether to look for the other members.
    pub discovery: Discovery,
    /// Timeout for opening one TCP connection. Default 500 ms: a dead machine must not hold up a call that another one
    /// can serve.
    pub connect_timeout: Duration,
    /// Timeout of one call, including retries. Default 30 s.
    pub request_timeout: Duration,
    /// Timeout of one attempt at one node; then the next node is tried. Default 10 s, the longest that a node checks
    /// the context of one save. It begins anew while a response is arriving. With the default, an attempt that sends more
    /// than 64 KiB may take all the time of its call.
    pub attempt_timeout: Duration,
    /// A connection that was silent for this long is probed. Default 250 ms.
    pub keep_alive_interval: Duration,
    /// The connection closes if a probe gets no answer within this time, unless a transfer still moves on it. It closes
    /// earlier if its node has led and another node names a later leader. Default 1.75 s.
    pub keep_alive_timeout: Duration,
    /// How often the client refreshes the members and the leader while nothing fails. Default 5 s.
    pub refresh_interval: Duration,
    /// Maximum number of concurrent saves; further ones wait. Default 4,096, the length of a node's queue.
    pub max_in_flight: usize,
    /// Largest message taken from a node, in bytes. Default 32 MiB.
    pub max_message_bytes: usize,
    /// How connections are encrypted. Default: not at all.
    pub tls: Option<Tls>,
    /// What the client shows. They are sent in plain text to loopback only. Default: nothing.
    pub credentials: Option<Credentials>,
    /// Talk to this cluster only. By default a client pins the cluster that its addresses lead to, and accepts another one there,
    /// with a warning, once the first is gone.
    pub cluster_identity: Option<ClusterIdentity>,
}

/// Files in PEM, which are read when the client is made, and again for new calls when they have changed.
#[derive(Debug, Clone, Default, PartialEq, Eq)]
pub struct Tls {
    /// The authority that signed the certificates of the nodes. None: those of the system.
    pub ca: Option<PathBuf>,
    /// The client's own certificate and its key.
    pub identity: Option<(PathBuf, PathBuf)>,
}

/// Whether a client looks for members that it was not given.
#[derive(Debug, Clone, Copy, PartialEq, Eq, Hash)]
pub enum Discovery {
    /// Learn all members and follow the leader.
    Members,
    /// Talk to the given addresses only, in the order given: for tools that inspect one specific node.
    GivenOnly,
}

impl Default for Options {
    fn default() -> Self {
        Self {
            addresses: Vec::new(),
            discovery: Discovery::Members,
            connect_timeout: Duration::from_millis(500),
            request_timeout: Duration::from_secs(30),
            attempt_timeout: ATTEMPT_TIMEOUT,
            keep_alive_interval: Duration::from_millis(250),
            keep_alive_timeout: Duration::from_millis(1750),
            refresh_interval: Duration::from_secs(5),
            max_in_flight: 4096,
            max_message_bytes: 32 << 20,
            tls: None,
            credentials: None,
            cluster_identity: None,
        }
    }
}

impl Options {
    /// The defaults with these addresses.
    pub fn new<A: Into<String>>(addresses: impl IntoIterator<Item = A>) -> Self {
        Self { addresses: addresses.into_iter().map(Into::into).collect(), ..Self::default() }
    }

    /// The defaults for a node that this process embeds. All calls go through that node, which forwards them if it does not lead.
    pub fn in_process(dialer: Dialer) -> Self {
        Self { discovery: Discovery::GivenOnly, ..Self::new([dialer]) }
    }

    /// The defaults with what the variables of the `tidemark` command say: `TIDEMARK_URL` (addresses with commas; default
    /// `127.0.0.1:7400`), `TIDEMARK_CA`, `TIDEMARK_CLIENT_CERTIFICATE`, `TIDEMARK_CLIENT_KEY`, `TIDEMARK_CLUSTER_IDENTITY`, and
    /// `TIDEMARK_TOKEN` or else `TIDEMARK_TOKEN_FILE`. An empty variable counts as none.
    ///
    /// # Errors
    /// A certificate without its key, a key without its certificate, or an identity that is not valid.
    pub fn from_environment() -> Result<Self, Error> {
        let text = |name| variable(name).map(|value| value.to_string_lossy().into_owned());
        let identity = match (variable("CLIENT_CERTIFICATE"), variable("CLIENT_KEY")) {
            (Some(certificate), Some(key)) => Some((certificate.into(), key.into())),
            (None, None) => None,
            _ => {
                return Err(ApiError::invalid(
                    "TIDEMARK_CLIENT_CERTIFICATE",
                    "must be set together with TIDEMARK_CLIENT_KEY",
                )
                .into());
            }
        };
        Ok(Self {
            tls: Some(Tls { ca: variable("CA").map(PathBuf::from), identity })
                .filter(|tls| *tls != Tls::default()),
            credentials: text("TOKEN")
                .map(Credentials::token)
                .or_else(|| variable("TOKEN_FILE").map(Credentials::token_file)),
            cluster_identity: text("CLUSTER_IDENTITY").map(|identity| identity.parse()).transpose()?,
            ..Self::new(text("URL").as_deref().unwrap_or("127.0.0.1:7400").split(',').map(str::trim))
        })
    }
}

fn variable(name: &str) -> Option<OsString> {
    var_os(format!("TIDEMARK_{name}")).filter(|value| !value.is_empty())
}
