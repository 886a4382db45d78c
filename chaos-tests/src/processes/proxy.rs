//! A proxy in front of a server that delays, holds or cuts its traffic.

use std::{fs, io, net::SocketAddr, time::Duration};

use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::{
        TcpListener, TcpSocket, TcpStream,
        tcp::{OwnedReadHalf, OwnedWriteHalf},
    },
    sync::{mpsc, watch},
    task::JoinHandle,
    time::{Instant, sleep_until},
};

/// tokio's default.
const BACKLOG: u32 = 1_024;

/// Read at once.
const CHUNK_BYTES: usize = 16 << 10;

/// Chunks that wait for their time.
const CHUNKS: usize = 4_096;

/// What passes.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Way {
    /// Everything, with this delay in each direction.
    Open(Duration),
    /// Everything, at this many bytes per second for each connection and direction. The rest waits in a deep buffer.
    Slow(u32),
    /// What callers send. The answers wait.
    Muted,
    /// Nothing, and callers do not notice: what they send waits.
    Swallowing,
    /// Everything, except that what this process sends waits.
    Barring(u32),
    /// Nothing: connections break, and no new ones are made.
    Cut,
}

/// The proxy. It ends when it is dropped.
pub(super) struct Proxy {
    address: SocketAddr,
    target: watch::Sender<String>,
    way: watch::Sender<Way>,
    /// Changes when all connections must end.
    resets: watch::Sender<()>,
    /// Changes when all connections must stand still for good.
    forgettings: watch::Sender<()>,
    accepting: Option<JoinHandle<()>>,
    /// Keeps the port while the proxy does not listen.
    reserved: Option<TcpSocket>,
}

impl Proxy {
    pub(super) fn start(target: String, way: Way) -> io::Result<Self> {
        Self::start_at(([127, 0, 0, 1], 0).into(), target, way)
    }

    pub(super) fn start_at(address: SocketAddr, target: String, way: Way) -> io::Result<Self> {
        let (socket, target) = (bind(address)?, watch::Sender::new(target));
        let (address, way, resets) = (socket.local_addr()?, watch::Sender::new(way), watch::Sender::new(()));
        let forgettings = watch::Sender::new(());
        let mut proxy =
            Self { address, target, way, resets, forgettings, accepting: None, reserved: Some(socket) };
        proxy.listen().map(|()| proxy)
    }

    /// Takes connections, if it does not yet.
    pub(super) fn listen(&mut self) -> io::Result<()> {
        if let Some(socket) = self.reserved.take() {
            let listener = socket.listen(BACKLOG)?;
            self.accepting = Some(tokio::spawn(accept(
                listener,
                self.target.subscribe(),
                self.way.subscribe(),
                self.resets.clone(),
                self.forgettings.clone(),
            )));
        }
        Ok(())
    }

    /// Refuses new connections, as the port of a dead server does.
    pub(super) async fn refuse(&mut self) -> io::Result<()> {
        if let Some(accepting) = self.accepting.take() {
            accepting.abort();
            // The listener is closed when its task has ended.
            let _ = accepting.await;
            self.reserved = Some(bind(self.address)?);
        }
        Ok(())
    }

    pub(super) fn address(&self) -> SocketAddr {
        self.address
    }

    /// Ends all connections with what they hold. New ones go this `way`.
    pub(super) fn reset(&self, way: Way) {
        self.resets.send_replace(());
        self.set(way);
    }

    /// Passes nothing more on the present connections, and keeps them open, like a firewall that has forgotten them.
    pub(super) fn forget(&self) {
        self.forgettings.send_replace(());
    }

    /// Leads to `target` from now on. If that is another server, all connections end.
    pub(super) fn lead_to(&self, target: String) {
        if self.target.send_replace(target.clone()) != target {
            self.resets.send_replace(());
        }
    }

    pub(super) fn set(&self, way: Way) {
        self.way.send_replace(way);
    }
}

impl Drop for Proxy {
    fn drop(&mut self) {
        self.accepting.iter().for_each(JoinHandle::abort);
    }
}

fn bind(address: SocketAddr) -> io::Result<TcpSocket> {
    let socket = TcpSocket::new_v4()?;
    socket.set_reuseaddr(true)?;
    socket.bind(address).map(|()| socket)
}

async fn accept(
    listener: TcpListener,
    target: watch::Receiver<String>,
    way: watch::Receiver<Way>,
    resets: watch::Sender<()>,
    forgettings: watch::Sender<()>,
) {
    while let Ok((near, caller)) = listener.accept().await {
        if *way.borrow() == Way::Cut {
            continue;
        }
        let (target, mut way, mut reset) = (target.borrow().clone(), way.clone(), resets.subscribe());
        let mut forgotten = forgettings.subscribe();
        tokio::spawn(async move {
            let Ok(far) = TcpStream::connect(target).await else { return };
            // Small messages would wait for acknowledgements otherwise.
            let _ = near.set_nodelay(true).and(far.set_nodelay(true));
            let ((near_in, near_out), (far_in, far_out)) = (near.into_split(), far.into_split());
            let mut known = None;
            let there = pass(near_in, far_out, way.clone(), move |way| match *way {
                Way::Swallowing => false,
                Way::Barring(pid) => {
                    known = known.filter(|(of, _)| *of == pid);
                    !known.get_or_insert_with(|| (pid, has_socket(pid, caller.port()))).1
                }
                Way::Open(_) | Way::Slow(_) | Way::Muted | Way::Cut => true,
            });
            let back = pass(far_in, near_out, way.clone(), |way| *way != Way::Muted);
            // Pinned here, so that they keep their sockets when they are polled no more.
            tokio::pin!(there, back);
            tokio::select! {
                biased;
                _ = reset.changed() => return,
                _ = forgotten.changed() => {}
                () = &mut there => return,
                () = &mut back => return,
                _ = way.wait_for(|way| *way == Way::Cut) => return,
            }
            // An error means that the proxy has ended.
            let _ = reset.changed().await;
        });
    }
}

/// Whether the process has a TCP socket with this local port. proc_net(5) has the columns.
fn has_socket(pid: u32, port: u16) -> bool {
    let descriptors = fs::read_dir(format!("/proc/{pid}/fd")).into_iter().flatten().flatten();
    let own = Vec::from_iter(descriptors.filter_map(|descriptor| fs::read_link(descriptor.path()).ok()));
    fs::read_to_string("/proc/net/tcp").unwrap_or_default().lines().any(|line| {
        let columns = Vec::from_iter(line.split_whitespace());
        columns[1].ends_with(&format!(":{port:04X}"))
            && own.contains(&format!("socket:[{}]", columns[9]).into())
    })
}

async fn pass(
    mut from: OwnedReadHalf,
    mut to: OwnedWriteHalf,
    way: watch::Receiver<Way>,
    mut lets_pass: impl FnMut(&Way) -> bool,
) {
    let mut gate = way.clone();
    let (sender, mut waiting) = mpsc::channel::<(Instant, Vec<u8>)>(CHUNKS);
    let reading = async {
        let mut buffer = vec![0; CHUNK_BYTES];
        let mut last_due = Instant::now();
        while let Ok(count @ 1..) = from.read(&mut buffer).await {
            let delay = match *way.borrow() {
                Way::Open(delay) => delay,
                Way::Slow(bytes_per_second) => {
                    let queued = last_due.saturating_duration_since(Instant::now());
                    queued + Duration::from_secs(count as u64) / bytes_per_second
                }
                Way::Muted | Way::Swallowing | Way::Barring(_) => Duration::ZERO,
                Way::Cut => return,
            };
            last_due = Instant::now() + delay;
            if sender.send((last_due, buffer[..count].to_vec())).await.is_err() {
                return;
            }
        }
        // The other half must get what still waits.
        drop(sender);
    };
    let writing = async {
        while let Some((due, chunk)) = waiting.recv().await {
            sleep_until(due).await;
            if gate.wait_for(&mut lets_pass).await.is_err() || to.write_all(&chunk).await.is_err() {
                return;
            }
        }
    };
    tokio::join!(reading, writing);
}
