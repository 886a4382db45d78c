//! What the simulator saw in the archive, and what it restored from there.

use std::collections::BTreeSet;

use tidemark_state_machine::StateDigest;

/// Empty in a run without an archive. All lists are in the order of time.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Archived {
    /// The requests to create a record with entries, whatever became of them.
    pub shipments: Vec<Shipment>,
    /// The records that were created, except under a number that was already retired.
    pub records: Vec<StoredRecord>,
    /// The objects that were absent while the newest manifest needed them.
    pub missing: BTreeSet<String>,
    /// The manifests that retired a base without a scrub.
    pub expiries: Vec<Expiry>,
    /// The logs of members that had to hold entries without a limit.
    pub held_logs: Vec<HeldLog>,
    /// Restores at entries that a manifest covered.
    pub restores: Vec<Restore>,
    /// The same, each with the name of an object that was removed or altered first.
    pub damaged_restores: Vec<(String, Restore)>,
    /// The flushes that succeeded.
    pub flushes: Vec<Flush>,
    /// What a verification with a replay reported at the end.
    pub problems: Vec<String>,
    /// The points that commands have called restorable after objects were damaged.
    pub claims: Vec<Claim>,
}

/// A point that a command has called restorable, and the attempt to restore it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Claim {
    /// The command, the point and the damage.
    pub what: String,
    /// The error of the restore, if any.
    pub restored: Result<(), String>,
}

/// A node has sent entries to the archive.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Shipment {
    /// The last of them.
    pub index: u64,
    /// The last entry that the node had applied.
    pub applied: u64,
}

/// A record in the store.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct StoredRecord {
    /// The number in its name.
    pub number: u64,
    /// The timeline of its writer.
    pub timeline: u64,
    /// The epoch of its writer's lease.
    pub epoch: u64,
    /// The hash of the object.
    pub hash: blake3::Hash,
    /// The hash that it names as its predecessor's.
    pub previous: Option<blake3::Hash>,
}

/// A manifest has retired bases.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Expiry {
    /// The time of the oldest base that is left.
    pub oldest_ms: u64,
    /// The writer's replicated clock, less the time that the policy keeps.
    pub keep_from_ms: u64,
}

/// The start of a member's log at one moment.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct HeldLog {
    /// The member.
    pub node: u64,
    /// The last entry that it has purged.
    pub purged: u64,
    /// The last entry in the archive.
    pub archived: u64,
    /// No snapshot that it has received went beyond this entry.
    pub installed: u64,
}

/// A restore at one entry.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Restore {
    /// The entry.
    pub index: u64,
    /// The digest that a replica had there.
    pub replica: StateDigest,
    /// The restored digest, or the error.
    pub restored: Result<StateDigest, String>,
}

/// A flush, and a restore of the archive as it was at the response.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Flush {
    /// The last entry that any node had applied before the request.
    pub applied: u64,
    /// The last restored entry, or the error.
    pub restored: Result<u64, String>,
}
