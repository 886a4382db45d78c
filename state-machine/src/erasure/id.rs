//! The id of an erasure, which binds its confirmation to its dry run.
//!
//! Events and the catalog keep the id for good, so it has no hash of the query. It describes the events that the dry run would
//! change, which the erasure marks anyway. Releases before feature level 19 take only its short form, without that.

use tidemark_storage::{EventId, Position};
use xxhash_rust::xxh64::xxh64;

use super::{Field, Selection};

/// The time of the dry run in 12 hexadecimal digits, a random number in 4, and the three numbers of a [`Reach`] in 8 each.
const DIGITS: usize = 40;

/// The id of a dry run at `until_ms`. It confirms only a request with this `reach`.
pub fn new_id(until_ms: u64, random: u32, reach: &Reach) -> String {
    let [subject, events, all] = reach.numbers();
    format!("{until_ms:012x}{:04x}{subject:08x}{events:08x}{all:08x}", random as u16)
}

/// The time of the dry run; nothing if this is no id.
pub fn time_of(id: &str) -> Option<u64> {
    if numbers_of(id).is_some() {
        return u64::from_str_radix(&id[..12], 16).ok();
    }
    let (time, random) = id.split_at_checked(id.len().checked_sub(8)?)?;
    let (until_ms, random) = (u64::from_str_radix(time, 16).ok()?, u32::from_str_radix(random, 16).ok()?);
    // Records of erasures below feature level 19 have this shorter form.
    (format!("{until_ms:012x}{random:08x}") == id).then_some(until_ms)
}

fn numbers_of(id: &str) -> Option<[u32; 3]> {
    let is_long = id.len() == DIGITS && id.bytes().all(|digit| matches!(digit, b'0'..=b'9' | b'a'..=b'f'));
    let number = |at: usize| u32::from_str_radix(id.get(at..at + 8).filter(|_| is_long)?, 16).ok();
    Some([number(16)?, number(24)?, number(32)?])
}

/// The events that an erasure changes or drops, including those that it has changed already.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Reach {
    /// A hash of the boundary and the fields.
    request: u64,
    events: u32,
    /// Sums of hashes. Contexts count only if there are no events.
    event_hashes: u64,
    context_hashes: u64,
    /// Expiry and position of the event that stays longest, among those that had happened at the dry run.
    witness: Option<(u64, Position)>,
}

impl Reach {
    pub(super) fn new(boundary: &str, selection: &Selection) -> Self {
        let hash = |fields: &[Field], seed| {
            let each = fields.iter().map(|Field { name, prefix }| {
                let of_name = xxh64(name.as_bytes(), seed);
                prefix.as_ref().map_or(of_name, |prefix| xxh64(prefix.as_bytes(), of_name))
            });
            each.fold(0, u64::wrapping_add)
        };
        let fields = hash(&selection.fields, 1).wrapping_add(hash(&selection.all_except, 2));
        Self { request: xxh64(boundary.as_bytes(), fields), ..Self::default() }
    }

    /// `id` must stay the same when the event moves or fires.
    pub(super) fn add_event(&mut self, id: EventId, witness: Option<(u64, Position)>) {
        self.events = self.events.saturating_add(1);
        self.event_hashes = self.event_hashes.wrapping_add(hash_id(id, 0));
        self.witness = self.witness.max(witness);
    }

    pub(super) fn add_context(&mut self, save: EventId) {
        self.context_hashes = self.context_hashes.wrapping_add(hash_id(save, 0));
    }

    fn numbers(&self) -> [u32; 3] {
        let subject = self.witness.map_or(self.request, |(_, at)| hash_id(at.parts().1, self.request));
        let all = if self.events == 0 { self.context_hashes } else { self.event_hashes };
        [subject as u32, self.events, all as u32]
    }

    /// Whether the dry run that returned `id` has reported this. Events may have expired, or have been removed or dropped since
    /// then, except for the one that stays longest.
    pub fn is_previewed_by(&self, id: &str, has_begun: bool) -> bool {
        let Some([subject, events, all]) = numbers_of(id) else { return true };
        let [own_subject, own_events, own_all] = self.numbers();
        let is_same = own_events == events && (own_all == all || has_begun && events == 0);
        let has_shrunk = own_events < events && (self.witness.is_some() || has_begun);
        own_subject == subject && (is_same || has_shrunk)
    }
}

fn hash_id(id: EventId, seed: u64) -> u64 {
    xxh64(&id.get().to_be_bytes(), seed)
}
