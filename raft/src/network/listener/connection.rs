//! An accepted connection, which holds its place in the listener until it is dropped.

use std::{
    borrow::Borrow,
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use tokio::{
    io::{AsyncRead, AsyncWrite, ReadBuf},
    net::TcpStream,
    sync::OwnedSemaphorePermit,
    time::Sleep,
};
use tonic::transport::server::{Connected, TcpConnectInfo};

/// The length of the preface of HTTP/2. The server's pings look after a connection only once that has come.
const GREETING_BYTES: usize = 24;

/// A caller that has not sent that much by then loses its place.
const GREETING_TIMEOUT: Duration = Duration::from_secs(10);

/// A connection of a [`Listener`](super::Listener).
#[derive(Debug)]
pub struct Connection {
    pub(super) stream: TcpStream,
    greeting_bytes_left: usize,
    greeting_ends: Pin<Box<Sleep>>,
    _place: OwnedSemaphorePermit,
}

impl Connection {
    pub(super) fn new(stream: TcpStream, place: OwnedSemaphorePermit) -> Self {
        // Small answers must not wait for the caller's delayed acknowledgement. A failure shows in what follows.
        let _ = stream.set_nodelay(true);
        let greeting_ends = Box::pin(tokio::time::sleep(GREETING_TIMEOUT));
        Self { stream, greeting_bytes_left: GREETING_BYTES, greeting_ends, _place: place }
    }
}

impl AsyncRead for Connection {
    fn poll_read(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(&mut self.stream).poll_read(context, buffer);
        self.greeting_bytes_left = self.greeting_bytes_left.saturating_sub(buffer.filled().len() - before);
        if read.is_pending() && self.greeting_bytes_left > 0 {
            return self.greeting_ends.as_mut().poll(context).map(|()| Err(io::ErrorKind::TimedOut.into()));
        }
        read
    }
}

impl AsyncWrite for Connection {
    fn poll_write(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write(context, bytes)
    }

    fn poll_write_vectored(
        mut self: Pin<&mut Self>,
        context: &mut Context<'_>,
        parts: &[io::IoSlice<'_>],
    ) -> Poll<io::Result<usize>> {
        Pin::new(&mut self.stream).poll_write_vectored(context, parts)
    }

    fn is_write_vectored(&self) -> bool {
        self.stream.is_write_vectored()
    }

    fn poll_flush(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_flush(context)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, context: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.stream).poll_shutdown(context)
    }
}

impl Borrow<TcpStream> for Connection {
    fn borrow(&self) -> &TcpStream {
        &self.stream
    }
}

impl Connected for Connection {
    type ConnectInfo = TcpConnectInfo;

    fn connect_info(&self) -> TcpConnectInfo {
        self.stream.connect_info()
    }
}
