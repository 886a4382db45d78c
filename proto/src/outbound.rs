//! Connections to the servers of other systems.

use std::{error::Error, io, path::Path, sync::Arc, time::Duration};

use hyper_util::{client::legacy::connect::HttpConnector, rt::TokioIo};
use tokio_rustls::{
    TlsConnector,
    rustls::{
        ClientConfig,
        pki_types::{CertificateDer, ServerName},
    },
};
use tonic::transport::{Channel, Endpoint, Uri};
use tower::{ServiceExt, service_fn};

use crate::tls::{Verifier, all_in, grpc_client, provider};

// TCP notices a peer that has vanished from an idle connection. Pings of HTTP/2 would not do: gRPC for Go closes a connection
// that has more than one in five minutes.
const PROBE_AFTER: Option<Duration> = Some(Duration::from_secs(30));
const PROBE_EVERY: Option<Duration> = Some(Duration::from_secs(5));
const PROBES: Option<u32> = Some(3);

/// Connects at its first call. An `https` URL trusts the authorities in `ca`, or else those of the system.
///
/// Calls need timeouts, and the caller should replace a channel on which one has passed.
///
/// # Errors
/// The URL or the file cannot be used.
pub fn channel(url: &str, ca: Option<&Path>, connect_timeout: Duration) -> Result<Channel, Box<dyn Error>> {
    let endpoint = Endpoint::from_shared(url.to_owned())?.connect_timeout(connect_timeout);
    let target = endpoint.uri().clone();
    if target.scheme_str() == Some("http") {
        let probed = endpoint.tcp_keepalive(PROBE_AFTER).tcp_keepalive_interval(PROBE_EVERY);
        return Ok(probed.tcp_keepalive_retries(PROBES).connect_lazy());
    }
    let name = ServerName::try_from(target.host().unwrap_or_default().trim_matches(['[', ']']).to_owned())?;
    let (tls, mut tcp) = (TlsConnector::from(Arc::new(grpc_tls(ca)?)), HttpConnector::new());
    tcp.set_keepalive(PROBE_AFTER);
    tcp.set_keepalive_interval(PROBE_EVERY);
    tcp.set_keepalive_retries(PROBES);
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

/// Trusts the authorities in `ca`, or else those of the system. Blocks on disk.
///
/// # Errors
/// The file cannot be read, or there is no authority.
pub fn tls(ca: Option<&Path>) -> Result<ClientConfig, Box<dyn Error>> {
    let mut config = grpc_tls(ca)?;
    config.alpn_protocols.clear();
    Ok(config)
}

fn grpc_tls(ca: Option<&Path>) -> Result<ClientConfig, Box<dyn Error>> {
    let (authorities, if_none) = match ca {
        Some(path) => (
            read_authorities(path).map_err(|error| format!("read the ca {}: {error}", path.display()))?,
            format!("{} has no certificate of an authority in PEM", path.display()),
        ),
        None => (
            rustls_native_certs::load_native_certs().certs,
            "the system has no certificate of an authority: install ca-certificates, or name a file as the ca".to_owned(),
        ),
    };
    let verifier = Verifier::new(authorities, &[], provider()).map_err(|_| if_none)?;
    Ok(grpc_client(provider(), verifier, None)?)
}

fn read_authorities(path: &Path) -> Result<Vec<CertificateDer<'static>>, Box<dyn Error>> {
    Ok(all_in(&std::fs::read(path)?).collect::<Result<_, _>>()?)
}
