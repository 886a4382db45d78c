//! What a replica computes: a pure, deterministic function from (state, entry) to one atomic batch of writes.
//!
//! [`StateMachine::begin`] opens a chunk over the applied state, [`ChunkBuilder::apply`] takes the commands of
//! its entries in log order, and [`ChunkBuilder::finish`] gives the one batch that holds everything they wrote,
//! together with the applied log id, the membership, the clock and the last event id. [`read`] and [`digest`]
//! answer from a snapshot of that state.
//!
//! **Invariant**: nothing here reads a clock, a random number, the environment or the network, and nothing
//! iterates in hash order. The only inputs are the state and the entries, so that replicas stay equal byte for
//! byte; `clippy.toml` bans the rest.

pub mod access;
mod apply;
pub mod audit;
pub mod boundary;
mod boundary_rows;
pub mod catalog;
pub mod chunk;
pub mod command;
pub mod conditional;
pub mod consumer_group;
pub mod context;
pub mod counters;
#[doc(hidden)]
pub mod cross_check;
pub mod digest;
pub mod erasure;
mod event_rows;
pub mod fault;
pub mod first_format;
mod idempotency;
pub mod index;
pub mod lease;
pub mod outcome;
mod placement;
pub mod positions;
pub mod query;
pub mod read;
mod recent_values;
pub mod retention;
mod scan;
pub mod schedule;
pub mod scrub;
pub mod seeded_faults;
mod state;
pub mod stored_event;
pub mod timeline;
mod tracking;
mod window;
mod write_contexts;
pub mod write_id;

pub use boundary::{Boundary, BoundaryState};
pub use chunk::{Chunk, ChunkBuilder, StateMachine};
pub use command::Command;
pub use conditional::ConditionalEvent;
pub use consumer_group::{Group, GroupDefinition, GroupLife, GroupProgress};
pub use context::{CheckedHistory, Observation, ObservationKind, WriteContext};
pub use digest::StateDigest;
pub use fault::Fault;
pub use idempotency::{Fingerprint, RecordedSave};
pub use index::{IndexDefinition, IndexField, ValueType};
pub use lease::{Fence, Holder, Lease, LeaseName};
pub use outcome::{
    AcquireLeaseOutcome, AppendOutcome, AppendRejection, CatalogRejection, ChangeScheduledOutcome,
    CreateGroupOutcome, CreateIndexOutcome, DeleteGroupOutcome, DropIndexOutcome, EraseOutcome, FloorOutcome,
    GroupRejection, GroupSettled, ImportOutcome, ImportRejection, IndexRejection, LeaseRejection, Outcome,
    ParkedOutcome, PositionOutcome, PositionRejection, RemoveSettledOutcome, ResolutionOutcome,
    ScheduleRejection, SettleOutcome, SettleRejection,
};
pub use positions::{CommittedPosition, PositionReader};
pub use stored_event::Event;
pub use write_id::WriteId;
