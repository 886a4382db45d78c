//! The names and schemas of the shop's releases.

use rand::{RngExt, rngs::SmallRng};
use serde_json::{Value, json};
use tidemark_proto::v1;

use crate::whole_history::record::{Kind, Release};

pub(super) const KINDS: [Kind; 5] =
    [Kind::Registered, Kind::Payment, Kind::Booked, Kind::Overdue, Kind::Reminder];

/// The old and the new name, which may be equal.
#[derive(Clone, Copy)]
pub(super) struct Name(&'static str, &'static str);

impl Name {
    pub(super) fn stored(self, release: Release) -> &'static str {
        if release == Release::New { self.1 } else { self.0 }
    }

    pub(super) fn known(self, release: Release) -> Vec<&'static str> {
        if release == Release::Old || self.0 == self.1 { vec![self.0] } else { vec![self.0, self.1] }
    }

    /// A query for a field with this value.
    pub(super) fn equals(self, release: Release, value: &str) -> String {
        any_of(&self.known(release), |name| format!("{name}={value:?}"))
    }

    fn link(self, release: Release, mut schema: Value) -> Value {
        if let Some(other) = self.known(release).into_iter().find(|name| *name != self.stored(release)) {
            schema["x-formerly"] = json!([other]);
        }
        schema
    }
}

pub(super) fn any_of(names: &[&str], comparison: impl Fn(&str) -> String) -> String {
    format!("({})", Vec::from_iter(names.iter().map(|name| comparison(name))).join(" or "))
}

pub(super) struct Names {
    payment: Name,
    reminder: Name,
    pub order: Name,
    pub customer: Name,
    pub address: Name,
}

impl Names {
    pub(super) fn draw(random: &mut SmallRng) -> Self {
        // One of the two fields that every event has is always renamed.
        let fields = random.random_range(0..3);
        let name = |old, new, is_renamed| Name(old, if is_renamed { new } else { old });
        Self {
            payment: name("Paid", "Captured", random.random_bool(0.7)),
            reminder: name("Reminder", "ReminderDue", random.random()),
            order: name("order", "purchase", random.random()),
            customer: name("buyer", "customer", fields != 0),
            address: name("inbox", "email", fields != 1),
        }
    }

    pub(super) fn of(&self, kind: Kind) -> Name {
        match kind {
            Kind::Payment => self.payment,
            Kind::Reminder => self.reminder,
            Kind::Registered => Name("Registered", "Registered"),
            Kind::Booked => Name("Booked", "Booked"),
            Kind::Overdue => Name("Overdue", "Overdue"),
        }
    }

    pub(super) fn schema(&self, kind: Kind, release: Release) -> v1::EventTypeSchema {
        let text = || json!({"type": "string"});
        let mut fields = vec![self.customer, self.address];
        let mut schema = json!({"type": "object", "properties": {"note": text()}});
        match kind {
            Kind::Payment => fields.push(self.order),
            Kind::Overdue => schema["properties"]["invoice"] = text(),
            Kind::Booked => {
                schema["x-attributes"] = json!(["seat"]);
                schema["x-additionalAttributes"] = json!(false);
                schema["properties"]["starts"] =
                    json!({"type": "string", "x-stored-as": {"format": "date-time"}});
                if release != Release::Old {
                    schema["properties"]["desk"] = text();
                    schema["properties"]["starts"]["type"] = json!(["string", "null"]);
                }
            }
            Kind::Registered | Kind::Reminder => {}
        }
        for field in &fields {
            schema["properties"][field.stored(release)] = field.link(release, text());
        }
        schema["required"] = fields.iter().map(|field| field.stored(release)).collect();
        v1::EventTypeSchema {
            event_type: self.of(kind).stored(release).to_owned(),
            schema: self.of(kind).link(release, schema).to_string(),
            ..Default::default()
        }
    }
}
