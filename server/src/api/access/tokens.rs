//! Logins, passwords and tokens.

use tidemark_proto::{
    ApiError,
    record::{Right, TokenRow},
    v1,
};
use tidemark_state_machine::access::{AccessEvent, Subject, Verifier, rows};
use tokio::time::Instant;

use super::transcode;
use crate::{
    access::{
        Pass, Unknown,
        credentials::{Secret, password_hash},
    },
    api::Api,
    convert::event::timestamp,
};

const SESSION_MS: u64 = 12 * 3_600_000;

impl Api {
    pub(in crate::api) async fn log_in(
        &self,
        request: v1::LogInRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::LogInResponse, ApiError> {
        let v1::LogInRequest { user, password } = request;
        self.access.catch_up_in_turn(deadline).await?;
        let checked = self.access.check_password(&user, password.into(), pass).await?;
        let expires_at_ms = Some(self.environment.clock.wall_ms() + SESSION_MS);
        let session = TokenRow { user: user.clone(), expires_at_ms, session: true, ..TokenRow::default() };
        let (secret, token) = loop {
            let issued = self.issue(session.clone(), Some(checked.clone()), deadline).await;
            let oldest = self
                .access
                .state()
                .tokens_of(&user)
                .and_then(|mut all| all.find(|token| token.session))
                .map(|token| token.id);
            match (issued, oldest) {
                // Whoever logs in often must not be locked out by sessions that nobody uses.
                (Err(ApiError::LimitExceeded { kind: tidemark_proto::LimitKind::Size, .. }), Some(id)) => {
                    match self.revoke(user.clone(), id, deadline).await {
                        Ok(()) | Err(ApiError::NotFound { .. }) => self.access.catch_up(deadline).await?,
                        Err(error) => return Err(error),
                    }
                }
                (issued, _) => break issued?,
            }
        };
        Ok(v1::LogInResponse { secret, token: Some(token) })
    }

    pub(in crate::api) async fn get_caller(
        &self,
        _: v1::GetCallerRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::GetCallerResponse, ApiError> {
        if pass.caller().is_err() {
            self.access.catch_up_in_turn(deadline).await?;
        }
        let caller = pass.caller()?;
        let grants = caller.grants().iter().map(transcode).collect();
        Ok(v1::GetCallerResponse {
            name: caller.name(),
            shown: caller.shown(),
            grants,
            mode: self.access.mode().into(),
        })
    }

    pub(in crate::api) async fn set_password(
        &self,
        request: v1::SetPasswordRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::SetPasswordResponse, ApiError> {
        let user = meant(request.user, pass)?;
        let old = match pass.caller()?.may(Right::Admin, "", None) {
            true => None,
            false => {
                Some(self.access.check_password(&user, request.old_password.into(), pass).await.map_err(
                    |error| match error {
                        ApiError::Unauthenticated { .. } => ApiError::invalid("old_password", "is wrong"),
                        error => error,
                    },
                )?)
            }
        };
        let verifier = self.access.hash_password(request.password.into()).await?;
        let changed = self.change_access(Subject::User(user.clone()), verifier, deadline, move |snapshot| {
            let is_outdated = old.is_some() && password_hash(snapshot, &user)? != old;
            let changed = AccessEvent::PasswordChanged { user: user.clone() };
            Ok(if is_outdated {
                Err(ApiError::invalid("old_password", "is wrong"))
            } else {
                Ok(Some(changed))
            })
        });
        changed.await.map(|_| v1::SetPasswordResponse {})
    }

    pub(in crate::api) async fn issue_token(
        &self,
        request: v1::IssueTokenRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::IssueTokenResponse, ApiError> {
        let v1::IssueTokenRequest { user, description, grants, lifetime_ms } = request;
        let token = TokenRow {
            user: meant(user, pass)?,
            description,
            grants: grants.iter().map(transcode).collect(),
            expires_at_ms: (lifetime_ms > 0)
                .then(|| self.environment.clock.wall_ms().saturating_add(lifetime_ms)),
            ..TokenRow::default()
        };
        let (secret, token) = self.issue(token, None, deadline).await?;
        Ok(v1::IssueTokenResponse { secret, token: Some(token) })
    }

    pub(in crate::api) async fn revoke_token(
        &self,
        request: v1::RevokeTokenRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::RevokeTokenResponse, ApiError> {
        let caller = pass.caller()?;
        self.access.catch_up(deadline).await?;
        let owner = self.access.state().owner_of(request.id).map(str::to_owned);
        // The token of another user is as unknown as none.
        let owner = owner.filter(|owner| caller.user() == Some(owner) || caller.may(Right::Admin, "", None));
        let owner = owner.ok_or_else(|| ApiError::NotFound { what: format!("token {:x}", request.id) })?;
        self.revoke(owner, request.id, deadline).await.map(|()| v1::RevokeTokenResponse {})
    }

    pub(in crate::api) async fn list_tokens(
        &self,
        request: v1::ListTokensRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListTokensResponse, ApiError> {
        let user = meant(request.user, pass)?;
        self.access.catch_up(deadline).await?;
        let state = self.access.state();
        let tokens =
            state.tokens_of(&user).ok_or_else(|| ApiError::NotFound { what: format!("user {user:?}") })?;
        Ok(v1::ListTokensResponse { tokens: tokens.map(to_message).collect() })
    }

    /// With the hash of a `password`, only while its user has that one and is not disabled.
    async fn issue(
        &self,
        token: TokenRow,
        password: Option<Verifier>,
        deadline: Instant,
    ) -> Result<(String, v1::Token), ApiError> {
        let (secret, wanted) = (Secret::new(&*self.environment.random), token.clone());
        let issued = self.change_access(
            Subject::User(token.user.clone()),
            secret.verifier(),
            deadline,
            move |snapshot| {
                let is_outdated = password.is_some()
                    && (password_hash(snapshot, &wanted.user)? != password
                        || rows::user(snapshot, &wanted.user)?.is_none_or(|user| user.disabled));
                Ok(if is_outdated {
                    Err(Unknown::Invalid.into())
                } else {
                    Ok(Some(AccessEvent::TokenIssued(wanted.clone())))
                })
            },
        );
        let position = issued.await?.expect("each decision is an event");
        // The catalog has buckets of a millisecond.
        let (id, issued_at_ms) =
            (position.prepare_position.unsigned_abs(), position.commit_position.unsigned_abs());
        Ok((secret.into_token(id), to_message(&TokenRow { id, issued_at_ms, ..token })))
    }

    async fn revoke(&self, user: String, id: u64, deadline: Instant) -> Result<(), ApiError> {
        self.write_access(AccessEvent::TokenRevoked { user, id }, Verifier::default(), deadline)
            .await
            .map(drop)
    }
}

/// The user that a request names, or else that of its caller.
fn meant(user: String, pass: &Pass) -> Result<String, ApiError> {
    if !user.is_empty() {
        return Ok(user);
    }
    let own = pass.caller()?.user().map(str::to_owned);
    own.ok_or_else(|| ApiError::invalid("user", "is missing, and the caller is not a user"))
}

fn to_message(token: &TokenRow) -> v1::Token {
    v1::Token {
        id: token.id,
        user: token.user.clone(),
        description: token.description.clone(),
        grants: token.grants.iter().map(transcode).collect(),
        issued_at: Some(timestamp(token.issued_at_ms)),
        expires_at: token.expires_at_ms.map(timestamp),
        session: token.session,
    }
}
