//! Opens the archive that a configuration names: for a member, for a standby, and for the commands that need no cluster.

mod directory;
mod files;
mod restore;
#[cfg(feature = "s3")]
mod s3;
mod standby;

use std::{fmt::Display, future::pending, io, sync::Arc, time::Duration};

use tidemark_raft::{
    archive::{Archive, Error, KeySource, Store},
    cluster_id,
    environment::{SystemClock, SystemRandom},
    error::StartError as GroupError,
};

pub use self::restore::{Point, Request, Restore, verify};
use self::{directory::Directory, files::KeyFile};
use super::{StartError, founders::Founders};
use crate::{
    api::Api,
    config::{Config, Superseded},
};

/// How long a starting node tries to learn whether it is superseded.
const START_PATIENCE: Duration = Duration::from_secs(5);

const SUPERSEDED: &str = "this cluster is superseded: another one was promoted, or has taken its archive over. Do not start the node \
    again, except with --archive-superseded serve and without clients, to salvage events that were not archived";

/// Reads the files with keys and credentials, and sends no request.
pub async fn open(config: &Config) -> Result<Archive, Error> {
    let settings = &config.archive;
    let (Some(url), Some(key_file)) = (&settings.url, &settings.key_file) else {
        return Err(refused(
            "no archive is configured: give --config FILE, or --archive-url and --archive-key-file",
        ));
    };
    let keys = KeyFile(key_file.clone());
    keys.keys().await?;
    // An object closes at 8 MiB, after an entry or a row that may be larger.
    let bytes_max = (128 << 20).max(2 * config.limits.max_entry_bytes);
    let store: Arc<dyn Store> = match settings.bucket() {
        #[cfg(feature = "s3")]
        Some(_) => Arc::new(s3::Bucket::open(settings.clone(), bytes_max).await.map_err(refused)?),
        _ => Arc::new(Directory { root: url.into(), bytes_max }),
    };
    Ok(Archive::new(store, Arc::new(keys), Arc::new(SystemClock::default()), Arc::new(SystemRandom)))
}

/// What a promotion of the standbys with this configuration names.
pub fn founders(config: &Config) -> [u8; 16] {
    cluster_id(&config.cluster.id_token, &Vec::from_iter(Founders::of(config, config.node_id()).members))
}

/// Opens the archive, if there is one. On a standby it returns only after the promotion.
pub(super) async fn prepare(config: &Config) -> Result<Option<Archive>, StartError> {
    if config.archive.url.is_none() {
        return Ok(None);
    }
    let archive = open(config).await.map_err(not_started)?;
    if config.cluster.standby {
        standby::follow(archive.clone(), config).await?;
    }
    Ok(Some(archive))
}

/// Returns two futures. The first says why the node must exit, and the second ends when it may begin to serve.
pub(super) fn attach(
    archive: Option<Archive>,
    config: &Config,
    api: &Api,
) -> (impl Future<Output = String> + use<>, impl Future<Output = ()> + use<>) {
    api.archiver().raft.limit_held_bytes(config.archive.max_log_bytes);
    archive.into_iter().for_each(|archive| api.use_archive(archive));
    let exiting = (config.archive.superseded == Superseded::Exit).then(|| Arc::clone(api.archiver()));
    let starting = exiting.clone();
    let superseded = async move {
        let Some(archiver) = exiting else { return pending().await };
        archiver.superseded().await;
        SUPERSEDED.to_owned()
    };
    let may_serve = async move {
        while let Some(archiver) = &starting
            && archiver.is_superseded(START_PATIENCE).await
        {
            tokio::time::sleep(START_PATIENCE).await;
        }
    };
    (superseded, may_serve)
}

fn refused(why: impl Display) -> Error {
    Error::Refused(why.to_string())
}

fn not_started(error: Error) -> StartError {
    GroupError::Archive(Box::new(error)).into()
}

/// An error of a store that repeating does not help.
fn invalid(why: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why.to_string())
}

fn check_size(bytes: u64, bytes_max: u64) -> io::Result<()> {
    let why =
        || invalid(format!("it has {bytes} bytes, more than a node with this limits.max_entry_bytes writes"));
    (bytes <= bytes_max).then_some(()).ok_or_else(why)
}
