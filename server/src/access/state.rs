//! Users, roles and tokens in memory, and the caller that a credential stands for.

use std::{
    collections::{BTreeMap, HashMap},
    ops::Bound,
    sync::Arc,
};

use blake3::Hash;
use tidemark_proto::{
    ApiError,
    record::{AccessMode, AccessRow, AuditLevel, RoleRow, TokenRow, UserRow},
};
use tidemark_state_machine::access::{ADMIN_ROLE, ANONYMOUS_ROLE};
use tidemark_storage::Position;

use super::{
    caller::{Caller, Shown},
    credentials::Credential,
};

/// Why a credential stands for nobody. Callers are told no more than this.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Unknown {
    Missing,
    Expired,
    Invalid,
}

impl From<Unknown> for ApiError {
    fn from(unknown: Unknown) -> Self {
        let why = match unknown {
            Unknown::Missing => "credentials are missing",
            Unknown::Expired => "the token has expired",
            Unknown::Invalid => "the credentials are not valid",
        };
        Self::Unauthenticated { why: why.to_owned() }
    }
}

/// A user with its tokens and their hashes.
pub(super) struct Account {
    pub(super) user: Arc<UserRow>,
    pub(super) tokens: BTreeMap<u64, (Arc<TokenRow>, Option<Hash>)>,
    /// The hash of its password's verifier, which each new password changes.
    pub(super) password: Option<Hash>,
}

/// The rows of access up to one event of the catalog.
#[derive(Default)]
pub(crate) struct AccessState {
    pub(crate) settings: AccessRow,
    pub(super) roles: BTreeMap<String, Arc<RoleRow>>,
    pub(super) upto: Option<Position>,
    users: BTreeMap<String, Arc<Account>>,
    by_token: HashMap<u64, Arc<Account>>,
    by_identity: HashMap<String, Arc<Account>>,
}

impl AccessState {
    /// The mode of the cluster.
    pub(crate) fn mode(&self) -> AccessMode {
        self.settings.mode().max(AccessMode::Open)
    }

    pub(crate) fn audit(&self) -> AuditLevel {
        self.settings.audit().max(AuditLevel::Catalog)
    }

    /// Ascending by name.
    pub(crate) fn users_from(&self, name: &str) -> impl Iterator<Item = &UserRow> {
        self.users
            .range::<str, _>((Bound::Included(name), Bound::Unbounded))
            .map(|(_, account)| &*account.user)
    }

    /// Ascending by name.
    pub(crate) fn roles_from(&self, name: &str) -> impl Iterator<Item = &RoleRow> {
        self.roles.range::<str, _>((Bound::Included(name), Bound::Unbounded)).map(|(_, role)| &**role)
    }

    /// The oldest first; nothing if there is no such user.
    pub(crate) fn tokens_of(&self, user: &str) -> Option<impl Iterator<Item = &TokenRow>> {
        Some(self.users.get(user)?.tokens.values().map(|(token, _)| &**token))
    }

    /// The user of the token `id`.
    pub(crate) fn owner_of(&self, id: u64) -> Option<&str> {
        self.by_token.get(&id).map(|account| &*account.user.name)
    }

    /// Takes over what is known of these users now; nothing: the user is deleted.
    pub(super) fn replace_users(&mut self, accounts: BTreeMap<String, Option<Account>>) {
        // All go first, because an identity may have moved from one to another.
        for before in accounts.keys().filter_map(|name| self.users.remove(name)) {
            before.tokens.keys().for_each(|id| drop(self.by_token.remove(id)));
            before.user.identities.iter().for_each(|identity| drop(self.by_identity.remove(identity)));
        }
        for account in accounts.into_values().flatten().map(Arc::new) {
            self.by_token.extend(account.tokens.keys().map(|id| (*id, Arc::clone(&account))));
            self.by_identity.extend(
                account.user.identities.iter().map(|identity| (identity.clone(), Arc::clone(&account))),
            );
            self.users.insert(account.user.name.clone(), account);
        }
    }

    /// Who shows `credential` at `now_ms`.
    pub(super) fn caller(&self, credential: &Credential, now_ms: u64) -> Result<Caller, Unknown> {
        let caller = match credential {
            Credential::Invalid => return Err(Unknown::Invalid),
            Credential::Nothing => self.of_role(Shown::Nothing, ANONYMOUS_ROLE),
            Credential::AdminToken => self.of_role(Shown::AdminToken, ADMIN_ROLE),
            Credential::Token(id, hash) => {
                let account = self.by_token.get(id).ok_or(Unknown::Invalid)?;
                // Hashes are compared in constant time.
                let (token, _) =
                    account.tokens.get(id).filter(|(_, own)| *own == Some(*hash)).ok_or(Unknown::Invalid)?;
                Caller {
                    expires_at_ms: token.expires_at_ms,
                    ..self.of_user(Shown::Token(Arc::clone(token)), account)?
                }
            }
            Credential::Password(user, checked) => {
                let account = self.users.get(&**user).filter(|account| account.password == Some(*checked));
                self.of_user(Shown::Password, account.ok_or(Unknown::Invalid)?)?
            }
            Credential::Jwt(claims) => {
                let shown = Shown::Jwt(Arc::clone(claims));
                let mut caller = match self.by_identity.get(&claims.identity) {
                    Some(account) => self.of_user(shown, account)?,
                    None => Caller { shown, ..Caller::default() },
                };
                let is_claimed =
                    |role: &&Arc<RoleRow>| role.claims.iter().any(|claim| claims.roles.contains(claim));
                caller.roles.extend(self.roles.values().filter(is_claimed).cloned());
                Caller { expires_at_ms: Some(claims.expires_at_ms), ..caller }
            }
            Credential::Certificate(certificate) => {
                let mut accounts = certificate
                    .names
                    .iter()
                    .filter_map(|name| self.by_identity.get(&format!("certificate:{name}")));
                let caller = match accounts.next() {
                    None => self.of_role(Shown::Certificate, ANONYMOUS_ROLE),
                    Some(first) if accounts.all(|other| Arc::ptr_eq(first, other)) => {
                        self.of_user(Shown::Certificate, first)?
                    }
                    Some(_) => return Err(Unknown::Invalid),
                };
                Caller { expires_at_ms: Some(certificate.expires_at_ms), ..caller }
            }
        };
        match (caller.expires_at_ms.is_some_and(|at| at <= now_ms), &caller.shown) {
            (false, _) => Ok(caller),
            (true, Shown::Certificate) => Err(Unknown::Invalid),
            (true, _) => Err(Unknown::Expired),
        }
    }

    fn of_role(&self, shown: Shown, role: &str) -> Caller {
        Caller { shown, roles: self.roles.get(role).cloned().into_iter().collect(), ..Caller::default() }
    }

    fn of_user(&self, shown: Shown, account: &Account) -> Result<Caller, Unknown> {
        if account.user.disabled {
            return Err(Unknown::Invalid);
        }
        let roles = account.user.roles.iter().filter_map(|role| self.roles.get(role).cloned()).collect();
        Ok(Caller { shown, user: Some(Arc::clone(&account.user)), roles, expires_at_ms: None })
    }
}
