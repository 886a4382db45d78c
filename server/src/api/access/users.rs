//! Creates, changes, deletes and lists users and roles.

use tidemark_proto::{
    ApiError,
    record::{self, RoleRow, UserRow},
    v1,
};
use tidemark_state_machine::access::{AccessEvent, Subject, Verifier, rows};
use tokio::time::Instant;

use super::transcode;
use crate::{api::Api, convert::position_to_message};

impl Api {
    pub(in crate::api) async fn put_user(
        &self,
        request: v1::PutUserRequest,
        deadline: Instant,
    ) -> Result<v1::PutUserResponse, ApiError> {
        let user = request.user.ok_or_else(|| ApiError::invalid("user", "is missing"))?;
        let wanted: UserRow = transcode(&user);
        let changed = self.change_access(
            Subject::User(user.name.clone()),
            Verifier::default(),
            deadline,
            move |snapshot| {
                Ok(match rows::user(snapshot, &wanted.name)? {
                    Some(known)
                        if known
                            == UserRow {
                                has_password: known.has_password,
                                changed_at: known.changed_at,
                                ..wanted.clone()
                            } =>
                    {
                        Ok(None)
                    }
                    _ if wanted.changed_at.is_none() => Ok(Some(AccessEvent::UserCreated(wanted.clone()))),
                    Some(known) if known.changed_at != wanted.changed_at => {
                        Err(conflict(wanted.changed_at, known.changed_at))
                    }
                    _ => Ok(Some(AccessEvent::UserChanged(wanted.clone()))),
                })
            },
        );
        let changed_at = changed.await?.map(position_to_message);
        let state = self.access.state();
        let known = state.users_from(&user.name).next().filter(|known| known.name == user.name);
        let known: v1::User = known.map(transcode).unwrap_or_default();
        let user = v1::User {
            has_password: known.has_password,
            changed_at: changed_at.or(known.changed_at),
            ..user
        };
        Ok(v1::PutUserResponse { user: Some(user) })
    }

    pub(in crate::api) async fn delete_user(
        &self,
        request: v1::DeleteUserRequest,
        deadline: Instant,
    ) -> Result<v1::DeleteUserResponse, ApiError> {
        self.write_access(AccessEvent::UserDeleted { name: request.name }, Verifier::default(), deadline)
            .await?;
        Ok(v1::DeleteUserResponse {})
    }

    pub(in crate::api) async fn list_users(
        &self,
        request: v1::ListUsersRequest,
        deadline: Instant,
    ) -> Result<v1::ListUsersResponse, ApiError> {
        self.access.catch_up(deadline).await?;
        let state = self.access.state();
        let (users, next) = self
            .full_page(request.count)
            .take(state.users_from(&request.from_name).map(transcode::<v1::User>));
        Ok(v1::ListUsersResponse { users, next_name: next.unwrap_or_default().name })
    }

    pub(in crate::api) async fn put_role(
        &self,
        request: v1::PutRoleRequest,
        deadline: Instant,
    ) -> Result<v1::PutRoleResponse, ApiError> {
        let role = request.role.ok_or_else(|| ApiError::invalid("role", "is missing"))?;
        let wanted: RoleRow = transcode(&role);
        let changed = self.change_access(
            Subject::Role(role.name.clone()),
            Verifier::default(),
            deadline,
            move |snapshot| {
                Ok(match rows::role(snapshot, &wanted.name)? {
                    Some(known)
                        if known
                            == RoleRow {
                                users: known.users,
                                changed_at: known.changed_at,
                                ..wanted.clone()
                            } =>
                    {
                        Ok(None)
                    }
                    // Also a built-in role that nobody has changed yet.
                    Some(known) if known.changed_at == wanted.changed_at => {
                        Ok(Some(AccessEvent::RoleChanged(wanted.clone())))
                    }
                    _ if wanted.changed_at.is_none() => Ok(Some(AccessEvent::RoleCreated(wanted.clone()))),
                    Some(known) => Err(conflict(wanted.changed_at, known.changed_at)),
                    None => Ok(Some(AccessEvent::RoleChanged(wanted.clone()))),
                })
            },
        );
        let changed_at = changed.await?.map(position_to_message);
        let state = self.access.state();
        let known = state.roles_from(&role.name).next().filter(|known| known.name == role.name);
        let changed_at = changed_at.or_else(|| transcode::<v1::AccessRole>(known?).changed_at);
        Ok(v1::PutRoleResponse { role: Some(v1::AccessRole { changed_at, ..role }) })
    }

    pub(in crate::api) async fn delete_role(
        &self,
        request: v1::DeleteRoleRequest,
        deadline: Instant,
    ) -> Result<v1::DeleteRoleResponse, ApiError> {
        self.write_access(AccessEvent::RoleDeleted { name: request.name }, Verifier::default(), deadline)
            .await?;
        Ok(v1::DeleteRoleResponse {})
    }

    pub(in crate::api) async fn list_roles(
        &self,
        request: v1::ListRolesRequest,
        deadline: Instant,
    ) -> Result<v1::ListRolesResponse, ApiError> {
        self.access.catch_up(deadline).await?;
        let state = self.access.state();
        let (roles, next) = self
            .full_page(request.count)
            .take(state.roles_from(&request.from_name).map(transcode::<v1::AccessRole>));
        Ok(v1::ListRolesResponse { roles, next_name: next.unwrap_or_default().name })
    }
}

/// Another administrator has changed it since the caller read it.
fn conflict(expected: Option<record::Position>, actual: Option<record::Position>) -> ApiError {
    let position = |position: Option<record::Position>| position.as_ref().map(transcode).unwrap_or_default();
    ApiError::ContextConflict { observation_index: 0, expected: position(expected), actual: position(actual) }
}
