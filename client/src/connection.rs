//! One HTTP/2 connection to a node. Unlike tonic's channel it never reconnects: the next one may lead to another cluster.

pub(crate) mod silence;

use std::future::poll_fn;
use std::sync::{Arc, OnceLock, Weak};
use std::time::Duration;

use futures::FutureExt;
use http_body_util::BodyExt;
use hyper::client::conn::http2;
use hyper_util::client::legacy::connect::HttpConnector;
use hyper_util::rt::{TokioExecutor, TokioIo, TokioTimer};
use parking_lot::Mutex;
use tidemark_proto::{Dialer, LINK_KEY};
use tokio::io::{AsyncRead, AsyncWrite};
use tokio::time::timeout;
use tokio_rustls::TlsConnector;
use tokio_rustls::rustls::{CertificateError, ClientConfig, Error as TlsError, pki_types::ServerName};
use tonic::Status;
use tonic::body::Body;
use tonic::codegen::StdError;
use tonic::codegen::http::{HeaderValue, Request, Response, Uri, uri};
use tower::ServiceExt;

use crate::connection::silence::{Inquiry, Watched, note_arrival};
use crate::options::Options;

/// The defaults of HTTP/2, 64 KiB, would stop a page or a burst of saves after each round trip.
const STREAM_WINDOW_BYTES: u32 = 1 << 20;
const CONNECTION_WINDOW_BYTES: u32 = 4 << 20;

/// What a node allows for it by default.
pub(crate) const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// hyper sends the pings, but [`Watched`] judges the silence.
const NEVER: Duration = Duration::from_secs(365 * 86_400);

trait Socket: AsyncRead + AsyncWrite + Send + Unpin {}
impl<S: AsyncRead + AsyncWrite + Send + Unpin> Socket for S {}

type Driver = http2::Connection<TokioIo<Watched<Box<dyn Socket>>>, Body, TokioExecutor>;

/// It closes when all clones and all of its streams are gone.
#[derive(Clone)]
pub(crate) struct Connection {
    /// Scheme and authority.
    origin: Uri,
    /// Names it in a probe.
    name: HeaderValue,
    sender: http2::SendRequest<Body>,
    driver: Weak<Mutex<Driver>>,
    /// Why it has ended. A request that comes too late is only told that it was cancelled.
    failure: Arc<OnceLock<Status>>,
}

impl Connection {
    pub(crate) async fn open(
        origin: Uri,
        tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
        options: &Options,
        inquiry: impl FnOnce(HeaderValue) -> Box<dyn Inquiry>,
    ) -> Result<Self, StdError> {
        let socket = match origin.host().and_then(Dialer::of_host) {
            Some(dialer) => Box::new(dialer.dial()?),
            None => connect(origin.clone(), tls, options.connect_timeout).await?,
        };
        let name = HeaderValue::from(rand::random::<u64>());
        let socket = Watched::new(socket, options, inquiry(name.clone()));
        let (sender, driver) = http2::Builder::new(TokioExecutor::new())
            .timer(TokioTimer::new())
            .keep_alive_interval(options.keep_alive_interval)
            .keep_alive_timeout(NEVER)
            .keep_alive_while_idle(true)
            // Late answers to calls that were given up count as errors, and by default 1,024 of them end the connection.
            .max_local_error_reset_streams(None)
            .initial_stream_window_size(STREAM_WINDOW_BYTES)
            .initial_connection_window_size(CONNECTION_WINDOW_BYTES)
            .handshake(TokioIo::new(socket))
            .await?;
        let driver = Arc::new(Mutex::new(driver));
        let failure = Arc::new(OnceLock::new());
        let connection =
            Self { origin, name, sender, driver: Arc::downgrade(&driver), failure: Arc::clone(&failure) };
        tokio::spawn(async move {
            if let Err(error) = poll_fn(|context| driver.lock().poll_unpin(context)).await {
                failure.get_or_init(|| Status::from_error(error.into()));
            }
        });
        Ok(connection)
    }

    pub(crate) fn is_closed(&self) -> bool {
        self.sender.is_closed()
    }

    /// How many streams the other side allows at once. That is known from its first response on.
    pub(crate) fn streams_max(&self) -> usize {
        self.driver.upgrade().map_or(0, |driver| driver.lock().current_max_send_streams()).max(1)
    }

    pub(crate) async fn send(mut self, mut request: Request<Body>) -> Result<Response<Body>, Status> {
        let mut parts = uri::Parts::from(self.origin);
        parts.path_and_query = request.uri().path_and_query().cloned();
        *request.uri_mut() = Uri::from_parts(parts).map_err(|error| Status::from_error(error.into()))?;
        request.headers_mut().insert(LINK_KEY, self.name);
        match self.sender.send_request(request).await {
            Ok(response) => Ok(response.map(|body| {
                Body::new(body.map_frame(|frame| {
                    note_arrival();
                    frame
                }))
            })),
            Err(error) => {
                let cause = self.failure.get().filter(|_| error.is_canceled()).cloned();
                Err(cause.unwrap_or_else(|| Status::from_error(error.into())))
            }
        }
    }
}

async fn connect(
    origin: Uri,
    tls: Option<(Arc<ClientConfig>, ServerName<'static>)>,
    patience: Duration,
) -> Result<Box<dyn Socket>, StdError> {
    let mut tcp = HttpConnector::new();
    tcp.enforce_http(false);
    tcp.set_nodelay(true);
    tcp.set_connect_timeout(Some(patience));
    let socket = tcp.oneshot(origin).await?.into_inner();
    let Some((config, name)) = tls else { return Ok(Box::new(socket)) };
    let handshake = timeout(HANDSHAKE_TIMEOUT, TlsConnector::from(config).connect(name, socket));
    Ok(Box::new(handshake.await.map_err(|_elapsed| "TLS handshake timeout")?.map_err(with_advice)?))
}

/// Says what to do if the encryption of the two sides does not fit.
fn with_advice(error: std::io::Error) -> StdError {
    let advice = match error.get_ref().and_then(|inner| inner.downcast_ref()) {
        Some(TlsError::InvalidCertificate(CertificateError::UnknownIssuer)) => {
            "give the authority of the nodes' certificates (--ca)"
        }
        Some(TlsError::InvalidCertificate(
            CertificateError::NotValidForName | CertificateError::NotValidForNameContext { .. },
        )) => "call the node by a name that its certificate has",
        Some(TlsError::InvalidMessage(_)) => {
            "the node does not encrypt: use http://, or start it with tls.certificate"
        }
        _ => return error.into(),
    };
    format!("{error}; {advice}").into()
}
