//! Opens the archive that a configuration names: for a member, for a standby, and for the commands that need no cluster.

mod directory;
mod files;
mod fitness;
mod promotion;
mod restore;
#[cfg(feature = "s3")]
mod s3;
mod standby;

use std::{fmt::Display, future::pending, io, sync::Arc};

use tidemark_raft::{
    archive::{Archive, Error, KeySource, RESPONSE_TIMEOUT, Store},
    backup::RestoreError,
    cluster_id,
    environment::{SystemClock, SystemRandom},
    error::StartError as GroupError,
};
use tokio::{sync::watch, task::spawn_blocking, time::timeout};

use self::{directory::Directory, files::KeyFile};
pub use self::{
    promotion::{Promoted, Promotion, promote},
    restore::{Point, Request, Restore, verify},
};
use super::{StartError, membership::founders::Founders};
use crate::{
    api::Api,
    config::{Config, Superseded},
    reads::Readiness,
};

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
    // An object closes at 8 MiB, after an entry or a row that may be larger. Its writer may have had other limits than this node.
    let bytes_max = tidemark_raft::snapshot::BLOCK_BYTES_MAX;
    let store: Arc<dyn Store> = match settings.bucket() {
        #[cfg(feature = "s3")]
        Some(_) => Arc::new(s3::Bucket::open(settings.clone(), bytes_max).await.map_err(refused)?),
        _ => Arc::new(Directory { root: url.into(), bytes_max }),
    };
    // A mount that hangs must not keep the node from starting.
    let path = url.clone();
    let directory = timeout(RESPONSE_TIMEOUT, spawn_blocking(|| std::fs::canonicalize(path))).await;
    let directory = directory.ok().and_then(|done| Some(done.ok()?.ok()?.display().to_string()));
    let place = directory.unwrap_or_else(|| url.trim_end_matches('/').to_owned());
    Ok(Archive::new(store, Arc::new(keys), Arc::new(SystemClock::default()), Arc::new(SystemRandom))
        .at_place(place)
        .with_part_bytes(settings.part_bytes.try_into().unwrap_or(usize::MAX)))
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

/// Returns two futures. The first says why the node must exit. The second is polled from the node's recovery on, and lets it serve.
pub fn attach(
    archive: Option<Archive>,
    config: &Config,
    api: &Api,
    readiness: watch::Sender<Readiness>,
) -> (impl Future<Output = String> + use<>, impl Future<Output = ()> + use<>) {
    api.archiver().raft.limit_held_bytes(config.archive.max_log_bytes);
    archive.into_iter().for_each(|archive| api.use_archive(archive.at_site(founders(config))));
    let serves_anyway = config.archive.superseded == Superseded::Serve;
    if serves_anyway {
        api.archiver().serve_if_superseded();
    }
    let exiting = Arc::clone(api.archiver());
    let guarding = Arc::clone(api.archiver());
    let superseded = async move { if serves_anyway { pending().await } else { exiting.superseded().await } };
    let admit = move |may_serve| {
        let wanted = if may_serve { Readiness::Serving } else { Readiness::Recovering };
        let has_changed = readiness
            .send_if_modified(|now| *now != Readiness::Stopping && std::mem::replace(now, wanted) != wanted);
        if has_changed && may_serve {
            tracing::info!("recovered; serving");
        }
    };
    let serve = async move {
        if serves_anyway {
            admit(true);
        }
        match guarding.guard(|may_serve| admit(may_serve || serves_anyway)).await {}
    };
    (superseded, serve)
}

pub(super) fn refused(why: impl Display) -> Error {
    Error::Refused(why.to_string())
}

pub(super) fn not_started(error: Error) -> StartError {
    match error {
        Error::Directory(error) => match *error {
            RestoreError::File(own) => own.into(),
            other => GroupError::Archive(Box::new(other.into())).into(),
        },
        other => GroupError::Archive(Box::new(other)).into(),
    }
}

/// An error of a store that repeating does not help.
fn invalid(why: impl Display) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidInput, why.to_string())
}

fn check_size(bytes: u64, bytes_max: u64) -> io::Result<()> {
    let why = || invalid(format!("it has {bytes} bytes, more than any node writes"));
    (bytes <= bytes_max).then_some(()).ok_or_else(why)
}
