//! The TLS settings of a client, which follow their files.

use std::path::Path;
use std::sync::Arc;
use std::time::Duration;

use parking_lot::Mutex;
use tidemark_proto::ApiError;
use tidemark_proto::tls::{Verifier, unsupported};
use tokio::time::Instant;
use tokio_rustls::rustls::pki_types::{CertificateDer, PrivateKeyDer, pem::PemObject};
use tokio_rustls::rustls::{ClientConfig, crypto};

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
        let mut config = self.parse().map_err(|error| {
            ApiError::invalid("tls", format!("its certificates or its key cannot be used: {error}"))
        })?;
        config.alpn_protocols = vec![b"h2".to_vec()];
        Ok(Arc::new(config))
    }

    fn parse(&self) -> Result<ClientConfig, Box<dyn std::error::Error>> {
        let certificates =
            |pem: &str| CertificateDer::pem_slice_iter(pem.as_bytes()).collect::<Result<Vec<_>, _>>();
        let authorities = match &self.ca {
            Some(ca) => certificates(ca)?,
            None => rustls_native_certs::load_native_certs().certs,
        };
        #[expect(
            deprecated,
            reason = "it lacks post-quantum key exchange; the alternative needs another library in C"
        )]
        let provider = crypto::CryptoProvider::get_default()
            .cloned()
            .unwrap_or_else(|| crypto::ring::default_provider().into());
        let verifier = Verifier::new(authorities, &[], Arc::clone(&provider))
            .map_err(|_| "there is no certificate of an authority")?;
        let builder = ClientConfig::builder_with_provider(Arc::clone(&provider))
            .with_safe_default_protocol_versions()?
            .dangerous()
            .with_custom_certificate_verifier(verifier);
        let Some((certificate, key)) = &self.identity else { return Ok(builder.with_no_client_auth()) };
        if let Some(why) = unsupported(certificate.as_bytes(), key.as_bytes(), &provider) {
            return Err(why.into());
        }
        Ok(builder.with_client_auth_cert(
            certificates(certificate)?,
            PrivateKeyDer::from_pem_slice(key.as_bytes())?,
        )?)
    }
}

fn read(field: &str, path: &Path) -> Result<String, ApiError> {
    let unusable = |why: &dyn std::fmt::Display| {
        ApiError::invalid(field, format!("cannot use {}: {why}", path.display()))
    };
    let pem = std::fs::read_to_string(path).map_err(|error| unusable(&error))?;
    if pem.contains("-----BEGIN ") {
        Ok(pem.trim_start_matches('\u{feff}').to_owned())
    } else {
        Err(unusable(&"it is not in PEM"))
    }
}
