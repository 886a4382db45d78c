//! Mutual TLS between members: their certificates, and connecting and accepting with them.
//!
//! Both sides of a connection need a certificate signed by the same authority, and the called side needs one for
//! the name or address that the caller used. Every holder of such a certificate is trusted as a member, so the
//! authority should sign only for members.

mod accepted;
mod clients;

use std::{borrow::Borrow, io, net::SocketAddr, sync::Arc, time::Duration};

use arc_swap::ArcSwap;
use futures::StreamExt;
use hyper_util::rt::TokioIo;
use parking_lot::Mutex;
use tidemark_proto::tls::{Identity, Verifier, all_in, first_in, grpc_client, provider, unsupported};
use tokio::{
    io::{AsyncBufReadExt, AsyncRead, AsyncWrite, BufReader},
    net::{TcpListener, TcpStream},
    time::Instant,
};
use tokio_rustls::{
    TlsAcceptor, TlsConnector,
    rustls::{
        self, ClientConfig, RootCertStore, ServerConfig,
        client::danger::ServerCertVerifier,
        pki_types::{CertificateDer, ServerName, UnixTime},
        server::danger::ClientCertVerifier,
    },
    server::TlsStream,
};
use tokio_util::either::Either;
use tonic::transport::Uri;
use tower::{Service, service_fn};

pub use self::{
    accepted::{Accepted, CallerInfo, ClientCertificate, Entrance, HttpVersions},
    clients::{ClientsPem, ServerCertificate, system_roots},
};
use super::{listener::Connection, socket};

type Encrypted = BufReader<tokio_rustls::client::TlsStream<TcpStream>>;
type ClientStream = Either<Encrypted, TcpStream>;

/// A caller that does not show its certificate in this time is let go.
const HANDSHAKE_TIMEOUT: Duration = Duration::from_secs(5);

/// How long a new connection waits for the first word of the other side.
const GREETING_TIMEOUT: Duration = Duration::from_millis(200);

/// Connections that show their certificates at the same time; others wait.
const HANDSHAKES_MAX: usize = 256;

/// What HTTP/2 is called while a connection is set up.
const HTTP2: &[u8] = b"h2";

/// Certificates and a key as they stand in files, each in PEM.
#[derive(Clone, PartialEq, Eq)]
pub struct Pem {
    /// The authority that signs for all members; several while one replaces another.
    pub authority: Vec<u8>,
    /// This member's certificate, and what leads from it to the authority.
    pub certificate: Vec<u8>,
    /// The key of that certificate.
    pub key: Vec<u8>,
}

impl std::fmt::Debug for Pem {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        // The key must not get into a log.
        f.write_str("Pem")
    }
}

/// Why certificates cannot be used.
#[derive(Debug, thiserror::Error)]
pub enum CertificateError {
    /// The authority's certificate cannot be read.
    #[error("the certificate of the authority: {0}")]
    Authority(#[source] rustls::pki_types::pem::Error),
    /// There is none where the authority should be.
    #[error("there is no certificate of an authority")]
    NoAuthority,
    /// The authority's certificate is invalid.
    #[error("the certificate of the authority: {0}")]
    InvalidAuthority(#[source] rustls::Error),
    /// This member's certificate cannot be read.
    #[error("the certificate: {0}")]
    Certificate(#[source] rustls::pki_types::pem::Error),
    /// The key cannot be read.
    #[error("the key: {0}")]
    Key(#[source] rustls::pki_types::pem::Error),
    /// Certificate and key do not belong together, or are invalid.
    #[error("the certificate and its key: {0}")]
    Mismatch(#[source] rustls::Error),
    /// Callers could not be checked.
    #[error("cannot verify members with the certificate of the authority: {0}")]
    Verifier(#[source] rustls::client::VerifierBuilderError),
    /// The certificate or its key is of an unsupported kind.
    #[error("{0}")]
    Unsupported(&'static str),
    /// Members with the same authorities would not accept this one.
    #[error(
        "other members would reject peer_tls.certificate ({0}): it must be signed by peer_tls.ca and not by tls.client_ca, be valid now, name this node's host, and allow serverAuth and clientAuth"
    )]
    Rejected(#[source] rustls::Error),
}

struct Loaded {
    server: Arc<ServerConfig>,
    client: Arc<ClientConfig>,
    verifier: Arc<Verifier>,
    chain: Vec<CertificateDer<'static>>,
    expires_at_ms: Option<u64>,
    authority_expires_at_ms: Option<u64>,
}

impl Loaded {
    fn check(&self, host: Option<&str>) -> Result<(), CertificateError> {
        let ((leaf, rest), now) =
            (self.chain.split_first().expect("a key fits no empty chain"), UnixTime::now());
        self.verifier.verify_client_cert(leaf, rest, now).map_err(CertificateError::Rejected)?;
        let Some(name) = host.and_then(|host| ServerName::try_from(host).ok()) else { return Ok(()) };
        self.verifier
            .verify_server_cert(leaf, rest, &name, &[], now)
            .map(drop)
            .map_err(CertificateError::Rejected)
    }
}

/// The certificates of this member. They can be exchanged: connections that are made later use the new ones.
#[derive(Clone)]
pub struct Certificates {
    loaded: Arc<ArcSwap<Loaded>>,
    are_optional: bool,
}

impl std::fmt::Debug for Certificates {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.debug_struct("Certificates").finish_non_exhaustive()
    }
}

impl Certificates {
    /// Certificates to begin with.
    ///
    /// # Errors
    ///
    /// [`CertificateError`] if they are invalid. Whether they are still valid shows when others see them.
    pub fn new(pem: &Pem) -> Result<Self, CertificateError> {
        Self::distrusting(pem, &[])
    }

    /// As [`new`](Self::new). What `client_authority`, in PEM, has signed is no member, even if it is under the members' root.
    ///
    /// # Errors
    ///
    /// As [`new`](Self::new).
    pub fn distrusting(pem: &Pem, client_authority: &[u8]) -> Result<Self, CertificateError> {
        Ok(Self {
            loaded: Arc::new(ArcSwap::from_pointee(load(pem, client_authority)?)),
            are_optional: false,
        })
    }

    /// The same, for a cluster in which some members have none yet: connections to those are not encrypted.
    #[must_use]
    pub fn optional(self) -> Self {
        Self { are_optional: true, ..self }
    }

    /// Whether they are [`optional`](Self::optional).
    pub fn are_optional(&self) -> bool {
        self.are_optional
    }

    /// When this member's certificate ends, milliseconds since 1970.
    pub fn expires_at_ms(&self) -> Option<u64> {
        self.loaded.load().expires_at_ms
    }

    /// As [`secure`](Self::secure), and also callers that do not encrypt.
    pub fn secure_or_plain(
        self,
        connections: impl futures::Stream<Item = io::Result<Connection>>,
    ) -> impl futures::Stream<Item = io::Result<Accepted>> {
        let entrance =
            Entrance { takes_plain: true, handshake: HANDSHAKE_TIMEOUT, versions: HttpVersions::Two };
        accepted::accept_all(connections, entrance, move || Some(Arc::clone(&self.loaded.load().server)))
    }

    /// Uses others from now on.
    ///
    /// # Errors
    ///
    /// [`CertificateError`]; the present ones stay in use.
    pub fn replace(&self, pem: &Pem) -> Result<(), CertificateError> {
        self.loaded.store(Arc::new(load(pem, &[])?));
        Ok(())
    }

    /// Uses `new` from now on, unless members would reject them at `host` and accept the present ones.
    ///
    /// # Errors
    ///
    /// [`CertificateError::Rejected`], also if the present ones were no better and are replaced.
    pub fn reload(&self, new: &Self, host: Option<&str>) -> Result<(), CertificateError> {
        let checked = new.loaded.load().check(host);
        if checked.is_ok() || self.loaded.load().check(host).is_err() {
            self.loaded.store(new.loaded.load_full());
        }
        checked
    }

    /// When the first of the authorities expires, milliseconds since 1970.
    pub fn authority_expires_at_ms(&self) -> Option<u64> {
        self.loaded.load().authority_expires_at_ms
    }

    /// Makes the connections of a gRPC channel to another member.
    pub fn connector(
        &self,
    ) -> impl Service<Uri, Response = TokioIo<ClientStream>, Error = io::Error, Future: Send>
    + Clone
    + Send
    + 'static {
        let certificates = self.clone();
        service_fn(move |target: Uri| {
            let certificates = certificates.clone();
            async move {
                certificates
                    .connect(
                        &target,
                        socket::Timeouts { connect: HANDSHAKE_TIMEOUT, acknowledge: HANDSHAKE_TIMEOUT },
                    )
                    .await
                    .map(TokioIo::new)
            }
        })
    }

    /// A connection to the member at `target`, if each trusts the other.
    pub(super) async fn connect(&self, target: &Uri, timeouts: socket::Timeouts) -> io::Result<ClientStream> {
        match self.connect_encrypted(target, timeouts).await {
            Ok(stream) => Ok(Either::Left(stream)),
            Err(error) if self.are_optional && does_not_encrypt(&error) => {
                socket::connect(target, timeouts).await.map(Either::Right)
            }
            Err(error) => Err(io::Error::new(error.kind(), untrusted(error))),
        }
    }

    async fn connect_encrypted(&self, target: &Uri, timeouts: socket::Timeouts) -> io::Result<Encrypted> {
        let (host, _) = socket::place(target)?;
        let name = ServerName::try_from(host.to_owned())
            .map_err(|error| io::Error::new(io::ErrorKind::InvalidInput, error))?;
        let stream = socket::connect(target, timeouts).await?;
        let connector = TlsConnector::from(Arc::clone(&self.loaded.load().client));
        let connected = async {
            let mut stream = BufReader::new(connector.connect(name, stream).await?);
            // In TLS 1.3 the client finishes its handshake before the server has checked the client's certificate.
            // The first bytes tell the result: HTTP/2 settings, or an alert for a refusal. A server need not send
            // its settings first, so silence counts as success.
            if let Ok(first) = tokio::time::timeout(GREETING_TIMEOUT, stream.fill_buf()).await
                && first?.is_empty()
            {
                return Err(io::ErrorKind::UnexpectedEof.into());
            }
            Ok::<_, io::Error>(stream)
        };
        connected.await
    }

    /// Callers of `listener` that have shown a certificate of the authority. Others are let go, and the log says why.
    pub fn incoming(
        self,
        listener: TcpListener,
    ) -> impl futures::Stream<Item = io::Result<TlsStream<TcpStream>>> {
        self.secure(socket::incoming(listener))
    }

    /// As [`incoming`](Self::incoming), for connections that were accepted already.
    pub fn secure<S>(
        self,
        connections: impl futures::Stream<Item = io::Result<S>>,
    ) -> impl futures::Stream<Item = io::Result<TlsStream<S>>>
    where
        S: AsyncRead + AsyncWrite + Borrow<TcpStream> + Unpin,
    {
        let refusals = Arc::<Refusals>::default();
        // Side by side: one that is slow to show its certificate holds up no other.
        let checked = connections.map(move |stream| {
            let (certificates, refusals) = (self.clone(), Arc::clone(&refusals));
            async move {
                let stream = match stream {
                    Ok(stream) => stream,
                    Err(error) => return Some(Err(error)),
                };
                let caller = stream.borrow().peer_addr().ok();
                let admitted = tokio::time::timeout(HANDSHAKE_TIMEOUT, certificates.admit(stream)).await;
                let admitted = admitted
                    .unwrap_or_else(|_| Some(Err("it presented no certificate in time".to_owned())))?;
                admitted.map_err(|why| refusals.report(caller, "to the peer listener", &why)).ok().map(Ok)
            }
        });
        checked.buffer_unordered(HANDSHAKES_MAX).filter_map(std::future::ready)
    }

    /// The connection of a caller with a certificate; otherwise why it is refused. Nothing if it has only probed the port.
    async fn admit<S>(&self, mut stream: S) -> Option<Result<TlsStream<S>, String>>
    where
        S: AsyncRead + AsyncWrite + Borrow<TcpStream> + Unpin,
    {
        let mut first = [0];
        let socket: &TcpStream = stream.borrow();
        socket.peek(&mut first).await.ok().filter(|read| *read > 0)?;
        if first != [TLS_HANDSHAKE] {
            refuse_in_clear(&mut stream, "this cluster requires peer certificates: set peer_tls").await;
            return Some(Err("it does not encrypt; see peer_tls in its configuration".to_owned()));
        }
        let acceptor = TlsAcceptor::from(Arc::clone(&self.loaded.load().server));
        Some(acceptor.accept(stream).await.map_err(|error| format!("{error}{}", advice(&error))))
    }
}

/// What the first byte of every TLS connection is.
const TLS_HANDSHAKE: u8 = 0x16;

/// Tells a caller that speaks HTTP/2 without encryption what is missing, in the way that its protocol has for it (RFC 9113,
/// sections 6.5 and 6.8): an empty SETTINGS frame, and GOAWAY with the reason INADEQUATE_SECURITY and a text.
async fn refuse_in_clear(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), text: &str) {
    let mut frames = vec![0, 0, 0, 4, 0, 0, 0, 0, 0];
    frames.extend([0, 0, 8 + text.len() as u8, 7, 0, 0, 0, 0, 0]);
    frames.extend([0, 0, 0, 0, 0, 0, 0, 0x0c]);
    frames.extend(text.as_bytes());
    socket::say_last(stream, &frames).await;
}

/// A refused member retries at once, so refusals are logged at most once in this time.
const REPORT_EVERY: Duration = Duration::from_secs(10);

#[derive(Default)]
struct Refusals {
    reported: Mutex<Option<Instant>>,
}

impl Refusals {
    fn report(&self, caller: Option<SocketAddr>, to: &str, why: &str) {
        let mut reported = self.reported.lock();
        if reported.is_none_or(|at| at.elapsed() >= REPORT_EVERY) {
            *reported = Some(Instant::now());
            tracing::warn!(caller = caller.map(tracing::field::display), "refused a connection {to}: {why}");
        }
    }
}

/// A member without certificates answers a handshake with HTTP/2, or hangs up.
fn does_not_encrypt(error: &io::Error) -> bool {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    matches!(cause, Some(rustls::Error::InvalidMessage(_)))
        || matches!(error.kind(), io::ErrorKind::UnexpectedEof | io::ErrorKind::ConnectionReset)
}

/// The error of a handshake, with what may be the matter.
fn untrusted(error: io::Error) -> String {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    match cause {
        Some(rustls::Error::InvalidMessage(_)) => {
            format!("{error}: the member seems not to encrypt; see peer_tls in its configuration")
        }
        Some(_) => format!("the certificates of this node and the member do not fit together: {error}"),
        None => error.to_string(),
    }
}

/// Advice for the operator of the calling node.
fn advice(error: &io::Error) -> &'static str {
    let cause = error.get_ref().and_then(|cause| cause.downcast_ref::<rustls::Error>());
    match cause {
        Some(rustls::Error::NoCertificatesPresented) => "; see peer_tls in its configuration",
        Some(rustls::Error::InvalidCertificate(_)) => "; all members need certificates of the same authority",
        Some(rustls::Error::AlertReceived(_)) => "; it does not trust the certificate of this member",
        _ => "",
    }
}

fn roots(authorities: &[u8]) -> Result<Arc<RootCertStore>, CertificateError> {
    let mut roots = RootCertStore::empty();
    for authority in all_in(authorities) {
        let authority = authority.map_err(CertificateError::Authority)?;
        roots.add(authority).map_err(CertificateError::InvalidAuthority)?;
    }
    if roots.is_empty() {
        return Err(CertificateError::NoAuthority);
    }
    Ok(Arc::new(roots))
}

fn identity(certificate: &[u8], key: &[u8]) -> Result<Identity, CertificateError> {
    if let Some(why) = unsupported(certificate, key, &provider()) {
        return Err(CertificateError::Unsupported(why));
    }
    let chain = all_in(certificate).collect::<Result<Vec<_>, _>>();
    Ok((chain.map_err(CertificateError::Certificate)?, first_in(key).map_err(CertificateError::Key)?))
}

fn certificates_in(pem: &[u8]) -> Vec<CertificateDer<'static>> {
    all_in(pem).map_while(Result::ok).collect()
}

fn earliest_expiry_ms(pem: &[u8]) -> Option<u64> {
    certificates_in(pem).iter().filter_map(|one| Some(ClientCertificate::parse(one)?.expires_at_ms)).min()
}

fn load(pem: &Pem, client_authority: &[u8]) -> Result<Loaded, CertificateError> {
    roots(&pem.authority)?;
    let (provider, (chain, key)) = (provider(), identity(&pem.certificate, &pem.key)?);
    let verifier = Verifier::new(
        certificates_in(&pem.authority),
        &certificates_in(client_authority),
        Arc::clone(&provider),
    );
    let verifier = verifier.map_err(CertificateError::Verifier)?;
    let server =
        ServerConfig::builder_with_provider(Arc::clone(&provider)).with_safe_default_protocol_versions();
    let mut server = server
        .map_err(CertificateError::Mismatch)?
        .with_client_cert_verifier(verifier.clone())
        .with_single_cert(chain.clone(), key.clone_key())
        .map_err(CertificateError::Mismatch)?;
    server.alpn_protocols = vec![HTTP2.to_vec()];
    let client = grpc_client(provider, verifier.clone(), Some((chain.clone(), key)))
        .map_err(CertificateError::Mismatch)?;
    Ok(Loaded {
        server: Arc::new(server),
        client: Arc::new(client),
        verifier,
        chain,
        expires_at_ms: earliest_expiry_ms(&pem.certificate),
        authority_expires_at_ms: earliest_expiry_ms(&pem.authority),
    })
}
