//! What tells one cluster from another for its clients (ADR 029).

use std::{fmt, str::FromStr};

use tonic::Code;

use crate::{ApiError, markers::OTHER_CLUSTER};

/// A cluster id, and the cluster's nonce once it has one. It is written as 32 hexadecimal digits, then `-` and 16 more.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub struct ClusterIdentity {
    cluster_id: u128,
    nonce: Option<u64>,
}

impl ClusterIdentity {
    /// The identity of a cluster with this id and this nonce.
    pub fn new(cluster_id: [u8; 16], nonce: Option<u64>) -> Self {
        Self { cluster_id: u128::from_be_bytes(cluster_id), nonce }
    }

    /// The identity in a response. Nodes of earlier releases report only their cluster id.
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
        self.nonce.map(|nonce| nonce ^ self.cluster_id as u64 ^ (self.cluster_id >> 64) as u64)
    }

    /// Whether a node that reports `reported` belongs to this cluster.
    pub fn matches(self, reported: Self) -> bool {
        self.cluster_id == reported.cluster_id && self.nonce.is_none_or(|own| reported.nonce == Some(own))
    }
}

impl fmt::Display for ClusterIdentity {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{:032x}", self.cluster_id)?;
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
        Ok(Self { cluster_id: number(id, 32)?, nonce: nonce.map(|nonce| nonce as u64) })
    }
}

impl ApiError {
    /// The refusal of a node that belongs to the cluster `found`, when the call was meant for another. Nothing was done.
    pub fn other_cluster(found: ClusterIdentity) -> Self {
        let message = format!(
            "{OTHER_CLUSTER}{found}: check the client's addresses, and those that the nodes advertise"
        );
        Self::Transport { code: Code::FailedPrecondition, message }
    }

    /// The cluster of the node that refused, if this is [`other_cluster`](Self::other_cluster).
    pub fn found_cluster(&self) -> Option<ClusterIdentity> {
        let Self::Transport { code: Code::FailedPrecondition, message } = self else { return None };
        message.strip_prefix(OTHER_CLUSTER)?.split(':').next()?.parse().ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::v1;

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

    #[test]
    fn the_refusal_keeps_its_reason_and_its_cluster_on_the_wire() {
        let found = ClusterIdentity::new(ID, Some(7));
        let back = ApiError::from(tonic::Status::from(ApiError::other_cluster(found)));
        assert_eq!((back.reason(), back.found_cluster()), (v1::Reason::OtherCluster, Some(found)));
        let subject = v1::error::Detail::Subject(v1::Subject { what: found.to_string() });
        assert_eq!(v1::Error::from(back).detail, Some(subject));
    }
}
