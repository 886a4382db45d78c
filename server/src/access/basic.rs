//! HTTP Basic authentication (RFC 7617), for clients that send a password with every call.

use std::{
    net::IpAddr,
    sync::{Arc, Once},
    time::Duration,
};

use base64::{Engine, prelude::BASE64_STANDARD};
use blake3::Hash;
use quick_cache::sync::Cache;
use secrecy::{ExposeSecret, SecretString};
use tidemark_proto::{ApiError, record::AccessMode};
use tidemark_raft::environment::{Random, SystemRandom};
use tidemark_storage::Position;
use tokio::time::Instant;

use super::{
    AccessControl, Pass,
    credentials::{Bearer, Credential, TOKEN_PREFIX, after_scheme},
};

/// Pairs of a connection and a password whose check is remembered.
const REMEMBERED_MAX: usize = 16_384;

/// How long a check waits for a password that was just set through another node. Without a quorum it goes on.
const CATCH_UP_PATIENCE: Duration = Duration::from_secs(1);

/// What a service makes of the scheme `Basic`.
#[derive(Clone, Copy, PartialEq, Eq)]
#[cfg_attr(not(feature = "orisun"), expect(dead_code, reason = "no other service takes passwords"))]
pub(crate) enum Basic {
    Invalid,
    /// With the name that the log gives to such clients.
    CheckedUnlessOpen(&'static str),
    Checked,
}

pub(super) struct UserAndPassword {
    user: String,
    password: SecretString,
}

impl UserAndPassword {
    pub(super) fn parse(header: &[u8]) -> Option<Self> {
        let text = String::from_utf8(BASE64_STANDARD.decode(after_scheme(header, "basic")?).ok()?).ok()?;
        let (user, password) = text.split_once(':')?;
        Some(Self { user: user.to_owned(), password: password.into() })
    }
}

/// A check takes a core for many milliseconds, so its result is remembered. That is per connection, because a success that
/// others could look up would let them guess passwords without the limit on failures.
pub(super) struct CheckedPasswords {
    key: [u8; 32],
    /// With the end of the catalog at the time of the check.
    results: Cache<Hash, (Credential, Option<Position>)>,
    ignored: Once,
}

impl CheckedPasswords {
    pub(super) fn new() -> Self {
        let key = blake3::hash([(); 4].map(|()| SystemRandom.next_u64().to_le_bytes()).as_flattened());
        Self { key: key.into(), results: Cache::new(REMEMBERED_MAX), ignored: Once::new() }
    }

    fn key_of(&self, connection: u64, shown: &UserAndPassword) -> Hash {
        let mut hasher = blake3::Hasher::new_keyed(&self.key);
        hasher.update(&connection.to_le_bytes()).update(shown.user.as_bytes()).update(b":");
        hasher.update(shown.password.expose_secret().as_bytes()).finalize()
    }
}

impl AccessControl {
    pub(super) fn ignored_password(&self, clients: &str) {
        self.checked_passwords
            .ignored
            .call_once(|| tracing::info!("{clients} send passwords; this node checks none"));
    }

    /// A password that begins like a token is taken for one.
    pub(super) async fn basic_credential(
        self: &Arc<Self>,
        shown: UserAndPassword,
        basic: Basic,
        (connection, host): (u64, Option<IpAddr>),
        deadline: Instant,
    ) -> Result<Credential, ApiError> {
        if shown.password.expose_secret().starts_with(TOKEN_PREFIX) {
            return Ok(match Bearer::of(shown.password.expose_secret()) {
                Some(Bearer::Token(id, hash))
                    if self.state().owner_of(id).is_none_or(|owner| owner == shown.user) =>
                {
                    Credential::Token(id, hash)
                }
                _ => Credential::Invalid,
            });
        }
        // In the mode `reported`, a wrong password must neither fail its calls nor slow them down.
        let is_required = basic == Basic::Checked || self.mode() == AccessMode::Enforced;
        let (results, key) =
            (&self.checked_passwords.results, self.checked_passwords.key_of(connection, &shown));
        if let Some((credential, upto)) = results.get(&key) {
            let state = self.state();
            if state.caller(&credential, self.now_ms()).is_ok() || !is_required && upto == state.upto {
                return Ok(credential);
            }
            results.remove(&key);
        }
        let check = async {
            if is_required {
                let _ = self.catch_up_in_turn(deadline.min(Instant::now() + CATCH_UP_PATIENCE)).await;
            }
            let (upto, pass) = (self.state().upto, Pass::new(Arc::clone(self), Credential::Nothing, host));
            match self.check_password(&shown.user, shown.password, &pass).await {
                Ok(stored) => {
                    // The check has read the database, which may be ahead of the state.
                    self.refresh().await?;
                    Ok((Credential::Password(shown.user.into(), blake3::hash(&stored.0)), upto))
                }
                Err(ApiError::Unauthenticated { .. }) => Ok((Credential::Invalid, upto)),
                Err(error) => Err(error),
            }
        };
        // Calls that arrive together share one check.
        match results.get_or_insert_async(&key, check).await {
            Ok((credential, _)) => Ok(credential),
            Err(_) if !is_required => Ok(Credential::Invalid),
            Err(error) => Err(error),
        }
    }
}
