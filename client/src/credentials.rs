//! What a client shows of itself, and how it keeps that fresh.

use std::fmt;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;

use secrecy::{ExposeSecret, SecretString};
use tidemark_proto::ApiError;
use tidemark_proto::v1::{LogInRequest, access_client::AccessClient};
use tokio::sync::Mutex;
use tokio::time::Instant;
use tonic::Status;
use tonic::codegen::http::HeaderValue;

use crate::channel::Direct;

/// Calls within this time share one read of a token file, and one login.
const SHARED_FOR: Duration = Duration::from_secs(1);
/// A session lasts 12 hours.
const SESSION_USED_FOR: Duration = Duration::from_secs(11 * 3_600);
/// A node allows one attempt in this time after wrong passwords.
const WRONG_PASSWORD_PAUSE: Duration = Duration::from_secs(10);

/// A token, a file that holds one, or a password. They are equal if they are clones of each other.
#[derive(Clone)]
pub struct Credentials(Arc<Source>);

enum Source {
    Token(SecretString),
    TokenFile(PathBuf),
    Password(String, SecretString),
}

impl Credentials {
    /// A token of the cluster, the content of a node's `admin.token`, or a JWT.
    pub fn token(token: impl Into<String>) -> Self {
        Self(Arc::new(Source::Token(token.into().into())))
    }

    /// The same in a file. The client reads it again for new calls and after a refusal, so a token can be replaced while a program
    /// runs.
    pub fn token_file(path: impl Into<PathBuf>) -> Self {
        Self(Arc::new(Source::TokenFile(path.into())))
    }

    /// The client logs in, and again when its session ends.
    pub fn password(user: impl Into<String>, password: impl Into<String>) -> Self {
        Self(Arc::new(Source::Password(user.into(), password.into().into())))
    }

    /// Whether it is an `admin.token`, which is valid on one node only.
    pub(crate) fn is_of_one_node(&self) -> bool {
        let is_admin_token = |token: &SecretString| bare(token).starts_with("tma_");
        match &*self.0 {
            Source::Token(token) => is_admin_token(token),
            Source::TokenFile(path) => read(path).is_ok_and(|token| is_admin_token(&token)),
            Source::Password(..) => false,
        }
    }

    /// Whether a second attempt may show something else than the first.
    pub(crate) fn can_change(&self) -> bool {
        !matches!(*self.0, Source::Token(_))
    }
}

impl PartialEq for Credentials {
    fn eq(&self, other: &Self) -> bool {
        Arc::ptr_eq(&self.0, &other.0)
    }
}

impl Eq for Credentials {}

impl fmt::Debug for Credentials {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Credentials")
    }
}

/// Gives the header `authorization` for all calls of one client.
pub(crate) struct Authorizer {
    credentials: Credentials,
    /// The latest header or refusal, and since when it is known.
    known: Mutex<Option<(Result<HeaderValue, ApiError>, Instant)>>,
    was_refused: AtomicBool,
}

impl Authorizer {
    pub(crate) fn new(credentials: Credentials) -> Self {
        Self { credentials, known: Mutex::default(), was_refused: AtomicBool::new(false) }
    }

    /// A node has not accepted the header.
    pub(crate) fn refused(&self) {
        self.was_refused.store(true, Ordering::Relaxed);
    }

    /// A login goes to the node of `connection`.
    pub(crate) async fn header(&self, connection: impl FnOnce() -> Direct) -> Result<HeaderValue, Status> {
        let mut known = self.known.lock().await;
        let was_refused = self.was_refused.swap(false, Ordering::Relaxed);
        if let Some((header, since)) = &*known {
            let good_for = match (&*self.credentials.0, header) {
                (Source::Token(_), _) => Duration::MAX,
                (Source::TokenFile(_), Ok(_)) if !was_refused => SHARED_FOR,
                (Source::TokenFile(_), _) => Duration::ZERO,
                (Source::Password(..), Err(_)) => WRONG_PASSWORD_PAUSE,
                (Source::Password(..), Ok(_)) if was_refused => SHARED_FOR,
                (Source::Password(..), Ok(_)) => SESSION_USED_FOR,
            };
            if since.elapsed() < good_for {
                return Ok(header.clone()?);
            }
        }
        *known = None;
        let header = match &*self.credentials.0 {
            Source::Token(token) => bearer(token),
            Source::TokenFile(path) => read(path).and_then(|token| bearer(&token)),
            Source::Password(user, password) => {
                let request =
                    LogInRequest { user: user.clone(), password: password.expose_secret().to_owned() };
                match AccessClient::new(connection()).log_in(request).await {
                    Ok(session) => bearer(&session.into_inner().secret.into()),
                    Err(status) if status.code() == tonic::Code::Unauthenticated => Err(status.into()),
                    Err(status) => return Err(status),
                }
            }
        };
        *known = Some((header.clone(), Instant::now()));
        Ok(header?)
    }
}

/// The file is small, and read once a second at most while it is accepted.
fn read(path: &Path) -> Result<SecretString, ApiError> {
    let unreadable = |error| ApiError::Unauthenticated {
        why: format!("cannot read the token file {}: {error}", path.display()),
    };
    std::fs::read_to_string(path).map(SecretString::from).map_err(unreadable)
}

/// Without what editors and shells put around it.
fn bare(token: &SecretString) -> &str {
    token.expose_secret().trim_start_matches('\u{feff}').trim()
}

fn bearer(token: &SecretString) -> Result<HeaderValue, ApiError> {
    let is_one_word = !bare(token).is_empty() && bare(token).bytes().all(|byte| byte.is_ascii_graphic());
    let header = HeaderValue::try_from(format!("Bearer {}", bare(token))).ok().filter(|_| is_one_word);
    let mut header = header.ok_or_else(|| ApiError::Unauthenticated {
        why: "the token is empty, or is not one word of ASCII".to_owned(),
    })?;
    header.set_sensitive(true);
    Ok(header)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_token_is_taken_as_editors_save_it_and_is_never_shown() {
        for saved in ["tmk_1_a", "tmk_1_a\n", "\u{feff} tmk_1_a\r\n"] {
            let header = bearer(&saved.into()).unwrap();
            assert_eq!(
                (header.as_bytes(), format!("{header:?}")),
                (&b"Bearer tmk_1_a"[..], "Sensitive".to_owned())
            );
        }
        assert!(bearer(&"\n".into()).is_err() && bearer(&"tmk_1_a\ntoken 1 of shop".into()).is_err());
        let credentials = Credentials::password("anna", "a long password");
        assert_eq!(
            (format!("{credentials:?}"), credentials.clone()),
            ("Credentials".to_owned(), credentials)
        );
        assert_ne!(Credentials::token("a"), Credentials::token("a"));
    }
}
