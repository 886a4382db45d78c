//! What tells one cluster from another for its clients (ADR 029).

use std::{fmt, str::FromStr};

use crate::ApiError;

/// A cluster id, and the cluster's nonce once it has one. It is written as 32 hexadecimal digits, then `-` and 16 more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClusterIdentity {
    cluster_id: [u8; 16],
    nonce: Option<u64>,
}

impl ClusterIdentity {
    /// The identity of a cluster with this id and this nonce.
    pub fn new(cluster_id: [u8; 16], nonce: Option<u64>) -> Self {
        Self { cluster_id, nonce }
    }

    /// The identity in a response. Without a readable one, it has only the cluster id.
    pub fn reported(cluster_identity: &str, cluster_id: &[u8]) -> Self {
        cluster_identity
            .parse()
            .unwrap_or_else(|_| Self::new(cluster_id.try_into().unwrap_or_default(), None))
    }

    /// Whether it includes the nonce.
    pub fn has_nonce(self) -> bool {
        self.nonce.is_some()
    }

    /// The `cluster_digest` of reads. Without the nonce there is none, because a restored cluster may have the same id.
    pub fn digest(self) -> Option<u64> {
        let id = u128::from_be_bytes(self.cluster_id);
        self.nonce.map(|nonce| nonce ^ id as u64 ^ (id >> 64) as u64)
    }

    /// Whether a node that reports `reported` belongs to this cluster.
    pub fn matches(self, reported: Self) -> bool {
        self.cluster_id == reported.cluster_id && self.nonce.is_none_or(|own| reported.nonce == Some(own))
    }
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", u128::from_be_bytes(self.cluster_id))?;
        self.nonce.map_or(Ok(()), |nonce| write!(f, "-{nonce:016x}"))
    }
}

impl FromStr for ClusterIdentity {
    type Err = ApiError;

    fn from_str(text: &str) -> Result<Self, ApiError> {
        let number = |digits: &str, count: usize| {
            let is_hex = digits.len() == count && digits.bytes().all(|digit| digit.is_ascii_hexdigit());
            u128::from_str_radix(digits, 16).ok().filter(|_| is_hex).ok_or_else(|| {
                let why = "must be 32 hexadecimal digits, optionally followed by - and 16 more, as tidemark cluster status shows it";
                ApiError::invalid("cluster_identity", why)
            })
        };
        let text = text.trim();
        let (id, nonce) = text.split_once('-').map_or((text, None), |(id, nonce)| (id, Some(nonce)));
        let nonce = nonce.map(|nonce| number(nonce, 16)).transpose()?;
        Ok(Self { cluster_id: number(id, 32)?.to_be_bytes(), nonce: nonce.map(|nonce| nonce as u64) })
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    const ID: [u8; 16] = [0x0a; 16];

    #[test]
    fn an_identity_is_read_as_it_is_written_and_as_people_paste_it() {
        for identity in [ClusterIdentity::new(ID, None), ClusterIdentity::new(ID, Some(0xb))] {
            assert_eq!(identity.to_string().parse(), Ok(identity));
            assert_eq!(format!(" {identity}\r\n").to_uppercase().parse(), Ok(identity));
        }
        let id = "0a".repeat(16);
        for wrong in [String::new(), "0a".to_owned(), format!("{id}-"), format!("{id}-+{}", "1".repeat(15))] {
            assert!(wrong.parse::<ClusterIdentity>().is_err(), "{wrong}");
        }
    }

    #[test]
    fn a_nonce_may_be_added_but_not_changed_or_lost() {
        let [bare, one, two] = [None, Some(1), Some(2)].map(|nonce| ClusterIdentity::new(ID, nonce));
        assert!(bare.matches(bare) && bare.matches(one) && one.matches(one));
        assert!(
            !one.matches(two) && !one.matches(bare) && !bare.matches(ClusterIdentity::new([1; 16], None))
        );
    }
}
