//! The [`Client`] calls for users, roles, tokens and the mode of access. They need the right `ADMIN` unless they say otherwise,
//! and fail as [`get_events`](Client::get_events) does.

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;
use crate::pages::all_pages;

impl Client {
    /// Gets a session of 12 hours for a password. Needs no credentials; [`Credentials::password`](crate::Credentials::password)
    /// does this by itself.
    pub async fn log_in(
        &self,
        user: impl Into<String>,
        password: impl Into<String>,
    ) -> Result<v1::LogInResponse, Error> {
        let request = v1::LogInRequest { user: user.into(), password: password.into() };
        // A refusal is about the password, so a second attempt would only count as a second guess.
        let mut attempts = self.attempts(self.timeouts().call).renewing(false);
        self.repeat(&mut attempts, self.timeouts().attempt, &request).await
    }

    /// Whose the client's credentials are, and what they allow. Needs no right.
    pub async fn caller(&self) -> Result<v1::GetCallerResponse, Error> {
        self.call(&v1::GetCallerRequest {}).await
    }

    /// Creates a user, or changes one that was read before. If another administrator has changed it since, the error
    /// [is a conflict](Error::is_conflict).
    pub async fn put_user(&self, user: v1::User) -> Result<v1::User, Error> {
        let request = v1::PutUserRequest { user: Some(user) };
        Ok(self.call(&request).await?.user.unwrap_or_default())
    }

    /// The user of this name, if there is one.
    pub async fn user(&self, name: &str) -> Result<Option<v1::User>, Error> {
        let page = self.users_page(v1::ListUsersRequest { from_name: name.to_owned(), count: 1 }).await?;
        Ok(page.users.into_iter().find(|user| user.name == name))
    }

    /// All users, ascending by name.
    pub async fn list_users(&self) -> Result<Vec<v1::User>, Error> {
        Ok(all_pages(v1::ListUsersRequest::default(), |request| self.users_page(request)).await?.users)
    }

    /// Deletes a user with its tokens and its password.
    pub async fn delete_user(&self, name: impl Into<String>) -> Result<(), Error> {
        let request = v1::DeleteUserRequest { name: name.into() };
        self.remove(&request).await.map(drop)
    }

    /// Sets a password and ends the user's sessions. Users may change their own, with the old one.
    pub async fn set_password(&self, request: v1::SetPasswordRequest) -> Result<(), Error> {
        self.call(&request).await.map(drop)
    }

    /// As [`put_user`](Self::put_user), for a role.
    pub async fn put_role(&self, role: v1::AccessRole) -> Result<v1::AccessRole, Error> {
        let request = v1::PutRoleRequest { role: Some(role) };
        Ok(self.call(&request).await?.role.unwrap_or_default())
    }

    /// The role of this name, if there is one.
    pub async fn role(&self, name: &str) -> Result<Option<v1::AccessRole>, Error> {
        let page = self.roles_page(v1::ListRolesRequest { from_name: name.to_owned(), count: 1 }).await?;
        Ok(page.roles.into_iter().find(|role| role.name == name))
    }

    /// All roles, ascending by name.
    pub async fn list_roles(&self) -> Result<Vec<v1::AccessRole>, Error> {
        Ok(all_pages(v1::ListRolesRequest::default(), |request| self.roles_page(request)).await?.roles)
    }

    /// Deletes a role that no user has.
    pub async fn delete_role(&self, name: impl Into<String>) -> Result<(), Error> {
        let request = v1::DeleteRoleRequest { name: name.into() };
        self.remove(&request).await.map(drop)
    }

    /// Issues a token; its secret is never shown again. Users may issue their own, but not with a token that is no session. If an
    /// answer is lost, the user has a further token whose secret nobody knows.
    pub async fn issue_token(&self, request: v1::IssueTokenRequest) -> Result<v1::IssueTokenResponse, Error> {
        self.call(&request).await
    }

    /// Ends a token, and the streams that were opened with it. Users may revoke their own.
    pub async fn revoke_token(&self, id: u64) -> Result<(), Error> {
        self.remove(&v1::RevokeTokenRequest { id }).await.map(drop)
    }

    /// The tokens and sessions of a user; with an empty name those of the caller, which needs no right.
    pub async fn list_tokens(&self, user: impl Into<String>) -> Result<Vec<v1::Token>, Error> {
        let request = v1::ListTokensRequest { user: user.into() };
        Ok(self.call(&request).await?.tokens)
    }

    /// The mode, the level of audit, and how each node is secured.
    pub async fn get_access(&self) -> Result<v1::GetAccessResponse, Error> {
        self.call(&v1::GetAccessRequest {}).await
    }

    /// Sets the mode and the level of audit. What is unspecified stays.
    pub async fn set_access(
        &self,
        mode: v1::AccessMode,
        audit: v1::AuditLevel,
    ) -> Result<v1::SetAccessResponse, Error> {
        let request = v1::SetAccessRequest { mode: mode.into(), audit: audit.into() };
        self.call(&request).await
    }

    /// The calls of the last 24 hours that the nodes have refused or would have refused.
    pub async fn list_refusals(&self) -> Result<v1::ListRefusalsResponse, Error> {
        self.call(&v1::ListRefusalsRequest {}).await
    }

    async fn users_page(&self, request: v1::ListUsersRequest) -> Result<v1::ListUsersResponse, Error> {
        self.call(&request).await
    }

    async fn roles_page(&self, request: v1::ListRolesRequest) -> Result<v1::ListRolesResponse, Error> {
        self.call(&request).await
    }
}
