//! A run in numbers.

use std::collections::BTreeMap;

use super::Run;
use crate::{
    history::{Append, Handled, Outcome, Planned, Told},
    simulation::trace::{TraceHash, What},
    workloads::{
        ledger::{Entry, Kind},
        registration::Claim,
    },
};

/// What a run came to, in numbers.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Summary {
    /// Acknowledged appends.
    pub acknowledged: usize,
    /// Refused appends.
    pub rejected: usize,
    /// Appends with unknown outcome.
    pub unknown: usize,
    /// Acknowledged saves with a context.
    pub conditional: usize,
    /// Saves whose context did not hold.
    pub conflicts: usize,
    /// Saves that took part in a race.
    pub racers: usize,
    /// Answered reads.
    pub reads: usize,
    /// Leaderships.
    pub elections: usize,
    /// Things that were broken or repaired.
    pub faults: usize,
    /// Events in the final log.
    pub events: usize,
    /// Transfers of money.
    pub transfers: usize,
    /// Names that were registered, each as often as it was.
    pub registrations: usize,
    /// Events that subscribers were told of.
    pub told: usize,
    /// Streams of subscribers.
    pub streams: usize,
    /// Events that happened later than they were saved, by the last read.
    pub happened: usize,
    /// Events that were taken back before they happened.
    pub cancelled: usize,
    /// Events that consumers of groups got.
    pub delivered: usize,
    /// Those among them that were not the first attempt of their event.
    pub redelivered: usize,
    /// Events that were parked.
    pub parked: usize,
}

impl Run {
    /// The hash of everything that happened.
    pub fn hash(&self) -> TraceHash {
        TraceHash::of(&self.steps)
    }

    /// The run in numbers.
    pub fn summary(&self) -> Summary {
        let appends =
            |wanted: fn(&Append) -> bool| self.history.appends.iter().filter(|append| wanted(append)).count();
        let all = self.history.subscribers.iter().flat_map(|subscriber| &subscriber.told);
        let told = |wanted: fn(&Told) -> bool| all.clone().filter(|told| wanted(told)).count();
        let planned = &self.history.planned;
        let shown = planned.iter().rev().find_map(|step| match step {
            Planned::Read { events, .. } => Some(events.as_slice()),
            _ => None,
        });
        let shown = shown.unwrap_or_default();
        let consumed = &self.history.consumed;
        let attempts = consumed.iter().flat_map(|group| &group.steps).filter_map(|step| match step {
            Handled::Delivered(delivery) => Some(delivery.attempt),
            Handled::Said(_) | Handled::Left { .. } => None,
        });
        let events = self.history.final_events();
        let debits = events.iter().filter_map(Entry::of).filter(|entry| entry.kind == Kind::Debited);
        Summary {
            acknowledged: appends(Append::is_acknowledged),
            rejected: appends(|append| matches!(append.outcome, Outcome::Rejected { .. })),
            unknown: appends(|append| matches!(append.outcome, Outcome::Unknown)),
            conditional: appends(|append| append.is_acknowledged() && !append.context.is_empty()),
            conflicts: appends(|append| matches!(append.outcome, Outcome::Conflict { .. })),
            racers: appends(|append| append.race.is_some()),
            reads: self.history.reads.len(),
            elections: self.history.elections.len(),
            faults: self.steps.iter().filter(|step| matches!(step.what, What::Fault(_))).count(),
            events: events.len(),
            transfers: debits.count(),
            registrations: events.iter().filter_map(Claim::of).filter(|claim| claim.is_registered).count(),
            told: told(|told| matches!(told, Told::Event(_))),
            streams: told(|told| matches!(told, Told::Opened { .. })),
            happened: shown.len(),
            cancelled: planned.iter().filter(|step| matches!(step, Planned::Cancelled { .. })).count(),
            delivered: attempts.clone().count(),
            redelivered: attempts.filter(|attempt| *attempt > 1).count(),
            parked: consumed.iter().flat_map(|group| &group.parked).map(BTreeMap::len).sum(),
        }
    }
}
