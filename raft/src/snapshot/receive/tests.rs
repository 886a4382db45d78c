//! Receiving snapshots when a sender falls silent or the disk is full.

use std::path::Path;

use tidemark_storage::{
    Engine,
    contract::{Batch, Db, Durability},
    model::{ModelDisk, ModelEngine},
};

use super::*;
use crate::{
    environment::{SystemClock, SystemRandom, TokioExecutor},
    peer::{Lane, Peer, PeerAddress, Transport},
    snapshot::{Header, Options, Source, send},
    types::StoredMembership,
    vfs::SimulatedDisk,
};

#[allow(dead_code)] // It is made for the tests of whole members, and this one uses a part of it.
#[path = "../../../tests/integration/breakable/mod.rs"]
mod breakable;
use breakable::{Breakable, Trouble};

const CLUSTER: [u8; 16] = [7; 16];

struct NoTransport;

impl Transport for NoTransport {
    fn connect(&self, _target: &PeerAddress, _lane: Lane) -> Arc<dyn Peer> {
        unreachable!("no member is called")
    }
}

fn environment() -> Environment {
    Environment {
        clock: Arc::new(SystemClock::default()),
        random: Arc::new(SystemRandom),
        vfs: Arc::new(SimulatedDisk::new(1).vfs()),
        transport: Arc::new(NoTransport),
        executor: Arc::new(TokioExecutor::new(tokio::runtime::Handle::current())),
    }
}

/// What the leader of `term` sends: a state of 100 rows.
fn snapshot_of(environment: &Environment, term: u64) -> Stream<SnapshotChunk> {
    let db = ModelEngine::new(ModelDisk::new()).create(Path::new("/leader")).expect("the disk is empty");
    let applied = convert::log_id(term, 100);
    let mut batch = Batch::new();
    batch.put(tables::raft_applied_key(), convert::log_id_to_record(&applied).encode_to_vec());
    for number in 0..100_u64 {
        batch
            .put(tables::boundary_key(tidemark_storage::BoundaryHash(number)), number.to_be_bytes().to_vec());
    }
    db.commit(batch, Durability::Buffered).expect("the disk has room");
    let header = Header {
        cluster_id: CLUSTER,
        group_id: 0,
        vote: convert::vote_from_record(&record::Vote { term, node_id: term, committed: true }),
        meta_log_id: Some(applied),
        membership: StoredMembership::default(),
    };
    let source = Source { snapshot: db.snapshot().expect("readable"), databases: None };
    let options = Options { block_bytes: 256, bytes_per_second: 1 << 30 };
    send(environment.clone(), source, header, &options)
}

/// A leader that was cut off while it sent a snapshot kept the next one from sending any until it could be reached again.
#[tokio::test]
async fn a_snapshot_whose_sender_is_silent_makes_way_for_that_of_the_next_leader() {
    let environment = environment();
    let (engine, vfs) = (Arc::new(ModelEngine::new(ModelDisk::new())), Arc::clone(&environment.vfs));
    let databases = Databases::open(engine, vfs, Path::new("/kv")).expect("the disk is empty");
    let (_progress, applied) = watch::channel(Progress::default());
    let receiver = Arc::new(Receiver::new(Arc::new(databases), CLUSTER, 0, applied, Arc::default()));

    let (begun, has_begun) = tokio::sync::oneshot::channel();
    let mut begun = Some(begun);
    let some = snapshot_of(&environment, 1).take(4).inspect(move |chunk| {
        if matches!(chunk.part, Some(Part::Block(_))) {
            begun.take().map(|begun| begun.send(()));
        }
    });
    let silent = some.chain(futures::stream::pending()).boxed();
    let first = tokio::spawn({
        let (receiver, environment) = (Arc::clone(&receiver), environment.clone());
        async move { receiver.receive(&environment, silent).await.map(|_| ()) }
    });
    has_begun.await.expect("the first one is being received");

    let second = receiver.receive(&environment, snapshot_of(&environment, 2)).await;
    assert!(matches!(second, Ok(Reception::Complete(_))));
    let why = first.await.expect("it does not panic").unwrap_err().to_string();
    assert!(why.contains("a later snapshot"), "{why}");
    let late = receiver.receive(&environment, snapshot_of(&environment, 1)).await;
    assert!(matches!(late, Err(PeerError::Unavailable(_))), "an earlier leader does not stop a later one");
}

/// An engine on a disk that has room for one database.
#[derive(Debug)]
struct Small(ModelEngine);

impl Engine for Small {
    fn name(&self) -> &'static str {
        self.0.name()
    }

    fn create(&self, dir: &Path) -> Result<Arc<dyn Db>, Error> {
        if dir.ends_with("db-1") {
            return self.0.create(dir);
        }
        Err(Error::io("configure", dir, std::io::ErrorKind::StorageFull.into()))
    }

    fn open(&self, dir: &Path) -> Result<Arc<dyn Db>, Error> {
        self.0.open(dir)
    }

    fn exists(&self, dir: &Path) -> Result<bool, Error> {
        self.0.exists(dir)
    }

    fn destroy(&self, dir: &Path) -> Result<(), Error> {
        self.0.destroy(dir)
    }
}

/// A replica that needed a snapshot and had no room for it refused it five times a second, for good, and looked well.
#[tokio::test]
async fn a_replica_without_room_for_a_snapshot_reports_its_disk() {
    let environment = environment();
    let engine = Arc::new(Small(ModelEngine::new(ModelDisk::new())));
    let databases = Databases::open(engine, Arc::clone(&environment.vfs), Path::new("/kv"));
    let databases = Arc::new(databases.expect("the first database has room"));
    let (_progress, applied) = watch::channel(Progress::default());
    let receiver = Receiver::new(Arc::clone(&databases), CLUSTER, 0, applied, Arc::default());
    assert_eq!(*databases.fault().borrow(), None);

    let refused = receiver.receive(&environment, snapshot_of(&environment, 1)).await;
    assert!(matches!(refused, Err(PeerError::Failed(_))));
    let fault = databases.fault().borrow().clone().unwrap_or_default();
    assert!(fault.starts_with("no space left to configure /kv/db-2: "), "{fault}");
}

#[tokio::test]
async fn a_failure_in_the_database_that_a_snapshot_fills_is_reported() {
    let environment = environment();
    let engine = Breakable::new(ModelDisk::new());
    let databases = Databases::open(Arc::new(engine.clone()), Arc::clone(&environment.vfs), Path::new("/kv"));
    let databases = Arc::new(databases.expect("the disk is empty"));
    let (_progress, applied) = watch::channel(Progress::default());
    let receiver = Receiver::new(Arc::clone(&databases), CLUSTER, 0, applied, Arc::default());

    engine.has(Trouble::Space);
    let refused = receiver.receive(&environment, snapshot_of(&environment, 1)).await;
    assert!(matches!(refused, Err(PeerError::Failed(_))));
    assert!(databases.fault().borrow().is_some());
}

/// A member that received 1,500 files needed a gigabyte more memory.
#[test]
fn a_received_file_keeps_no_message_in_memory() {
    let (engine, vfs) = (Arc::new(ModelEngine::new(ModelDisk::new())), Arc::new(SimulatedDisk::new(1).vfs()));
    let databases = Databases::open(engine, vfs.clone(), Path::new("/kv")).expect("the disk is empty");
    let (mut incoming, _) = incoming::Incoming::open(vfs, Arc::new(databases), &[]).unwrap();
    let message = bytes::Bytes::from([&blake3::hash(b"rows").as_bytes()[..], b"rows"].concat());
    let (name, hash, data) = ("1.sst".to_owned(), message.slice(..32), message.slice(32..));
    incoming.add(tidemark_proto::peer::FilePiece { name, hash, data, is_kept: false }).unwrap();
    assert!(message.is_unique());
    incoming.finish(1).unwrap();
}
