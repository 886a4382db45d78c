//! Feature levels: which commands a cluster may log, and by which rules apply computes.
//!
//! No cluster serves below [`FEATURE_LEVEL_BASELINE`]. The lower levels remain because logs and archives that were written at them
//! are replayed by the rules of their time. `docs/internals/on-disk-format.md` lists them all.

pub use tidemark_proto::FEATURE_LEVEL_BASELINE;

/// The level of a state that has stored none. It must never change, or old logs would replay by new rules.
pub const FEATURE_LEVEL_UNRECORDED: u32 = 8;

/// Indexes have entries for tags by name.
pub const FEATURE_LEVEL_NAMES: u32 = 11;

/// Boundaries have limits, and readers hold events.
pub const FEATURE_LEVEL_RETENTION: u32 = 14;

/// The state has rows of erasures.
pub const FEATURE_LEVEL_ERASURE: u32 = 16;

/// Retention and erasure remove only what they announce.
pub const FEATURE_LEVEL_PREVIEWS: u32 = 19;

/// Conditional events follow renames, and schemas can be withdrawn.
pub const FEATURE_LEVEL_RENAMES: u32 = 24;

/// The timeline records the expiry of an ancestor's last event.
pub const FEATURE_LEVEL_EXPIRED_ANCESTORS: u32 = 26;

/// Leaders hand ordered groups over, and appends can have a basis.
pub const FEATURE_LEVEL_FAILOVER: u32 = 27;

/// Databases may use zstd, bases share their parts, and a scrub can be a full one.
pub const FEATURE_LEVEL_LARGE_STORES: u32 = tidemark_storage::tables::ZSTD_FEATURE_LEVEL;

/// A newly declared schema is binding.
pub const FEATURE_LEVEL_BINDING_SCHEMAS: u32 = 30;

/// A quota outlives its boundary, and counts conditions and tracked sources.
pub const FEATURE_LEVEL_QUOTAS: u32 = 31;

/// The newest feature level of this release.
pub const FEATURE_LEVEL: u32 = FEATURE_LEVEL_BASELINE;

/// The newest feature level that this build opens and applies. A build for tests has one more, which changes no rule and which a
/// node claims only if `cluster.feature_level` names it. So tests can upgrade a cluster without a later release.
pub const FEATURE_LEVEL_MAX: u32 = FEATURE_LEVEL + cfg!(feature = "seeded-faults") as u32;
