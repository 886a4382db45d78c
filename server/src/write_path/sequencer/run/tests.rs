use tokio::sync::Semaphore;

use super::*;
use crate::{
    config::{Address, Config, Engine},
    node::Node,
    write_path::{
        clock::ClockOptions,
        sequencer::attempt::{Attempt, Room},
    },
};

const HOUR: Duration = Duration::from_secs(3600);

fn options() -> Options {
    Options {
        queue_requests: 8,
        queue_bytes: 1 << 20,
        entry_requests: 8,
        entry_events: 8,
        entry_bytes: 1 << 20,
        max_entry_bytes: 1 << 20,
        batch_delay: Duration::ZERO,
        entries_in_flight: 2,
        flush_timeout: HOUR,
        clock: ClockOptions { offset_max: HOUR, patience: Duration::ZERO, is_trusted_alone: true },
    }
}

/// That consensus has ended is heard from other tasks, which may share their thread with this one: a leader whose disk was full
/// tried on and on, and none of its clients got an answer.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_consensus_does_not_take_is_not_tried_without_a_pause() {
    let listen = Address::new("127.0.0.1", 0);
    let node = Node::start(Config { engine: Engine::Memory, listen, ..Config::default() }).await;
    let node = node.expect("it starts");
    node.recovered().await;
    let (raft, environment) = node.api().raft_and_environment();
    let leads = |leadership: &Leadership| matches!(leadership, Leadership::Ready { .. });
    let leading = *raft.leadership().wait_for(leads).await.expect("consensus runs");

    let (_queue, inbox) = mpsc::unbounded_channel();
    let shared = Shared {
        options: Arc::new(options()),
        stats: Arc::default(),
        checks: Arc::default(),
        leading: watch::Sender::new(None),
    };
    // It does not hear that this changes.
    let (_unheard, leadership) = watch::channel(leading);
    let mut run =
        SequencerTask { leadership, ..SequencerTask::new(raft.clone(), environment, shared, inbox) };
    run.follow_leadership();
    run.begin();
    assert!(run.stamp.is_some(), "it leads");

    let budget = Arc::new(Semaphore::new(1)).acquire_owned().await.expect("it is open");
    let (queued_at, room) = (Instant::now(), Room { bytes: 0, _budget: budget, slot: None });
    let (attempt, _waiting) = Attempt::new(room, None, None, queued_at + HOUR);
    run.enqueue(Submission { work: WriteRequest::Single(UnstampedCommand::Sweep), queued_at, attempt });
    raft.shutdown().await;
    run.propose_what_fits().await;
    assert_eq!(run.queued(), 1, "it is tried again later");
    assert!(run.pause_until.is_some_and(|until| until > queued_at));
}
