//! TLS for clients: the node's certificate, and the authority of those clients that show one.

use std::{io, sync::Arc};

use arc_swap::ArcSwap;
use futures::Stream;
use tidemark_proto::tls::{client_builder, provider};
use tokio_rustls::rustls::{
    ClientConfig, RootCertStore, ServerConfig,
    client::verify_server_name,
    pki_types::{CertificateDer, ServerName},
    server::{ParsedCertificate, WebPkiClientVerifier},
};

use super::{
    Accepted, CertificateError, Entrance, HTTP2, accepted::accept_all, earliest_expiry_ms, identity, roots,
};
use crate::network::listener::Connection;

/// Certificates and a key as they stand in files, each in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct ClientsPem {
    /// The node's certificate, and what leads from it to its authority.
    pub certificate: Vec<u8>,
    /// The key of that certificate.
    pub key: Vec<u8>,
    /// The authority that signs for clients; none: no client is asked for a certificate.
    pub client_authority: Option<Vec<u8>>,
}

impl ClientsPem {
    /// Whether the authority of clients has a key in common with `other`, in PEM.
    pub fn shares_authority_with(&self, other: &[u8]) -> bool {
        let (Some(Ok(own)), Ok(other)) = (self.client_authority.as_deref().map(roots), roots(other)) else {
            return false;
        };
        own.roots.iter().any(|own| {
            other.roots.iter().any(|other| own.subject_public_key_info == other.subject_public_key_info)
        })
    }
}

struct Loaded {
    config: Arc<ServerConfig>,
    leaf: CertificateDer<'static>,
    expires_at_ms: Option<u64>,
    client_authority_expires_at_ms: Option<u64>,
}

/// What a node shows its clients. It can be exchanged: connections that are made later get the new one.
#[derive(Clone)]
pub struct ServerCertificate(Arc<ArcSwap<Loaded>>);

impl ServerCertificate {
    /// The one to begin with.
    ///
    /// # Errors
    ///
    /// [`CertificateError`] if it is invalid.
    pub fn new(pem: &ClientsPem) -> Result<Self, CertificateError> {
        Ok(Self(Arc::new(ArcSwap::from_pointee(load(pem)?))))
    }

    /// Uses another one from now on.
    ///
    /// # Errors
    ///
    /// [`CertificateError`]; the present one stays in use.
    pub fn replace(&self, pem: &ClientsPem) -> Result<(), CertificateError> {
        self.0.store(Arc::new(load(pem)?));
        Ok(())
    }

    /// The end of its validity, milliseconds since 1970.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.0.load().expires_at_ms
    }

    /// The same for the first of the authorities of clients.
    pub fn client_authority_expires_at_ms(&self) -> Option<u64> {
        self.0.load().client_authority_expires_at_ms
    }

    /// Whether a client that calls `host` accepts it.
    pub fn is_for(&self, host: &str) -> bool {
        let loaded = self.0.load();
        let (Ok(parsed), Ok(name)) = (ParsedCertificate::try_from(&loaded.leaf), ServerName::try_from(host))
        else {
            return false;
        };
        verify_server_name(&parsed, &name).is_ok()
    }
}

impl Entrance {
    /// The `connections` that pass. Without a `certificate` all are plain.
    pub fn accept(
        self,
        connections: impl Stream<Item = io::Result<Connection>>,
        certificate: Option<ServerCertificate>,
    ) -> impl Stream<Item = io::Result<Accepted>> {
        accept_all(connections, self, move || {
            certificate.as_ref().map(|own| Arc::clone(&own.0.load().config))
        })
    }
}

fn load(pem: &ClientsPem) -> Result<Loaded, CertificateError> {
    let (chain, key) = identity(&pem.certificate, &pem.key)?;
    let verifier = match &pem.client_authority {
        Some(authority) => {
            let builder = WebPkiClientVerifier::builder_with_provider(roots(authority)?, provider());
            builder.allow_unauthenticated().build().map_err(CertificateError::Verifier)?
        }
        None => WebPkiClientVerifier::no_client_auth(),
    };
    let builder = ServerConfig::builder_with_provider(provider()).with_safe_default_protocol_versions();
    let builder = builder.map_err(CertificateError::Mismatch)?.with_client_cert_verifier(verifier);
    let mut config = builder.with_single_cert(chain.clone(), key).map_err(CertificateError::Mismatch)?;
    config.alpn_protocols = vec![HTTP2.to_vec()];
    let leaf = chain.into_iter().next().expect("a key fits no empty chain");
    Ok(Loaded {
        config: Arc::new(config),
        leaf,
        expires_at_ms: earliest_expiry_ms(&pem.certificate),
        client_authority_expires_at_ms: pem.client_authority.as_deref().and_then(earliest_expiry_ms),
    })
}

/// For connections of the node to servers that the authorities of the system vouch for. Blocks on disk.
pub fn system_roots() -> ClientConfig {
    let mut roots = RootCertStore::empty();
    roots.add_parsable_certificates(rustls_native_certs::load_native_certs().certs);
    client_builder(provider())
        .expect("the provider has ciphers for both versions")
        .with_root_certificates(roots)
        .with_no_client_auth()
}
