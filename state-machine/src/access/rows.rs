//! Reads the rows of access from one view of the state.

use std::ops::ControlFlow;

use prost::Message;
use tidemark_proto::record::{AccessRow, Grant, QuotaRow, Right, RoleRow, TokenRow, UserRow};
use tidemark_storage::{Direction, KeyRange, Read, tables::AccessKind};

use super::{ADMIN_ROLE, ANONYMOUS_ROLE};
use crate::fault::Fault;

/// The user of this name.
pub fn user(source: &(impl Read + ?Sized), name: &str) -> Result<Option<UserRow>, Fault> {
    row(source, AccessKind::User, name)
}

/// All users, ascending by name.
pub fn users(source: &(impl Read + ?Sized)) -> Result<Vec<UserRow>, Fault> {
    rows(source, &AccessKind::User.range())
}

/// The role of this name. The built-in ones exist without a row.
pub fn role(source: &(impl Read + ?Sized), name: &str) -> Result<Option<RoleRow>, Fault> {
    Ok(row(source, AccessKind::Role, name)?.or_else(|| built_in(name)))
}

/// All roles, ascending by name.
pub fn roles(source: &(impl Read + ?Sized)) -> Result<Vec<RoleRow>, Fault> {
    let mut all: Vec<RoleRow> = rows(source, &AccessKind::Role.range())?;
    for name in [ADMIN_ROLE, ANONYMOUS_ROLE] {
        if let Err(at) = all.binary_search_by(|role| (*role.name).cmp(name)) {
            all.splice(at..at, built_in(name));
        }
    }
    Ok(all)
}

/// A built-in role before anybody has changed it.
pub(super) fn built_in(name: &str) -> Option<RoleRow> {
    let (description, grants) = match name {
        ADMIN_ROLE => {
            ("may do everything", vec![Grant { rights: vec![Right::Admin.into()], ..Grant::default() }])
        }
        ANONYMOUS_ROLE => ("callers without credentials", Vec::new()),
        _ => return None,
    };
    Some(RoleRow { name: name.to_owned(), description: description.to_owned(), grants, ..RoleRow::default() })
}

/// The tokens of a user, the oldest first. Expired ones may be among them.
pub fn tokens(source: &(impl Read + ?Sized), user: &str) -> Result<Vec<TokenRow>, Fault> {
    rows(source, &AccessKind::Token.tokens_of(user))
}

/// The mode and the level of audit; unspecified before anybody has set them.
pub fn settings(source: &(impl Read + ?Sized)) -> Result<AccessRow, Fault> {
    Ok(row(source, AccessKind::Mode, "")?.unwrap_or_default())
}

/// The quotas of all boundaries that have one.
pub fn quotas(source: &(impl Read + ?Sized)) -> Result<Vec<QuotaRow>, Fault> {
    rows(source, &AccessKind::Quota.range())
}

fn row<M: Message + Default>(
    source: &(impl Read + ?Sized),
    kind: AccessKind,
    name: &str,
) -> Result<Option<M>, Fault> {
    let key = kind.key(name);
    source.get(&key)?.map(|value| decode(&key, &value)).transpose()
}

fn rows<M: Message + Default>(source: &(impl Read + ?Sized), range: &KeyRange) -> Result<Vec<M>, Fault> {
    let mut found = Vec::new();
    source.scan(range, Direction::Ascending, &mut |key, value| {
        found.push(decode(key, value));
        ControlFlow::Continue(())
    })?;
    found.into_iter().collect()
}

/// The number of rows of a kind.
pub(super) fn count(source: &(impl Read + ?Sized), kind: AccessKind) -> Result<usize, Fault> {
    let mut count = 0;
    source.scan(&kind.range(), Direction::Ascending, &mut |_, _| {
        count += 1;
        ControlFlow::Continue(())
    })?;
    Ok(count)
}

fn decode<M: Message + Default>(key: &[u8], value: &[u8]) -> Result<M, Fault> {
    M::decode(value).map_err(|source| Fault::CorruptRow {
        table: "access",
        key: key.to_vec(),
        source: Some(source),
    })
}
