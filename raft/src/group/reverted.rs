//! Stops a member for good when its leader has proved that it lost acknowledged entries (ADR 064).
//!
//! Only that leader knows the proof, so the member keeps a file. Otherwise it would come back under the next leader, and could
//! help to elect one that lacks what it had acknowledged.

use std::{path::PathBuf, sync::Arc};

use futures::FutureExt;

use super::Options;
use crate::{environment::Environment, error::StartError, files, network::service::Contacts, stores::Stores};

fn path(options: &Options) -> PathBuf {
    options.data_dir.join("reverted")
}

/// The file names the cluster, so it means nothing to one that `force-new` has made of this directory.
fn content(options: &Options) -> Vec<u8> {
    format!("{}\n", hex::encode(options.identity.cluster_id)).into_bytes()
}

fn refusal(options: &Options) -> StartError {
    StartError::Reverted { dir: options.data_dir.clone(), node_id: options.identity.node_id }
}

/// Refuses a data directory that a leader has found reverted.
pub(super) fn check(options: &Options, environment: &Environment) -> Result<(), StartError> {
    let is_marked = files::read(&*environment.vfs, &path(options))? == Some(content(options));
    if is_marked { Err(refusal(options)) } else { Ok(()) }
}

/// Waits for a leader's word, marks the directory, and only then stops the member.
pub(super) fn watch(options: &Options, environment: &Environment, contacts: Arc<Contacts>, stores: Stores) {
    let path = path(options);
    let content = content(options);
    let why = refusal(options).to_string();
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
