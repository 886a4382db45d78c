//! A port that takes TLS, plain text or both, told apart by the first byte.

use std::{
    any::Any,
    borrow::Borrow,
    io,
    net::{IpAddr, Ipv4Addr},
    pin::Pin,
    sync::Arc,
    task::{Context, Poll},
    time::Duration,
};

use futures::{Stream, StreamExt};
use tokio::{
    io::{DuplexStream, ReadBuf},
    net::TcpStream,
    time::{Instant, timeout_at},
};
use tokio_rustls::{TlsAcceptor, rustls::ServerConfig, server::TlsStream};
use tokio_util::either::Either;
use tonic::transport::server::Connected;
use x509_parser::{extensions::GeneralName, parse_x509_certificate};

use super::{Refusals, TLS_HANDSHAKE, refuse_in_clear};
use crate::network::{
    http1,
    listener::{Connection, Greeting, greeted_stream},
};

/// What HTTP/1.1 is called while a connection is set up.
const HTTP1: &[u8] = b"http/1.1";

/// Which connections a port takes.
#[derive(Clone, Copy, Debug)]
pub struct Entrance {
    /// Also those without TLS, although the port has a certificate.
    pub takes_plain: bool,
    /// How long the handshake of TLS and the first bytes of HTTP may take together.
    pub handshake: Duration,
    /// What the port speaks.
    pub versions: HttpVersions,
}

/// The versions of HTTP that a port offers in the handshake of TLS.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum HttpVersions {
    /// HTTP/1.1.
    One,
    /// HTTP/2.
    Two,
    /// HTTP/2, and HTTP/1.1 for callers without it.
    Both,
}

/// What a connection shows of its caller. Each request has it among its extensions.
#[derive(Clone, Debug, Default)]
pub struct CallerInfo {
    /// Where it comes from.
    pub host: Option<IpAddr>,
    /// The certificate that it showed, if the authority of clients has signed that.
    pub certificate: Option<Arc<ClientCertificate>>,
    /// The connection has TLS.
    pub is_encrypted: bool,
    /// The caller's port; 0 in this process.
    pub port: u16,
    /// What the server has [attached](Accepted::attach) to the connection.
    pub attachment: Option<Arc<dyn Any + Send + Sync>>,
}

/// What a verified certificate says.
#[derive(Debug, PartialEq, Eq)]
pub struct ClientCertificate {
    /// Its common names and alternative names.
    pub names: Vec<String>,
    /// The end of its validity, milliseconds since 1970.
    pub expires_at_ms: u64,
}

impl ClientCertificate {
    /// Reads a certificate in DER; nothing if it is none.
    pub fn parse(der: &[u8]) -> Option<Self> {
        let (_, certificate) = parse_x509_certificate(der).ok()?;
        let common =
            certificate.subject().iter_common_name().filter_map(|name| name.as_str().ok().map(str::to_owned));
        let alternatives = certificate.subject_alternative_name().ok().flatten();
        let alternatives = alternatives
            .iter()
            .flat_map(|extension| &extension.value.general_names)
            .filter_map(|name| match name {
                GeneralName::DNSName(text) | GeneralName::RFC822Name(text) | GeneralName::URI(text) => {
                    Some((*text).to_owned())
                }
                GeneralName::IPAddress(bytes) => {
                    let v4 = <[u8; 4]>::try_from(*bytes).map(IpAddr::from);
                    v4.or_else(|_| <[u8; 16]>::try_from(*bytes).map(IpAddr::from))
                        .ok()
                        .map(|address| address.to_string())
                }
                _ => None,
            });
        let seconds = u64::try_from(certificate.validity().not_after.timestamp()).unwrap_or(0);
        Some(Self {
            names: common.chain(alternatives).collect(),
            expires_at_ms: seconds.saturating_mul(1_000),
        })
    }
}

type Socket = Either<Connection, Box<TlsStream<Connection>>>;

/// A connection that has passed its [`Entrance`].
#[derive(Debug)]
pub struct Accepted {
    stream: Either<Socket, DuplexStream>,
    greeting: Greeting,
    caller: CallerInfo,
}

greeted_stream!(Accepted);

impl Accepted {
    /// Adds state that all requests of the connection share, and that is dropped with it.
    #[must_use]
    pub fn attach<T: Any + Send + Sync>(mut self, state: impl FnOnce(&CallerInfo) -> Arc<T>) -> Self {
        self.caller.attachment = Some(state(&self.caller));
        self
    }
}

impl Entrance {
    /// A caller in this process needs no TLS, and otherwise counts as one on loopback.
    pub fn accept_in_process(self, stream: DuplexStream) -> Accepted {
        Accepted {
            stream: Either::Right(stream),
            greeting: Greeting::until(Instant::now() + self.handshake),
            caller: CallerInfo { host: Some(Ipv4Addr::LOCALHOST.into()), ..CallerInfo::default() },
        }
    }
}

impl Connected for Accepted {
    type ConnectInfo = CallerInfo;

    fn connect_info(&self) -> CallerInfo {
        self.caller.clone()
    }
}

/// The `connections` that pass. `config` gives the present certificate; without one all connections are plain.
pub(super) fn accept_all(
    connections: impl Stream<Item = io::Result<Connection>>,
    entrance: Entrance,
    config: impl Fn() -> Option<Arc<ServerConfig>>,
) -> impl Stream<Item = io::Result<Accepted>> {
    let refusals = Arc::<Refusals>::default();
    let accepted = connections.map(move |connection| {
        let (config, refusals, deadline) =
            (config(), Arc::clone(&refusals), Instant::now() + entrance.handshake);
        async move {
            let connection = match connection {
                Ok(connection) => connection.without_greeting(),
                Err(error) => return Some(Err(error)),
            };
            let address = Borrow::<TcpStream>::borrow(&connection).peer_addr().ok();
            let stream = timeout_at(deadline, handshake(connection, entrance, config)).await;
            let stream = stream.unwrap_or_else(|_| Err("its handshake took too long".to_owned()));
            let stream = stream.map_err(|why| refusals.report(address, "of a caller", &why)).ok()??;
            let certificate = match &stream {
                Either::Right(stream) => stream.get_ref().1.peer_certificates().and_then(<[_]>::first),
                Either::Left(_) => None,
            };
            let certificate = certificate.and_then(|der| ClientCertificate::parse(der)).map(Arc::new);
            let host = address.map(|address| address.ip().to_canonical());
            let caller = CallerInfo {
                host,
                certificate,
                is_encrypted: matches!(stream, Either::Right(_)),
                port: address.map_or(0, |address| address.port()),
                attachment: None,
            };
            Some(Ok(Accepted { stream: Either::Left(stream), greeting: Greeting::until(deadline), caller }))
        }
    });
    // The listener bounds their number. A smaller bound here would let slow callers hold up all others.
    accepted.buffer_unordered(usize::MAX).filter_map(std::future::ready)
}

/// Nothing for a caller that hangs up without a word, as probes of load balancers do.
async fn handshake(
    mut connection: Connection,
    entrance: Entrance,
    config: Option<Arc<ServerConfig>>,
) -> Result<Option<Socket>, String> {
    let Some(mut config) = config else { return Ok(Some(Either::Left(connection))) };
    let mut first = [0];
    if !Borrow::<TcpStream>::borrow(&connection).peek(&mut first).await.is_ok_and(|read| read > 0) {
        return Ok(None);
    }
    if first != [TLS_HANDSHAKE] {
        if entrance.takes_plain {
            return Ok(Some(Either::Left(connection)));
        }
        let advice = "this port takes TLS only: put https:// before its address, and give the authority of its certificate (--ca)";
        if entrance.versions == HttpVersions::Both && http1::is_spoken(connection.borrow()).await {
            http1::refuse(&mut connection, http1::BAD_REQUEST, advice).await;
        } else if entrance.versions != HttpVersions::One {
            refuse_in_clear(&mut connection, advice).await;
        }
        return Err("it does not encrypt".to_owned());
    }
    match entrance.versions {
        HttpVersions::One => Arc::make_mut(&mut config).alpn_protocols = vec![HTTP1.to_vec()],
        HttpVersions::Two => {}
        HttpVersions::Both => Arc::make_mut(&mut config).alpn_protocols.push(HTTP1.to_vec()),
    }
    let stream = TlsAcceptor::from(config).accept(connection).await.map_err(|error| error.to_string())?;
    Ok(Some(Either::Right(Box::new(stream))))
}
