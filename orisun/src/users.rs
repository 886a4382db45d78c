//! Users and their passwords. The id of a user is its name.

use std::time::{Duration, SystemTime};

use tidemark_proto::{
    ApiError,
    v1::{self, Right},
};
use tonic::Code;

use crate::{
    Store,
    call::{Call, ask},
    error, pb,
};

const ADMIN: &str = "ADMIN";
const OPERATIONS: &str = "OPERATIONS";

/// The built-in role that `ADMIN` stands for.
const ADMIN_ROLE: &str = "admin";

impl<S: Store> Call<S> {
    pub(crate) async fn create_user(
        &self,
        request: pb::CreateUserRequest,
    ) -> Result<pb::CreateUserResponse, ApiError> {
        let name = request.username.clone();
        let existing = self.user(&name).await?;
        let mut user = wanted(&request)?;
        let is_new = existing.is_none();
        // An earlier call may have been interrupted before it set the password.
        if existing.is_some_and(|existing| v1::User { changed_at: None, ..existing } != user) {
            return Err(error::own(Code::AlreadyExists, format!("user {name:?} already exists")));
        }
        if is_new {
            ask!(self, put_user(v1::PutUserRequest { user: Some(user.clone()) }))?;
        }
        let password =
            v1::SetPasswordRequest { user: name.clone(), password: request.password, ..Default::default() };
        match ask!(self, set_password(password)) {
            Ok(_) => user = self.user(&name).await?.unwrap_or(user),
            Err(refusal @ ApiError::InvalidRequest { .. }) if is_new => {
                ask!(self, delete_user(v1::DeleteUserRequest { name }))?;
                return Err(refusal);
            }
            Err(error) => return Err(error),
        }
        Ok(pb::CreateUserResponse { user: Some(stored(user)) })
    }

    pub(crate) async fn delete_user(
        &self,
        request: pb::DeleteUserRequest,
    ) -> Result<pb::DeleteUserResponse, ApiError> {
        ask!(self, delete_user(v1::DeleteUserRequest { name: request.user_id }))?;
        Ok(pb::DeleteUserResponse { success: true })
    }

    pub(crate) async fn change_password(
        &self,
        request: pb::ChangePasswordRequest,
    ) -> Result<pb::ChangePasswordResponse, ApiError> {
        if request.user_id.is_empty() {
            return Err(ApiError::invalid("user_id", "must not be empty"));
        }
        let request = v1::SetPasswordRequest {
            user: request.user_id,
            password: request.new_password,
            old_password: request.current_password,
        };
        self.services.store.change_password(self.request(request)).await?;
        Ok(pb::ChangePasswordResponse { success: true })
    }

    pub(crate) async fn list_users(
        &self,
        _: pb::ListUsersRequest,
    ) -> Result<pb::ListUsersResponse, ApiError> {
        let (mut users, mut from_name) = (Vec::new(), String::new());
        loop {
            let page = ask!(self, list_users(v1::ListUsersRequest { from_name, count: 0 }))?;
            users.extend(page.users.into_iter().map(stored));
            if page.next_name.is_empty() {
                return Ok(pb::ListUsersResponse { users });
            }
            from_name = page.next_name;
        }
    }

    pub(crate) async fn validate_credentials(
        &self,
        request: pb::ValidateCredentialsRequest,
    ) -> Result<pb::ValidateCredentialsResponse, ApiError> {
        self.server_info().await?;
        let request = self.request(v1::LogInRequest { user: request.username, password: request.password });
        let user = self.services.store.check_password(request).await?.map(stored);
        Ok(pb::ValidateCredentialsResponse { success: user.is_some(), user })
    }

    /// Orisun always has its administrator.
    pub(crate) async fn get_user_count(
        &self,
        _: pb::GetUserCountRequest,
    ) -> Result<pb::GetUserCountResponse, ApiError> {
        let users =
            self.services.store.count_users(self.request(v1::GetServerInfoRequest::default())).await?;
        Ok(pb::GetUserCountResponse { count: i64::try_from(users.max(1)).unwrap_or(i64::MAX) })
    }

    pub(crate) async fn set_user_boundary_permissions(
        &self,
        _: pb::SetUserBoundaryPermissionsRequest,
    ) -> Result<pb::SetUserBoundaryPermissionsResponse, ApiError> {
        self.server_info().await?;
        Err(no_permissions())
    }

    async fn user(&self, name: &str) -> Result<Option<v1::User>, ApiError> {
        let page = ask!(self, list_users(v1::ListUsersRequest { from_name: name.to_owned(), count: 1 }))?;
        Ok(page.users.into_iter().find(|user| user.name == name))
    }
}

fn no_permissions() -> ApiError {
    ApiError::NotSupported {
        what: "setting a user's boundary permissions other than with `tidemark user change`".to_owned(),
    }
}

fn operations() -> [v1::Grant; 2] {
    let grant = |rights: &[Right], boundary: &str| v1::Grant {
        rights: rights.iter().copied().map(i32::from).collect(),
        boundary: boundary.to_owned(),
        names: String::new(),
    };
    [grant(&[Right::Read, Right::Append, Right::Subscribe], "*"), grant(&[Right::Observe], "")]
}

fn wanted(request: &pb::CreateUserRequest) -> Result<v1::User, ApiError> {
    if !request.boundary_permissions.is_empty() {
        return Err(no_permissions());
    }
    let mut user =
        v1::User { name: request.username.clone(), description: request.name.clone(), ..Default::default() };
    for (at, role) in request.roles.iter().enumerate() {
        match role.to_ascii_uppercase().as_str() {
            ADMIN => user.roles = vec![ADMIN_ROLE.to_owned()],
            OPERATIONS => user.grants = operations().into(),
            _ => {
                return Err(ApiError::invalid(
                    format!("roles[{at}]"),
                    format!("must be {ADMIN} or {OPERATIONS}"),
                ));
            }
        }
    }
    Ok(user)
}

/// The cluster keeps only the time of a user's latest change.
fn stored(user: v1::User) -> pb::AdminUser {
    let roles = [
        user.roles.iter().any(|role| role == ADMIN_ROLE).then_some(ADMIN),
        operations().iter().all(|grant| user.grants.contains(grant)).then_some(OPERATIONS),
    ];
    let changed_ms = user.changed_at.map_or(0, |position| position.commit_position.unsigned_abs());
    let changed_at = Some((SystemTime::UNIX_EPOCH + Duration::from_millis(changed_ms)).into());
    pb::AdminUser {
        user_id: user.name.clone(),
        name: user.description,
        username: user.name,
        roles: roles.into_iter().flatten().map(str::to_owned).collect(),
        created_at: changed_at,
        updated_at: changed_at,
        boundary_permissions: Vec::new(),
    }
}
