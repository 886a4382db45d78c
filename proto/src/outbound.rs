//! Channels to the gRPC servers of other systems.

use std::{error::Error, io, path::Path, sync::Arc, time::Duration};

use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig, crypto,
        pki_types::{CertificateDer, ServerName, pem::PemObject},
    },
};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{ServiceExt, service_fn};

use crate::tls::Verifier;

/// Connects at its first call. An `https` URL trusts the authorities in `ca`, or else those of the system.
///
/// # Errors
/// The URL or the file cannot be used.
pub fn channel(url: &str, ca: Option<&Path>, connect_timeout: Duration) -> Result<Channel, Box<dyn Error>> {
    let endpoint = Endpoint::from_shared(url.to_owned())?.connect_timeout(connect_timeout);
    let target = endpoint.uri().clone();
    if target.scheme_str() == Some("http") {
        return Ok(endpoint.connect_lazy());
    }
    let name = ServerName::try_from(target.host().unwrap_or_default().trim_matches(['[', ']']).to_owned())?;
    let (tls, mut tcp) = (TlsConnector::from(Arc::new(tls(ca)?)), HttpConnector::new());
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    // If an embedding program turns on tonic's own TLS, that refuses an `https` address which it has no settings for.
    let endpoint =
        Endpoint::from_static("http://unused").origin(target.clone()).connect_timeout(connect_timeout);
    Ok(endpoint.connect_with_connector_lazy(service_fn(move |_: Uri| {
        let (connected, tls, name) = (tcp.clone().oneshot(target.clone()), tls.clone(), name.clone());
        async move {
            tls.connect(name, connected.await.map_err(io::Error::other)?.into_inner()).await.map(TokioIo::new)
        }
    })))
}

fn tls(ca: Option<&Path>) -> Result<ClientConfig, Box<dyn Error>> {
    let authorities = match ca {
        Some(path) => CertificateDer::pem_file_iter(path)
            .and_then(Iterator::collect)
            .map_err(|error| format!("read the ca {}: {error}", path.display()))?,
        None => rustls_native_certs::load_native_certs().certs,
    };
    #[expect(deprecated, reason = "the alternative needs another library in C")]
    let provider = Arc::new(crypto::ring::default_provider());
    let verifier = Verifier::new(authorities, &[], Arc::clone(&provider))
        .map_err(|_| "there is no certificate of an authority: set ca to a file in PEM")?;
    let builder = ClientConfig::builder_with_provider(provider).with_safe_default_protocol_versions()?;
    let mut tls = builder.dangerous().with_custom_certificate_verifier(verifier).with_no_client_auth();
    tls.alpn_protocols = vec![b"h2".to_vec()];
    Ok(tls)
}
