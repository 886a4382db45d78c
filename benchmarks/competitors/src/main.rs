//! Loads another store as `tidemark bench` loads Tidemark, and prints the same line of JSON.
//! `benchmarks/measure.py peers` starts the servers and runs it.

mod etcd;
mod event;
mod history;
mod load;
mod nats;
mod tephra;
mod umadb;

use anyhow::{Result, bail};
use clap::{Parser, ValueEnum};
use event::Event;

/// The allocator of `tidemark bench`, so that the generators cost alike.
#[global_allocator]
static ALLOCATOR: mimalloc::MiMalloc = mimalloc::MiMalloc;

/// A read asks for at most this many events, as that of `tidemark bench` does.
const READ_LIMIT: u32 = 100;

/// A connection to a store.
trait Store: Sized + Send + Sync + 'static {
    async fn connect(address: &str) -> Result<Self>;

    /// Appends all events or none. With `if_new`, only if no account of theirs has an event yet.
    fn append(&self, events: Vec<Event>, if_new: bool) -> impl Future<Output = Result<()>> + Send;

    /// Reads the latest event of the account, and appends only if it still is the latest. Tells whether it was.
    fn decide(&self, event: Event) -> impl Future<Output = Result<bool>> + Send;

    /// Reads the events of an account, up to [`READ_LIMIT`]. Decodes them, and counts them.
    fn read(&self, _account: String) -> impl Future<Output = Result<usize>> + Send {
        async { bail!("this store has no queries by content") }
    }
}

#[derive(Clone, Copy, ValueEnum)]
enum Peer {
    Etcd,
    Nats,
    Tephra,
    Umadb,
}

#[derive(Parser)]
struct Arguments {
    peer: Peer,
    /// HOST:PORT of the server; of the leader, if there are several.
    address: String,
    #[command(flatten)]
    load: load::Load,
}

#[tokio::main]
async fn main() -> Result<()> {
    let Arguments { peer, address, load } = Arguments::parse();
    let report = match peer {
        Peer::Etcd => load.run::<etcd::Etcd>(&address).await,
        Peer::Nats => load.run::<nats::Nats>(&address).await,
        Peer::Tephra => load.run::<tephra::Tephra>(&address).await,
        Peer::Umadb => load.run::<umadb::UmaDb>(&address).await,
    };
    println!("{}", report?);
    Ok(())
}
