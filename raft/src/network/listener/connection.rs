//! An accepted connection, which holds its place in the listener until it is dropped.

use std::{
    borrow::Borrow,
    io,
    pin::Pin,
    task::{Context, Poll},
    time::Duration,
};

use rustix::net::sockopt;
use tokio::{
    io::{AsyncRead, ReadBuf},
    net::TcpStream,
    sync::OwnedSemaphorePermit,
    time::{Instant, Sleep},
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
    greeting: Greeting,
    _place: OwnedSemaphorePermit,
}

/// Ends a connection whose first bytes do not come in time.
#[derive(Debug)]
pub(in crate::network) struct Greeting {
    bytes_left: usize,
    ends: Pin<Box<Sleep>>,
}

impl Greeting {
    pub(in crate::network) fn until(deadline: Instant) -> Self {
        Self { bytes_left: GREETING_BYTES, ends: Box::pin(tokio::time::sleep_until(deadline)) }
    }

    /// Reads from `stream`, or fails if the time is up.
    pub(in crate::network) fn poll_read(
        &mut self,
        stream: &mut (impl AsyncRead + Unpin),
        context: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let before = buffer.filled().len();
        let read = Pin::new(stream).poll_read(context, buffer);
        self.bytes_left = self.bytes_left.saturating_sub(buffer.filled().len() - before);
        if read.is_pending() && self.bytes_left > 0 {
            return self.ends.as_mut().poll(context).map(|()| Err(io::ErrorKind::TimedOut.into()));
        }
        read
    }
}

impl Connection {
    pub(super) fn new(stream: TcpStream, place: OwnedSemaphorePermit) -> Self {
        // Small answers must not wait for the caller's delayed acknowledgement. A failure shows in what follows.
        let _ = stream.set_nodelay(true);
        let _ = probe_when_idle(&stream);
        Self { stream, greeting: Greeting::until(Instant::now() + GREETING_TIMEOUT), _place: place }
    }

    /// The caller decides from now on how long a greeting may take.
    pub(in crate::network) fn without_greeting(mut self) -> Self {
        self.greeting.bytes_left = 0;
        self
    }
}

/// HTTP/1 has no pings, so a caller that has vanished would keep its place for good.
fn probe_when_idle(stream: &TcpStream) -> rustix::io::Result<()> {
    sockopt::set_tcp_keepidle(stream, Duration::from_secs(60))?;
    sockopt::set_tcp_keepintvl(stream, Duration::from_secs(10))?;
    sockopt::set_tcp_keepcnt(stream, 3)?;
    sockopt::set_socket_keepalive(stream, true)
}

/// Implements reading and writing for a type with a `stream` and a `greeting`.
macro_rules! greeted_stream {
    ($type:ty) => {
        impl tokio::io::AsyncRead for $type {
            fn poll_read(
                self: Pin<&mut Self>,
                context: &mut Context<'_>,
                buffer: &mut ReadBuf<'_>,
            ) -> Poll<io::Result<()>> {
                let Self { stream, greeting, .. } = self.get_mut();
                greeting.poll_read(stream, context, buffer)
            }
        }

        impl tokio::io::AsyncWrite for $type {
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
    };
}

pub(in crate::network) use greeted_stream;

greeted_stream!(Connection);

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
