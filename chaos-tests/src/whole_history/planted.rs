//! Each customer has an address that can be found in any bytes. A copy of it has a label that says where it was put.

use std::collections::BTreeSet;

const MARK: &str = "planted-";

pub(super) type Customer = u32;

/// Where an address was put.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Place {
    /// The field of the address in the customer's events, or a condition on it. It has no label.
    Address,
    Metadata,
    /// A key in the data of the customer's events.
    Key,
    /// A field of any customer's events, which no erasure names.
    Note,
    ParkingReason,
    SubscriberFailure,
    Schema,
    IndexFilter,
}

const LABELS: [(Place, &str); 7] = [
    (Place::Metadata, "metadata:"),
    (Place::Key, "key:"),
    (Place::Note, "note:"),
    (Place::ParkingReason, "reason:"),
    (Place::SubscriberFailure, "failure:"),
    (Place::Schema, "schema:"),
    (Place::IndexFilter, "filter:"),
];

pub(super) fn address(customer: Customer, place: Place) -> String {
    let label = LABELS.iter().find(|(labelled, _)| *labelled == place).map_or("", |(_, label)| label);
    format!("{label}{MARK}{customer}@example")
}

pub(super) fn find(bytes: &[u8]) -> BTreeSet<(Customer, Place)> {
    let text = String::from_utf8_lossy(bytes);
    let found = text.match_indices(MARK).filter_map(|(at, _)| {
        let customer = text[at + MARK.len()..].split_once('@')?.0.parse().ok()?;
        let label = LABELS.iter().find(|(_, label)| text[..at].ends_with(label));
        Some((customer, label.map_or(Place::Address, |(place, _)| *place)))
    });
    found.collect()
}
