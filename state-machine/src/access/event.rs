//! The events about access, and their form: type, JSON, and their subject as an attribute to search by.

use std::fmt;

use bytes::Bytes;
use prost::Message;
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};
use tidemark_proto::record::{
    AccessRow, Attribute, QuotaRow, RoleRow, StoredEvent, TokenRow, UserRow, attribute,
};

use crate::{
    catalog::ADMIN_BOUNDARY,
    command::{Due, EventToAppend},
    query::{Criterion, Operator, Query, Tag, fields::StoreField},
};

/// The attribute that names what an event is about: `user:anna`, `role:readers`, `quota:orders` or `mode`.
pub const SUBJECT_ATTRIBUTE: &str = "access";

/// One change of access. The variant is the event's type, and its content the event's data.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(tag = "type", content = "data")]
#[non_exhaustive]
pub enum AccessEvent {
    /// A new user.
    UserCreated(UserRow),
    /// The whole new state of a user.
    UserChanged(UserRow),
    /// A user is gone, with its tokens and its password.
    UserDeleted {
        /// Which one.
        name: String,
    },
    /// A new role.
    RoleCreated(RoleRow),
    /// The whole new state of a role.
    RoleChanged(RoleRow),
    /// A role is gone.
    RoleDeleted {
        /// Which one.
        name: String,
    },
    /// A user has a new password, and no sessions.
    PasswordChanged {
        /// Which one.
        user: String,
    },
    /// A new token. Its id is that of the event.
    TokenIssued(TokenRow),
    /// A token is gone.
    TokenRevoked {
        /// Whose.
        user: String,
        /// Which one.
        id: u64,
    },
    /// The new mode and level of audit.
    AccessChanged(AccessRow),
    /// The new quota of a boundary.
    QuotaChanged(QuotaRow),
}

/// What an event is about.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Subject {
    /// A user, its password or its tokens.
    User(String),
    /// A role.
    Role(String),
    /// The quota of a boundary.
    Quota(String),
    /// The mode and the level of audit.
    Mode,
}

/// The hash of a password or token. `Debug` does not show it.
#[derive(Clone, Default, PartialEq, Eq)]
pub struct Verifier(pub Bytes);

impl fmt::Debug for Verifier {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Verifier")
    }
}

impl AccessEvent {
    /// What it is about.
    pub fn subject(&self) -> Subject {
        match self {
            Self::UserCreated(UserRow { name, .. })
            | Self::UserChanged(UserRow { name, .. })
            | Self::UserDeleted { name }
            | Self::PasswordChanged { user: name }
            | Self::TokenIssued(TokenRow { user: name, .. })
            | Self::TokenRevoked { user: name, .. } => Subject::User(name.clone()),
            Self::RoleCreated(RoleRow { name, .. })
            | Self::RoleChanged(RoleRow { name, .. })
            | Self::RoleDeleted { name } => Subject::Role(name.clone()),
            Self::AccessChanged(_) => Subject::Mode,
            Self::QuotaChanged(quota) => Subject::Quota(quota.boundary.clone()),
        }
    }

    /// The event as it is saved. `event_id` is its label; `metadata` is JSON, or nothing.
    pub fn to_event(&self, event_id: String, metadata: Bytes) -> EventToAppend {
        let parts = serde_json::to_value(self).expect("texts, numbers and lists are JSON");
        let subject = attribute::Value::Text(self.subject().to_string());
        let stored = StoredEvent {
            boundary: ADMIN_BOUNDARY.to_owned(),
            event_id,
            event_type: parts["type"].as_str().unwrap_or_default().to_owned(),
            data: parts["data"].to_string().into(),
            metadata,
            attributes: vec![Attribute { key: SUBJECT_ATTRIBUTE.to_owned(), value: Some(subject) }],
            ..StoredEvent::default()
        };
        EventToAppend { stored: stored.encode_to_vec().into(), due: Due::Now, ttl_ms: None, fire_if: None }
    }

    /// Reads a stored event; nothing unless it is one about access, with its subject.
    pub(crate) fn parse(stored: &StoredEvent) -> Option<Self> {
        let subject = Subject::of(stored)?;
        let data: Value = serde_json::from_slice(&stored.data).ok()?;
        let event: Self = serde_json::from_value(json!({"type": stored.event_type, "data": data})).ok()?;
        (event.subject() == subject).then_some(event)
    }
}

impl Subject {
    /// That of an event of the catalog; nothing if it is about a boundary.
    pub fn of(stored: &StoredEvent) -> Option<Self> {
        let attribute = stored.attributes.iter().find(|attribute| attribute.key == SUBJECT_ATTRIBUTE)?;
        let Some(attribute::Value::Text(text)) = &attribute.value else { return None };
        match text.split_once(':') {
            Some(("user", name)) => Some(Self::User(name.to_owned())),
            Some(("role", name)) => Some(Self::Role(name.to_owned())),
            Some(("quota", name)) => Some(Self::Quota(name.to_owned())),
            _ => (text == "mode").then_some(Self::Mode),
        }
    }

    /// The events that a change of this subject is based on. Tokens are not among them, so that logins conflict neither with each
    /// other nor with an administrator.
    pub fn query(&self) -> Query {
        let tag =
            |key: &str, operator, value: &str| Tag { key: key.to_owned(), operator, value: value.to_owned() };
        let not_of_type = |name| tag(StoreField::EventType.key(), Operator::Ne, name);
        let tags = vec![
            tag(SUBJECT_ATTRIBUTE, Operator::Eq, &self.to_string()),
            not_of_type("TokenIssued"),
            not_of_type("TokenRevoked"),
        ];
        Query { criteria: vec![Criterion { tags }] }.into_canonical()
    }
}

impl fmt::Display for Subject {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        match self {
            Self::User(name) => write!(f, "user:{name}"),
            Self::Role(name) => write!(f, "role:{name}"),
            Self::Quota(name) => write!(f, "quota:{name}"),
            Self::Mode => f.write_str("mode"),
        }
    }
}

#[cfg(test)]
mod tests {
    use tidemark_proto::record::{AccessMode, Grant, Right};

    use super::*;

    #[test]
    fn events_are_as_written_down() {
        let grant = Grant { rights: vec![Right::Read.into()], boundary: "a*".into(), names: String::new() };
        let user = UserRow { name: "anna".into(), grants: vec![grant], ..UserRow::default() };
        let mode = AccessRow { mode: AccessMode::Enforced.into(), ..AccessRow::default() };
        let quota =
            QuotaRow { boundary: "orders".into(), incarnation: 2, stored_bytes: 3, ..QuotaRow::default() };
        for (event, event_type, data) in [
            (
                AccessEvent::QuotaChanged(quota),
                "QuotaChanged",
                json!({"name": "orders", "incarnation": 2, "events_per_second": 0, "bytes_per_second": 0, "stored_bytes": 3}),
            ),
            (
                AccessEvent::UserCreated(user),
                "UserCreated",
                json!({"name": "anna", "description": "", "roles": [], "identities": [], "disabled": false,
                       "grants": [{"rights": ["READ"], "boundary": "a*", "names": ""}]}),
            ),
            (
                AccessEvent::TokenRevoked { user: "anna".into(), id: 7 },
                "TokenRevoked",
                json!({"user": "anna", "id": 7}),
            ),
            (
                AccessEvent::AccessChanged(mode),
                "AccessChanged",
                json!({"mode": "ENFORCED", "audit": "UNSPECIFIED", "audit_incarnation": 0}),
            ),
        ] {
            let stored =
                StoredEvent::decode(event.to_event("e".into(), Bytes::new()).stored).expect("an event");
            assert_eq!(
                (&*stored.event_type, serde_json::from_slice(&stored.data).ok()),
                (event_type, Some(data))
            );
            assert_eq!(AccessEvent::parse(&stored), Some(event));
        }
    }
}
