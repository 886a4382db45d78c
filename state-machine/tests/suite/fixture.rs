//! One replica on the model engine, driven by encoded log entries.

use std::{collections::BTreeSet, ops::ControlFlow, path::Path, sync::Arc};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record::{LeaseTimeRow, LocalIndexRow, LocalIndexesRow, StoredEvent};
use tidemark_state_machine::{
    Boundary, BoundaryState, Chunk, Command, Outcome, StateDigest, StateMachine,
    boundary::BoundaryDefinition,
    cross_check, digest,
    index::{Named, backfill::IndexBackfill},
    read,
    schedule::{NextMoments, TimeEffects},
};
use tidemark_storage::{
    Batch, BoundaryHash, Db, Direction, Durability, Engine, EventId, KeyRange, Position, Snapshot, metadata,
    model::{ModelDisk, ModelEngine},
    tables::{self, IdempotencyKey},
};

/// The group whose log all tests write.
pub const GROUP: u32 = 0;

const DIRECTORY: &str = "/replica";

/// What an entry of the log holds.
#[derive(Clone, Debug)]
pub enum Entry {
    Blank,
    Membership(Bytes),
    Command(Bytes),
    /// Stands for whatever makes a boundary active; a chunk of its own.
    Install(Install),
}

/// A boundary that is simply there, for tests that are not about the catalog.
#[derive(Clone, Debug)]
pub struct Install {
    pub time_ms: u64,
    pub event_id: EventId,
    pub definition: BoundaryDefinition,
}

impl Entry {
    pub fn command(command: &Command) -> Self {
        Self::Command(command.encode(GROUP))
    }
}

/// A replica: its database on a simulated disk and its state machine.
pub struct Replica {
    engine: ModelEngine,
    pub db: Arc<dyn Db>,
    machine: StateMachine,
    /// The leadership that proposes.
    pub term: u64,
    /// What the last chunk said beside its batch.
    pub last: Notes,
}

/// The changes that a chunk announces.
#[derive(Debug, Default)]
pub struct Notes {
    /// Boundaries whose readers are woken; none: all of them.
    pub woken: Option<BTreeSet<BoundaryHash>>,
    pub passed: TimeEffects,
    /// Entries of indexes are to be written or removed.
    pub indexes_changed: bool,
}

impl Replica {
    pub fn new() -> Self {
        cross_check::enable();
        let engine = ModelEngine::new(ModelDisk::new());
        let db = engine.create(Path::new(DIRECTORY)).expect("the disk is empty");
        Self { engine, db, machine: StateMachine::new(), term: 1, last: Notes::default() }
    }

    /// The index of the last applied entry; entries count from 1.
    pub fn applied_index(&self) -> usize {
        let applied = read::applied(&*self.snapshot()).expect("readable");
        applied.map_or(0, |applied| {
            let index: [u8; 8] = applied.as_ref().try_into().expect("written by this fixture");
            u64::from_be_bytes(index) as usize
        })
    }

    /// Applies entries of `log` after the applied ones as one chunk, at most `count_max`. The chunk ends early
    /// where an outcome says so.
    pub fn apply_chunk(&mut self, log: &[Entry], count_max: usize) -> Vec<Option<Outcome>> {
        let mut index = self.applied_index();
        if let Some(Entry::Install(install)) = log.get(index) {
            self.install(install.time_ms, install.event_id, install.definition.clone());
            return vec![None];
        }
        let mut outcomes = Vec::new();
        let mut chunk = self.machine.begin(&*self.db).expect("the state is readable");
        for entry in log.iter().skip(index).take(count_max) {
            let outcome = match entry {
                Entry::Blank => None,
                Entry::Membership(membership) => {
                    chunk.set_membership(membership.clone());
                    None
                }
                Entry::Command(bytes) => {
                    let command = Command::decode(bytes.clone(), GROUP).expect("encoded by a test");
                    Some(chunk.apply(self.term, &command).expect("the state is sound"))
                }
                Entry::Install(_) => break,
            };
            index += 1;
            let ends_chunk = outcome.as_ref().is_some_and(Outcome::ends_chunk);
            outcomes.push(outcome);
            if ends_chunk {
                break;
            }
        }
        let chunk = chunk.finish(Bytes::copy_from_slice(&(index as u64).to_be_bytes()));
        self.commit(chunk.expect("the state is sound"));
        outcomes
    }

    fn commit(&mut self, chunk: Chunk) {
        self.db.commit(chunk.batch, Durability::Buffered).expect("the disk has room");
        // What is remembered may name the moment of an event that was cancelled, and never a later one.
        let read = NextMoments::read(&*self.snapshot()).expect("readable");
        let is_before = |remembered: Option<u64>, read: Option<u64>| match (remembered, read) {
            (Some(remembered), Some(read)) => remembered <= read,
            (remembered, None) => remembered.is_none_or(|moment_ms| moment_ms > chunk.clock_ms),
            (None, Some(_)) => false,
        };
        assert!(is_before(chunk.next.due_ms, read.due_ms), "{:?} but {read:?}", chunk.next);
        assert!(is_before(chunk.next.any_ms, read.any_ms), "{:?} but {read:?}", chunk.next);
        let woken = (!chunk.all_touched).then(|| chunk.touched.into_iter().collect());
        self.last = Notes { woken, passed: chunk.passed, indexes_changed: chunk.indexes_changed };
    }

    /// Applies one command as a chunk of its own.
    pub fn apply(&mut self, command: &Command) -> Outcome {
        let index = self.applied_index() as u64 + 1;
        let mut chunk = self.machine.begin(&*self.db).expect("the state is readable");
        let command = Command::decode(command.encode(GROUP), GROUP).expect("encoded just now");
        let outcome = chunk.apply(self.term, &command).expect("the state is sound");
        let chunk = chunk.finish(Bytes::copy_from_slice(&index.to_be_bytes()));
        self.commit(chunk.expect("the state is sound"));
        outcome
    }

    /// Writes the rows of an active boundary as an entry would that creates one. What `definition` leaves open gets the
    /// usual values.
    pub fn install(
        &mut self,
        time_ms: u64,
        event_id: EventId,
        mut definition: BoundaryDefinition,
    ) -> Boundary {
        if definition.time_bucket_ms == 0 {
            definition.time_bucket_ms = 1;
        }
        if definition.idempotency_retention_ms == 0 {
            definition.idempotency_retention_ms = 86_400_000;
        }
        let snapshot = self.snapshot();
        let before = metadata::read_clock(&*snapshot).expect("readable");
        let clock = before.observe(time_ms);
        let boundary = Boundary::new(definition, event_id, clock.0, BoundaryState::Active);
        let hash = boundary.hash();
        // The index on the event type is complete at once.
        let prefix = [&[1][..], &event_id.get().to_be_bytes()].concat();
        let progress =
            LocalIndexesRow { indexes: vec![LocalIndexRow { prefix: prefix.into(), ..Default::default() }] };
        let mut batch = Batch::new();
        batch.put(tables::boundary_key(hash), boundary.encode());
        batch.put(tables::local_indexes_key(hash), progress.encode_to_vec());
        batch.put(tables::clock_key(), metadata::encode_clock(clock));
        batch.put(tables::last_id_key(), metadata::encode_last_id(event_id));
        let lease_time = snapshot.get(&tables::lease_time_key()).expect("readable").unwrap_or_default();
        let lease_time = LeaseTimeRow::decode(lease_time).expect("well formed");
        if lease_time.term != self.term {
            let skip_ms = lease_time.skip_ms + clock.0 - before.0;
            let row = LeaseTimeRow { skip_ms, term: self.term };
            batch.put(tables::lease_time_key(), row.encode_to_vec());
        }
        let index = self.applied_index() as u64 + 1;
        batch.put(tables::raft_applied_key(), Bytes::copy_from_slice(&index.to_be_bytes()));
        self.db.commit(batch, Durability::Buffered).expect("the disk has room");
        self.forget();
        boundary
    }

    /// Cuts the power, keeping the oldest `surviving` of the unflushed commits, and opens the database again.
    pub fn crash(&mut self, surviving: usize) {
        self.engine.disk().crash(|_, unflushed| surviving.min(unflushed));
        self.db = self.engine.open(Path::new(DIRECTORY)).expect("a crash leaves a sound database");
        self.machine = StateMachine::new();
    }

    /// Takes one step of building indexes; whether there was one.
    pub fn fill(&mut self, rows_max: usize) -> bool {
        match IndexBackfill::default().step(&*self.db, rows_max).expect("the state is sound") {
            Some(batch) => {
                self.db.commit(batch, Durability::Buffered).expect("the disk has room");
                true
            }
            None => false,
        }
    }

    /// A replica that got the state of this one as a snapshot: without the rows that each derives for itself.
    pub fn installed_elsewhere(&self) -> Self {
        let other = Self::new();
        let mut batch = Batch::new();
        for (key, value) in self.rows().into_iter().filter(|(key, _)| !tables::is_local(key)) {
            batch.put(key, value);
        }
        other.db.commit(batch, Durability::Flushed).expect("the disk has room");
        other
    }

    /// The keys of all rows of indexes.
    pub fn index_rows(&self) -> Vec<Bytes> {
        let rows = self.rows().into_iter().map(|(key, _)| key);
        rows.filter(|key| key[0] == tables::INDEX_ENTRIES).collect()
    }

    /// What indexes have, as if each event had rows of its own.
    pub fn index_entries(&self) -> Vec<(Bytes, Position)> {
        let rows = self.rows().into_iter().filter(|(key, _)| key[0] == tables::INDEX_ENTRIES);
        let mut entries: Vec<_> = rows
            .flat_map(|(key, value)| {
                let beginning = key.slice(..key.len() - 16);
                let named: Vec<_> = Named::of(&key, value).collect();
                named.into_iter().map(move |named| (beginning.clone(), named.expect("well formed")))
            })
            .collect();
        entries.sort_unstable();
        entries
    }

    /// As [`Self::index_entries`], of events that are there.
    pub fn living_index_entries(&self) -> Vec<(Bytes, Position)> {
        let events = self
            .rows()
            .into_iter()
            .filter_map(|(key, _)| Some(tables::parse_event_key(&key).ok()?.position()));
        let events: BTreeSet<_> = events.collect();
        self.index_entries().into_iter().filter(|(_, position)| events.contains(position)).collect()
    }

    /// Forgets what is remembered between chunks.
    pub fn forget(&mut self) {
        self.machine = StateMachine::new();
    }

    /// Changes a row as no command would.
    pub fn overwrite(&mut self, key: Bytes, value: Bytes) {
        let mut batch = Batch::new();
        batch.put(key, value);
        self.db.commit(batch, Durability::Flushed).expect("the disk has room");
    }

    pub fn snapshot(&self) -> Arc<dyn Snapshot> {
        self.db.snapshot().expect("the database is open")
    }

    pub fn digest(&self) -> StateDigest {
        // Whatever history has led here, the doctor must not call it damage.
        assert_eq!(tidemark_state_machine::audit::first_lost(&*self.snapshot()).expect("readable"), None);
        digest::digest(&*self.snapshot()).expect("readable")
    }

    /// All rows of the database.
    pub fn rows(&self) -> Vec<(Bytes, Bytes)> {
        let mut rows = Vec::new();
        self.snapshot()
            .scan(&KeyRange::ALL, Direction::Ascending, &mut |key, value| {
                rows.push((Bytes::copy_from_slice(key), Bytes::copy_from_slice(value)));
                ControlFlow::Continue(())
            })
            .expect("readable");
        rows
    }
}

/// The bytes that a sequencer makes of an event.
pub fn stored(label: &str, write_index: usize) -> Bytes {
    stored_json(label, &format!("{{\"label\":\"{label}\"}}"), write_index)
}

/// The bytes that a sequencer makes of an event of this type and with this data.
pub fn stored_json(event_type: &str, data: &str, write_index: usize) -> Bytes {
    let event = StoredEvent {
        event_type: event_type.to_owned(),
        data: Bytes::copy_from_slice(data.as_bytes()),
        write_index: write_index as u32,
        ..StoredEvent::default()
    };
    event.encode_to_vec().into()
}

/// The keys of the expiry row `physical` whose idempotency rows are still there.
pub fn still_listed(replica: &Replica, physical: &[u8], value: &[u8]) -> Vec<IdempotencyKey> {
    let removed = replica.snapshot().get(&tables::expiry_removed_key()).expect("readable");
    let gone =
        removed.filter(|removed| removed[..8] == physical[2..10] && removed[8..16] == physical[10..18]);
    let gone = gone.map_or(0, |removed| u32::from_be_bytes(removed[16..].try_into().expect("a count")));
    tables::parse_idempotency_keys(value).expect("well formed").skip(gone as usize).collect()
}
