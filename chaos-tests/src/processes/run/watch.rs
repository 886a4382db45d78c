//! Asks all nodes once a second what an operator would ask: their status, `/readyz?quorum` and their metrics.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use futures::future::join_all;
use parking_lot::Mutex;
use tidemark_local_cluster::Cluster;
use tidemark_proto::v1::{GetClusterInfoRequest, GetClusterInfoResponse, cluster_client::ClusterClient};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    task::JoinHandle,
    time::{Instant, sleep, sleep_until, timeout},
};

use super::security::{admin_token, endpoint};
use crate::{
    invariants::liveness::{Account, Poll, Status, raised_alerts},
    processes::schedules::now_ms,
    workloads::with_token,
};

const INTERVAL: Duration = Duration::from_secs(1);

/// Longer than a node waits for the other members before it responds.
const RESPONDS_WITHIN: Duration = Duration::from_secs(3);

/// Between two looks at the polls so far.
const LOOK_AGAIN: Duration = Duration::from_millis(50);

#[derive(Clone)]
struct Addresses {
    clients: String,
    metrics: Option<String>,
}

#[derive(Default)]
struct Shared {
    nodes: BTreeMap<u64, Addresses>,
    polls: Vec<Poll>,
}

/// The polling. It stops when this is dropped.
pub(super) struct Watch {
    shared: Arc<Mutex<Shared>>,
    start: Instant,
    polling: JoinHandle<()>,
}

impl Watch {
    /// Starts to poll the nodes of `cluster`. Times count from `start`.
    pub(super) fn start(cluster: &Cluster, start: Instant) -> Self {
        let shared = Arc::<Mutex<Shared>>::default();
        shared.lock().nodes = addresses(cluster);
        Self { polling: tokio::spawn(keep_polling(Arc::clone(&shared), start)), shared, start }
    }

    /// Polls the nodes that `cluster` has now.
    pub(super) fn follow(&self, cluster: &Cluster) {
        self.shared.lock().nodes = addresses(cluster);
    }

    /// All polls so far.
    pub(super) fn polls(&self) -> Vec<Poll> {
        self.shared.lock().polls.clone()
    }

    /// Waits for a poll that begins after this call.
    pub(super) async fn next_poll(&self) -> Poll {
        let now = self.start.elapsed();
        loop {
            let newer = self.shared.lock().polls.last().filter(|poll| poll.during.start >= now).cloned();
            if let Some(poll) = newer {
                return poll;
            }
            sleep(LOOK_AGAIN).await;
        }
    }

    /// Waits until the latest poll satisfies `holds`, at most for `patience`. Whether it has.
    pub(super) async fn until(&self, patience: Duration, holds: impl Fn(&Poll) -> bool) -> bool {
        let (now, give_up) = (self.start.elapsed(), Instant::now() + patience);
        let is_wanted = |poll: &Poll| poll.during.start >= now && holds(poll);
        while Instant::now() < give_up {
            if self.shared.lock().polls.last().is_some_and(is_wanted) {
                return true;
            }
            sleep(LOOK_AGAIN).await;
        }
        false
    }
}

impl Drop for Watch {
    fn drop(&mut self) {
        self.polling.abort();
    }
}

fn addresses(cluster: &Cluster) -> BTreeMap<u64, Addresses> {
    let of = |id| Addresses { clients: cluster.client_address(id), metrics: cluster.metrics_address(id) };
    cluster.ids().into_iter().map(|id| (id, of(id))).collect()
}

async fn keep_polling(shared: Arc<Mutex<Shared>>, start: Instant) {
    loop {
        let began = Instant::now();
        let nodes = shared.lock().nodes.clone();
        let accounts = join_all(nodes.values().map(ask)).await;
        let during = began - start..start.elapsed();
        shared.lock().polls.push(Poll { during, nodes: nodes.into_keys().zip(accounts).collect() });
        sleep_until(began + INTERVAL).await;
    }
}

async fn ask(addresses: &Addresses) -> Account {
    let page = async |path| timeout(RESPONDS_WITHIN, get(addresses.metrics.as_ref()?, path)).await.ok()?;
    let (info, readiness, metrics) =
        tokio::join!(cluster_info(&addresses.clients), page("/readyz?quorum"), page("/metrics"));
    Account {
        status: info.map(|info| Status::of(&info, now_ms().unsigned_abs())),
        is_ready: readiness.map(|page| page.is_ok),
        alerts: metrics.filter(|page| page.is_ok).map(|page| raised_alerts(&page.body)),
    }
}

/// What the node at `address` says about all members, over a new connection; nothing if it does not respond.
pub(super) async fn cluster_info(address: &str) -> Option<GetClusterInfoResponse> {
    let mut client = ClusterClient::new(endpoint(address).connect_lazy());
    let asked = client.get_cluster_info(with_token(admin_token(), GetClusterInfoRequest {}));
    Some(timeout(RESPONDS_WITHIN, asked).await.ok()?.ok()?.into_inner())
}

struct Page {
    is_ok: bool,
    body: String,
}

/// A response to HTTP/1.0 has no chunks, and ends with its connection.
async fn get(address: &str, path: &str) -> Option<Page> {
    let mut stream = TcpStream::connect(address).await.ok()?;
    stream.write_all(format!("GET {path} HTTP/1.0\r\nHost: {address}\r\n\r\n").as_bytes()).await.ok()?;
    let mut response = String::new();
    stream.read_to_string(&mut response).await.ok()?;
    let (head, body) = response.split_once("\r\n\r\n")?;
    Some(Page { is_ok: head.split(' ').nth(1) == Some("200"), body: body.to_owned() })
}
