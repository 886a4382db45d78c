//! The keys of users, roles, tokens and quotas, and of the hashes of their secrets.

use bytes::Bytes;

use super::{ACCESS, CREDENTIALS, prefix_range, prefixed};
use crate::contract::KeyRange;

/// What a row of the tables of access and of credentials holds.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum AccessKind {
    /// A user, by its name.
    User,
    /// A role, by its name.
    Role,
    /// A token, by its user and its id.
    Token,
    /// The user of an identity.
    Identity,
    /// The mode and the level of audit; its name is empty.
    Mode,
    /// The quota of a boundary, by that name.
    Quota,
    /// The hash of a user's password.
    PasswordHash,
    /// The hash of a token, by its user and its id.
    TokenHash,
}

impl AccessKind {
    /// The key of the row called `name`.
    pub fn key(self, name: &str) -> Bytes {
        self.followed_by(name, &[])
    }

    /// The key of a token, or of its hash.
    pub fn token_key(self, user: &str, id: u64) -> Bytes {
        self.followed_by(user, &[&[0][..], &id.to_be_bytes()].concat())
    }

    /// All rows of this kind.
    pub fn range(self) -> KeyRange {
        prefix_range(&self.key(""))
    }

    /// The tokens of one user, or their hashes.
    pub fn tokens_of(self, user: &str) -> KeyRange {
        prefix_range(&self.followed_by(user, &[0]))
    }

    fn followed_by(self, name: &str, rest: &[u8]) -> Bytes {
        let (tag, kind) = match self {
            Self::User => (ACCESS, 1),
            Self::Role => (ACCESS, 2),
            Self::Token => (ACCESS, 3),
            Self::Identity => (ACCESS, 4),
            Self::Mode => (ACCESS, 5),
            Self::Quota => (ACCESS, 6),
            Self::PasswordHash => (CREDENTIALS, 1),
            Self::TokenHash => (CREDENTIALS, 2),
        };
        prefixed(tag, &[&[kind], name.as_bytes(), rest].concat())
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn keys_are_as_written_down_and_no_user_has_the_tokens_of_another() {
        assert_eq!(AccessKind::Role.key("ab"), &b"a\x02ab"[..]);
        assert_eq!(AccessKind::TokenHash.token_key("ab", 258), &b"k\x02ab\0\0\0\0\0\0\0\x01\x02"[..]);
        let own = AccessKind::Token.tokens_of("ab");
        assert!(own.contains(&AccessKind::Token.token_key("ab", u64::MAX)));
        assert!(!own.contains(&AccessKind::Token.token_key("abc", 0)));
    }
}
