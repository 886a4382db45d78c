//! The record of what clients did and saw. Every invariant is checked against it.
//!
//! Times are since the start of the run, on one clock that all clients share.

mod access;
mod archive;
mod catalog;
mod consumer_groups;
mod events;
mod leases;
mod replicas;
mod requests;
mod retention;
mod schedules;
mod schemas;
mod subscriptions;

use std::collections::BTreeSet;

use tidemark_storage::Position;

pub use self::{
    access::{Standing, TokenUse},
    archive::{Archived, Claim, Expiry, Flush, HeldLog, Restore, Shipment, StoredRecord},
    catalog::{CatalogEntry, ChurnStep, Churned, catalog_entry},
    consumer_groups::{Answer, Consumed, Delivered, Handled, Said, Word},
    events::{Facts, Observation, PADDING, Query, SeenEvent, TYPE_KEY, Tag, position, seen},
    leases::{Contended, EPOCH_KEY, Held, LeaseAnswer, LeaseChange, LeaseStep},
    replicas::{AppliedEntry, ClockSeen, Election, FinalState, LogView, LoggedEntry},
    requests::{Append, Level, Lookup, Outcome, Read},
    retention::{ADDRESS_PREFIX, Forgotten, KEPT_EVENTS_MIN, Retained, Scrubbed},
    schedules::{Planned, Shown},
    schemas::{Judged, SchemaResponse},
    subscriptions::{Subscribed, Told},
};

/// Everything there is to check about one run.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct History {
    /// In the order in which they ended.
    pub appends: Vec<Append>,
    /// In the order in which they ended.
    pub reads: Vec<Read>,
    /// In the order in which they ended.
    pub lookups: Vec<Lookup>,
    /// In the order in which they were observed.
    pub elections: Vec<Election>,
    /// In the order in which they were applied.
    pub applied: Vec<AppliedEntry>,
    /// The logs of all nodes, taken now and then at one moment.
    pub logs: Vec<Vec<LogView>>,
    /// One for each node.
    pub finals: Vec<FinalState>,
    /// Who believed to hold the lease of the duty, in the order of time.
    pub held: Vec<Held>,
    /// The changes of the duty's lease, in time order, if the run watches it.
    pub lease: Vec<LeaseStep>,
    /// The requests for a second lease, which has no duty, in the order in which they ended.
    pub contended: Vec<Contended>,
    /// Everything that the duty has written, at the end.
    pub duties: Vec<SeenEvent>,
    /// In the order in which it happened, for each boundary.
    pub churn: Vec<ChurnStep>,
    /// In the order in which it happened.
    pub planned: Vec<Planned>,
    /// Events that were acknowledged in the boundary whose groups are consumed.
    pub jobs: Vec<String>,
    /// Its groups.
    pub consumed: Vec<Consumed>,
    /// Saves with tokens that come and go.
    pub token_uses: Vec<TokenUse>,
    /// The events about boundaries in the catalog at the end.
    pub catalog: Vec<CatalogEntry>,
    /// All subscribers.
    pub subscribers: Vec<Subscribed>,
    /// Which node served the one subscriber that has a name, under which epoch, in the order of time.
    pub served: Vec<Held>,
    /// How right the replicated clock was, in the order of time; in a run in which most clocks are.
    pub clocks: Vec<ClockSeen>,
    /// In the order in which it happened, for each boundary with limits.
    pub retained: Vec<Vec<Retained>>,
    /// One for each node, in a run with a scrub.
    pub scrubbed: Vec<Scrubbed>,
    /// Removed saves of which a node has a row at the end of a simulated run.
    pub left_before_cut: BTreeSet<Position>,
    /// The people whose erasure was acknowledged.
    pub forgotten: Vec<Forgotten>,
    /// The addresses in the rows of all nodes at the end, in a simulated run with erasures.
    pub stored_addresses: BTreeSet<String>,
    /// The appends to boundaries whose schemas change.
    pub judged: Vec<Judged>,
    /// What the views of acknowledged optimistic decisions had lost before their appends were sent.
    pub lost_before_decision: Vec<String>,
    /// The archive of a simulated run.
    pub archive: Archived,
}

impl History {
    /// The final log; all replicas are to have the same.
    pub fn final_events(&self) -> &[SeenEvent] {
        self.finals.first().map_or(&[], |state| &state.events)
    }
}
