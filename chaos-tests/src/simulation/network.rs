//! The simulated network: seeded delays, loss, and partitions in one or both directions.
//!
//! Messages of one connection arrive in order, like those of TCP. A message that is lost takes its connection with it,
//! and so does a partition that lasts; a short one only delays what was under way, so that old messages arrive after it
//! is healed. Where only one way is cut, messages go the other way for a while; then the connection is broken, too,
//! because no acknowledgements return, and no new one can be made.
//!
//! A way may also be [`Narrow`]. That holds up the requests of streams; calls are small, and have connections of their own.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
    time::Duration,
};

use futures::future::BoxFuture;
use parking_lot::Mutex;
use rand::{RngExt, SeedableRng, rngs::SmallRng};
use tidemark_raft::{
    Handle,
    network::traffic::{STANDSTILL_MAX, Traffic},
    peer::{Lane, Peer, PeerAddress, PeerError, Transport},
};
use tokio::{sync::watch, time::Instant};

use super::{
    executor::SimulatedExecutor,
    stub::Stub,
    trace::{Trace, What},
};

/// Silence after which a connection counts as broken.
const KEEP_ALIVE: Duration = Duration::from_secs(2);

/// What passes a way at once, and a [`Narrow::BlackHole`] at all.
const PACKET_BYTES: usize = 1_400;

/// A way that works by half.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Narrow {
    /// Its streams share this many bytes per second.
    Slow(u64),
    /// It drops what exceeds one packet, as a path with a wrong MTU does.
    BlackHole,
}

/// How good the network is.
#[derive(Clone, Copy, Debug, PartialEq)]
pub struct Quality {
    /// Shortest way of a message.
    pub delay_min: Duration,
    /// Longest way of an ordinary message.
    pub delay_max: Duration,
    /// The share of messages that are held up …
    pub slow: f64,
    /// … for up to this long.
    pub slow_max: Duration,
    /// The share of messages that are lost.
    pub loss: f64,
}

impl Quality {
    /// A local network on a good day.
    pub const GOOD: Self = Self {
        delay_min: Duration::from_micros(100),
        delay_max: Duration::from_millis(2),
        slow: 0.0,
        slow_max: Duration::ZERO,
        loss: 0.0,
    };
}

/// One life of a node, as a sender.
#[derive(Clone, Debug)]
pub struct Sender {
    /// The node.
    pub node: u64,
    /// Its tasks.
    pub executor: SimulatedExecutor,
}

/// One life of a node, as a receiver.
#[derive(Clone)]
pub(super) struct Receiver {
    member: u64,
    traffic: Traffic,
    pub(super) service: Arc<dyn Peer>,
    pub(super) executor: SimulatedExecutor,
}

/// Who sends what to whom.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Way {
    pub(super) from: u64,
    pub(super) to: u64,
    pub(super) kind: &'static str,
}

impl Way {
    pub(super) fn back(self) -> Self {
        Self { from: self.to, to: self.from, ..self }
    }
}

struct State {
    random: SmallRng,
    quality: Quality,
    receivers: BTreeMap<u64, Receiver>,
    /// Ways that are cut, each with the time since when.
    cut: BTreeMap<(u64, u64), Instant>,
    /// Ways on which a firewall resets and refuses connections.
    rejected: BTreeSet<(u64, u64)>,
    /// Ways that work by half, each with the time until which it is busy.
    narrow: BTreeMap<(u64, u64), (Narrow, Instant)>,
}

/// The network. Clones are the same one.
#[derive(Clone)]
pub struct Network {
    state: Arc<Mutex<State>>,
    /// Announces changes of what is cut.
    changes: watch::Sender<u64>,
    trace: Trace,
}

impl Network {
    /// A healthy network with no nodes yet.
    pub fn new(seed: u64, trace: Trace) -> Self {
        let state = State {
            random: SmallRng::seed_from_u64(seed),
            quality: Quality::GOOD,
            receivers: BTreeMap::new(),
            cut: BTreeMap::new(),
            rejected: BTreeSet::new(),
            narrow: BTreeMap::new(),
        };
        Self { state: Arc::new(Mutex::new(state)), changes: watch::Sender::new(0), trace }
    }

    /// Makes the network better or worse from now on.
    pub fn set_quality(&self, quality: Quality) {
        self.state.lock().quality = quality;
    }

    /// Cuts these ways, each in its direction only.
    pub fn cut(&self, ways: impl IntoIterator<Item = (u64, u64)>) {
        let now = Instant::now();
        let mut state = self.state.lock();
        for way in ways {
            state.cut.entry(way).or_insert(now);
        }
        drop(state);
        self.changes.send_modify(|change| *change += 1);
    }

    /// Makes the ways between `node` and each of `others` narrow, in both directions.
    pub fn narrow(&self, node: u64, others: impl IntoIterator<Item = u64>, narrow: Narrow) {
        let ways = others.into_iter().flat_map(|other| [(node, other), (other, node)]);
        self.state.lock().narrow.extend(ways.map(|way| (way, (narrow, Instant::now()))));
    }

    /// Waits until `way` has carried a message of `bytes`, and lets its receiver count them as they pass.
    pub(super) async fn carry(&self, way: Way, lane: Lane, bytes: usize) -> Result<(), PeerError> {
        let mut left = bytes;
        let mut moved_at = Instant::now();
        while left > 0 {
            let (passing, until) = self.take_turn(way, left);
            if let Some(until) = until {
                tokio::time::sleep_until(until).await;
            }
            if passing > 0 {
                moved_at = Instant::now();
                self.count(way, lane, passing);
            } else if moved_at.elapsed() >= STANDSTILL_MAX {
                return Err(PeerError::Unreachable("no byte has moved".to_owned()));
            }
            left -= passing;
        }
        Ok(())
    }

    /// How many of `bytes` pass `way` next, and when.
    fn take_turn(&self, way: Way, bytes: usize) -> (usize, Option<Instant>) {
        let mut state = self.state.lock();
        let is_cut = state.cut.contains_key(&(way.from, way.to));
        let later = Some(Instant::now() + Duration::from_millis(100));
        match state.narrow.get_mut(&(way.from, way.to)) {
            Some((Narrow::BlackHole, _)) if bytes > PACKET_BYTES => (0, later),
            Some((Narrow::Slow(_), _)) if is_cut => (0, later),
            Some((Narrow::Slow(bytes_per_second), busy_until)) => {
                let passing = bytes.min(PACKET_BYTES);
                let takes = Duration::from_secs_f64(passing as f64 / *bytes_per_second as f64);
                *busy_until = Instant::now().max(*busy_until) + takes;
                (passing, Some(*busy_until))
            }
            Some((Narrow::BlackHole, _)) | None => (bytes, None),
        }
    }

    fn count(&self, way: Way, lane: Lane, bytes: usize) {
        let state = self.state.lock();
        if let Some((sender, receiver)) = state.receivers.get(&way.from).zip(state.receivers.get(&way.to)) {
            receiver.traffic.with(sender.member).count(lane, bytes as u64);
        }
    }

    /// Puts a firewall that rejects between `node` and each of `others`.
    pub fn reject(&self, node: u64, others: impl IntoIterator<Item = u64>) {
        self.state
            .lock()
            .rejected
            .extend(others.into_iter().flat_map(|other| [(node, other), (other, node)]));
    }

    pub(super) async fn is_refused(&self, way: Way) -> bool {
        let has_arrived = self.arrival(way, self.send(way)).await.is_ok();
        let state = self.state.lock();
        state.rejected.contains(&(way.from, way.to)) || has_arrived && !state.receivers.contains_key(&way.to)
    }

    /// Repairs all ways.
    pub fn heal(&self) {
        self.state.lock().rejected.clear();
        self.state.lock().cut.clear();
        self.state.lock().narrow.clear();
        self.changes.send_modify(|change| *change += 1);
    }

    /// Lets a node answer as the member `raft`, whose id differs from the node's number once it has rejoined.
    pub fn attach(&self, node: u64, raft: &Handle, executor: SimulatedExecutor) {
        let member = raft.identity().node_id;
        let traffic = raft.contacts().traffic().clone();
        self.state
            .lock()
            .receivers
            .insert(node, Receiver { member, traffic, service: raft.peer_service(), executor });
    }

    /// A node answers no more.
    pub fn detach(&self, node: u64) {
        self.state.lock().receivers.remove(&node);
    }

    /// The transport of one life of a node.
    pub fn transport(&self, sender: Sender) -> Arc<dyn Transport> {
        Arc::new(SimulatedTransport { network: self.clone(), sender })
    }

    pub(super) fn receiver(&self, node: u64, member: u64) -> Result<Receiver, PeerError> {
        let receiver =
            self.state.lock().receivers.get(&node).filter(|receiver| receiver.member == member).cloned();
        receiver.ok_or_else(|| PeerError::Unreachable("nobody listens".to_owned()))
    }

    /// When a message that is sent now arrives, unless something comes between; `None` if it is lost.
    pub(super) fn send(&self, way: Way) -> Option<Instant> {
        let mut state = self.state.lock();
        let quality = state.quality;
        let delay = state.random.random_range(quality.delay_min..=quality.delay_max);
        // Every message draws the same numbers, so that a change of quality changes as little as possible.
        let (slow, share): (f64, f64) = (state.random.random(), state.random.random());
        let lost = state.random.random::<f64>() < quality.loss;
        let delay = if slow < quality.slow { delay + quality.slow_max.mul_f64(share) } else { delay };
        drop(state);
        if lost {
            self.trace.note(What::Lost { from: way.from, to: way.to, kind: way.kind });
            return None;
        }
        Some(Instant::now() + delay)
    }

    /// Waits until a message that was sent arrives.
    pub(super) async fn arrival(&self, way: Way, due: Option<Instant>) -> Result<(), PeerError> {
        let broken = || PeerError::Unreachable("the connection broke".to_owned());
        let Some(due) = due else {
            tokio::time::sleep(KEEP_ALIVE).await;
            return Err(broken());
        };
        tokio::time::sleep_until(due).await;
        if self.state.lock().rejected.contains(&(way.from, way.to)) {
            return Err(broken());
        }
        let give_up = Instant::now() + KEEP_ALIVE;
        let mut changes = self.changes.subscribe();
        while self.state.lock().cut.contains_key(&(way.from, way.to)) {
            match tokio::time::timeout_at(give_up, changes.changed()).await {
                Ok(Ok(())) => {}
                Ok(Err(_)) | Err(_) => return Err(broken()),
            }
        }
        let unanswered = self.state.lock().cut.get(&(way.to, way.from)).map(Instant::elapsed);
        if unanswered.is_some_and(|since| since >= KEEP_ALIVE) {
            return Err(broken());
        }
        self.trace.note(What::Delivered { from: way.from, to: way.to, kind: way.kind });
        Ok(())
    }
}

struct SimulatedTransport {
    network: Network,
    sender: Sender,
}

impl Transport for SimulatedTransport {
    fn connect(&self, target: &PeerAddress, _lane: Lane) -> Arc<dyn Peer> {
        // Every call and stream has a connection of its own, so lanes cannot disturb each other.
        Arc::new(Stub::new(self.network.clone(), self.sender.clone(), target))
    }

    fn is_refused(&self, target: &PeerAddress) -> BoxFuture<'static, bool> {
        let network = self.network.clone();
        let way = Stub::new(network.clone(), self.sender.clone(), target).way("dial");
        Box::pin(async move { network.is_refused(way).await })
    }
}
