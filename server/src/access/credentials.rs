//! What callers show, and the hashes that it is compared with.
//!
//! **Invariant**: only this file reads the table of credentials.

use std::{fmt, sync::Arc};

use blake3::Hash;
use bytes::Bytes;
use secrecy::{ExposeSecret, SecretString};
use tidemark_raft::{
    environment::{Random, SystemRandom},
    network::tls::ClientCertificate,
};
use tidemark_state_machine::{Fault, access::Verifier};
use tidemark_storage::{Read, tables::AccessKind};

use super::{AccessControl, jwt::Claims};

pub(super) const TOKEN_PREFIX: &str = "tmk_";
const ADMIN_PREFIX: &str = "tma_";

/// What a call has shown, as far as that can be checked without the state.
#[derive(Clone)]
pub(super) enum Credential {
    Nothing,
    Invalid,
    /// Its id, and the hash of its secret.
    Token(u64, Hash),
    AdminToken,
    /// A user whose password was right, and the hash of its verifier at that time.
    Password(Arc<str>, Hash),
    Jwt(Arc<Claims>),
    Certificate(Arc<ClientCertificate>),
}

/// The value of the header `authorization`.
#[derive(Debug, PartialEq)]
pub(super) enum Bearer<'h> {
    Token(u64, Hash),
    AdminToken(Hash),
    Other(&'h str),
}

/// The credentials in an `authorization` header, if it has this scheme.
pub(super) fn after_scheme<'h>(header: &'h [u8], scheme: &str) -> Option<&'h str> {
    let (named, text) = str::from_utf8(header).ok()?.trim().split_once(' ')?;
    named.eq_ignore_ascii_case(scheme).then(|| text.trim_start())
}

impl<'h> Bearer<'h> {
    pub(super) fn parse(header: &'h [u8]) -> Option<Self> {
        Self::of(after_scheme(header, "bearer")?)
    }

    /// What follows the scheme.
    pub(super) fn of(text: &'h str) -> Option<Self> {
        if let Some(secret) = text.strip_prefix(ADMIN_PREFIX) {
            return Some(Self::AdminToken(blake3::hash(secret.as_bytes())));
        }
        let Some(token) = text.strip_prefix(TOKEN_PREFIX) else { return Some(Self::Other(text)) };
        let (id, secret) = token.split_once('_')?;
        Some(Self::Token(u64::from_str_radix(id, 16).ok()?, blake3::hash(secret.as_bytes())))
    }
}

impl AccessControl {
    /// A wrong header is never replaced by the certificate.
    pub(super) async fn credential(
        &self,
        header: Option<&[u8]>,
        certificate: Option<Arc<ClientCertificate>>,
    ) -> Credential {
        if let Some(certificate) = &certificate {
            self.client_certificates.note(certificate, self.now_ms());
        }
        let Some(header) = header else {
            return certificate.map_or(Credential::Nothing, Credential::Certificate);
        };
        match (Bearer::parse(header), &self.issuer, &self.options.admin_token) {
            (Some(Bearer::Token(id, hash)), ..) => Credential::Token(id, hash),
            (Some(Bearer::AdminToken(hash)), _, Some(own)) if hash == own.0.hash() => Credential::AdminToken,
            (Some(Bearer::Other(jwt)), Some(issuer), _) => {
                Box::pin(issuer.verify(jwt)).await.map_or(Credential::Invalid, Credential::Jwt)
            }
            _ => Credential::Invalid,
        }
    }
}

/// 32 random bytes as hexadecimal digits.
#[derive(Clone)]
pub(crate) struct Secret(SecretString);

impl Secret {
    pub(crate) fn new(random: &dyn Random) -> Self {
        Self([(); 4].map(|()| format!("{:016x}", random.next_u64())).concat().into())
    }

    fn hash(&self) -> Hash {
        blake3::hash(self.0.expose_secret().as_bytes())
    }

    /// What the cluster keeps of it.
    pub(crate) fn verifier(&self) -> Verifier {
        Verifier(Bytes::copy_from_slice(self.hash().as_bytes()))
    }

    /// What the holder of the token `id` shows.
    pub(crate) fn into_token(self, id: u64) -> String {
        format!("{TOKEN_PREFIX}{id:x}_{}", self.0.expose_secret())
    }
}

/// Makes its holder an administrator on one node, while that runs.
#[derive(Clone)]
pub struct AdminToken(Secret);

impl AdminToken {
    /// A new one.
    pub fn generate() -> Self {
        Self(Secret::new(&SystemRandom))
    }

    /// What its holder shows.
    pub fn text(&self) -> String {
        format!("{ADMIN_PREFIX}{}", self.0.0.expose_secret())
    }
}

impl fmt::Debug for AdminToken {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("AdminToken")
    }
}

/// Nothing after a restore from a backup without credentials.
pub(super) fn token_hash(source: &(impl Read + ?Sized), user: &str, id: u64) -> Result<Option<Hash>, Fault> {
    Ok(source.get(&AccessKind::TokenHash.token_key(user, id))?.and_then(|hash| Hash::from_slice(&hash).ok()))
}

/// Argon2id as PHC text.
pub(crate) fn password_hash(source: &(impl Read + ?Sized), user: &str) -> Result<Option<Verifier>, Fault> {
    Ok(source.get(&AccessKind::PasswordHash.key(user))?.map(Verifier))
}

#[cfg(test)]
mod tests {
    use proptest::prelude::*;

    use super::*;

    #[test]
    fn a_token_is_read_as_it_was_written() {
        let secret = Secret::new(&SystemRandom);
        let (hash, token) = (secret.hash(), secret.into_token(0x2f1a));
        assert_eq!((&token[..9], token.len()), ("tmk_2f1a_", 9 + 64));
        for header in [format!("Bearer {token}"), format!("bearer  {token} ")] {
            assert_eq!(Bearer::parse(header.as_bytes()), Some(Bearer::Token(0x2f1a, hash)));
        }
        for header in [token.clone(), format!("Basic {token}"), "Bearer tmk_x_y".into(), "Bearer".into()] {
            assert_eq!(Bearer::parse(header.as_bytes()), None, "{header}");
        }
    }

    proptest! {
        #![proptest_config(ProptestConfig { rng_seed: proptest::test_runner::RngSeed::Fixed(1), ..ProptestConfig::default() })]

        #[test]
        fn only_its_prefix_makes_a_text_a_token(text in "(tm[ak]_)?[0-9a-f_é ]{0,24}") {
            let header = format!("Bearer {text}");
            let is_token = matches!(Bearer::parse(header.as_bytes()), Some(Bearer::Token(..) | Bearer::AdminToken(_)));
            prop_assert!(!is_token || text.starts_with("tm"));
        }
    }
}
