//! Answers a client whose connection has fallen silent: whether its upload still arrives, and who has replaced its leader.
//!
//! Behind a proxy with deep buffers, a ping waits until the request before it has passed. Only the node can tell that from a
//! connection that is dead.

use std::{collections::HashMap, mem, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tidemark_proto::{LINK_KEY, PROBE_KEY, v1};
use tokio::time::{Instant, timeout_at};
use tonic::codegen::http::HeaderMap;

use crate::api::Api;

/// Names one ping of a client that cannot see the bytes of a response arrive. A probe with this name asks whether the ping came.
const MARK_KEY: &str = "tidemark-mark";

/// An upload without a byte for this long stands still.
const STANDSTILL: Duration = Duration::from_secs(8);

/// After a large request, the pings behind it or the next request arrive within this time.
const AFTER_UPLOAD: Duration = Duration::from_secs(1);

const NAME_BYTES_MAX: usize = 64;

/// At most twice as many names are kept.
const GENERATION_NAMES: usize = 4_096;

/// The longest wait for another leader.
const SUCCESSOR_WAIT_MAX: Duration = Duration::from_secs(2);

/// The names under which something has arrived, each with the time until which that counts as movement.
#[derive(Clone, Default)]
pub(super) struct Movements(Arc<Mutex<Generations>>);

#[derive(Default)]
struct Generations {
    current: HashMap<Box<str>, Instant>,
    previous: HashMap<Box<str>, Instant>,
}

/// The extension of a probe whose connection moves.
#[derive(Clone)]
pub(super) struct Moving;

/// Reports the large requests of one call.
pub(super) struct Upload {
    movements: Movements,
    link: Box<str>,
}

impl Movements {
    /// Returns what reports the large requests of a call, if the call names its connection.
    pub(super) fn upload(&self, headers: &HeaderMap) -> Option<Upload> {
        Some(Upload { movements: self.clone(), link: name_in(headers, LINK_KEY)?.into() })
    }

    /// Notes the mark of a ping, and returns whether the ping is a probe of something that moves.
    pub(super) fn ping(&self, headers: &HeaderMap) -> Option<Moving> {
        if let Some(mark) = name_in(headers, MARK_KEY) {
            self.note(mark, STANDSTILL);
        }
        self.moves(name_in(headers, PROBE_KEY)?).then_some(Moving)
    }

    fn moves(&self, name: &str) -> bool {
        let names = self.0.lock();
        let until = names.current.get(name).or_else(|| names.previous.get(name));
        until.is_some_and(|until| Instant::now() < *until)
    }

    fn note(&self, name: &str, counts_for: Duration) {
        let mut names = self.0.lock();
        if names.current.len() >= GENERATION_NAMES {
            names.previous = mem::take(&mut names.current);
        }
        names.current.insert(name.into(), Instant::now() + counts_for);
    }
}

impl Upload {
    /// Notes that more of a large request has arrived.
    pub(super) fn advanced(&self, is_complete: bool) {
        self.movements.note(&self.link, if is_complete { AFTER_UPLOAD } else { STANDSTILL });
    }
}

fn name_in<'a>(headers: &'a HeaderMap, key: &str) -> Option<&'a str> {
    headers.get(key)?.to_str().ok().filter(|name| name.len() <= NAME_BYTES_MAX)
}

/// Says who leads, as soon as that is not the member `silent`, or else at the deadline. It asks no member, and lists none.
pub(super) async fn successor(api: &Api, silent: u64, deadline: Instant) -> v1::GetClusterInfoResponse {
    let mut leadership = api.raft.leadership();
    let is_replaced = || api.raft.status().leader.is_some_and(|leader| leader != silent);
    let replaced = async { while !is_replaced() && leadership.changed().await.is_ok() {} };
    // At the deadline, the response names the same leader or none.
    let _ = timeout_at(deadline.min(Instant::now() + SUCCESSOR_WAIT_MAX), replaced).await;
    let status = api.raft.status();
    let identity = api.raft.identity();
    v1::GetClusterInfoResponse {
        cluster_id: identity.cluster_id.to_vec().into(),
        cluster_identity: api.reads.cluster_identity().to_string(),
        group_id: api.raft.group_id(),
        node_id: identity.node_id,
        leader_id: status.leader.unwrap_or(0),
        term: status.term,
        ..Default::default()
    }
}

#[cfg(test)]
mod tests {
    use tokio::time::advance;

    use super::*;

    fn header(key: &'static str, value: &str) -> HeaderMap {
        let mut headers = HeaderMap::new();
        headers.insert(key, value.parse().expect("it is ASCII"));
        headers
    }

    #[tokio::test(start_paused = true)]
    async fn an_upload_moves_until_it_stands_still_or_shortly_after_its_end() {
        let movements = Movements::default();
        let moves = |name| movements.ping(&header(PROBE_KEY, name)).is_some();
        let upload = movements.upload(&header(LINK_KEY, "one")).expect("it has a name");
        assert!(!moves("one"));
        for (is_complete, counts_for) in [(false, STANDSTILL), (true, AFTER_UPLOAD)] {
            upload.advanced(is_complete);
            advance(counts_for / 2).await;
            assert!(moves("one") && !moves("other"));
            advance(counts_for / 2).await;
            assert!(!moves("one"));
        }
    }

    #[tokio::test]
    async fn only_the_latest_marks_are_kept() {
        let movements = Movements::default();
        for number in 0..=2 * GENERATION_NAMES {
            movements.ping(&header(MARK_KEY, &number.to_string()));
        }
        assert!(!movements.moves("0") && movements.moves(&GENERATION_NAMES.to_string()));
    }
}
