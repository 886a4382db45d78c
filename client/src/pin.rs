//! The identity of the cluster that a client talks to (ADR 029).

use parking_lot::RwLock;
use tidemark_proto::{ApiError, ClusterIdentity};
use tonic::codegen::http::HeaderValue;

/// It is set once, and may gain the nonce. A client that moves to another cluster makes a new pin and new nodes, so a request that
/// was given to a node never reaches another cluster.
#[derive(Default)]
pub(crate) struct Pin(RwLock<Option<(ClusterIdentity, HeaderValue)>>);

impl Pin {
    pub(crate) fn new(identity: Option<ClusterIdentity>) -> Self {
        Self(RwLock::new(identity.map(with_header)))
    }

    pub(crate) fn identity(&self) -> Option<ClusterIdentity> {
        self.0.read().as_ref().map(|(identity, _)| *identity)
    }

    pub(crate) fn header(&self) -> Option<HeaderValue> {
        self.0.read().as_ref().map(|(_, header)| header.clone())
    }

    /// Checks what a node reports. Only one at a configured address can set the pin.
    pub(crate) fn check(&self, reported: ClusterIdentity, is_configured: bool) -> Result<(), ApiError> {
        let mut pinned = self.0.write();
        match &*pinned {
            Some((own, _)) if !own.matches(reported) => {
                return Err(ApiError::OtherCluster { found: reported });
            }
            _ if is_configured => *pinned = Some(with_header(reported)),
            _ => {}
        }
        Ok(())
    }

    /// The refusal of a call that began under `earlier`, if the client has moved since.
    pub(crate) fn check_continues(&self, earlier: &Self) -> Result<(), ApiError> {
        match (earlier.identity(), self.identity()) {
            (Some(earlier), Some(own)) if !earlier.matches(own) => Err(ApiError::OtherCluster { found: own }),
            _ => Ok(()),
        }
    }
}

fn with_header(identity: ClusterIdentity) -> (ClusterIdentity, HeaderValue) {
    (identity, identity.to_string().try_into().expect("digits are valid in a header"))
}
