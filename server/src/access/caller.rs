//! Who calls, and what the grants of that caller allow.

use std::sync::Arc;

use tidemark_proto::record::{Grant, Right, RoleRow, TokenRow, UserRow};
use tidemark_state_machine::access::{ANONYMOUS_ROLE, grant};

use super::jwt::Claims;

/// What made a call that of its caller.
#[derive(Clone, Default)]
pub(super) enum Shown {
    #[default]
    Nothing,
    Token(Arc<TokenRow>),
    AdminToken,
    Password,
    Jwt(Arc<Claims>),
    Certificate,
}

/// A caller at one moment. The default is nobody, and may do nothing.
#[derive(Clone, Default)]
pub(crate) struct Caller {
    pub(super) shown: Shown,
    pub(super) user: Option<Arc<UserRow>>,
    pub(super) roles: Vec<Arc<RoleRow>>,
    /// When its credential ends.
    pub(super) expires_at_ms: Option<u64>,
}

impl Caller {
    /// The name of its user, if it has one.
    pub(crate) fn user(&self) -> Option<&str> {
        self.user.as_ref().map(|user| &*user.name)
    }

    /// No user can have the name of a caller that is none.
    pub(crate) fn name(&self) -> String {
        match (self.user(), &self.shown) {
            (Some(user), _) => user.to_owned(),
            (None, Shown::AdminToken) => "(admin.token)".to_owned(),
            (None, Shown::Jwt(claims)) => claims.identity.clone(),
            (None, _) => ANONYMOUS_ROLE.to_owned(),
        }
    }

    /// The kind of its credential, for people.
    pub(crate) fn shown(&self) -> String {
        match &self.shown {
            Shown::Nothing => "nothing".to_owned(),
            Shown::Token(token) => {
                format!("{} {:x}", if token.session { "session" } else { "token" }, token.id)
            }
            Shown::AdminToken => "admin.token".to_owned(),
            Shown::Password => "password".to_owned(),
            Shown::Jwt(_) => "JWT".to_owned(),
            Shown::Certificate => "certificate".to_owned(),
        }
    }

    /// Name and credential: `shop, token 2f1a`.
    pub(super) fn describe(&self) -> String {
        match self.shown {
            Shown::Nothing | Shown::AdminToken => self.name(),
            _ => format!("{}, {}", self.name(), self.shown()),
        }
    }

    pub(super) fn is_anonymous(&self) -> bool {
        self.user.is_none() && matches!(self.shown, Shown::Nothing | Shown::Certificate)
    }

    /// Whether it has shown a token that is no session.
    pub(super) fn has_lasting_token(&self) -> bool {
        matches!(&self.shown, Shown::Token(token) if !token.session)
    }

    /// Whether it has `right`: in `boundary`, unless that is of the cluster; and for `name`, or without one for some name.
    pub(crate) fn may(&self, right: Right, boundary: &str, name: Option<&str>) -> bool {
        let covers = |grant: &Grant| grant::covers(grant, right, boundary, name);
        self.own_grants().any(covers) && (self.limits().is_empty() || self.limits().iter().any(covers))
    }

    /// What it may do: what its user, its roles and its token allow together.
    pub(crate) fn grants(&self) -> Vec<Grant> {
        match self.limits() {
            [] => self.own_grants().cloned().collect(),
            limits => self
                .own_grants()
                .flat_map(|own| limits.iter().flat_map(|limit| grant::common(own, limit)))
                .collect(),
        }
    }

    pub(super) fn own_grants(&self) -> impl Iterator<Item = &Grant> {
        self.user.iter().flat_map(|user| &user.grants).chain(self.roles.iter().flat_map(|role| &role.grants))
    }

    fn limits(&self) -> &[Grant] {
        match &self.shown {
            Shown::Token(token) => &token.grants,
            _ => &[],
        }
    }
}
