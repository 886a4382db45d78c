//! The kinds of faults: of nodes, disks, clocks and the network.

use std::{fmt, ops::Range, time::Duration};

use serde::Serialize;

use crate::invariants::liveness::{Effect, Link, Part, Trouble};

/// 10 Mbit/s.
const SLOW: Link = Link { bytes_per_second: Some(1_250_000), round_trip: Duration::ZERO, loss_percent: 0 };

/// TCP carries about 0.4 MB/s over it.
const LOSSY: Link = Link { bytes_per_second: None, round_trip: Duration::from_millis(30), loss_percent: 2 };

/// A kind of fault.
#[derive(clap::ValueEnum, Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Serialize)]
#[serde(rename_all = "kebab-case")]
pub(super) enum Nemesis {
    /// Nothing breaks.
    None,
    /// SIGKILL for one node.
    Kill,
    /// SIGKILL for all nodes at once.
    KillAll,
    /// SIGSTOP for one node.
    Pause,
    /// One node after the other is killed and started again, faster than it can serve.
    Storm,
    /// The nodes are cut into a majority and a minority.
    Halves,
    /// One node hears the others, and they do not hear it, or the other way round.
    OneWay,
    /// Two nodes hear each other only through the others.
    Bridge,
    /// One node is cut off and back again, several times a second.
    Flapping,
    /// The leader is cut off from the other nodes, but not from clients.
    LeaderAlone,
    /// A firewall resets and refuses the connections between the leader and all followers. Clients still reach it.
    RejectAll,
    /// The same for one follower, and the leader stays.
    RejectOne,
    /// One node is started again with a clock that is wrong by up to ten minutes.
    Clock,
    /// The disk of one node is full, so that it stops.
    DiskFull,
    /// The disks of all nodes are nearly full: saves are refused, and no node stops.
    AllDisksFull,
    /// The leader's disk answers no request.
    DiskStall,
    /// The leader's syncs take 700 ms.
    DiskSlow,
    /// The syncs of all nodes take 200 ms, and the leader stays.
    AllDisksSlow,
    /// The power of all nodes goes at one moment, and what was not synced with it.
    Power,
    /// A node joins and another one, perhaps the leader, is removed; or leadership is handed over.
    Membership,
    /// The cargo crosses a link of 10 Mbit/s.
    SlowLink,
    /// The cargo crosses a link with a round trip of 30 ms that loses 2 % of its packets.
    LossyLink,
    /// The cargo crosses while the round trip between all members takes 150 ms.
    DistantMembers,
    /// The cargo crosses a proxy between members, which buffers 16 MiB and passes on 10 Mbit/s.
    MemberProxy,
    /// A client sends an append at the size limit through such a proxy, and reads it back.
    ClientProxy,
    /// The leader's link silently drops packets above 1,400 bytes.
    BlackHoleLeader,
    /// The same for one follower.
    BlackHoleFollower,
    /// The same for a follower that the majority needs, because others are down.
    BlackHoleQuorum,
    /// A majority is down for 24 s.
    NoMajority,
    /// A follower starts again with an earlier copy of its data directory.
    RevertedDisk,
    /// Members are restarted with other limits and timeouts, and the leader admits more than its followers would.
    OtherSettings,
    /// Nothing breaks, but 256 more writers saturate the cluster.
    FullLoad,
}

/// The nemeses that are run as a [`Trial`](super::trial::Trial).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum LongFault {
    Link(Link),
    DistantMembers,
    MemberProxy,
    ClientProxy,
    BlackHoleLeader,
    BlackHoleFollower,
    BlackHoleQuorum,
    NoMajority,
    RevertedDisk,
    OtherSettings,
    FullLoad,
}

impl Nemesis {
    /// Nothing for a fault that is short, and may overlap with another one.
    pub(super) fn long_fault(self) -> Option<LongFault> {
        Some(match self {
            Self::SlowLink => LongFault::Link(SLOW),
            Self::LossyLink => LongFault::Link(LOSSY),
            Self::DistantMembers => LongFault::DistantMembers,
            Self::MemberProxy => LongFault::MemberProxy,
            Self::ClientProxy => LongFault::ClientProxy,
            Self::BlackHoleLeader => LongFault::BlackHoleLeader,
            Self::BlackHoleFollower => LongFault::BlackHoleFollower,
            Self::BlackHoleQuorum => LongFault::BlackHoleQuorum,
            Self::NoMajority => LongFault::NoMajority,
            Self::RevertedDisk => LongFault::RevertedDisk,
            Self::OtherSettings => LongFault::OtherSettings,
            Self::FullLoad => LongFault::FullLoad,
            _ => return None,
        })
    }

    /// Whether the run's cargo crosses a link under it.
    pub(super) fn ships_cargo(self) -> bool {
        matches!(self, Self::SlowLink | Self::LossyLink | Self::DistantMembers | Self::MemberProxy)
    }

    /// Whether the links between the hosts must be able to turn bad.
    pub(super) fn needs_wire(self) -> bool {
        matches!(self, Self::SlowLink | Self::LossyLink | Self::DistantMembers)
            || matches!(self, Self::BlackHoleLeader | Self::BlackHoleFollower | Self::BlackHoleQuorum)
    }

    /// The part of a node that it breaks, if status can blame that.
    pub(super) fn breaks(self) -> Option<Part> {
        if self == Self::Clock { Some(Part::Clock) } else { self.needs_disks().then_some(Part::Disk) }
    }

    /// Whether nodes need hosts of their own for it.
    pub(super) fn needs_hosts(self) -> bool {
        matches!(self, Self::Halves | Self::OneWay | Self::Bridge | Self::Flapping | Self::LeaderAlone)
            || matches!(self, Self::RejectAll | Self::RejectOne | Self::MemberProxy)
            || self.needs_wire()
    }

    /// Whether nodes need disks of their own for it.
    pub(super) fn needs_disks(self) -> bool {
        matches!(self, Self::DiskFull | Self::AllDisksFull | Self::Power) || self.delays_disks()
    }

    fn delays_disks(self) -> bool {
        matches!(self, Self::DiskStall | Self::DiskSlow | Self::AllDisksSlow)
    }

    /// How long saves may stand still. A disk must first be told from one that only hesitates. Nothing for a long
    /// fault: its limit follows from its bytes.
    pub(super) fn silence_max(self) -> Option<Duration> {
        let limit = if self.delays_disks() { Duration::from_secs(8) } else { super::SILENCE_MAX };
        self.long_fault().is_none().then_some(limit)
    }

    /// Whether a majority is up, connected and has room all the time, so that writes go on.
    pub(super) fn leaves_majority(self) -> bool {
        !matches!(self, Self::KillAll | Self::Storm | Self::Power | Self::AllDisksFull)
            && !matches!(self, Self::BlackHoleQuorum | Self::NoMajority)
    }
}

impl fmt::Display for Nemesis {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        use clap::ValueEnum;
        f.pad(self.to_possible_value().expect("every kind has a name").get_name())
    }
}

/// Something that was broken for some time.
#[derive(Clone, Debug, Serialize)]
pub(super) struct Fault {
    pub(super) nemesis: Nemesis,
    /// What exactly.
    pub(super) what: String,
    pub(super) began: Duration,
    /// When it was repaired.
    pub(super) ended: Duration,
    /// Nothing else was broken as long as it lasted.
    pub(super) is_alone: bool,
    /// How long its bytes may have held up other appends.
    pub(super) delay: Duration,
}

impl Fault {
    /// The fault as the rules of liveness take it. Nothing if it has broken nothing.
    pub(super) fn trouble(&self) -> Option<Trouble> {
        let leaves_majority = self.is_alone && self.nemesis.leaves_majority();
        let effect = if leaves_majority { Effect::Delays(self.delay) } else { Effect::Stops };
        let trouble = Trouble { what: self.what.clone(), during: self.began..self.ended, effect };
        (self.nemesis != Nemesis::FullLoad).then_some(trouble)
    }

    /// The longest part of `silence` in which nothing changed. When something is repaired, the members have to find together
    /// anew, and a connection that comes and goes does that to them all the time.
    pub(super) fn unchanged(&self, silence: &Range<Duration>) -> Duration {
        let before = match self.nemesis {
            Nemesis::Flapping => Duration::ZERO,
            _ => silence.end.min(self.ended).saturating_sub(silence.start),
        };
        before.max(silence.end.saturating_sub(silence.start.max(self.ended)))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_repair_ends_one_time_without_saves_and_begins_another() {
        let unchanged = |nemesis, silence: Range<u64>| {
            let (began, ended) = (Duration::from_secs(10), Duration::from_secs(20));
            let fault =
                Fault { nemesis, what: String::new(), began, ended, is_alone: true, delay: Duration::ZERO };
            let silence = Duration::from_secs(silence.start)..Duration::from_secs(silence.end);
            fault.unchanged(&silence).as_secs()
        };
        let silences = [9..15, 9..20, 9..22, 18..25, 21..29];
        assert_eq!(silences.clone().map(|silence| unchanged(Nemesis::Halves, silence)), [6, 11, 11, 5, 8]);
        assert_eq!(silences.map(|silence| unchanged(Nemesis::Flapping, silence)), [0, 0, 2, 5, 8]);
    }
}
