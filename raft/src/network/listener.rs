//! A listener that holds a bounded number of connections, so that callers cannot take the descriptors of log and database.

mod connection;

use std::{io, net::SocketAddr, sync::Arc, task::Poll, time::Duration};

use futures::{Stream, TryStreamExt};
use tidemark_proto::ApiError;
use tokio::{
    net::{TcpListener, TcpStream},
    sync::Semaphore,
    time::Instant,
};
use tonic::Status;

pub use self::connection::Connection;
pub(super) use self::connection::{Greeting, greeted_stream};
use super::{http1, socket};

/// A caller that is refused has this long to make a call and hear why.
const REFUSAL_TIMEOUT: Duration = Duration::from_secs(1);

/// A system that is out of descriptors or memory fails each `accept` at once.
const ACCEPT_AGAIN: Duration = Duration::from_millis(100);

/// Refused callers retry at once, so the warning is logged at most once in this time.
const WARN_EVERY: Duration = Duration::from_secs(10);

/// How many descriptors the callers of a listener may take.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Bounds {
    /// Connections that are served.
    pub connections: usize,
    /// Further ones, whose gRPC calls get `LIMIT_EXCEEDED`, or 503 over HTTP/1. Any beyond these are closed without a word.
    pub refusals: usize,
}

/// One or more sockets that share their [`Bounds`].
#[derive(Debug)]
pub struct Listener {
    sockets: Vec<TcpListener>,
    address: SocketAddr,
    maximum: usize,
    connections: Arc<Semaphore>,
    refusals: Arc<Semaphore>,
    warned: Option<Instant>,
}

impl Listener {
    /// Listens on `address`.
    ///
    /// # Errors
    ///
    /// What the system reports.
    pub async fn bind(address: SocketAddr, bounds: Bounds) -> io::Result<Self> {
        let socket = TcpListener::bind(address).await?;
        Ok(Self {
            address: socket.local_addr()?,
            sockets: vec![socket],
            maximum: bounds.connections,
            connections: Arc::new(Semaphore::new(bounds.connections)),
            refusals: Arc::new(Semaphore::new(bounds.refusals)),
            warned: None,
        })
    }

    /// Listens on `address`, too.
    ///
    /// # Errors
    ///
    /// What the system reports.
    pub async fn add(&mut self, address: SocketAddr) -> io::Result<()> {
        self.sockets.push(TcpListener::bind(address).await?);
        Ok(())
    }

    /// The first address, with the port that it got.
    pub fn address(&self) -> SocketAddr {
        self.address
    }

    /// The next connection that is within the bounds, and where it comes from.
    pub async fn accept(&mut self) -> (Connection, SocketAddr) {
        loop {
            match self.next_caller().await {
                Ok((stream, caller)) => match Arc::clone(&self.connections).try_acquire_owned() {
                    Ok(permit) => return (Connection::new(stream, permit), caller),
                    Err(_) => self.refuse(stream),
                },
                Err(error) if error.kind() == io::ErrorKind::ConnectionAborted => {}
                Err(error) => {
                    self.warn(&error);
                    tokio::time::sleep(ACCEPT_AGAIN).await;
                }
            }
        }
    }

    /// All connections, for a gRPC server.
    pub fn incoming(self) -> impl Stream<Item = io::Result<Connection>> {
        futures::stream::unfold(self, |mut listener| async move {
            Some((Ok(listener.accept().await.0), listener))
        })
    }

    /// As [`incoming`](Self::incoming), with the time-outs of connections between members.
    pub fn members(self) -> impl Stream<Item = io::Result<Connection>> {
        self.incoming().inspect_ok(|connection| socket::prepare(&connection.stream))
    }

    async fn next_caller(&mut self) -> io::Result<(TcpStream, SocketAddr)> {
        // Each socket has its turn.
        self.sockets.rotate_left(1);
        std::future::poll_fn(|context| {
            let mut polled = self.sockets.iter().map(|socket| socket.poll_accept(context));
            polled.find(Poll::is_ready).unwrap_or(Poll::Pending)
        })
        .await
    }

    fn refuse(&mut self, stream: TcpStream) {
        let (limit, maximum) = ("connections".to_owned(), self.maximum as u64);
        let error = ApiError::full(limit, maximum, maximum + 1);
        self.warn(&error);
        let Ok(permit) = Arc::clone(&self.refusals).try_acquire_owned() else { return };
        tokio::spawn(tokio::time::timeout(
            REFUSAL_TIMEOUT,
            answer_calls(Connection::new(stream, permit), error),
        ));
    }

    fn warn(&mut self, error: &dyn std::error::Error) {
        if self.warned.is_none_or(|at| at.elapsed() >= WARN_EVERY) {
            self.warned = Some(Instant::now());
            tracing::warn!(listener = %self.address, "cannot accept a connection: {error}");
        }
    }
}

/// Answers every call with `error`, and tells the caller to connect anew.
async fn answer_calls(mut connection: Connection, error: ApiError) -> Result<(), h2::Error> {
    if http1::is_spoken(&connection.stream).await {
        http1::refuse(&mut connection, http1::UNAVAILABLE, &error.to_string()).await;
        return Ok(());
    }
    let mut calls = h2::server::handshake(connection).await?;
    while let Some((_, mut answer)) = calls.accept().await.transpose()? {
        answer.send_response(Status::from(error.clone()).into_http(), true)?;
        calls.graceful_shutdown();
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use tokio::io::{AsyncReadExt, AsyncWriteExt};

    use super::*;

    #[tokio::test]
    async fn a_caller_that_says_nothing_loses_its_place_and_one_that_has_greeted_may_be_silent() {
        let bounds = Bounds { connections: 2, refusals: 0 };
        let mut listener = Listener::bind(([127, 0, 0, 1], 0).into(), bounds).await.expect("a free port");
        let _caller = TcpStream::connect(listener.address()).await.expect("it listens");
        let (mut silent, _) = listener.accept().await;
        let mut caller = TcpStream::connect(listener.address()).await.expect("it listens");
        let (mut greeted, _) = listener.accept().await;
        caller.write_all(&[1; 24]).await.expect("written");
        greeted.read_exact(&mut [0; 24]).await.expect("read");
        assert_eq!(rustix::net::sockopt::socket_keepalive(&greeted.stream), Ok(true), "TCP looks after it");

        tokio::time::pause();
        let an_hour = Duration::from_secs(3_600);
        let read = tokio::time::timeout(an_hour, silent.read_u8()).await.expect("it ends");
        assert_eq!(read.map_err(|error| error.kind()), Err(io::ErrorKind::TimedOut));
        tokio::time::timeout(an_hour, greeted.read_u8()).await.expect_err("it stays");
    }
}
