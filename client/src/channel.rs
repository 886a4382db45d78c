//! The way to one node: encrypted or not, to the client's cluster only, and with its credentials on every call.

use std::net::IpAddr;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, OnceLock, Weak};
use std::task::{Context, Poll};
use std::time::Duration;

use futures::FutureExt;
use futures::future::{BoxFuture, OptionFuture, ready};
use tidemark_proto::v1::{GetServerInfoRequest, PingRequest, event_store_client::EventStoreClient};
use tidemark_proto::{
    ApiError, CLUSTER_IDENTITY_KEY, ClusterIdentity, Dialer, PROBE_KEY, PROBE_MOVING, Retry, with_causes,
};
use tokio::time::{Instant, timeout};
use tokio_rustls::rustls::{ClientConfig, pki_types::ServerName};
use tonic::body::Body;
use tonic::codegen::http::{
    HeaderValue, Request, Response, Uri,
    header::{AUTHORIZATION, USER_AGENT},
};
use tonic::{Code, Status};
use tower::util::BoxCloneService;
use tower::{Service, service_fn};

use crate::connection::silence::{Inquiry, UPLOAD_BYTES_MIN};
use crate::connection::{Connection, HANDSHAKE_TIMEOUT};
use crate::credentials::Authorizer;
use crate::error::Error;
use crate::node::{attempt, within};
use crate::options::{Options, Tls};
use crate::pin::Pin;
use crate::pool::{Pool, Pooled};
use crate::tls::TlsFiles;
use crate::topology::Topology;

/// Sends calls over one connection.
pub(crate) type Direct = BoxCloneService<Request<Body>, Response<Body>, Status>;

#[derive(Clone)]
pub(crate) struct Channel {
    target: Arc<Target>,
    pool: Arc<Pool>,
}

struct Target {
    connector: Arc<Connector>,
    /// Scheme and authority.
    origin: Uri,
    /// Nothing: plain text.
    server_name: Option<ServerName<'static>>,
    /// It is encrypted, or stays on this machine.
    is_private: bool,
    pin: Arc<Pin>,
    is_configured: bool,
    /// The size of all uploads that wait for their responses.
    upload_bytes: AtomicUsize,
}

/// Counts an upload until it is dropped.
pub(crate) struct Upload {
    target: Arc<Target>,
    bytes: usize,
}

impl Drop for Upload {
    fn drop(&mut self) {
        self.target.upload_bytes.fetch_sub(self.bytes, Relaxed);
    }
}

impl Channel {
    pub(crate) fn pin(&self) -> &Arc<Pin> {
        &self.target.pin
    }

    /// Refuses a node that reports another cluster than the client's.
    pub(crate) fn check(&self, reported: ClusterIdentity) -> Result<(), ApiError> {
        self.target.pin.check(reported, self.target.is_configured)
    }

    /// Counts a request as an upload while the result is kept, if it is that large.
    pub(crate) fn uploading(&self, bytes: usize) -> Option<Upload> {
        (bytes > UPLOAD_BYTES_MIN).then(|| {
            self.target.upload_bytes.fetch_add(bytes, Relaxed);
            Upload { target: Arc::clone(&self.target), bytes }
        })
    }

    pub(crate) fn upload_bytes(&self) -> usize {
        self.target.upload_bytes.load(Relaxed)
    }

    async fn send(self, request: Request<Body>) -> Result<Response<Body>, Status> {
        let target = &self.target;
        if !target.is_private && request.uri().path() == "/tidemark.v1.Access/LogIn" {
            return Err(in_plain_text().into());
        }
        let slot = self.pool.slot(|| target.tls(), |tls| Arc::clone(target).open(tls)).await?;
        let authorization = target.authorization(&slot.0.connection).await?;
        if slot.0.unchecked_with.lock().as_ref().is_some_and(|refused| *refused != authorization) {
            Box::pin(target.identify(&slot.0)).await?;
        }
        let response = target.send(&slot.0.connection, authorization, request).await?;
        Ok(response.map(|body| slot.hold_for(body)))
    }
}

impl Service<Request<Body>> for Channel {
    type Response = Response<Body>;
    type Error = Status;
    type Future = BoxFuture<'static, Result<Response<Body>, Status>>;

    fn poll_ready(&mut self, _: &mut Context<'_>) -> Poll<Result<(), Status>> {
        Poll::Ready(Ok(()))
    }

    fn call(&mut self, request: Request<Body>) -> Self::Future {
        self.clone().send(request).boxed()
    }
}

impl Target {
    fn has_upload(&self) -> bool {
        self.upload_bytes.load(Relaxed) > 0
    }

    fn tls(&self) -> Option<Arc<ClientConfig>> {
        self.server_name.as_ref().and(self.connector.tls.as_ref()).map(TlsFiles::current)
    }

    async fn open(self: Arc<Self>, tls: Option<Arc<ClientConfig>>) -> Result<Pooled, ApiError> {
        let inquiry = |link| Box::new(Silent { target: Arc::clone(&self), link }) as Box<dyn Inquiry>;
        let connection = self.connect(tls.clone(), &self.connector.options, inquiry).await?;
        let pooled = Pooled::new(connection, tls);
        self.identify(&pooled).await.map(|()| pooled)
    }

    async fn connect(
        &self,
        tls: Option<Arc<ClientConfig>>,
        options: &Options,
        inquiry: impl FnOnce(HeaderValue) -> Box<dyn Inquiry>,
    ) -> Result<Connection, ApiError> {
        let secured = tls.zip(self.server_name.clone());
        Connection::open(self.origin.clone(), secured, options, inquiry).await.map_err(|error| {
            ApiError::Transport { code: Code::Unavailable, message: with_causes(&error.to_string(), &*error) }
        })
    }

    /// Asks over a new connection whether an upload is arriving on the one named `link`.
    async fn probe(self: &Arc<Self>, link: &HeaderValue) -> Result<bool, Status> {
        let patient = Options {
            connect_timeout: HANDSHAKE_TIMEOUT,
            keep_alive_timeout: HANDSHAKE_TIMEOUT,
            ..Options::default()
        };
        let connection = self.connect(self.tls(), &patient, |_name| Box::new(Unasked)).await?;
        let direct = self.direct(&connection, self.authorization(&connection).await?);
        let mut request = tonic::Request::new(PingRequest::default());
        request.metadata_mut().as_mut().insert(PROBE_KEY, link.clone());
        Ok(EventStoreClient::new(direct).ping(request).await?.into_inner().payload == PROBE_MOVING)
    }

    /// Asks which cluster the node belongs to, before any call is sent to it.
    async fn identify(self: &Arc<Self>, pooled: &Pooled) -> Result<(), ApiError> {
        let mut authorization = None;
        let shown = &mut authorization;
        let asked = attempt(Instant::now() + HANDSHAKE_TIMEOUT, |timeout| async move {
            *shown = self.authorization(&pooled.connection).await?;
            let mut service = EventStoreClient::new(self.direct(&pooled.connection, shown.clone()));
            service.get_server_info(within(timeout, GetServerInfoRequest {})).await
        });
        let unchecked_with = match asked.await {
            Ok(info) => {
                let reported = ClusterIdentity::reported(&info.cluster_identity, &info.cluster_id);
                self.pin.check(reported, self.is_configured).map(|()| None)?
            }
            // The call gets this refusal itself, unless it is one that needs no credentials.
            Err(failure) if failure.error().retryable() == Retry::Never => Some(authorization),
            Err(failure) => return Err(failure.error().clone()),
        };
        *pooled.unchecked_with.lock() = unchecked_with;
        Ok(())
    }

    async fn authorization(self: &Arc<Self>, connection: &Connection) -> Result<Option<HeaderValue>, Status> {
        let Some(authorizer) = &self.connector.authorizer else { return Ok(None) };
        authorizer.header(|| self.direct(connection, None)).await.map(Some)
    }

    fn direct(self: &Arc<Self>, connection: &Connection, authorization: Option<HeaderValue>) -> Direct {
        let (target, connection) = (Arc::clone(self), connection.clone());
        Direct::new(service_fn(move |request| target.send(&connection, authorization.clone(), request)))
    }

    fn send(
        &self,
        connection: &Connection,
        authorization: Option<HeaderValue>,
        mut request: Request<Body>,
    ) -> impl Future<Output = Result<Response<Body>, Status>> + use<> {
        request.headers_mut().insert(
            USER_AGENT,
            const { HeaderValue::from_static(concat!("tidemark-rust/", env!("CARGO_PKG_VERSION"))) },
        );
        if let Some(authorization) = authorization {
            request.headers_mut().insert(AUTHORIZATION, authorization);
        }
        if let Some(identity) = self.pin.header() {
            request.headers_mut().insert(CLUSTER_IDENTITY_KEY, identity);
        }
        connection.clone().send(request)
    }
}

/// The inquiry into one connection of a pool.
struct Silent {
    target: Arc<Target>,
    link: HeaderValue,
}

impl Inquiry for Silent {
    fn is_replaced(&self) -> BoxFuture<'_, bool> {
        let address = self.target.origin.authority().map_or("", |authority| authority.as_str());
        let topology = self.target.connector.topology.get().and_then(Weak::upgrade);
        let question = topology.and_then(|topology| topology.is_replaced(address));
        OptionFuture::from(question).map(Option::unwrap_or_default).boxed()
    }

    fn is_uploading(&self, patience: Duration) -> BoxFuture<'_, bool> {
        Box::pin(async move {
            self.target.has_upload()
                && matches!(timeout(patience, self.target.probe(&self.link)).await, Ok(Ok(true)))
        })
    }
}

/// The connection of a probe causes no further questions.
struct Unasked;

impl Inquiry for Unasked {
    fn is_replaced(&self) -> BoxFuture<'_, bool> {
        ready(false).boxed()
    }

    fn is_uploading(&self, _patience: Duration) -> BoxFuture<'_, bool> {
        ready(false).boxed()
    }
}

/// What all connections of a client have in common.
pub(crate) struct Connector {
    pub(crate) options: Options,
    authorizer: Option<Authorizer>,
    /// For addresses without a scheme, among them those of members that are found; nothing: plain text.
    tls: Option<TlsFiles>,
    /// Set once that exists.
    pub(crate) topology: OnceLock<Weak<Topology>>,
}

impl Connector {
    pub(crate) fn new(options: Options) -> Result<Arc<Self>, Error> {
        let has_https = options.addresses.iter().any(|address| address.starts_with("https://"));
        let are_all_plain = options.addresses.iter().all(|address| address.starts_with("http://"));
        let tls = options.tls.clone().filter(|_| !are_all_plain).or_else(|| has_https.then(Tls::default));
        let authorizer = options.credentials.clone().map(Authorizer::new);
        let tls = tls.map(TlsFiles::load).transpose()?;
        Ok(Arc::new(Self { tls, authorizer, options, topology: OnceLock::new() }))
    }

    /// A node has not accepted the caller: the next call reads the credentials anew.
    pub(crate) fn refused(&self) {
        self.authorizer.iter().for_each(Authorizer::refused);
        self.tls.iter().for_each(TlsFiles::refused);
    }

    /// Nothing is connected before the first call.
    pub(crate) fn channel(self: &Arc<Self>, address: &str, pin: &Arc<Pin>) -> Result<Channel, Error> {
        let invalid = || Error::InvalidAddress { address: address.to_owned() };
        let bare_address = bare(address);
        // Without a port the scheme's would be taken, which no node listens on.
        let (host, port) = bare_address.rsplit_once(':').ok_or_else(invalid)?;
        if host.is_empty() || port.parse::<u16>().is_err() || bare_address.contains('/') {
            return Err(invalid());
        }
        let host = host.trim_matches(['[', ']']);
        let is_encrypted = self.tls.is_some() && !address.starts_with("http://");
        let scheme = if is_encrypted { "https" } else { "http" };
        let origin = format!("{scheme}://{bare_address}").parse().map_err(|_invalid_uri| invalid())?;
        let server_name =
            is_encrypted.then(|| ServerName::try_from(host.to_owned()).map_err(|_invalid_name| invalid()));
        let is_private = is_encrypted || is_loopback(host) || Dialer::of_host(host).is_some();
        if self.authorizer.is_some() && !is_private {
            return Err(in_plain_text().into());
        }
        let target = Target {
            connector: Arc::clone(self),
            origin,
            server_name: server_name.transpose()?,
            is_private,
            pin: Arc::clone(pin),
            is_configured: self.options.addresses.iter().any(|configured| bare(configured) == bare_address),
            upload_bytes: AtomicUsize::new(0),
        };
        Ok(Channel { target: Arc::new(target), pool: Arc::default() })
    }
}

fn in_plain_text() -> ApiError {
    ApiError::invalid(
        "credentials",
        "would go to another machine in plain text: put https:// before its address",
    )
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
            assert!(connector.channel(good, &Arc::default()).is_ok(), "{good}");
        }
        for bad in ["", "node-1", "ftp://node-1:7400", ":7400", "node-1:port", "node-1:7400/path", "a b:1"] {
            let error = connector.channel(bad, &Arc::default()).err();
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
            assert_eq!(connector.channel(address, &Arc::default()).is_ok(), is_taken, "{address}");
        }
    }
}
