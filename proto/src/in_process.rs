//! Connections to a node in the same process, which is found by an address that no network has (ADR 039).

use std::{
    collections::BTreeMap,
    io,
    sync::{Mutex, PoisonError},
};

use tokio::{io::DuplexStream, sync::mpsc};

/// RFC 6761 reserves `invalid`, so no host has such a name.
const DOMAIN: &str = ".in-process.invalid";
const BUFFER_BYTES: usize = 256 << 10;

/// By host.
static LISTENERS: Mutex<BTreeMap<String, mpsc::UnboundedSender<DuplexStream>>> = Mutex::new(BTreeMap::new());

/// Leads a client to a node in this process, without a socket. It converts into an address for the client's options.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Dialer {
    host: String,
}

impl Dialer {
    /// Takes `name`, a DNS label, over from any earlier listener.
    #[doc(hidden)]
    pub fn listen(name: &str) -> (Self, mpsc::UnboundedReceiver<DuplexStream>) {
        let (host, (sender, receiver)) = (format!("{name}{DOMAIN}"), mpsc::unbounded_channel());
        let mut listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
        listeners.retain(|_, listener| !listener.is_closed());
        listeners.insert(host.clone(), sender);
        (Self { host }, receiver)
    }

    /// `None` for a host on the network.
    #[doc(hidden)]
    pub fn of_host(host: &str) -> Option<Self> {
        host.ends_with(DOMAIN).then(|| Self { host: host.to_owned() })
    }

    /// Opens a connection that speaks what the client port does, without TLS.
    ///
    /// # Errors
    /// The node is not running.
    pub fn dial(&self) -> io::Result<DuplexStream> {
        let (near, far) = tokio::io::duplex(BUFFER_BYTES);
        let listeners = LISTENERS.lock().unwrap_or_else(PoisonError::into_inner);
        match listeners.get(&self.host).map(|listener| listener.send(far)) {
            Some(Ok(())) => Ok(near),
            _ => Err(io::Error::new(io::ErrorKind::ConnectionRefused, "the embedded node is not running")),
        }
    }
}

impl From<Dialer> for String {
    fn from(dialer: Dialer) -> Self {
        format!("http://{}:0", dialer.host)
    }
}
