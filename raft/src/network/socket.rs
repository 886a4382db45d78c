//! TCP between members.

use std::{io, time::Duration};

use futures::StreamExt;
use tokio::{
    io::{AsyncRead, AsyncReadExt, AsyncWrite, AsyncWriteExt},
    net::{TcpListener, TcpStream},
};
use tokio_stream::wrappers::TcpListenerStream;
use tonic::transport::Uri;

use super::traffic::STANDSTILL_MAX;
use crate::environment::platform;

/// A port that refuses connections does so within this time.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// A caller that is refused may have sent this much meanwhile.
const UNREAD_MAX_BYTES: u64 = 64 * 1024;

/// Writes the last bytes of a connection.
pub(super) async fn say_last(stream: &mut (impl AsyncRead + AsyncWrite + Unpin), bytes: &[u8]) {
    // A caller that has disconnected needs no answer.
    if stream.write_all(bytes).await.is_ok() && stream.shutdown().await.is_ok() {
        // Closing with something unread would reset the connection, and take the answer with it.
        let _ = tokio::io::copy(&mut stream.take(UNREAD_MAX_BYTES), &mut tokio::io::sink()).await;
    }
}

/// Sets the options of a connection that a member has made to this one. The caller knows its lane, and may give up sooner.
pub(super) fn prepare(stream: &TcpStream) {
    set_options(stream, STANDSTILL_MAX);
}

/// Lets the connection end when sent data stays unacknowledged for `unacknowledged_max` (RFC 5482). A failure to set an option
/// shows in what follows.
fn set_options(stream: &TcpStream, unacknowledged_max: Duration) {
    // Small messages must not wait for the delayed acknowledgement of those before.
    let _ = stream.set_nodelay(true);
    platform::limit_unacknowledged_time(stream, unacknowledged_max);
}

/// The host and port that `target` names.
pub(super) fn place(target: &Uri) -> io::Result<(&str, u16)> {
    let nowhere =
        || io::Error::new(io::ErrorKind::InvalidInput, format!("`{target}` is not of the form HOST:PORT"));
    let (host, port) = target.host().zip(target.port_u16()).ok_or_else(nowhere)?;
    // Addresses of version 6 stand in brackets in an URI.
    Ok((host.trim_start_matches('[').trim_end_matches(']'), port))
}

/// How long TCP may take.
#[derive(Clone, Copy, Debug)]
pub(super) struct Timeouts {
    /// To make a connection, without the handshake of TLS.
    pub(super) connect: Duration,
    /// To acknowledge what was sent.
    pub(super) acknowledge: Duration,
}

/// A connection to the member at `target`.
pub(super) async fn connect(target: &Uri, timeouts: Timeouts) -> io::Result<TcpStream> {
    let connected = tokio::time::timeout(timeouts.connect, TcpStream::connect(place(target)?)).await;
    let stream =
        connected.map_err(|_| io::Error::new(io::ErrorKind::TimedOut, "connecting took too long"))??;
    set_options(&stream, timeouts.acknowledge);
    Ok(stream)
}

pub(super) async fn is_refused(address: String) -> bool {
    let dialled = tokio::time::timeout(REFUSAL_TIMEOUT, TcpStream::connect(address)).await;
    matches!(dialled, Ok(Err(error)) if error.kind() == io::ErrorKind::ConnectionRefused)
}

/// The connections of members to `listener`.
pub fn incoming(listener: TcpListener) -> impl futures::Stream<Item = io::Result<TcpStream>> {
    TcpListenerStream::new(listener).map(|accepted| accepted.inspect(prepare))
}
