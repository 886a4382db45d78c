//! Relays to NATS: duties that tell others of a boundary's events, each on whichever node holds the boundary's lease.
//!
//! Nothing depends on them: saves, reads and subscriptions are the same with NATS down, slow or never configured.
//!
//! **Invariant**: the lease is checked before each publication. In mode `hint` at most one message of a holder is under way.
//! In mode `event` every message names the place in the stream that it is for, so what an old holder still sends is refused,
//! or is exactly the event that the stream lacked next.

mod checkpoint;
mod connect_options;
mod connection;
mod events;
mod hints;
mod history;
mod message;
mod owner;
mod requests;
mod resume;
mod stream;
mod supervisor;
mod window;

pub use connect_options::ConnectError;
pub(crate) use connect_options::ConnectOptions;

use std::{
    sync::{Arc, Weak},
    time::Duration,
};

use backon::ExponentialBuilder;
use tidemark_proto::{ApiError, v1::RelayState};
use tidemark_raft::{Handle, environment::Environment};
use tokio::sync::OnceCell;

use self::{connection::Connection, message::Publisher};
use crate::{
    api::Api,
    catalog::Catalog,
    config::{MissingStream, RelayMode},
    lease_holder::{HeldLease, LeaseHolder},
    relay_status::{RelayStates, RelayStatusGuard},
};

/// The first pause after a failure.
const BACKOFF_MIN: Duration = Duration::from_millis(50);

/// The longest such pause.
const BACKOFF_MAX: Duration = Duration::from_secs(5);

/// The pauses after failures in a row.
const BACKOFF: ExponentialBuilder =
    ExponentialBuilder::new().with_min_delay(BACKOFF_MIN).with_max_delay(BACKOFF_MAX).without_max_times();

/// How relays publish.
#[derive(Clone, Debug)]
pub struct Options {
    /// Hints or events.
    pub mode: RelayMode,
    /// The first token of every subject.
    pub prefix: String,
    /// Replicas of streams that a relay creates.
    pub replicas: usize,
    /// What happens when a stream is gone.
    pub missing_stream: MissingStream,
}

/// What an operator has decided after a recovery. The texts are the settings of `nats`.
#[derive(Default)]
pub(crate) struct Recovery {
    pub(crate) take_over: Option<String>,
    pub(crate) resume_after: Option<String>,
    /// With the engine `memory`, each start begins another cluster.
    pub(crate) is_volatile: bool,
}

fn entries(setting: Option<&str>) -> impl Iterator<Item = &str> {
    setting.unwrap_or_default().split(',').map(str::trim)
}

/// What relays work with.
pub struct Parts {
    /// The group.
    pub raft: Handle,
    /// Clocks and tasks, which end with the node.
    pub environment: Environment,
    /// The leases of the node.
    pub leases: LeaseHolder,
    /// Knows the boundaries.
    pub catalog: Arc<Catalog>,
    /// Reads events and keeps checkpoints.
    pub api: Weak<Api>,
    /// What is shown of relays.
    pub states: Arc<RelayStates>,
    /// How they publish.
    pub options: Options,
}

/// What all relays of a node share.
struct Shared {
    raft: Handle,
    leases: LeaseHolder,
    catalog: Arc<Catalog>,
    api: Weak<Api>,
    states: Arc<RelayStates>,
    options: Options,
    recovery: Recovery,
    has_asked_archive: OnceCell<()>,
    connection: Connection,
}

impl Shared {
    fn publisher(&self, held: &HeldLease) -> Publisher {
        Publisher { node_id: self.raft.identity().node_id, epoch: held.epoch() }
    }

    /// Waits for a connection, and shows that it does.
    async fn connected(&self, shown: &RelayStatusGuard) {
        if !self.connection.is_there() {
            shown.failed(RelayState::Connecting, self.connection.problem());
            self.connection.there().await;
        }
    }
}

/// Starts to contend for the relays of all boundaries, and to listen for hints of others.
///
/// # Errors
///
/// [`ConnectError`] of files that the configuration names. A server that cannot be reached is tried again for ever.
pub(crate) async fn start(
    parts: Parts,
    nats: &ConnectOptions,
    recovery: Recovery,
) -> Result<(), ConnectError> {
    let Parts { raft, environment, leases, catalog, api, states, options } = parts;
    let node_id = raft.identity().node_id;
    let connection = Connection::open(nats, node_id, &*environment.executor, Arc::clone(&states)).await?;
    let shared = Arc::new(Shared {
        raft,
        leases,
        catalog,
        api,
        states,
        options,
        recovery,
        has_asked_archive: OnceCell::new(),
        connection,
    });
    environment.executor.spawn(Box::pin(hints::listen(Arc::clone(&shared))));
    environment.executor.spawn(Box::pin(supervisor::run(shared, Arc::clone(&environment.executor))));
    Ok(())
}

/// Why a relay stopped publishing for now.
#[derive(Debug, thiserror::Error)]
enum Stop {
    /// The lease is over.
    #[error("the lease is over")]
    LeaseLost,
    /// The boundary is gone.
    #[error("the boundary was deleted")]
    Deleted,
    /// The stream does not end where expected: another publisher wrote meanwhile.
    #[error("the stream does not end where the relay expected: {0}")]
    Moved(String),
    /// A fault that may pass.
    #[error("{0}")]
    Failed(String),
    /// A fault that only an operator can fix.
    #[error("{0}")]
    Stuck(String),
}

impl From<ApiError> for Stop {
    fn from(error: ApiError) -> Self {
        if matches!(error, ApiError::BoundaryDeleted { .. }) {
            Self::Deleted
        } else {
            Self::Failed(format!("read the boundary: {error}"))
        }
    }
}
