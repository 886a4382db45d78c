//! Watches the connections that clients and other members have made to this node. A caller that has vanished would otherwise keep
//! its streams, and the subscriptions and consumers that they carry.

use std::{
    sync::{Arc, OnceLock},
    time::Duration,
};

use tonic::transport::server::Connected;

use super::{Watchdog, Watched};
use crate::{
    network::traffic::{MemberTraffic, STANDSTILL_MAX, Traffic},
    peer::Lane,
    types::NodeId,
};

/// What this node has written may still be on its way, in the buffers of a proxy, and a ping behind it. It is given the time
/// that it takes at this rate …
const SLOWEST_BYTES_PER_SECOND: u64 = 64 * 1024;

/// … up to this much.
const DELIVERY_MAX: Duration = Duration::from_secs(120);

/// A client may be silent for this long, with a ping after a third of it.
const CLIENT_SILENCE_MAX: Duration = Duration::from_secs(30);

/// How long nothing has arrived on a connection.
#[derive(Debug, Default)]
struct Silence {
    has_read: bool,
    lasts: Duration,
    /// Since something was last read.
    written_bytes: u64,
}

impl Silence {
    fn end(&mut self) {
        *self = Self { has_read: true, ..Self::default() };
    }

    /// Lets `tick` pass, and fails if the silence then exceeds `limit` and the time that the written bytes may need.
    fn check(&mut self, tick: Duration, limit: Duration) -> Result<(), String> {
        if !std::mem::take(&mut self.has_read) {
            self.lasts += tick;
        }
        let delivery = Duration::from_secs(self.written_bytes / SLOWEST_BYTES_PER_SECOND).min(DELIVERY_MAX);
        if self.lasts >= limit + delivery {
            return Err(format!("the caller has been silent for {} s", self.lasts.as_secs()));
        }
        Ok(())
    }
}

/// Watches the connection of a client.
#[derive(Debug, Default)]
pub struct OfClient {
    silence: Silence,
    /// Known from its first bytes. HTTP/1 has no pings, so its silence means nothing.
    is_http2: Option<bool>,
}

impl OfClient {
    /// The time between two pings that the server has to send.
    pub const PING_INTERVAL: Duration = Duration::from_secs(CLIENT_SILENCE_MAX.as_secs() / 3);
}

impl Watchdog for OfClient {
    const TICK: Duration = Duration::from_secs(5);

    fn read(&mut self, bytes: &[u8]) {
        self.is_http2.get_or_insert_with(|| bytes.starts_with(b"PRI "));
        self.silence.end();
    }

    fn wrote(&mut self, bytes: usize) {
        self.silence.written_bytes += bytes as u64;
    }

    fn tick(&mut self) -> Result<(), String> {
        if self.is_http2 == Some(true) { self.silence.check(Self::TICK, CLIENT_SILENCE_MAX) } else { Ok(()) }
    }
}

impl<S: Connected> Connected for Watched<S, OfClient> {
    type ConnectInfo = S::ConnectInfo;

    fn connect_info(&self) -> S::ConnectInfo {
        self.stream.connect_info()
    }
}

/// The member at the other end of a connection. Each of its requests has this among its extensions.
#[derive(Clone, Debug)]
pub struct Caller {
    traffic: Traffic,
    uploads: Arc<OnceLock<(Arc<MemberTraffic>, Lane)>>,
}

impl Caller {
    /// Counts what arrives on the connection from now on as the uploads of `member` on `lane`.
    pub(in crate::network) fn uploads(&self, member: NodeId, lane: Lane) {
        self.uploads.get_or_init(|| (self.traffic.with(member), lane));
    }
}

/// Watches the connection of another member, and counts its bytes.
#[derive(Debug)]
pub struct OfMember {
    silence: Silence,
    caller: Caller,
    keep_alive: Duration,
}

impl OfMember {
    /// For a server that sends a ping every `keep_alive`.
    pub fn new(traffic: Traffic, keep_alive: Duration) -> Self {
        Self { silence: Silence::default(), caller: Caller { traffic, uploads: Arc::default() }, keep_alive }
    }
}

impl Watchdog for OfMember {
    const TICK: Duration = Duration::from_millis(500);

    fn read(&mut self, bytes: &[u8]) {
        self.silence.end();
        if let Some((traffic, lane)) = self.caller.uploads.get() {
            traffic.count(*lane, bytes.len() as u64);
        }
    }

    fn wrote(&mut self, bytes: usize) {
        self.silence.written_bytes += bytes as u64;
    }

    fn tick(&mut self) -> Result<(), String> {
        // The sender of an upload knows more about it, so it gives up first.
        let for_response = if self.caller.uploads.get().is_some() { STANDSTILL_MAX } else { Duration::ZERO };
        self.silence.check(Self::TICK, self.keep_alive + self.keep_alive.max(for_response))
    }
}

impl<S> Connected for Watched<S, OfMember> {
    type ConnectInfo = Caller;

    fn connect_info(&self) -> Caller {
        self.watchdog.caller.clone()
    }
}
