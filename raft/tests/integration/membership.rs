//! Three members over real connections: how membership changes continue when leaders stop.

use std::{
    collections::BTreeMap,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicU64, Ordering},
    },
    time::Duration,
};

use tempfile::TempDir;
use tidemark_raft::{
    Handle, Identity, Leadership, MemberChange, Options, Retention, Timing, cluster_id,
    environment::{Environment, EventLoop, SystemClock, SystemRandom, TokioExecutor},
    error::ChangeError,
    log::{Driver, LogIdentity, SegmentLog},
    network::grpc::{GrpcOptions, GrpcTransport, PeerIdentity, server},
    snapshot,
    types::{Entry, Member, Membership, Payload},
    vfs::RealVfs,
};
use tidemark_state_machine::{Command, command::Tick};
use tidemark_storage::model::ModelDisk;
use tokio::time::Instant;

use self::{
    breakable::{Breakable, Trouble},
    log_fixture::{append, log_id},
};

use crate::breakable;
use crate::log_fixture;

const PATIENCE: Duration = Duration::from_secs(60);

/// Groups of this process so far.
static GROUPS: AtomicU64 = AtomicU64::new(0);

fn options() -> GrpcOptions {
    GrpcOptions {
        message_bytes_max: 8 << 20,
        connect_timeout: Duration::from_secs(1),
        keep_alive: Duration::from_secs(2),
        certificates: None,
    }
}

/// A member that runs, on threads of its own, so that nothing of it is left when it is stopped.
struct Running {
    raft: Handle,
    event_loop: Arc<EventLoop>,
}

impl Running {
    async fn stop(self) {
        self.raft.shutdown().await;
        let runtime = self.event_loop.stop(PATIENCE).expect("it is stopped once");
        drop(self);
        let ended = tokio::task::spawn_blocking(move || runtime.shutdown_timeout(PATIENCE));
        ended.await.expect("the threads end");
    }
}

impl Drop for Running {
    fn drop(&mut self) {
        if let Some(runtime) = self.event_loop.stop(PATIENCE) {
            runtime.shutdown_background();
        }
    }
}

/// Members with their databases, which outlive them.
struct Group {
    dir: TempDir,
    members: BTreeMap<u64, String>,
    engines: BTreeMap<u64, Breakable>,
    running: BTreeMap<u64, Running>,
    on_thread_start: fn(),
}

impl Group {
    async fn start() -> Self {
        Self::start_with(|| {}).await
    }

    async fn start_with(on_thread_start: fn()) -> Self {
        // Addresses that no other test has, in this process or another one.
        let process = std::process::id();
        let host = if cfg!(all(target_os = "linux", not(feature = "portable"))) {
            format!("127.{}.{}.251", 1 + (process >> 8) % 250, process % 256)
        } else {
            // macOS has no other loopback address.
            "127.0.0.1".to_owned()
        };
        let first_port = 7_600 + 10 * GROUPS.fetch_add(1, Ordering::Relaxed);
        let members: BTreeMap<u64, String> =
            (1..=3).map(|id| (id, format!("{host}:{}", first_port + id))).collect();
        let engines = members.keys().map(|id| (*id, Breakable::new(ModelDisk::default()))).collect();
        let dir = TempDir::new().expect("a temporary directory");
        let mut group = Self { dir, members, engines, running: BTreeMap::new(), on_thread_start };
        for node_id in 1..=3 {
            group.start_member(node_id).await;
        }
        group
    }

    fn cluster_id(&self) -> [u8; 16] {
        let founding: Vec<_> = self.members.clone().into_iter().collect();
        cluster_id("membership", &founding)
    }

    async fn start_member(&mut self, node_id: u64) {
        let data_dir = self.dir.path().join(node_id.to_string());
        let (vfs, random) = (Arc::new(RealVfs), Arc::new(SystemRandom));
        let cluster_id = self.cluster_id();
        let identity = Identity::load_or_create(&*vfs, &*random, &data_dir, Some(cluster_id), node_id)
            .expect("the directory is the member's");
        let peer_identity = PeerIdentity { cluster_id, group_id: 0, node_id };
        let mut builder = tokio::runtime::Builder::new_current_thread();
        let built =
            builder.on_thread_start(self.on_thread_start).enable_all().build().expect("it starts no thread");
        let runtime = built.handle().clone();
        let event_loop = EventLoop::start(built).expect("there are threads");
        let environment = Environment {
            clock: Arc::new(SystemClock::default()),
            random,
            vfs,
            transport: Arc::new(GrpcTransport::new(peer_identity, options())),
            executor: Arc::new(
                TokioExecutor::new(runtime.clone()).with_event_loop(Some(Arc::clone(&event_loop))),
            ),
        };
        let options = self.options(identity, &data_dir);
        let started = runtime.spawn(tidemark_raft::start_supervised(options, environment));
        let raft = started.await.expect("no panic").expect("it starts");
        let service = server(peer_identity, raft.stores().clone(), raft.peer_service(), &self::options());
        let address = self.members[&node_id].parse().expect("an address");
        runtime.spawn(tonic::transport::Server::builder().add_service(service).serve(address));
        self.running.insert(node_id, Running { raft, event_loop });
    }

    fn options(&self, identity: Identity, data_dir: &Path) -> Options {
        Options {
            data_dir: data_dir.to_owned(),
            identity,
            group_id: 0,
            initial_members: self.members.clone(),
            client_address: String::new(),
            engine: Arc::new(self.engines[&identity.node_id].clone()),
            segment_bytes: 1 << 20,
            log_cache_bytes: 1 << 20,
            append_body_bytes: 1 << 20,
            timing: Timing { heartbeat_ms: 100, election_min_ms: 500, election_max_ms: 1_000 },
            retention: Retention {
                flush_interval_ms: 1_000,
                snapshot_log_bytes: 64 << 20,
                keep_log_bytes: 32 << 20,
            },
            snapshot: snapshot::Options { block_bytes: 1 << 16, bytes_per_second: 1 << 30 },
            feature_level: tidemark_state_machine::command::FEATURE_LEVEL,
            log_driver: Driver::Thread,
        }
    }

    fn raft(&self, node_id: u64) -> &Handle {
        &self.running[&node_id].raft
    }

    /// The leader, once it may change the members.
    fn leader(&self) -> Option<u64> {
        let leads =
            |running: &Running| matches!(*running.raft.leadership().borrow(), Leadership::Ready { .. });
        self.running.iter().find(|(_, running)| leads(running)).map(|(node_id, _)| *node_id)
    }

    async fn until_leader(&self) -> u64 {
        until("a leader", || self.leader()).await
    }

    /// The leader, once all members have heard it and have applied the entries of the start.
    async fn until_settled(&self) -> u64 {
        until("members that have applied the whole log", || {
            let leader = self.leader()?;
            let status = self.raft(leader).status();
            let has_applied =
                |running: &Running| running.raft.progress().borrow().index() == status.last_log_index;
            let knows_stores = status.members.iter().all(|member| member.store_id.is_some());
            (knows_stores && self.running.values().all(has_applied)).then_some(leader)
        })
        .await
    }

    fn voters(&self, node_id: u64) -> Vec<u64> {
        let members = self.raft(node_id).status().members;
        members.iter().filter(|member| member.voter).map(|member| member.node_id).collect()
    }

    /// Stops all members when all logs are the same, the leader last, so that none stands for election.
    async fn stop_alike(&mut self) -> (u64, u64) {
        let (leader, term, last) = until("equal logs", || {
            let leader = self.leader()?;
            let all: Vec<_> = self.running.values().map(|running| running.raft.status()).collect();
            let stores =
                all.iter().flat_map(|status| &status.members).all(|member| member.store_id.is_some());
            let (term, last) = (all[0].term, all[0].last_log_index);
            let is_same = all.iter().all(|status| (status.term, status.last_log_index) == (term, last));
            let is_committed = all.iter().all(|status| status.committed_index == last);
            (stores && is_same && is_committed).then_some((leader, term, last))
        })
        .await;
        let led = self.running.remove(&leader).expect("it runs");
        for (_, follower) in std::mem::take(&mut self.running) {
            follower.stop().await;
        }
        led.stop().await;
        (term, last)
    }

    /// Appends to the log of a member that is stopped, as its leader did before both went down.
    async fn append_to(&self, node_id: u64, entry: Entry) {
        let identity = LogIdentity { cluster_id: self.cluster_id(), node_id, group_id: 0 };
        let directory = self.dir.path().join(node_id.to_string()).join("log");
        let options = tidemark_raft::log::Options::new(Arc::new(RealVfs), directory, identity);
        let mut log = SegmentLog::open(options).expect("the member was stopped in order");
        append(&mut log, vec![entry]).await.expect("the entry continues the log");
        log.handle().close().await.expect("the log can be closed");
    }
}

async fn until<T>(what: &str, mut look: impl FnMut() -> Option<T>) -> T {
    let deadline = Instant::now() + PATIENCE;
    loop {
        if let Some(found) = look() {
            return found;
        }
        assert!(Instant::now() < deadline, "not in time: {what}");
        tokio::time::sleep(Duration::from_millis(10)).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_joint_membership_that_a_crash_left_is_ended_by_the_next_leader() {
    let mut group = Group::start().await;
    group.until_leader().await;
    let members = group.raft(1).status().members;
    let (term, last) = group.stop_alike().await;

    // A majority has the entry that begins the removal of node 3's vote; the one that ends it was never written.
    let nodes: BTreeMap<u64, Member> = members
        .into_iter()
        .map(|member| {
            let store_id = member.store_id.map(|store| store.to_vec().into()).unwrap_or_default();
            (member.node_id, Member { address: member.peer_address, store_id, becomes_voter: false })
        })
        .collect();
    let joint =
        Membership::new(vec![[1, 2, 3].into(), [1, 2].into()], nodes).expect("every voter is a member");
    for node_id in [1, 2] {
        let entry = Entry { log_id: log_id(term, last + 1), payload: Payload::Membership(joint.clone()) };
        group.append_to(node_id, entry).await;
    }

    for node_id in 1..=3 {
        group.start_member(node_id).await;
    }
    let leader = group.until_leader().await;
    until("the end of the joint membership", || (group.voters(leader) == [1, 2]).then_some(())).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_moves_to_who_can_take_it_and_a_member_leaves_for_good() {
    let group = Group::start().await;
    let first = group.until_leader().await;
    let (second, third) = match first {
        1 => (2, 3),
        2 => (3, 1),
        _ => (1, 2),
    };
    let deadline = Instant::now() + PATIENCE;
    let unknown = group.raft(first).hand_over(9, deadline).await;
    assert_eq!(unknown, Err(ChangeError::UnknownMember(9)));
    let itself = MemberChange::Remove { node_id: first };
    assert_eq!(group.raft(first).change_members(&itself, deadline).await, Err(ChangeError::Leads(first)));

    until("an answer of the successor", || {
        let status = group.raft(first).status();
        let successor = status.members.iter().find(|member| member.node_id == second)?;
        (successor.matched_index == Some(status.last_log_index)).then_some(())
    })
    .await;
    group.raft(first).hand_over(second, deadline).await.expect("the successor has the whole log");
    let leader = until("another leader", || group.leader().filter(|leader| *leader != first)).await;
    assert!(
        matches!(
            group.raft(first).change_members(&itself, deadline).await,
            Err(ChangeError::NotLeader { .. })
        ),
        "only a leader changes the members"
    );
    group.raft(leader).change_members(&itself, deadline).await.expect("two voters are enough");
    let left: Vec<_> = group.raft(leader).status().members.iter().map(|member| member.node_id).collect();
    let mut expected = vec![second, third];
    expected.sort_unstable();
    assert_eq!(left, expected);
    group.raft(leader).change_members(&itself, deadline).await.expect("a repeated removal does no harm");
}

/// Leadership once went to a node that had the whole log but had applied little of it, such as one that had just
/// joined. A new leader applies its log before it takes writes, so all saves waited.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn leadership_does_not_go_to_a_member_that_has_much_to_apply() {
    let group = Group::start().await;
    let leader = group.until_leader().await;
    let raft = group.raft(leader);
    let (slow, other) = match leader {
        1 => (2, 3),
        2 => (3, 1),
        _ => (1, 2),
    };
    let Leadership::Ready { term } = *raft.leadership().borrow() else { panic!("it leads") };
    group.engines[&slow].has(Trouble::Hangs);
    for time_ms in 1..=1_200 {
        let tick = Command::Tick(Tick { time_ms }).encode(0);
        raft.propose(tick, term).await.expect("it leads");
    }
    let unapplied = |node_id| {
        let status = raft.status();
        status.members.iter().find(|member| member.node_id == node_id).expect("a member").unapplied_entries
    };
    until("news of the slow member", || (unapplied(slow) > 1_100).then_some(())).await;
    until("news of the other one", || (unapplied(other) == 0).then_some(())).await;
    assert_eq!(raft.status().successor(leader, |_| true), Some(other));
    let refused = raft.hand_over(slow, Instant::now() + PATIENCE).await;
    assert!(matches!(refused, Err(ChangeError::Unapplied { node_id, .. }) if node_id == slow), "{refused:?}");
    group.engines[&slow].has(Trouble::None);
    until("its recovery", || (unapplied(slow) == 0 && !raft.has_unhealthy_disk(slow)).then_some(())).await;
    raft.hand_over(slow, Instant::now() + PATIENCE).await.expect("it has caught up");
    until("the successor", || (group.leader() == Some(slow)).then_some(())).await;
}

/// Stalls `count` databases, the leader's first, while they apply an entry. Tells whether the remaining member stops hearing
/// this leader within `time`.
async fn stall_loses_leader(group: &Group, count: usize, time: Duration) -> bool {
    let leader = group.until_settled().await;
    let term = group.raft(leader).status().term;
    let (stalled, healthy) = (&[leader, leader % 3 + 1][..count], group.raft((leader + 1) % 3 + 1));
    stalled.iter().for_each(|id| group.engines[id].has(Trouble::Hangs));
    let tick = Command::Tick(Tick { time_ms: 1 }).encode(0);
    let proposal = group.raft(leader).propose(tick, term).await.expect("it leads");
    let deadline = Instant::now() + time;
    let is_lost = until("the loss of the leader or the end of the stall", || {
        let is_lost = healthy.status().term > term
            || healthy.contacts().since_leader_contact() > Some(Duration::from_secs(2));
        (is_lost || Instant::now() > deadline).then_some(is_lost)
    })
    .await;
    assert_eq!(group.raft(leader).progress().borrow().clock_ms, 0, "the entry is not applied yet");
    stalled.iter().for_each(|id| group.engines[id].has(Trouble::None));
    proposal.await.is_err() || is_lost
}

#[tokio::test]
async fn a_leader_that_alone_cannot_apply_hands_over() {
    assert!(stall_loses_leader(&Group::start().await, 1, PATIENCE / 2).await);
}

#[tokio::test]
async fn a_stalled_database_holds_up_no_heartbeats() {
    assert!(!stall_loses_leader(&Group::start().await, 2, Duration::from_secs(4)).await);
}

#[cfg(feature = "seeded-faults")]
#[tokio::test]
async fn without_the_standby_a_stalled_database_holds_up_heartbeats() {
    let plant = || std::mem::forget(tidemark_state_machine::seeded_faults::SeededFault::NoTakeover.plant());
    assert!(stall_loses_leader(&Group::start_with(plant).await, 2, PATIENCE / 2).await);
}
