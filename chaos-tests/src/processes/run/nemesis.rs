//! The kinds of faults: of nodes, disks, clocks and the network.

use std::{fmt, ops::Range, time::Duration};

use serde::Serialize;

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
}

impl Nemesis {
    /// Whether nodes need hosts of their own for it.
    pub(super) fn needs_hosts(self) -> bool {
        matches!(self, Self::Halves | Self::OneWay | Self::Bridge | Self::Flapping | Self::LeaderAlone)
            || matches!(self, Self::RejectAll | Self::RejectOne)
    }

    /// Whether nodes need disks of their own for it.
    pub(super) fn needs_disks(self) -> bool {
        matches!(self, Self::DiskFull | Self::AllDisksFull | Self::Power) || self.delays_disks()
    }

    fn delays_disks(self) -> bool {
        matches!(self, Self::DiskStall | Self::DiskSlow | Self::AllDisksSlow)
    }

    /// How long saves may stand still. A disk must first be told from one that only hesitates.
    pub(super) fn silence_max(self) -> Duration {
        if self.delays_disks() { Duration::from_secs(8) } else { super::SILENCE_MAX }
    }

    /// Whether a majority is up, connected and has room all the time, so that writes go on.
    pub(super) fn leaves_majority(self) -> bool {
        !matches!(self, Self::KillAll | Self::Storm | Self::Power | Self::AllDisksFull)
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
}

impl Fault {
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
            let fault = Fault { nemesis, what: String::new(), began, ended, is_alone: true };
            let silence = Duration::from_secs(silence.start)..Duration::from_secs(silence.end);
            fault.unchanged(&silence).as_secs()
        };
        let silences = [9..15, 9..20, 9..22, 18..25, 21..29];
        assert_eq!(silences.clone().map(|silence| unchanged(Nemesis::Halves, silence)), [6, 11, 11, 5, 8]);
        assert_eq!(silences.map(|silence| unchanged(Nemesis::Flapping, silence)), [0, 0, 2, 5, 8]);
    }
}
