//! The ordered key-value contract of Tidemark, its engines, and the layout of everything stored.
//!
//! One flat, ordered byte keyspace per replica, accessed through [`Db`]. RocksDB (feature `rocksdb`) and SQLite
//! (feature `sqlite`) serve users; the model is the oracle of the property tests and the engine of the simulator.
//! This crate sees bytes only: it owns the event key, the table tags and the encodings of the metadata rows, and
//! knows nothing of Raft, of the network or of the stored events' contents.
//!
//! **Invariant**: the Raft log is the only write-ahead log. No engine has one of its own that a user could
//! switch on; what a commit without a flush loses in a crash, the Raft log replays.

pub mod contract;
mod decoded;
pub mod engines;
pub mod error;
pub mod files;
pub mod key;
pub mod metadata;
pub mod model;
pub mod overlay;
mod platform;
mod private;
pub mod tables;

mod bulk_load;
#[cfg(all(test, any(feature = "sqlite", feature = "rocksdb")))]
mod damage;
#[cfg(any(feature = "sqlite", feature = "rocksdb"))]
mod directory;
#[cfg(any(feature = "sqlite", feature = "rocksdb"))]
mod failure;
#[cfg(all(test, any(feature = "sqlite", feature = "rocksdb")))]
mod removal;
#[cfg(feature = "rocksdb")]
pub mod rocksdb;
#[cfg(feature = "seeded-faults")]
pub mod seeded_faults;
pub mod space;
#[cfg(feature = "sqlite")]
pub mod sqlite;
#[cfg(any(test, feature = "suite"))]
pub mod suite;
#[cfg(any(feature = "sqlite", feature = "rocksdb"))]
mod worker;

pub use contract::{
    Batch, Db, Direction, Durability, Engine, KeyRange, ListRange, Rows, Snapshot, Visit, Write,
};
pub use decoded::Decoded;
pub use engines::{EngineOptions, Mode, available, by_name, default_engine};
pub use error::{Error, ErrorKind, Result};
pub use key::{BoundaryHash, Bucket, EventId, EventKey, Position};
pub use overlay::{Overlay, Read};
pub use private::create_private_directory;
