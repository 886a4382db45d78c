//! The TLS settings of a client, which follow their files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_proto::tls::{Verifier, all_in, first_in, grpc_client, provider, unsupported};
use tokio::time::Instant;
use tokio_rustls::rustls::{ClientConfig, crypto::CryptoProvider};

use crate::options::Tls;

/// Calls within this time share one read of the files.
const SHARED_FOR: Duration = Duration::from_secs(1);

pub(crate) struct TlsFiles {
    paths: Tls,
    loaded: Mutex<Loaded>,
}

struct Loaded {
    contents: Contents,
    config: Arc<ClientConfig>,
    /// Nothing: the files must be read again.
    read_at: Option<Instant>,
}

#[derive(PartialEq)]
struct Contents {
    ca: Option<String>,
    identity: Option<(String, String)>,
}

impl TlsFiles {
    pub(crate) fn load(paths: Tls) -> Result<Self, ApiError> {
        let contents = Contents::read(&paths)?;
        let loaded = Loaded { config: contents.config()?, contents, read_at: Some(Instant::now()) };
        Ok(Self { paths, loaded: Mutex::new(loaded) })
    }

    /// The same `Arc` until the files change. A certificate and its key are replaced one after the other, so files that cannot
    /// be used leave the last ones that could.
    pub(crate) fn current(&self) -> Arc<ClientConfig> {
        let mut loaded = self.loaded.lock();
        if loaded.read_at.is_none_or(|at| at.elapsed() >= SHARED_FOR) {
            loaded.read_at = Some(Instant::now());
            let reloaded = Contents::read(&self.paths).and_then(|contents| {
                if contents != loaded.contents {
                    (loaded.config, loaded.contents) = (contents.config()?, contents);
                }
                Ok(())
            });
            if let Err(error) = reloaded {
                tracing::warn!(%error, "keeping the previous TLS files");
            }
        }
        Arc::clone(&loaded.config)
    }

    /// A node has not accepted the caller.
    pub(crate) fn refused(&self) {
        self.loaded.lock().read_at = None;
    }
}

impl Contents {
    fn read(paths: &Tls) -> Result<Self, ApiError> {
        let identity = paths.identity.as_ref().map(|(certificate, key)| {
            Ok::<_, ApiError>((read("tls.identity", certificate)?, read("tls.identity", key)?))
        });
        Ok(Self {
            ca: paths.ca.as_ref().map(|ca| read("tls.ca", ca)).transpose()?,
            identity: identity.transpose()?,
        })
    }

    fn config(&self) -> Result<Arc<ClientConfig>, ApiError> {
        self.parse().map(Arc::new).map_err(|error| {
            ApiError::invalid("tls", format!("its certificates or its key cannot be used: {error}"))
        })
    }

    fn parse(&self) -> Result<ClientConfig, Box<dyn std::error::Error>> {
        let certificates = |pem: &str| all_in(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
        let authorities = match &self.ca {
            Some(ca) => certificates(ca)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        let provider = CryptoProvider::get_default().cloned().unwrap_or_else(provider);
        let verifier = Verifier::new(authorities, &[], Arc::clone(&provider))
            .map_err(|_| "there is no certificate of an authority")?;
        let Some((certificate, key)) = &self.identity else {
            return Ok(grpc_client(provider, verifier, None)?);
        };
        if let Some(why) = unsupported(certificate.as_bytes(), key.as_bytes(), &provider) {
            return Err(why.into());
        }
        Ok(grpc_client(provider, verifier, Some((certificates(certificate)?, first_in(key.as_bytes())?)))?)
    }
}

fn read(field: &str, path: &Path) -> Result<String, ApiError> {
    let unusable = |why: &dyn std::fmt::Display| {
        ApiError::invalid(field, format!("cannot use {}: {why}", path.display()))
    };
    let pem = std::fs::read_to_string(path).map_err(|error| unusable(&error))?;
    if pem.contains("-----BEGIN ") { Ok(pem) } else { Err(unusable(&"it is not in PEM")) }
}
