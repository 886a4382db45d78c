//! Stops a member for good when its leader has proved that it lost acknowledged entries (ADR 064).
//!
//! Only that leader knows the proof, so the member keeps a file. Otherwise it would come back under the next leader, and could
//! help to elect one that lacks what it had acknowledged.

use std::{path::Path, sync::Arc};

use futures::FutureExt;

use super::Options;
use crate::{
    Identity, environment::Environment, error::StartError, files, network::service::Contacts, stores::Stores,
    vfs::Vfs,
};

const FILE: &str = "reverted";

/// The file names the cluster, so it means nothing to one that `force-new` has made of this directory.
fn content(identity: &Identity) -> Vec<u8> {
    format!("{}\n", hex::encode(identity.cluster_id)).into_bytes()
}

fn refusal(dir: &Path, identity: &Identity) -> StartError {
    StartError::Reverted { dir: dir.to_owned(), node_id: identity.node_id }
}

/// Refuses a data directory that a leader has found reverted.
pub(crate) fn check(vfs: &dyn Vfs, dir: &Path, identity: &Identity) -> Result<(), StartError> {
    let is_marked = files::read(vfs, &dir.join(FILE))? == Some(content(identity));
    if is_marked { Err(refusal(dir, identity)) } else { Ok(()) }
}

/// Waits for a leader's word, marks the directory, and only then stops the member.
pub(super) fn watch(options: &Options, environment: &Environment, contacts: Arc<Contacts>, stores: Stores) {
    let path = options.data_dir.join(FILE);
    let content = content(&options.identity);
    let why = refusal(&options.data_dir, &options.identity).to_string();
    let own_environment = environment.clone();
    let stopping = async move {
        contacts.is_reverted.cancelled().await;
        let vfs = Arc::clone(&own_environment.vfs);
        if let Err(error) = own_environment.blocking(move || files::replace(&*vfs, &path, &content)).await {
            tracing::error!(%error, "cannot mark the data directory as reverted");
        }
        stores.disown(why);
    };
    environment.executor.spawn(stopping.boxed());
}
