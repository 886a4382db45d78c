//! Every acknowledged event remains, was delivered, has expired, or had its loss announced.
//!
//! An event is *doomed* while no reader needs it and retention is bound to remove it. If it then disappears undelivered, the
//! command that doomed it is charged, and no command may be charged more than it announced. An event that is doomed without a
//! command, such as one that no group of a queue asks for, is announced by the boundary's settings.

use std::collections::{BTreeMap, BTreeSet};

use super::readers::Readers;
use crate::{
    invariants::Verdict,
    whole_history::{
        Feature, Meetings,
        record::{Command, Event, Handling, Id, Keep, Kind, Listing, Position, SUBSCRIBER, Step},
    },
};

pub(super) fn check(steps: &[Step], meetings: &mut Meetings) -> Verdict {
    let (mut ledger, mut backed_up) = (Ledger::default(), Ledger::default());
    for (number, step) in steps.iter().enumerate() {
        let verdict = match step {
            Step::BackedUp => {
                backed_up = ledger.clone();
                Ok(())
            }
            Step::Restored { last_event_id } => {
                ledger.check_charges(steps).and_then(|()| ledger.restore(&backed_up, *last_event_id))
            }
            _ => ledger.apply(number, step),
        };
        verdict.map_err(|evidence| format!("in step {number}, {evidence}"))?;
    }
    ledger.stored.values().chain(&ledger.gone).for_each(|entry| meetings.count_event(&entry.touched_by));
    ledger.check_charges(steps)
}

#[derive(Clone, Copy, PartialEq, Eq)]
enum Cause {
    Settings,
    /// The number of its step.
    Command(usize),
}

#[derive(Clone)]
struct Entry<'r> {
    event: &'r Event,
    /// As it was listed last.
    position: Option<Position>,
    /// It does not happen before this time.
    earliest_ms: i64,
    is_delivered: bool,
    doomed_by: Option<Cause>,
    touched_by: BTreeSet<Feature>,
}

impl Entry<'_> {
    fn may_be_older(&self, age_ms: u32, now: &Listing) -> bool {
        self.earliest_ms + i64::from(age_ms) <= now.clock_ms
    }

    fn may_have_expired(&self, now: &Listing) -> bool {
        self.event.ttl_ms.is_some_and(|ttl_ms| self.may_be_older(ttl_ms, now))
    }

    fn may_be_pending(&self) -> bool {
        self.event.kind == Kind::Overdue && self.position.is_none()
    }
}

#[derive(Clone, Default)]
struct Ledger<'r> {
    stored: BTreeMap<Id, Entry<'r>>,
    gone: Vec<Entry<'r>>,
    latest: Listing,
    keep: Keep,
    readers: Readers,
    /// Customers and their orders.
    paid: BTreeSet<(u32, u32)>,
    /// The lost events, by the step of their command.
    charged: BTreeMap<usize, Vec<Id>>,
}

impl<'r> Ledger<'r> {
    fn apply(&mut self, number: usize, step: &'r Step) -> Verdict {
        match step {
            Step::Appended(event) => self.append(event),
            Step::Listed(listing) => self.compare(listing)?,
            Step::Commanded { command, after, .. } => self.command(number, command, after)?,
            Step::Delivered { reader, id, handling } => {
                self.readers.deliver(reader, *id, *handling);
                let entry =
                    self.stored.get_mut(id).ok_or(format!("{reader} got event {id}, which is not stored"))?;
                entry.is_delivered |= *handling == Handling::Done;
                entry.touched_by.extend((*reader != SUBSCRIBER).then_some(Feature::Groups));
            }
            Step::Renamed { told } => self.readers.warn(told),
            Step::Touched(feature) => self.touch(*feature, |_| true),
            Step::Drained => {
                if let Some((id, reader)) =
                    self.stored.keys().find_map(|id| Some((id, self.readers.awaiting(*id)?)))
                {
                    return Err(format!("{reader} has no backlog, but never got event {id}"));
                }
            }
            Step::Erased { .. }
            | Step::Seen { .. }
            | Step::BackedUp
            | Step::Restored { .. }
            | Step::Decided { .. }
            | Step::Site(..) => {}
        }
        Ok(())
    }

    fn append(&mut self, event: &'r Event) {
        self.readers.append(event);
        self.paid.extend((event.kind == Kind::Payment).then_some((event.customer, event.item)));
        let entry = Entry {
            event,
            position: None,
            earliest_ms: self.latest.clock_ms + i64::from(event.delay_ms.unwrap_or(0)),
            is_delivered: false,
            doomed_by: None,
            touched_by: event.touched_by.clone(),
        };
        self.stored.insert(event.id, entry);
    }

    fn command(&mut self, number: usize, command: &Command, after: &Listing) -> Verdict {
        // Time has passed since the latest listing, so some events may have gone before the command.
        let went_anyway = self.missing(after).into_iter().filter(|id| {
            let entry = &self.stored[id];
            self.readers.holding(*id).next().is_none()
                && self.may_remove(entry, after)
                && !self.may_end_by_itself(entry, after)
        });
        Vec::from_iter(went_anyway).into_iter().for_each(|id| self.remove_by_retention(id));

        let before = self.readers.clone();
        let stored = self.stored.iter().filter(|(id, _)| after.has(**id));
        self.readers
            .apply(command, &Vec::from_iter(stored.map(|(id, entry)| (entry.event, after.position(*id)))));
        match *command {
            Command::Retain(keep) => self.keep = keep,
            Command::Cancel(id) if !after.has(id) => self.gone.extend(self.stored.remove(&id)),
            Command::Reschedule(id) => {
                self.stored.entry(id).and_modify(|entry| entry.earliest_ms = self.latest.clock_ms);
            }
            Command::Erase(customer) => {
                self.touch(Feature::Erasure, |event| event.customer == customer);
                self.charge_pending(number, after);
            }
            Command::Transfer => {
                self.touch(Feature::Transfers, |_| true);
                self.charge_pending(number, after);
            }
            Command::CreateReader { .. } | Command::DeleteReader(SUBSCRIBER) => {}
            _ => {
                let now = self.readers.clone();
                self.touch(Feature::GroupChanges, |event| before.holding(event.id).ne(now.holding(event.id)));
            }
        }
        // No preview knows the events that were appended beside its command.
        for id in self.doomed().into_iter().filter(|id| self.latest.has(*id)) {
            self.stored
                .entry(id)
                .and_modify(|entry| _ = entry.doomed_by.get_or_insert(Cause::Command(number)));
        }
        self.compare(after)
    }

    fn charge_pending(&mut self, number: usize, after: &Listing) {
        for id in self.missing(after) {
            if self.stored[&id].may_be_pending() && !self.may_end_by_itself(&self.stored[&id], after) {
                self.charged.entry(number).or_default().push(id);
                self.gone.extend(self.stored.remove(&id));
            }
        }
    }

    /// Finds a reason for each event that `listing` lacks.
    fn compare(&mut self, listing: &Listing) -> Verdict {
        let mut listed = listing.visible.keys().chain(listing.scheduled.keys());
        if let Some(id) = listed.find(|id| !self.stored.contains_key(id)) {
            return Err(format!("event {id} is listed, although it was refused or had gone"));
        }
        let (ended, removed): (Vec<_>, Vec<_>) = self
            .missing(listing)
            .into_iter()
            .partition(|id| self.may_end_by_itself(&self.stored[id], listing));
        for id in removed {
            if let Some(reader) = self.readers.holding(id).next() {
                return Err(format!("event {id} is gone, although {reader} needs it"));
            } else if !self.may_remove(&self.stored[&id], listing) {
                return Err(format!("event {id} is gone, although the boundary keeps {:?}", self.keep));
            }
            self.remove_by_retention(id);
        }
        self.gone.extend(ended.iter().filter_map(|id| self.stored.remove(id)));
        self.latest = listing.clone();
        let doomed = self.doomed();
        for (id, entry) in &mut self.stored {
            entry.position = listing.position(*id);
            entry.earliest_ms = entry.position.map_or(entry.earliest_ms, |(time_ms, _)| time_ms);
            entry.doomed_by = doomed.contains(id).then(|| entry.doomed_by.unwrap_or(Cause::Settings));
        }
        Ok(())
    }

    fn missing(&self, listing: &Listing) -> Vec<Id> {
        self.stored.keys().copied().filter(|id| !listing.has(*id)).collect()
    }

    fn may_end_by_itself(&self, entry: &Entry<'_>, now: &Listing) -> bool {
        let is_paid = self.paid.contains(&(entry.event.customer, entry.event.item));
        entry.may_have_expired(now) || entry.may_be_pending() && is_paid && entry.may_be_older(0, now)
    }

    /// Whether retention can have removed the event since the latest listing, if no reader needs it.
    fn may_remove(&self, entry: &Entry<'_>, now: &Listing) -> bool {
        entry.may_be_older(0, now)
            && match self.keep {
                Keep::All => false,
                Keep::UntilSettled => self.readers.has_group(),
                Keep::AgeMs(age_ms) => entry.may_be_older(age_ms, now),
                Keep::Events(limit) => {
                    let later = self.stored.iter().filter(|(id, other)| match now.visible.get(id) {
                        Some(at) => Some(*at) > entry.position,
                        None => other.may_have_expired(now),
                    });
                    later.count() >= limit as usize
                }
            }
    }

    /// The events that retention is bound to remove, as of the latest listing.
    fn doomed(&self) -> BTreeSet<Id> {
        let Listing { visible, clock_ms, .. } = &self.latest;
        let is_lasting = |id| self.stored.get(id).is_some_and(|entry| entry.event.ttl_ms.is_none());
        let is_beyond_limit = |id: &Id| match self.keep {
            Keep::All => false,
            Keep::UntilSettled => self.readers.has_group(),
            Keep::AgeMs(age_ms) => visible.get(id).is_some_and(|at| at.0 + i64::from(age_ms) <= *clock_ms),
            Keep::Events(limit) => visible.get(id).is_some_and(|own| {
                visible.iter().filter(|(id, at)| *at > own && is_lasting(*id)).count() >= limit as usize
            }),
        };
        self.stored
            .keys()
            .copied()
            .filter(|id| is_beyond_limit(id) && self.readers.holding(*id).next().is_none())
            .collect()
    }

    fn remove_by_retention(&mut self, id: Id) {
        let mut entry = self.stored.remove(&id).expect("it was found there");
        // An event with a time to live has expired by the end of the history.
        if let (Some(Cause::Command(number)), false, None) =
            (entry.doomed_by, entry.is_delivered, entry.event.ttl_ms)
        {
            self.charged.entry(number).or_default().push(id);
        }
        entry.touched_by.insert(Feature::Retention);
        self.gone.push(entry);
    }

    fn check_charges(&self, steps: &[Step]) -> Verdict {
        for (number, lost) in &self.charged {
            if let Step::Commanded { command, announced, .. } = &steps[*number]
                && lost.len() as u64 > *announced
            {
                return Err(format!(
                    "step {number}, {command:?}, announced {announced} events and lost {lost:?}"
                ));
            }
        }
        Ok(())
    }

    fn restore(&mut self, backed_up: &Self, last_event_id: i64) -> Verdict {
        for (id, entry) in self.stored.iter().filter(|(id, _)| !backed_up.stored.contains_key(id)) {
            if entry.position.is_some_and(|(_, event_id)| event_id <= last_event_id) {
                return Err(format!("event {id} is not in the backup, but is said to have survived"));
            }
        }
        *self = backed_up.clone();
        self.touch(Feature::Restores, |_| true);
        Ok(())
    }

    fn touch(&mut self, feature: Feature, is_touched: impl Fn(&Event) -> bool) {
        for entry in self.stored.values_mut().filter(|entry| is_touched(entry.event)) {
            entry.touched_by.insert(feature);
        }
    }
}
