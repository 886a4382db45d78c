//! Contends for the relay of each boundary, as boundaries come and go.

use std::{collections::HashMap, sync::Arc, time::Duration};

use futures::{FutureExt, future::BoxFuture};
use tidemark_raft::environment::Executor;
use tidemark_state_machine::{Boundary, LeaseName, catalog::ADMIN_BOUNDARY};
use tidemark_storage::EventId;
use tokio_util::sync::CancellationToken;

use super::{Shared, events, hints};
use crate::config::RelayMode;

/// How long a node keeps its relays without a connection.
const GIVE_UP: Duration = Duration::from_secs(5);

/// Boundaries that come together are taken up together.
const PAUSE: Duration = Duration::from_millis(50);

/// Runs as long as the node does.
pub(super) async fn run(shared: Arc<Shared>, executor: Arc<dyn Executor>) {
    // What is dropped ends with this task, and this task with the node.
    let mut running = HashMap::<(String, EventId), Ends>::new();
    let mut changes = shared.catalog.changes();
    loop {
        changes.mark_unchanged();
        let active = shared.catalog.active();
        let wanted = |boundary: &&Arc<Boundary>| boundary.definition.name != ADMIN_BOUNDARY;
        let active: HashMap<_, _> = active
            .iter()
            .filter(wanted)
            .map(|boundary| ((boundary.definition.name.clone(), boundary.incarnation), boundary))
            .collect();
        running.retain(|life, _| active.contains_key(life));
        for (life, boundary) in active {
            running.entry(life).or_insert_with(|| {
                let token = CancellationToken::new();
                let contending = contend(Arc::clone(&shared), Arc::clone(boundary));
                executor.spawn(token.clone().run_until_cancelled_owned(contending).map(drop).boxed());
                Ends(token)
            });
        }
        if changes.changed().await.is_err() {
            return;
        }
        tokio::time::sleep(PAUSE).await;
    }
}

/// Ends a task when it is dropped.
struct Ends(CancellationToken);

impl Drop for Ends {
    fn drop(&mut self) {
        self.0.cancel();
    }
}

async fn contend(shared: Arc<Shared>, boundary: Arc<Boundary>) {
    let lease = LeaseName::relay(boundary.hash(), boundary.incarnation);
    let leases = shared.leases.clone();
    let connection = shared.connection.clone();
    let duty = move |held| {
        let (shared, boundary) = (Arc::clone(&shared), Arc::clone(&boundary));
        let publishing: BoxFuture<'static, ()> = Box::pin(async move {
            let connection = shared.connection.clone();
            let publishing: BoxFuture<'static, ()> = match shared.options.mode {
                RelayMode::Hint => Box::pin(hints::run(shared, boundary, held)),
                RelayMode::Event => Box::pin(events::run(shared, boundary, held)),
            };
            tokio::select! {
                () = publishing => {}
                // Another node may reach NATS.
                () = connection.missing_for(GIVE_UP) => {}
            }
        });
        publishing
    };
    let able = move || {
        let connection = connection.clone();
        let there: BoxFuture<'static, ()> = Box::pin(async move { connection.there().await });
        there
    };
    leases.hold(lease, able, duty).await;
}
