//! Stores the random part of the cluster's identity. The first one stays: clients have pinned it.

use tidemark_storage::{metadata::encode_u64, tables};

use crate::{fault::Fault, outcome::Outcome, read, state::State};

pub(super) fn apply(state: &mut State<'_>, nonce: u64) -> Result<Outcome, Fault> {
    if read::cluster_nonce(&state.overlay)?.is_none() {
        state.overlay.put(tables::cluster_nonce_key(), encode_u64(nonce));
    }
    Ok(Outcome::ClusterNonceSet)
}
