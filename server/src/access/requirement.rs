//! What a request needs of its caller, and whether a caller has that.

use std::borrow::Cow;

use tidemark_proto::{ApiError, record::Right};
use tidemark_state_machine::{access::grant::right_name, seeded};

use super::{caller::Caller, state::Unknown};

/// Bytes that are kept of a name in a request, which nothing has checked yet. No valid one is longer.
const NAME_BYTES_MAX: usize = 256;

/// A request that says what it needs. All of them are in `permissions.rs`.
pub(crate) trait Guarded {
    fn need(&self) -> Need<'_>;
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Rule {
    Nothing,
    /// Valid credentials, or none if `anonymous` has a grant.
    Any,
    /// As `Any`, to open a stream whose messages say what they need.
    Opening,
    All(&'static [Right]),
    OneOf(&'static [Right]),
    /// `ADMIN`, unless the user that is named is the caller's own.
    Own,
    /// As `Own`, and a token that is no session needs `ADMIN` for its own user, too: a stolen one makes no others.
    OwnInPerson,
}

/// What one call needs.
#[derive(Clone, Debug)]
pub(crate) struct Need<'r> {
    /// For example `EventStore.GetEvents`.
    pub(super) rpc: &'static str,
    pub(super) rule: Rule,
    pub(super) boundary: Cow<'r, str>,
    /// The subscriber, group, index or user that the call is about.
    pub(super) name: Option<Cow<'r, str>>,
    pub(super) in_every_mode: bool,
    /// Its success is a record of the audit.
    pub(super) is_audited: bool,
    /// It answers with a stream that only reads, and that ends when its caller loses the right.
    pub(super) is_read_stream: bool,
}

impl<'r> Need<'r> {
    pub(super) fn new(rule: Rule, boundary: &'r str) -> Self {
        Self {
            rpc: "",
            rule,
            boundary: boundary.into(),
            name: None,
            in_every_mode: false,
            is_audited: false,
            is_read_stream: false,
        }
    }

    pub(super) fn named(self, name: impl Into<Cow<'r, str>>) -> Self {
        Self { name: Some(name.into()), ..self }
    }

    pub(super) fn in_every_mode(self) -> Self {
        Self { in_every_mode: true, ..self }
    }

    pub(super) fn audited(self) -> Self {
        Self { is_audited: true, ..self }
    }

    pub(super) fn read_stream(self) -> Self {
        Self { is_read_stream: true, ..self }
    }

    /// Shortens names, because thousands of requests of one stream may wait with them.
    pub(crate) fn into_owned(self) -> Need<'static> {
        let owned = |name: &str| Cow::Owned(shortened(name).to_owned());
        let (boundary, name) = (owned(&self.boundary), self.name.as_deref().map(owned));
        Need { boundary, name, ..self }
    }

    /// The boundary, for messages and records.
    pub(super) fn short_boundary(&self) -> &str {
        shortened(&self.boundary)
    }

    pub(super) fn short_name(&self) -> &str {
        shortened(self.name.as_deref().unwrap_or_default())
    }

    pub(super) fn rights(&self) -> &'static [Right] {
        match self.rule {
            Rule::All(rights) | Rule::OneOf(rights) => rights,
            Rule::Nothing | Rule::Any | Rule::Opening | Rule::Own | Rule::OwnInPerson => &[],
        }
    }

    /// Whether it changes something, which a check after the call could not undo.
    pub(super) fn changes(&self) -> bool {
        let only_looks = |right: &Right| matches!(right, Right::Read | Right::Observe | Right::Backup);
        matches!(self.rule, Rule::All(rights) if !rights.iter().all(only_looks)) && !self.is_read_stream
    }

    /// What `caller` lacks, if anything.
    pub(super) fn lacked_by(&self, caller: &Result<Caller, Unknown>) -> Option<Lack> {
        let caller = match (self.rule, caller) {
            (Rule::Nothing, _) => return None,
            _ if seeded!(RpcUnchecked) && self.rpc == "EventStore.CountEvents" => return None,
            (_, Err(unknown)) => return Some(Lack::Credentials(*unknown)),
            (_, Ok(caller)) => caller,
        };
        let has = |right: &Right| caller.may(*right, &self.boundary, self.name.as_deref());
        let is_own = || {
            caller
                .user()
                .is_some_and(|own| self.name.as_deref().is_some_and(|name| name.is_empty() || name == own))
        };
        let lacked: &'static [Right] = match self.rule {
            Rule::Nothing | Rule::Any | Rule::Opening => {
                let is_nobody = caller.is_anonymous() && caller.own_grants().next().is_none();
                return is_nobody.then_some(Lack::Credentials(Unknown::Missing));
            }
            Rule::All(rights) => std::slice::from_ref(rights.iter().find(|right| !has(right))?),
            Rule::OneOf(rights) if rights.iter().any(has) => return None,
            Rule::OneOf(rights) => rights,
            Rule::Own if is_own() => return None,
            Rule::OwnInPerson if is_own() && !caller.has_lasting_token() => return None,
            Rule::Own | Rule::OwnInPerson if has(&Right::Admin) => return None,
            Rule::Own | Rule::OwnInPerson => &[Right::Admin],
        };
        Some(if caller.is_anonymous() { Lack::Credentials(Unknown::Missing) } else { Lack::OneOf(lacked) })
    }

    /// What a caller with this `lack` is told.
    pub(super) fn refusal(&self, lack: Lack) -> ApiError {
        let rights = match lack {
            Lack::Credentials(unknown) => return unknown.into(),
            Lack::OneOf(rights) => rights,
        };
        let mut what = self.rpc.rsplit('.').next().unwrap_or_default().to_owned();
        if !self.boundary.is_empty() {
            what += &format!(" in {:?}", self.short_boundary());
        }
        what += &format!(" without the permission {}", either(rights));
        if self.name.is_some()
            && rights.iter().any(|right| matches!(right, Right::Subscribe | Right::Consume))
        {
            what += &format!(" for {:?}", self.short_name());
        }
        ApiError::PermissionDenied { what }
    }
}

/// What keeps a caller from a call.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Lack {
    Credentials(Unknown),
    OneOf(&'static [Right]),
}

impl Lack {
    /// For administrators.
    pub(super) fn describe(self) -> String {
        match self {
            Self::Credentials(unknown) => ApiError::from(unknown).to_string(),
            Self::OneOf(rights) => format!("needs {}", either(rights)),
        }
    }
}

fn either(rights: &[Right]) -> String {
    rights.iter().map(|right| right_name(*right)).collect::<Vec<_>>().join(" or ")
}

fn shortened(text: &str) -> &str {
    &text[..text.floor_char_boundary(NAME_BYTES_MAX)]
}
