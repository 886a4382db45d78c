//! Which events the groups and the subscriber still need, according to the manual.

use std::collections::{BTreeMap, BTreeSet};

use crate::whole_history::record::{Command, Event, Filter, Handling, Id, Position, Reader, SUBSCRIBER};

#[derive(Clone, Default)]
pub(super) struct Readers(BTreeMap<Reader, Progress>);

#[derive(Clone, Default)]
struct Progress {
    filter: Filter,
    /// The declaration of a rename has named this reader, so it may miss the new names.
    is_warned: bool,
    owed: BTreeSet<Id>,
    /// While these are owed, a change of the query does not drop them.
    retried: BTreeSet<Id>,
    parked: BTreeSet<Id>,
    settled: BTreeSet<Id>,
}

fn allows<T: PartialEq>(list: &[T], value: T) -> bool {
    list.is_empty() || list.contains(&value)
}

impl Progress {
    fn wants(&self, event: &Event) -> bool {
        let Filter { kinds, types, customer_fields } = &self.filter;
        allows(kinds, event.kind)
            && (!self.is_warned
                || allows(types, event.stored_type) && allows(customer_fields, event.customer_field))
    }

    fn start_after(&mut self, floor: Position, stored: &[(&Event, Option<Position>)]) {
        let owed = stored.iter().filter(|(event, at)| {
            let is_open = at.is_none_or(|at| at > floor) && !self.settled.contains(&event.id);
            let is_owed = self.owed.contains(&event.id);
            self.wants(event) && (is_open || is_owed) || is_owed && self.retried.contains(&event.id)
        });
        self.owed = owed.map(|(event, _)| event.id).collect();
    }
}

impl Readers {
    pub(super) fn has_group(&self) -> bool {
        self.0.keys().any(|reader| *reader != SUBSCRIBER)
    }

    pub(super) fn holding(&self, id: Id) -> impl Iterator<Item = Reader> {
        let holding =
            self.0.iter().filter(move |(_, own)| own.owed.contains(&id) || own.parked.contains(&id));
        holding.map(|(reader, _)| *reader)
    }

    pub(super) fn awaiting(&self, id: Id) -> Option<Reader> {
        self.0.iter().find(|(_, own)| own.owed.contains(&id)).map(|(reader, _)| *reader)
    }

    pub(super) fn append(&mut self, event: &Event) {
        self.0.values_mut().filter(|own| own.wants(event)).for_each(|own| _ = own.owed.insert(event.id));
    }

    pub(super) fn deliver(&mut self, reader: Reader, id: Id, handling: Handling) {
        let own = self.of(reader);
        if matches!(handling, Handling::Retried | Handling::Deferred) {
            own.retried.extend((handling == Handling::Retried).then_some(id));
            return;
        }
        own.owed.remove(&id);
        own.settled.insert(id);
        own.parked.extend((handling == Handling::Parked).then_some(id));
    }

    pub(super) fn warn(&mut self, told: &str) {
        self.0.iter_mut().for_each(|(reader, own)| own.is_warned |= told.contains(reader));
    }

    pub(super) fn apply(&mut self, command: &Command, stored: &[(&Event, Option<Position>)]) {
        match *command {
            Command::CreateReader { reader, ref filter, floor }
            | Command::ChangeQuery { reader, ref filter, floor } => {
                let own = self.0.entry(reader).or_default();
                (own.filter, own.is_warned) = (filter.clone(), false);
                own.start_after(floor, stored);
            }
            Command::DeleteReader(reader) => _ = self.0.remove(reader),
            Command::Skip(reader, to) => self
                .of(reader)
                .owed
                .retain(|id| stored.iter().any(|(event, at)| event.id == *id && at.is_none_or(|at| at > to))),
            Command::Rewind(reader) => {
                let own = self.of(reader);
                own.settled.clear();
                own.retried.clear();
                own.parked.clear();
                own.start_after((0, 0), stored);
            }
            Command::ReplayParked(reader) => {
                let own = self.of(reader);
                own.retried.extend(&own.parked);
                own.owed.append(&mut own.parked);
            }
            Command::PurgeParked(reader) => self.of(reader).parked.clear(),
            Command::Retain(_)
            | Command::Cancel(_)
            | Command::Reschedule(_)
            | Command::Erase(_)
            | Command::Transfer => {}
        }
    }

    fn of(&mut self, reader: Reader) -> &mut Progress {
        self.0.get_mut(reader).expect("the workload uses only readers that it has created")
    }
}
