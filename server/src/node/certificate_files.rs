//! Reads the certificates that members show each other, and notices when their files change.

use std::{path::PathBuf, time::Duration};

use tidemark_raft::{
    environment::Environment,
    network::tls::{Certificates, Pem},
};

use super::StartError;
use crate::config::Config;

/// How often the files are read.
const READ_EVERY: Duration = Duration::from_secs(2);

/// The files as the configuration names them.
#[derive(Clone, Debug)]
pub(super) struct Files {
    authority: PathBuf,
    certificate: PathBuf,
    key: PathBuf,
}

impl Files {
    /// Nothing if members show each other no certificates.
    pub(super) fn of(config: &Config) -> Option<Self> {
        let tls = &config.peer_tls;
        Some(Self {
            authority: tls.ca.clone()?,
            certificate: tls.certificate.clone()?,
            key: tls.key.clone()?,
        })
    }

    fn read(&self) -> Result<Pem, StartError> {
        let read = |path: &PathBuf| {
            std::fs::read(path).map_err(|source| StartError::CertificateFile { path: path.clone(), source })
        };
        Ok(Pem {
            authority: read(&self.authority)?,
            certificate: read(&self.certificate)?,
            key: read(&self.key)?,
        })
    }
}

/// The certificates to begin with.
pub(super) fn load(config: &Config) -> Result<Option<Certificates>, StartError> {
    let Some(files) = Files::of(config) else { return Ok(None) };
    Ok(Some(Certificates::new(&files.read()?)?))
}

/// Takes over what the files say whenever they change, until the node stops.
pub(super) fn follow(files: Files, certificates: Certificates, environment: &Environment) {
    let blocking = environment.clone();
    environment.executor.spawn(Box::pin(async move {
        let (mut known, mut is_readable) = (None, true);
        loop {
            let reading = files.clone();
            let read = blocking.blocking(move || reading.read()).await;
            let was_readable = std::mem::replace(&mut is_readable, read.is_ok());
            match read {
                Ok(pem) if known.as_ref() != Some(&pem) => {
                    // Files are exchanged one after another, so that for a moment they may not belong together.
                    match certificates.replace(&pem) {
                        Ok(()) if known.is_some() => {
                            tracing::info!("new connections use the new certificates")
                        }
                        Ok(()) => {}
                        Err(error) => tracing::warn!(%error, "cannot use the new certificates yet"),
                    }
                    known = Some(pem);
                }
                Err(error) if was_readable => tracing::warn!(%error, "the present certificates stay in use"),
                Ok(_) | Err(_) => {}
            }
            tokio::time::sleep(READ_EVERY).await;
        }
    }));
}
