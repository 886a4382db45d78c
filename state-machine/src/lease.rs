//! Leases: exclusive rights that expire, each with its holder and epoch.
//!
//! A lease runs on *lease time*: the replicated clock without the time that passed between leaderships. The first
//! stamped entry of each leadership adds what it moves the clock by to the part that lease time leaves out, so a
//! failover, or a new leader whose clock is ahead, can only lengthen a lease. The epoch of a grant is the event id that
//! it consumed, so a later grant has a larger one, of whatever lease.
//!
//! **Invariant**: a command that carries a [`Fence`] takes effect only while the lease is held under its epoch. So
//! nothing that a former holder still sends counts once another one was granted the lease, nor once its time is over.

use std::collections::{BTreeMap, BTreeSet};

use bytes::Bytes;
use prost::Message;
use tidemark_proto::record;
use tidemark_storage::{BoundaryHash, Direction, EventId, Read, tables};

use crate::{
    fault::{Fault, Malformed},
    seeded,
};

/// Length limit of the text in a lease's name, in bytes.
pub const NAME_BYTES_MAX: usize = 128;

/// Leases at a time. Each takes some 200 bytes of every member's memory.
pub const LEASES_MAX: usize = 100_000;

/// The shortest lease, in milliseconds.
pub const DURATION_MS_MIN: u64 = 100;

/// The longest lease, in milliseconds: an hour. A holder that crashes blocks its duty until the lease expires.
pub const DURATION_MS_MAX: u64 = 60 * 60 * 1_000;

/// Expired leases that one entry removes at most.
const REMOVED_AT_ONCE: usize = 8;

/// What a lease is for. The order is that of the rows.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct LeaseName {
    kind: LeaseKind,
    boundary: BoundaryHash,
    incarnation: EventId,
    name: String,
}

/// Kinds of leases.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum LeaseKind {
    /// A duty of the cluster.
    Duty = 1,
    /// The relay of a boundary.
    Relay = 2,
    /// The only subscriber of its name of a boundary.
    Subscriber = 3,
}

impl std::fmt::Display for LeaseName {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        let (boundary, name) = (self.boundary, self.name.escape_debug());
        match self.kind {
            LeaseKind::Duty => write!(f, "{name}"),
            LeaseKind::Relay => write!(f, "relay/{boundary}"),
            LeaseKind::Subscriber => write!(f, "subscriber/{boundary}/{name}"),
        }
    }
}

impl LeaseName {
    /// The lease of a duty of the cluster.
    pub fn duty(name: impl Into<String>) -> Self {
        Self {
            kind: LeaseKind::Duty,
            boundary: BoundaryHash(0),
            incarnation: EventId::ZERO,
            name: name.into(),
        }
    }

    /// The lease of the relay of a boundary in one of its lives.
    pub fn relay(boundary: BoundaryHash, incarnation: EventId) -> Self {
        Self { kind: LeaseKind::Relay, boundary, incarnation, name: String::new() }
    }

    /// The lease of the only subscriber `name` of a boundary in one of its lives.
    pub fn subscriber(boundary: BoundaryHash, incarnation: EventId, name: impl Into<String>) -> Self {
        Self { kind: LeaseKind::Subscriber, boundary, incarnation, name: name.into() }
    }

    /// What it is for.
    pub fn kind(&self) -> LeaseKind {
        self.kind
    }

    /// The boundary that it belongs to, and the life of that; none: it is the cluster's.
    pub fn boundary(&self) -> Option<(BoundaryHash, EventId)> {
        match self.kind {
            LeaseKind::Duty => None,
            LeaseKind::Relay | LeaseKind::Subscriber => Some((self.boundary, self.incarnation)),
        }
    }

    /// The text in it; empty for a relay.
    pub fn name(&self) -> &str {
        &self.name
    }

    fn key(&self) -> Bytes {
        tables::lease_key(self.kind as u8, self.boundary, self.incarnation.get(), &self.name)
    }

    fn parse(physical: &[u8]) -> Result<Self, Fault> {
        let corrupt = || corrupt_row(physical, None);
        let (kind, boundary, incarnation, name) = tables::parse_lease_key(physical)?;
        Self::new(kind.into(), boundary, incarnation, name.to_owned()).map_err(|_| corrupt())
    }

    fn new(kind: i32, boundary: BoundaryHash, incarnation: u64, name: String) -> Result<Self, Malformed> {
        use record::lease_name::Kind;
        let kind = match Kind::try_from(kind) {
            Ok(Kind::Duty) => LeaseKind::Duty,
            Ok(Kind::Relay) => LeaseKind::Relay,
            Ok(Kind::Subscriber) => LeaseKind::Subscriber,
            Ok(Kind::Unspecified) | Err(_) => return Err(Malformed::Lease),
        };
        if name.len() > NAME_BYTES_MAX {
            return Err(Malformed::Lease);
        }
        let incarnation = EventId::new(incarnation).map_err(|_| Malformed::EventIdTooLarge)?;
        Ok(Self { kind, boundary, incarnation, name })
    }

    fn to_record(&self) -> record::LeaseName {
        record::LeaseName {
            kind: self.kind as i32,
            boundary_hash: self.boundary.0,
            incarnation: self.incarnation.get(),
            name: self.name.clone(),
        }
    }

    fn from_record(lease: record::LeaseName) -> Result<Self, Malformed> {
        Self::new(lease.kind, BoundaryHash(lease.boundary_hash), lease.incarnation, lease.name)
    }
}

/// A lease and the epoch that it is held under.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Fence {
    /// The lease.
    pub lease: LeaseName,
    /// The epoch of the grant.
    pub epoch: EventId,
}

impl Fence {
    /// The fence as it is logged.
    pub fn to_record(&self) -> record::Fence {
        record::Fence { lease: Some(self.lease.to_record()), epoch: self.epoch.get() }
    }

    pub(crate) fn from_record(fence: record::Fence) -> Result<Self, Malformed> {
        let epoch = EventId::new(fence.epoch).map_err(|_| Malformed::EventIdTooLarge)?;
        Ok(Self { lease: LeaseName::from_record(fence.lease.ok_or(Malformed::Lease)?)?, epoch })
    }
}

/// Who holds a lease: a member, and which of its lives. A member that was restarted is another holder.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Holder {
    /// The member.
    pub node_id: u64,
    /// Drawn at each start.
    pub instance: [u8; 16],
}

impl Holder {
    fn to_record(self) -> record::LeaseHolder {
        record::LeaseHolder { node_id: self.node_id, instance: Bytes::copy_from_slice(&self.instance) }
    }

    fn from_record(holder: &record::LeaseHolder) -> Result<Self, Malformed> {
        let instance = holder.instance.as_ref().try_into().map_err(|_| Malformed::Lease)?;
        Ok(Self { node_id: holder.node_id, instance })
    }
}

/// A lease that was granted. Times are lease time, in milliseconds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lease {
    /// Who has it.
    pub holder: Holder,
    /// Of this grant.
    pub epoch: EventId,
    /// How long it runs from each renewal.
    pub duration_ms: u64,
    /// When it was granted.
    pub granted_at_ms: u64,
    /// From then on it is free, unless it was renewed.
    pub expires_at_ms: u64,
}

impl Lease {
    /// The row.
    pub fn to_record(&self) -> record::LeaseRow {
        record::LeaseRow {
            holder: Some(self.holder.to_record()),
            epoch: self.epoch.get(),
            duration_ms: self.duration_ms,
            granted_at_ms: self.granted_at_ms,
            expires_at_ms: self.expires_at_ms,
        }
    }

    fn decode(physical: &[u8], value: &[u8]) -> Result<Self, Fault> {
        let row = record::LeaseRow::decode(value).map_err(|source| corrupt_row(physical, Some(source)))?;
        Self::from_record(&row).map_err(|_| corrupt_row(physical, None))
    }

    /// Reads a stored or forwarded row.
    pub fn from_record(row: &record::LeaseRow) -> Result<Self, Malformed> {
        Ok(Self {
            holder: Holder::from_record(row.holder.as_ref().ok_or(Malformed::Lease)?)?,
            epoch: EventId::new(row.epoch).map_err(|_| Malformed::EventIdTooLarge)?,
            duration_ms: row.duration_ms,
            granted_at_ms: row.granted_at_ms,
            expires_at_ms: row.expires_at_ms,
        })
    }
}

fn corrupt_row(physical: &[u8], source: Option<prost::DecodeError>) -> Fault {
    Fault::CorruptRow { table: "leases", key: physical.to_vec(), source }
}

/// By how much lease time lags the replicated clock.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(crate) struct LeaseTime {
    skip_ms: u64,
    /// The leadership whose first stamp is taken into account.
    term: u64,
}

impl LeaseTime {
    pub(crate) fn read(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let physical = tables::lease_time_key();
        let Some(row) = source.get(&physical)? else { return Ok(Self::default()) };
        let corrupt =
            |source| Fault::CorruptRow { table: "metadata", key: physical.to_vec(), source: Some(source) };
        let row = record::LeaseTimeRow::decode(row).map_err(corrupt)?;
        Ok(Self { skip_ms: row.skip_ms, term: row.term })
    }

    pub(crate) fn encode(&self) -> Vec<u8> {
        record::LeaseTimeRow { skip_ms: self.skip_ms, term: self.term }.encode_to_vec()
    }

    /// Takes note of a stamp of the leadership `term`, which moved the clock by `moved_ms`; whether that was its first.
    pub(crate) fn observe(&mut self, term: u64, moved_ms: u64) -> bool {
        if self.term == term {
            return false;
        }
        let moved_ms = if seeded!(LeaseTimeJumps) { 0 } else { moved_ms };
        *self = Self { skip_ms: self.skip_ms + moved_ms, term };
        true
    }

    /// What the clock shows when lease time is `lease_ms`.
    pub(crate) fn clock_at(&self, lease_ms: u64) -> u64 {
        lease_ms.saturating_add(self.skip_ms)
    }

    /// Lease time, when the clock shows `clock_ms`.
    pub(crate) fn at(&self, clock_ms: u64) -> u64 {
        clock_ms.saturating_sub(self.skip_ms)
    }
}

/// The leases of one view of the state, and the lease time of that view.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct LeaseView {
    /// Lease time, milliseconds.
    pub now_ms: u64,
    /// Ascending by name.
    pub leases: Vec<(LeaseName, Lease)>,
}

/// All leases that have not expired.
pub fn leases(source: &(impl Read + ?Sized)) -> Result<LeaseView, Fault> {
    let now_ms = LeaseTime::read(source)?.at(crate::read::clock_ms(source)?);
    let mut leases = read_all(source)?;
    leases.retain(|(_, lease)| lease.expires_at_ms > now_ms);
    Ok(LeaseView { now_ms, leases })
}

/// The lease `name`, unless it has expired, and lease time.
pub fn lease(source: &(impl Read + ?Sized), name: &LeaseName) -> Result<(Option<Lease>, u64), Fault> {
    let now_ms = LeaseTime::read(source)?.at(crate::read::clock_ms(source)?);
    let physical = name.key();
    let lease = source.get(&physical)?.map(|value| Lease::decode(&physical, &value)).transpose()?;
    Ok((lease.filter(|lease| lease.expires_at_ms > now_ms), now_ms))
}

/// When the first lease ends unless it is renewed, by lease time.
pub(crate) fn first_end(source: &(impl Read + ?Sized)) -> Result<Option<u64>, Fault> {
    Ok(Leases::load(source)?.first_end())
}

fn read_all(source: &(impl Read + ?Sized)) -> Result<Vec<(LeaseName, Lease)>, Fault> {
    let mut leases = Vec::new();
    let mut fault = None;
    source.scan(&tables::table_range(tables::LEASES), Direction::Ascending, &mut |physical, value| {
        match LeaseName::parse(physical).and_then(|name| Ok((name, Lease::decode(physical, value)?))) {
            Ok(lease) => {
                leases.push(lease);
                std::ops::ControlFlow::Continue(())
            }
            Err(error) => {
                fault = Some(error);
                std::ops::ControlFlow::Break(())
            }
        }
    })?;
    fault.map_or(Ok(leases), Err)
}

/// All leases, remembered by apply: they are few and small, and what has expired must be found without a scan.
#[derive(Debug, Default)]
pub(crate) struct Leases {
    by_name: BTreeMap<LeaseName, Lease>,
    by_expiry: BTreeSet<(u64, LeaseName)>,
}

/// Rows that a change of the leases writes; none: the row goes.
pub(crate) type LeaseRows = Vec<(Bytes, Option<Bytes>)>;

impl Leases {
    pub(crate) fn load(source: &(impl Read + ?Sized)) -> Result<Self, Fault> {
        let mut leases = Self::default();
        for (name, lease) in read_all(source)? {
            leases.by_expiry.insert((lease.expires_at_ms, name.clone()));
            leases.by_name.insert(name, lease);
        }
        Ok(leases)
    }

    /// The lease `name`, unless it has expired.
    pub(crate) fn held(&self, name: &LeaseName, now_ms: u64) -> Option<&Lease> {
        self.by_name.get(name).filter(|lease| lease.expires_at_ms > now_ms)
    }

    /// Whether the lease is held under the epoch of `fence`.
    pub(crate) fn holds(&self, fence: &Fence, now_ms: u64) -> bool {
        self.held(&fence.lease, now_ms).is_some_and(|lease| lease.epoch == fence.epoch)
    }

    /// When the first one ends unless it is renewed, by lease time.
    pub(crate) fn first_end(&self) -> Option<u64> {
        self.by_expiry.first().map(|(end_ms, _)| *end_ms)
    }

    pub(crate) fn is_full(&self) -> bool {
        self.by_name.len() >= LEASES_MAX
    }

    pub(crate) fn put(&mut self, name: LeaseName, lease: Lease, rows: &mut LeaseRows) {
        rows.push((name.key(), Some(lease.to_record().encode_to_vec().into())));
        if let Some(before) = self.by_name.insert(name.clone(), lease) {
            self.by_expiry.remove(&(before.expires_at_ms, name.clone()));
        }
        self.by_expiry.insert((lease.expires_at_ms, name));
    }

    pub(crate) fn remove(&mut self, name: &LeaseName, rows: &mut LeaseRows) {
        if let Some(lease) = self.by_name.remove(name) {
            self.by_expiry.remove(&(lease.expires_at_ms, name.clone()));
            rows.push((name.key(), None));
        }
    }

    /// Removes those of one life of a boundary.
    pub(crate) fn remove_of(&mut self, boundary: BoundaryHash, incarnation: EventId, rows: &mut LeaseRows) {
        let of_it = |name: &&LeaseName| name.boundary() == Some((boundary, incarnation));
        let names: Vec<LeaseName> = self.by_name.keys().filter(of_it).cloned().collect();
        names.iter().for_each(|name| self.remove(name, rows));
    }

    /// Removes a few of those that expired first.
    pub(crate) fn remove_expired(&mut self, now_ms: u64, rows: &mut LeaseRows) {
        for _ in 0..REMOVED_AT_ONCE {
            match self.by_expiry.first() {
                Some((expires_at_ms, name)) if *expires_at_ms <= now_ms => {
                    let name = name.clone();
                    self.remove(&name, rows);
                }
                Some(_) | None => return,
            }
        }
    }
}

pub(crate) mod wire {
    //! Commands about leases, as they are forwarded and logged.

    use tidemark_proto::record;

    use super::{Fence, Holder, LeaseName};
    use crate::{
        command::{AcquireLease, ReleaseLease, RenewLeases, checked_id, checked_time},
        fault::Malformed,
    };

    impl AcquireLease {
        /// The command as it is forwarded and logged.
        pub fn to_record(&self) -> record::AcquireLease {
            record::AcquireLease {
                time_ms: self.time_ms,
                event_id: self.event_id.get(),
                lease: Some(self.lease.to_record()),
                holder: Some(self.holder.to_record()),
                duration_ms: self.duration_ms,
            }
        }

        /// Reads a forwarded or logged command.
        pub fn from_record(acquire: record::AcquireLease) -> Result<Self, Malformed> {
            Ok(Self {
                time_ms: checked_time(acquire.time_ms)?,
                event_id: checked_id(acquire.event_id)?,
                lease: LeaseName::from_record(acquire.lease.ok_or(Malformed::Lease)?)?,
                holder: holder(acquire.holder)?,
                duration_ms: acquire.duration_ms,
            })
        }
    }

    impl RenewLeases {
        /// The command as it is forwarded and logged.
        pub fn to_record(&self) -> record::RenewLeases {
            record::RenewLeases {
                time_ms: self.time_ms,
                holder: Some(self.holder.to_record()),
                leases: self.leases.iter().map(Fence::to_record).collect(),
            }
        }

        /// Reads a forwarded or logged command.
        pub fn from_record(renew: record::RenewLeases) -> Result<Self, Malformed> {
            Ok(Self {
                time_ms: checked_time(renew.time_ms)?,
                holder: holder(renew.holder)?,
                leases: renew.leases.into_iter().map(Fence::from_record).collect::<Result<_, _>>()?,
            })
        }
    }

    impl ReleaseLease {
        /// The command as it is forwarded and logged.
        pub fn to_record(&self) -> record::ReleaseLease {
            record::ReleaseLease {
                time_ms: self.time_ms,
                holder: Some(self.holder.to_record()),
                lease: Some(self.lease.to_record()),
            }
        }

        /// Reads a forwarded or logged command.
        pub fn from_record(release: record::ReleaseLease) -> Result<Self, Malformed> {
            Ok(Self {
                time_ms: checked_time(release.time_ms)?,
                holder: holder(release.holder)?,
                lease: Fence::from_record(release.lease.ok_or(Malformed::Lease)?)?,
            })
        }
    }

    fn holder(holder: Option<record::LeaseHolder>) -> Result<Holder, Malformed> {
        Holder::from_record(&holder.ok_or(Malformed::Lease)?)
    }
}
