//! Makes the connections of one client: encrypted or not, and with its credentials on every call.

use std::net::IpAddr;
use std::path::Path;
use std::sync::Arc;
use std::task::{Context, Poll};
use std::time::Duration;

use futures::future::BoxFuture;
use tidemark_proto::{ApiError, with_causes};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::codegen::http::{Request, Response, header::AUTHORIZATION};
use tonic::transport::{self, Certificate, ClientTlsConfig, Endpoint, Identity};
use tower::{Service, ServiceExt};

use crate::credentials::Authorizer;
use crate::error::Error;
use crate::options::{Options, Tls};

/// The defaults of HTTP/2, 64 KiB, would stop a page or a burst of saves after each round trip.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// What a node allows for it by default.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// The connection to one node.
#[derive(Clone)]
pub(crate) struct Channel {
    inner: transport::Channel,
    authorizer: Option<Arc<Authorizer>>,
    /// It is encrypted, or goes to loopback.
    is_private: bool,
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = StdError;
    type Future = BoxFuture<'static, Result<Response<Body>, StdError>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), StdError>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, mut request: Request<Body>) -> Self::Future {
        let Self { inner, authorizer, is_private } = self.clone();
        Box::pin(async move {
            if !is_private && request.uri().path() == "/tidemark.v1.Access/LogIn" {
                return Err(Status::from(in_plain_text()).into());
            }
            if let Some(authorizer) = authorizer {
                request.headers_mut().insert(AUTHORIZATION, authorizer.header(&inner).await?);
            }
            Ok(inner.oneshot(request).await?)
        })
    }
}

/// What all connections of a client have in common.
pub(crate) struct Connector {
    pub(crate) options: Options,
    pub(crate) authorizer: Option<Arc<Authorizer>>,
    /// For addresses without a scheme, among them those of members that are found; nothing: plain text.
    tls: Option<ClientTlsConfig>,
}

impl Connector {
    pub(crate) fn new(options: Options) -> Result<Self, Error> {
        let has_https = options.addresses.iter().any(|address| address.starts_with("https://"));
        let are_all_plain = options.addresses.iter().all(|address| address.starts_with("http://"));
        let tls = options.tls.clone().filter(|_| !are_all_plain).or_else(|| has_https.then(Tls::default));
        let authorizer =
            options.credentials.clone().map(|credentials| Arc::new(Authorizer::new(credentials)));
        Ok(Self { tls: tls.as_ref().map(tls_config).transpose()?, authorizer, options })
    }

    /// Nothing is connected before the first call.
    pub(crate) fn channel(&self, address: &str) -> Result<Channel, Error> {
        let invalid = || Error::InvalidAddress { address: address.to_owned() };
        let (bare, options) = (bare(address), &self.options);
        // Without a port the scheme's would be taken, which no node listens on.
        let (host, port) = bare.rsplit_once(':').ok_or_else(invalid)?;
        if host.is_empty() || port.parse::<u16>().is_err() || bare.contains('/') {
            return Err(invalid());
        }
        let host = host.trim_matches(['[', ']']);
        let tls = self.tls.clone().filter(|_| !address.starts_with("http://"));
        let is_private = tls.is_some() || is_loopback(host);
        let scheme = if tls.is_some() { "https" } else { "http" };
        let mut endpoint =
            Endpoint::from_shared(format!("{scheme}://{bare}")).map_err(|_invalid_uri| invalid())?;
        if let Some(tls) = tls {
            let unusable = |error: transport::Error| {
                ApiError::invalid("tls", with_causes("its certificates or its key cannot be used", &error))
            };
            endpoint = endpoint.tls_config(tls.domain_name(host)).map_err(unusable)?;
        } else if self.authorizer.is_some() && !is_private {
            return Err(in_plain_text().into());
        }
        let inner = endpoint
            .connect_timeout(options.connect_timeout)
            .tcp_nodelay(true)
            .http2_keep_alive_interval(options.keep_alive_interval)
            .keep_alive_timeout(options.keep_alive_timeout)
            .keep_alive_while_idle(true)
            // Late answers to calls that were given up count as errors, and by default 1,024 of them end the connection.
            .http2_max_local_error_reset_streams(None)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .connect_lazy();
        Ok(Channel { inner, authorizer: self.authorizer.clone(), is_private })
    }
}

fn in_plain_text() -> ApiError {
    ApiError::invalid(
        "credentials",
        "would go to another machine in plain text: put https:// before its address",
    )
}

fn tls_config(tls: &Tls) -> Result<ClientTlsConfig, ApiError> {
    let read = |field: &str, path: &Path| {
        let unusable = |why: &dyn std::fmt::Display| {
            ApiError::invalid(field, format!("cannot use {}: {why}", path.display()))
        };
        let pem = std::fs::read_to_string(path).map_err(|error| unusable(&error))?;
        if pem.contains("-----BEGIN ") {
            Ok(pem.trim_start_matches('\u{feff}').to_owned())
        } else {
            Err(unusable(&"it is not in PEM"))
        }
    };
    let config = ClientTlsConfig::new().timeout(HANDSHAKE_TIMEOUT);
    let config = match &tls.ca {
        Some(ca) => config.ca_certificate(Certificate::from_pem(read("tls.ca", ca)?)),
        None => config.with_native_roots(),
    };
    let Some((certificate, key)) = &tls.identity else { return Ok(config) };
    Ok(config.identity(Identity::from_pem(read("tls.identity", certificate)?, read("tls.identity", key)?)))
}

fn is_loopback(host: &str) -> bool {
    host == "localhost" || host.parse::<IpAddr>().is_ok_and(|address| address.is_loopback())
}

/// `host:port`.
pub(crate) fn bare(address: &str) -> &str {
    let address =
        address.strip_prefix("http://").or_else(|| address.strip_prefix("https://")).unwrap_or(address);
    address.strip_suffix('/').unwrap_or(address)
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::Credentials;

    #[tokio::test]
    async fn addresses_need_a_port_and_no_other_scheme() {
        let connector = Connector::new(Options::default()).unwrap();
        for good in ["127.0.0.1:7400", "http://node-1:7400", "http://node-1:7400/", "[::1]:7400"] {
            assert!(connector.channel(good).is_ok(), "{good}");
        }
        for bad in ["", "node-1", "ftp://node-1:7400", ":7400", "node-1:port", "node-1:7400/path", "a b:1"] {
            let error = connector.channel(bad).err();
            assert_eq!(error, Some(Error::InvalidAddress { address: bad.to_owned() }));
        }
    }

    #[tokio::test]
    async fn credentials_travel_in_plain_text_to_loopback_only() {
        let connector =
            Connector::new(Options { credentials: Some(Credentials::token("t")), ..Options::default() })
                .unwrap();
        for (address, is_taken) in
            [("localhost:1", true), ("127.3.2.1:1", true), ("[::1]:1", true), ("db.invalid:1", false)]
        {
            assert_eq!(connector.channel(address).is_ok(), is_taken, "{address}");
        }
    }
}
