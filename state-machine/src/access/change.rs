//! Derives the rows of access from an event that has passed its check.

use prost::Message;
use tidemark_proto::record::{QuotaRow, RoleRow, TokenRow, UserRow};
use tidemark_storage::{Position, tables::AccessKind};

use super::{AccessEvent, Verifier, rows, rules::has_expired};
use crate::{context::position_to_record, fault::Fault, state::State};

/// Expired tokens of its user that a new one removes.
const EXPIRED_REMOVED_MAX: usize = 8;

/// Changes the rows, once `event` is written at `position`.
pub(crate) fn take_effect(
    state: &mut State<'_>,
    (event, Verifier(verifier)): (AccessEvent, Verifier),
    position: Position,
    now_ms: u64,
) -> Result<(), Fault> {
    let changed_at = Some(position_to_record(position));
    match event {
        AccessEvent::UserCreated(user) | AccessEvent::UserChanged(user) => {
            let has_password = unlink_user(state, &user.name)?.is_some_and(|before| before.has_password);
            for identity in &user.identities {
                state.overlay.put(AccessKind::Identity.key(identity), user.name.clone().into_bytes());
            }
            count_users(state, &user.roles, 1)?;
            state.overlay.put(
                AccessKind::User.key(&user.name),
                UserRow { has_password, changed_at, ..user }.encode_to_vec(),
            );
        }
        AccessEvent::UserDeleted { name } => {
            unlink_user(state, &name)?;
            remove_tokens(state, &name, usize::MAX, |_| true)?;
            state.overlay.delete(AccessKind::PasswordHash.key(&name));
            state.overlay.delete(AccessKind::User.key(&name));
        }
        AccessEvent::RoleCreated(role) | AccessEvent::RoleChanged(role) => {
            let users = rows::role(&state.overlay, &role.name)?.map_or(0, |before| before.users);
            state
                .overlay
                .put(AccessKind::Role.key(&role.name), RoleRow { users, changed_at, ..role }.encode_to_vec());
        }
        AccessEvent::RoleDeleted { name } => state.overlay.delete(AccessKind::Role.key(&name)),
        AccessEvent::PasswordChanged { user } => {
            let before = rows::user(&state.overlay, &user)?.unwrap_or_default();
            state.overlay.put(
                AccessKind::User.key(&user),
                UserRow { has_password: true, changed_at, ..before }.encode_to_vec(),
            );
            state.overlay.put(AccessKind::PasswordHash.key(&user), verifier);
            remove_tokens(state, &user, usize::MAX, |token| token.session)?;
        }
        AccessEvent::TokenIssued(token) => {
            remove_tokens(state, &token.user, EXPIRED_REMOVED_MAX, |token| has_expired(token, now_ms))?;
            let id = position.parts().1.get();
            state.overlay.put(AccessKind::TokenHash.token_key(&token.user, id), verifier);
            let key = AccessKind::Token.token_key(&token.user, id);
            state.overlay.put(key, TokenRow { id, issued_at_ms: now_ms, ..token }.encode_to_vec());
        }
        AccessEvent::TokenRevoked { user, id } => remove_tokens(state, &user, 1, |token| token.id == id)?,
        AccessEvent::AccessChanged(settings) => {
            state.overlay.put(AccessKind::Mode.key(""), settings.encode_to_vec())
        }
        AccessEvent::QuotaChanged(QuotaRow {
            events_per_second: 0,
            bytes_per_second: 0,
            stored_bytes: 0,
            boundary,
            ..
        }) => {
            forget_quota(state, &boundary)?;
        }
        AccessEvent::QuotaChanged(quota) => {
            state.overlay.put(AccessKind::Quota.key(&quota.boundary), quota.encode_to_vec())
        }
    }
    Ok(())
}

/// Removes the quota of a boundary, if it has one.
pub(crate) fn forget_quota(state: &mut State<'_>, boundary: &str) -> Result<(), Fault> {
    let key = AccessKind::Quota.key(boundary);
    if state.overlay.get(&key)?.is_some() {
        state.overlay.delete(key);
    }
    Ok(())
}

/// Frees the identities and roles of a user; gives its row.
fn unlink_user(state: &mut State<'_>, name: &str) -> Result<Option<UserRow>, Fault> {
    let Some(user) = rows::user(&state.overlay, name)? else { return Ok(None) };
    user.identities.iter().for_each(|identity| state.overlay.delete(AccessKind::Identity.key(identity)));
    count_users(state, &user.roles, -1)?;
    Ok(Some(user))
}

fn count_users(state: &mut State<'_>, roles: &[String], more: i32) -> Result<(), Fault> {
    for name in roles {
        if let Some(role) = rows::role(&state.overlay, name)? {
            let users = role.users.saturating_add_signed(more);
            state.overlay.put(AccessKind::Role.key(name), RoleRow { users, ..role }.encode_to_vec());
        }
    }
    Ok(())
}

fn remove_tokens(
    state: &mut State<'_>,
    user: &str,
    count_max: usize,
    goes: impl Fn(&TokenRow) -> bool,
) -> Result<(), Fault> {
    for token in rows::tokens(&state.overlay, user)?.into_iter().filter(goes).take(count_max) {
        state.overlay.delete(AccessKind::Token.token_key(user, token.id));
        state.overlay.delete(AccessKind::TokenHash.token_key(user, token.id));
    }
    Ok(())
}
