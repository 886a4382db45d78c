//! Records who is connected to this node, and what each connection reads.

use std::{
    collections::BTreeMap,
    net::SocketAddr,
    sync::{Arc, Weak},
};

use parking_lot::Mutex;
use tidemark_proto::v1;
use tidemark_raft::network::tls::CallerInfo;
use tokio::time::Instant;
use tonic::metadata::MetadataMap;

use super::{AccessControl, credentials::Credential};

const USER_AGENT_BYTES: usize = 128;

/// Items under ids that start at 1 and are never reused.
#[derive(Default)]
struct Numbered<T> {
    last_id: u64,
    items: BTreeMap<u64, T>,
}

impl<T> Numbered<T> {
    fn add(&mut self, item: T) -> u64 {
        self.last_id += 1;
        self.items.insert(self.last_id, item);
        self.last_id
    }
}

#[derive(Default)]
pub(crate) struct Connections(Mutex<Numbered<Weak<Connection>>>);

/// It is listed until it is dropped. It holds no part of the node, which it may outlive.
pub(crate) struct Connection {
    all: Arc<Connections>,
    pub(super) id: u64,
    address: Option<SocketAddr>,
    is_encrypted: bool,
    accepted: Instant,
    usage: Mutex<Usage>,
}

#[derive(Default)]
struct Usage {
    calls: u64,
    credential: Option<Credential>,
    user_agent: String,
    readers: Numbered<v1::ConnectedReader>,
}

/// Keeps a reader in the list of its connection.
pub(crate) struct ListedReader(Arc<Connection>, u64);

impl Connections {
    pub(crate) fn open(self: &Arc<Self>, caller: &CallerInfo) -> Arc<Connection> {
        Arc::new_cyclic(|itself| Connection {
            all: Arc::clone(self),
            id: self.0.lock().add(Weak::clone(itself)),
            address: caller.host.map(|host| SocketAddr::new(host, caller.port)),
            is_encrypted: caller.is_encrypted,
            accepted: Instant::now(),
            usage: Mutex::default(),
        })
    }
}

impl Connection {
    pub(super) fn called(&self, credential: &Credential, metadata: &MetadataMap) {
        let mut usage = self.usage.lock();
        usage.calls += 1;
        usage.credential = Some(credential.clone());
        if usage.user_agent.is_empty()
            && let Some(agent) = metadata.get("user-agent").map(|agent| agent.as_bytes())
        {
            usage.user_agent =
                String::from_utf8_lossy(&agent[..agent.len().min(USER_AGENT_BYTES)]).into_owned();
        }
    }

    pub(crate) fn list(self: Arc<Self>, reader: v1::ConnectedReader) -> ListedReader {
        let id = self.usage.lock().readers.add(reader);
        ListedReader(self, id)
    }
}

impl Drop for Connection {
    fn drop(&mut self) {
        self.all.0.lock().items.remove(&self.id);
    }
}

impl Drop for ListedReader {
    fn drop(&mut self) {
        self.0.usage.lock().readers.items.remove(&self.1);
    }
}

impl AccessControl {
    pub(crate) fn list_connections(&self, from_id: u64) -> impl Iterator<Item = v1::ClientConnection> {
        // They are upgraded without the lock, which dropping one takes.
        let all =
            Vec::from_iter(self.connections.0.lock().items.range(from_id..).map(|(_, one)| Weak::clone(one)));
        all.into_iter().filter_map(|connection| {
            let connection = connection.upgrade()?;
            let usage = connection.usage.lock();
            let caller =
                usage.credential.as_ref().map(|credential| self.state().caller(credential, self.now_ms()));
            Some(v1::ClientConnection {
                id: connection.id,
                address: connection.address.map(|address| address.to_string()).unwrap_or_default(),
                encrypted: connection.is_encrypted,
                user: caller.and_then(Result::ok).map(|caller| caller.name()).unwrap_or_default(),
                user_agent: usage.user_agent.clone(),
                age_ms: u64::try_from(connection.accepted.elapsed().as_millis()).unwrap_or(u64::MAX),
                calls: usage.calls,
                readers: usage.readers.items.values().cloned().collect(),
            })
        })
    }
}
