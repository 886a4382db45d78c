//! A TCP proxy before a slow link, as a tunnel or the sidecar of a service mesh is.
//!
//! It acknowledges megabytes at once and passes them on slowly. So the sender's kernel sees a fast link, and a keep-alive
//! waits for seconds behind the data of its connection.

use std::{
    io,
    net::{Ipv4Addr, SocketAddr},
    sync::Arc,
    time::Duration,
};

use parking_lot::Mutex;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt, copy},
    net::{
        TcpListener, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    task::JoinSet,
    time::{Instant, sleep_until},
};
use tokio_util::io::simplex;

/// For each direction of each connection.
const BUFFER_BYTES: usize = 16 << 20;

/// Connections take turns on the link with this much.
const CHUNK_BYTES: usize = 8 << 10;

/// A sender that was woken late may make up for this much time.
const BURST: Duration = Duration::from_millis(20);

/// One direction of the slow link.
struct Pace {
    bytes_per_second: u64,
    free_at: Mutex<Instant>,
}

impl Pace {
    fn new(bytes_per_second: u64) -> Arc<Self> {
        Arc::new(Self { bytes_per_second, free_at: Mutex::new(Instant::now()) })
    }

    /// Reserves the link for `bytes`, and returns when they will have passed.
    fn reserve(&self, bytes: usize) -> Instant {
        let takes = Duration::from_secs_f64(bytes as f64 / self.bytes_per_second as f64);
        let mut free_at = self.free_at.lock();
        *free_at = (*free_at).max(Instant::now() - BURST) + takes;
        *free_at
    }
}

/// The proxy. Its connections break when it is dropped.
pub(super) struct DeepProxy {
    host: Ipv4Addr,
    to_targets: Arc<Pace>,
    from_targets: Arc<Pace>,
    listeners: JoinSet<()>,
}

impl DeepProxy {
    /// A proxy on `host`, whose connections share `bytes_per_second` in each direction.
    pub(super) fn new(host: Ipv4Addr, bytes_per_second: u64) -> Self {
        let (to_targets, from_targets) = (Pace::new(bytes_per_second), Pace::new(bytes_per_second));
        Self { host, to_targets, from_targets, listeners: JoinSet::new() }
    }

    /// Listens at a new port for connections to `target`, and returns its address.
    pub(super) async fn front(&mut self, target: String) -> io::Result<SocketAddr> {
        let listener = TcpListener::bind((self.host, 0)).await?;
        let address = listener.local_addr()?;
        let paces = [Arc::clone(&self.to_targets), Arc::clone(&self.from_targets)];
        self.listeners.spawn(async move {
            let mut connections = JoinSet::new();
            while let Ok((caller, _)) = listener.accept().await {
                connections.spawn(connect(caller, target.clone(), paces.clone()));
            }
        });
        Ok(address)
    }
}

/// Passes data both ways, until one side ends.
async fn connect(caller: TcpStream, target: String, [there, back]: [Arc<Pace>; 2]) -> io::Result<()> {
    let target = TcpStream::connect(target).await?;
    caller.set_nodelay(true)?;
    target.set_nodelay(true)?;
    let (from_caller, to_caller) = caller.into_split();
    let (from_target, to_target) = target.into_split();
    tokio::select! {
        ended = pass(from_caller, to_target, &there) => ended,
        ended = pass(from_target, to_caller, &back) => ended,
    }
}

async fn pass(mut from: OwnedReadHalf, mut to: OwnedWriteHalf, pace: &Pace) -> io::Result<()> {
    let (mut buffer, mut buffered) = simplex::new(BUFFER_BYTES);
    let filling = async {
        copy(&mut from, &mut buffer).await?;
        buffer.shutdown().await
    };
    let draining = async {
        let mut chunk = vec![0; CHUNK_BYTES];
        while let count @ 1.. = buffered.read(&mut chunk).await? {
            sleep_until(pace.reserve(count)).await;
            to.write_all(&chunk[..count]).await?;
        }
        Ok(())
    };
    tokio::try_join!(filling, draining).map(drop)
}
