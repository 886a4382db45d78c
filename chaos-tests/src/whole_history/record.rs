//! What the callers of a history did and were told, in order.

use std::{
    collections::{BTreeMap, BTreeSet},
    fmt,
    time::Duration,
};

use parking_lot::Mutex;

use super::{
    Feature,
    planted::{Customer, Place},
};

/// The record of one history. It prints one numbered step per line.
#[derive(Debug, Default)]
pub struct Record(pub(super) Mutex<Vec<Step>>);

impl Record {
    pub(super) fn note(&self, step: Step) {
        self.0.lock().push(step);
    }

    pub(crate) fn note_site(&self, at: Duration, site: SiteName, step: SiteStep) {
        self.note(Step::Site(at, site, step));
    }
}

impl fmt::Display for Record {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.lock().iter().enumerate().try_for_each(|(number, step)| writeln!(f, "{number:4} {step:?}"))
    }
}

/// The label of an event.
pub(super) type Id = u32;

/// Milliseconds since 1970, and the cluster's event id.
pub(super) type Position = (i64, i64);

/// The name of a group, or [`SUBSCRIBER`].
pub(super) type Reader = &'static str;

pub(super) const SUBSCRIBER: Reader = "projection";

#[derive(Debug)]
pub(super) enum Step {
    /// The event was acknowledged.
    Appended(Event),
    /// An optimistic decision was acknowledged, after a linearizable read had shown that its view had `lost` this.
    Decided {
        lost: Option<String>,
    },
    Listed(Listing),
    /// A command took effect, between a `Listed` and `after`. Its caller was told that it may cost `announced` events.
    Commanded {
        command: Command,
        announced: u64,
        after: Listing,
    },
    Delivered {
        reader: Reader,
        id: Id,
        handling: Handling,
    },
    /// A rename was declared, with these warnings or after this refusal.
    Renamed {
        told: String,
    },
    /// `kept` are the places in the report, which can list some only if it `had_address` to search for.
    Erased {
        customer: Customer,
        had_address: bool,
        kept: Vec<String>,
    },
    /// A response, or a file after the scrub, had these addresses.
    Seen {
        source: String,
        may_read: bool,
        addresses: BTreeSet<(Customer, Place)>,
    },
    /// The feature touched all events of the latest listing.
    Touched(Feature),
    BackedUp,
    /// The latest backup was restored, and the cluster says that the events up to this id have survived.
    Restored {
        last_event_id: i64,
    },
    /// Nothing is scheduled any more, and no group reports a backlog.
    Drained,
    /// With the time since the history began.
    Site(Duration, SiteName, SiteStep),
}

pub(crate) type SiteName = &'static str;

/// What happened at one of two sites.
#[derive(Debug)]
pub(crate) enum SiteStep {
    /// From now on its requests to the bucket succeed within this time. Nothing: they fail.
    Reaches(Option<Duration>),
    /// All its nodes were down, and have been started.
    Started,
    /// One of its nodes has acknowledged a write.
    Acknowledged,
    /// The operator has stopped waiting for that.
    Silent,
    /// It has finished these erasures, at these times. `are_archived`: a flush has succeeded since.
    HasErased {
        erasures: BTreeMap<String, u64>,
        are_archived: bool,
    },
    /// A promotion was accepted. `is_warned`: the command has said that no site may take over.
    Promoted {
        restored_to_ms: u64,
        undone_erasures: Vec<String>,
        is_warned: bool,
    },
    TookOver {
        undone_erasures: Vec<String>,
    },
    /// Its cluster has ended, and it must not serve before it is promoted or takes over.
    Replaced,
    /// A fault or a refusal.
    Remark(#[expect(dead_code, reason = "only printed")] String),
}

/// What a reader did with an event. A verdict without a confirmation counts as `Done`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Handling {
    Done,
    Parked,
    Retried,
    /// It keeps its attempt, and stays in the backlog.
    Deferred,
}

/// An event type, under whichever name.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Kind {
    Registered,
    Payment,
    Booked,
    /// Happens only if its order has no payment.
    Overdue,
    Reminder,
}

/// The releases of a rename.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Release {
    /// Knows only the old names.
    Old,
    /// Stores the old names, and asks for both.
    ReadersFirst,
    /// Stores the new names, and asks for both.
    New,
}

/// A mistake that lets an append evade its rule, unless the boundary refuses it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Slip {
    /// A condition has a name that only the type of another condition has.
    NameOfOtherCondition,
    /// A condition has two names that no single type has.
    NamesOfTwoTypes,
    MisspeltAttribute,
    /// A time is not in its stored form.
    ShortTime,
    /// A field that only the newer schema describes has another JSON type.
    MistypedNewField,
    /// A time is null, which only the newer schema allows.
    NullTime,
}

#[derive(Clone, Debug)]
pub(super) struct Event {
    pub id: Id,
    pub kind: Kind,
    pub customer: Customer,
    /// Which of the customer's orders or bookings it is about.
    pub item: u32,
    pub release: Release,
    pub stored_type: &'static str,
    pub customer_field: &'static str,
    /// Its append required that no event of this kind, customer and item exists.
    pub is_unique: bool,
    pub is_strict: bool,
    pub slip: Option<Slip>,
    pub delay_ms: Option<u32>,
    pub ttl_ms: Option<u32>,
    pub touched_by: BTreeSet<Feature>,
}

/// All stored events.
#[derive(Clone, Debug, Default)]
pub(super) struct Listing {
    pub clock_ms: i64,
    pub visible: BTreeMap<Id, Position>,
    /// An event with a `fire_if` has no position.
    pub scheduled: BTreeMap<Id, Option<Position>>,
}

impl Listing {
    pub(super) fn has(&self, id: Id) -> bool {
        self.visible.contains_key(&id) || self.scheduled.contains_key(&id)
    }

    pub(super) fn position(&self, id: Id) -> Option<Position> {
        self.visible.get(&id).copied().or_else(|| *self.scheduled.get(&id)?)
    }
}

/// What a reader asks for. An empty list allows everything.
#[derive(Clone, Debug, Default)]
pub(super) struct Filter {
    /// What it means.
    pub kinds: Vec<Kind>,
    /// What its query says: one of these types, with one of these fields.
    pub types: Vec<&'static str>,
    pub customer_fields: Vec<&'static str>,
}

#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub(super) enum Keep {
    #[default]
    All,
    UntilSettled,
    Events(u32),
    AgeMs(u32),
}

#[derive(Clone, Debug)]
pub(super) enum Command {
    Retain(Keep),
    CreateReader { reader: Reader, filter: Filter, floor: Position },
    ChangeQuery { reader: Reader, filter: Filter, floor: Position },
    DeleteReader(Reader),
    Skip(Reader, Position),
    Rewind(Reader),
    ReplayParked(Reader),
    PurgeParked(Reader),
    Cancel(Id),
    Reschedule(Id),
    Erase(Customer),
    Transfer,
}
