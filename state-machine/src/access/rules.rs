//! Whether a change of access is well formed, within the limits, and fits the rows.

use std::collections::BTreeSet;

use tidemark_proto::record::{Grant, QuotaRow, Right, RoleRow, TokenRow, UserRow};
use tidemark_storage::{Read, tables::AccessKind};

use super::{
    ADMIN_ROLE, ANONYMOUS_ROLE, AUDIT_BOUNDARY, AccessEvent,
    grant::{self, TEXT_BYTES_MAX},
    rows,
};
use crate::{
    boundary::{BoundaryState, DESCRIPTION_BYTES_MAX},
    catalog::ADMIN_BOUNDARY,
    fault::Fault,
    read,
};

const USERS_MAX: usize = 10_000;
const ROLES_MAX: usize = 1_000;
const TOKENS_OF_USER_MAX: usize = 100;
const GRANTS_MAX: usize = 64;
const ROLES_OF_USER_MAX: usize = 32;
const IDENTITIES_MAX: usize = 8;
const CLAIMS_MAX: usize = 32;
const NAME_BYTES_MAX: usize = 128;

/// Why a change is refused.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Refusal {
    /// A field, and what is wrong with it.
    Invalid(String, String),
    /// A limit, its value, and the number that the change would make.
    TooMany(&'static str, usize, usize),
    /// What does not exist.
    NotFound(String),
}

/// Ends a check.
enum Stop {
    Refused(Refusal),
    Fault(Fault),
}

impl From<Fault> for Stop {
    fn from(fault: Fault) -> Self {
        Self::Fault(fault)
    }
}

/// Why `event` cannot take effect in `source` at `now_ms`; nothing if it can.
pub fn check(
    source: &(impl Read + ?Sized),
    event: &AccessEvent,
    now_ms: u64,
) -> Result<Option<Refusal>, Fault> {
    match fits(source, event, now_ms) {
        Ok(()) => Ok(None),
        Err(Stop::Refused(refusal)) => Ok(Some(refusal)),
        Err(Stop::Fault(fault)) => Err(fault),
    }
}

fn fits(source: &(impl Read + ?Sized), event: &AccessEvent, now_ms: u64) -> Result<(), Stop> {
    match event {
        AccessEvent::UserCreated(user) => {
            require(rows::user(source, &user.name)?.is_none(), "user.name", "is taken")?;
            at_most("users", USERS_MAX, rows::count(source, AccessKind::User)? + 1)?;
            check_user(source, user)
        }
        AccessEvent::UserChanged(user) => {
            existing_user(source, &user.name).and_then(|()| check_user(source, user))
        }
        AccessEvent::UserDeleted { name: user } | AccessEvent::PasswordChanged { user } => {
            existing_user(source, user)
        }
        AccessEvent::RoleCreated(role) => {
            require(rows::role(source, &role.name)?.is_none(), "role.name", "is taken")?;
            at_most("roles", ROLES_MAX, rows::count(source, AccessKind::Role)? + 1)?;
            check_role(role)
        }
        AccessEvent::RoleChanged(role) => existing_role(source, &role.name).and_then(|_| check_role(role)),
        AccessEvent::RoleDeleted { name } => {
            require(rows::built_in(name).is_none(), "name", "is that of a built-in role")?;
            let users = existing_role(source, name)?.users;
            require(
                users == 0,
                "name",
                &format!("users still have this role ({users}): take it from them first"),
            )
        }
        AccessEvent::TokenIssued(token) => check_token(source, token, now_ms),
        AccessEvent::TokenRevoked { user, id } => {
            let row = source.get(&AccessKind::Token.token_key(user, *id)).map_err(Fault::from)?;
            found(row, || format!("token {id:x}")).map(drop)
        }
        AccessEvent::AccessChanged(_) => Ok(()),
        AccessEvent::QuotaChanged(quota) => check_quota(source, quota),
    }
}

fn check_user(source: &(impl Read + ?Sized), user: &UserRow) -> Result<(), Stop> {
    check_name("user.name", &user.name)?;
    require(user.name != ANONYMOUS_ROLE, "user.name", "stands for callers without credentials")?;
    check_description_and_grants("user.", &user.description, &user.grants)?;
    check_list("user.roles", ("roles of one user", ROLES_OF_USER_MAX), &user.roles)?;
    user.roles.iter().try_for_each(|role| existing_role(source, role).map(drop))?;
    check_list("user.identities", ("identities of one user", IDENTITIES_MAX), &user.identities)?;
    for (at, identity) in user.identities.iter().enumerate() {
        let field = format!("user.identities[{at}]");
        let is_known =
            matches!(identity.split_once(':'), Some(("certificate" | "oidc", text)) if !text.is_empty());
        require(is_known, &field, "must be certificate:NAME or oidc:SUBJECT")?;
        if let Some(owner) = source.get(&AccessKind::Identity.key(identity)).map_err(Fault::from)? {
            require(
                owner == user.name,
                &field,
                &format!("belongs to the user {}", String::from_utf8_lossy(&owner)),
            )?;
        }
    }
    Ok(())
}

fn check_role(role: &RoleRow) -> Result<(), Stop> {
    check_name("role.name", &role.name)?;
    check_description_and_grants("role.", &role.description, &role.grants)?;
    check_list("role.claims", ("claims of one role", CLAIMS_MAX), &role.claims)?;
    let is_harmless = |right: Right| right != Right::Manage && grant::BOUNDARY_RIGHTS.contains(&right);
    match &*role.name {
        ADMIN_ROLE => {
            let is_unchanged = rows::built_in(ADMIN_ROLE).is_some_and(|admin| admin.grants == role.grants);
            require(is_unchanged, "role.grants", "of the role admin cannot change; its claims can")
        }
        ANONYMOUS_ROLE => {
            let why = "of the role anonymous can have READ, APPEND, SUBSCRIBE and CONSUME only";
            require(role.grants.iter().flat_map(Grant::rights).all(is_harmless), "role.grants", why)
        }
        _ => Ok(()),
    }
}

fn check_token(source: &(impl Read + ?Sized), token: &TokenRow, now_ms: u64) -> Result<(), Stop> {
    existing_user(source, &token.user)?;
    check_description_and_grants("", &token.description, &token.grants)?;
    // If any has expired, issuing this one removes it.
    let valid =
        rows::tokens(source, &token.user)?.into_iter().filter(|token| !has_expired(token, now_ms)).count();
    at_most("tokens and sessions of one user", TOKENS_OF_USER_MAX, valid + 1)
}

fn check_quota(source: &(impl Read + ?Sized), quota: &QuotaRow) -> Result<(), Stop> {
    let is_of_store = [ADMIN_BOUNDARY, AUDIT_BOUNDARY].contains(&&*quota.boundary);
    require(!is_of_store, "boundary", "belongs to the store, and takes no quota")?;
    // From feature level 31 on, a name keeps its quota without a boundary. Only such a change names no incarnation.
    if quota.incarnation == 0
        && source.get(&AccessKind::Quota.key(&quota.boundary)).map_err(Fault::from)?.is_some()
    {
        return Ok(());
    }
    let boundary = read::boundary_by_name(source, &quota.boundary)?.filter(|known| {
        known.incarnation.get() == quota.incarnation
            && !matches!(known.state, BoundaryState::Inactive | BoundaryState::Deleted)
    });
    found(boundary, || format!("boundary {:?}", quota.boundary)).map(drop)
}

pub(super) fn has_expired(token: &TokenRow, now_ms: u64) -> bool {
    token.expires_at_ms.is_some_and(|at| at <= now_ms)
}

fn check_name(field: &str, name: &str) -> Result<(), Stop> {
    let begins = |byte: &u8| byte.is_ascii_alphanumeric() || *byte == b'_';
    let is_valid = name.len() <= NAME_BYTES_MAX
        && name.as_bytes().first().is_some_and(begins)
        && name.bytes().all(|byte| begins(&byte) || b".@-".contains(&byte));
    require(
        is_valid,
        field,
        "must have 1 to 128 letters, digits and _ . @ -, and begin with a letter, a digit or _",
    )
}

fn check_description_and_grants(path: &str, description: &str, grants: &[Grant]) -> Result<(), Stop> {
    at_most("bytes of a description", DESCRIPTION_BYTES_MAX, description.len())?;
    at_most("grants of one user, role or token", GRANTS_MAX, grants.len())?;
    let problem = grants.iter().enumerate().find_map(|(at, grant)| Some((at, grant::problem(grant)?)));
    problem.map_or(Ok(()), |(at, why)| require(false, &format!("{path}grants[{at}]"), why))
}

fn check_list(field: &str, (limit, maximum): (&'static str, usize), texts: &[String]) -> Result<(), Stop> {
    at_most(limit, maximum, texts.len())?;
    require(
        texts.iter().all(|text| (1..=TEXT_BYTES_MAX).contains(&text.len())),
        field,
        "must each have 1 to 256 bytes",
    )?;
    require(texts.iter().collect::<BTreeSet<_>>().len() == texts.len(), field, "has one of them twice")
}

fn existing_user(source: &(impl Read + ?Sized), name: &str) -> Result<(), Stop> {
    found(rows::user(source, name)?, || format!("user {name:?}")).map(drop)
}

fn existing_role(source: &(impl Read + ?Sized), name: &str) -> Result<RoleRow, Stop> {
    found(rows::role(source, name)?, || format!("role {name:?}"))
}

fn found<T>(row: Option<T>, what: impl FnOnce() -> String) -> Result<T, Stop> {
    row.ok_or_else(|| Stop::Refused(Refusal::NotFound(what())))
}

fn require(holds: bool, field: &str, why: &str) -> Result<(), Stop> {
    if holds { Ok(()) } else { Err(Stop::Refused(Refusal::Invalid(field.to_owned(), why.to_owned()))) }
}

fn at_most(limit: &'static str, maximum: usize, actual: usize) -> Result<(), Stop> {
    if actual <= maximum { Ok(()) } else { Err(Stop::Refused(Refusal::TooMany(limit, maximum, actual))) }
}
