//! Mode `hint`: an empty message when there may be something new.

use std::{sync::Arc, time::Duration};

use backon::BackoffBuilder;
use bytes::Bytes;
use futures::StreamExt;
use tidemark_proto::v1::RelayState;
use tidemark_state_machine::Boundary;
use tidemark_storage::BoundaryHash;

use super::{BACKOFF, BACKOFF_MAX, Shared, Stop, message};
use crate::{config::RelayMode, lease_holder::HeldLease, relay_status::RelayStatusGuard};

/// The shortest time between two hints of a boundary. Changes within it share one hint.
const PAUSE: Duration = Duration::from_millis(5);

/// Publishes hints of a boundary while the lease is held: one at the beginning, one whenever the connection was made again,
/// and one for what changed since the one before.
pub(super) async fn run(shared: Arc<Shared>, boundary: Arc<Boundary>, held: HeldLease) {
    let name = &boundary.definition.name;
    let shown = shared.states.show(name, held.epoch().get(), RelayMode::Hint);
    let subject = message::hint_subject(&shared.options.prefix, name);
    let mut listener = shared.raft.listen(boundary.hash());
    let mut connections = shared.connection.changes();
    let mut backoff = BACKOFF.build();
    loop {
        // Both before the hint that is for them: what changes from now on is told by another one.
        listener.take();
        connections.mark_unchanged();
        match publish(&shared, &held, &subject, &shown).await {
            Ok(()) => backoff = BACKOFF.build(),
            Err(Stop::LeaseLost) => return,
            Err(error) => {
                tracing::warn!(boundary = name, %error, "a hint was not published");
                shown.failed(RelayState::Retrying, error.to_string());
                tokio::time::sleep(backoff.next().unwrap_or(BACKOFF_MAX)).await;
                continue;
            }
        }
        tokio::time::sleep(PAUSE).await;
        tokio::select! {
            () = listener.woken() => {}
            () = made_again(&mut connections) => {}
        }
    }
}

async fn made_again(connections: &mut tokio::sync::watch::Receiver<Option<u64>>) {
    while connections.changed().await.is_ok() {
        if connections.borrow_and_update().is_some() {
            return;
        }
    }
    std::future::pending().await
}

async fn publish(
    shared: &Shared,
    held: &HeldLease,
    subject: &str,
    shown: &RelayStatusGuard,
) -> Result<(), Stop> {
    shared.connected(shown).await;
    if !held.is_valid() {
        return Err(Stop::LeaseLost);
    }
    let client = shared.connection.client();
    let failed = |error: &dyn std::fmt::Display| Stop::Failed(error.to_string());
    let headers = shared.publisher(held).headers();
    let published = client.publish_with_headers(subject.to_owned(), headers, Bytes::new()).await;
    published.map_err(|error| failed(&error))?;
    // The next one waits until this one has left.
    client.flush().await.map_err(|error| failed(&error))?;
    shown.published(None);
    Ok(())
}

/// Wakes the readers of whatever boundary a hint is about, for as long as the node runs.
pub(super) async fn listen(shared: Arc<Shared>) {
    let pattern = message::hint_subject(&shared.options.prefix, "*");
    let boundary_at = shared.options.prefix.split('.').count();
    loop {
        match shared.connection.client().subscribe(pattern.clone()).await {
            Ok(mut hints) => {
                while let Some(hint) = hints.next().await {
                    if let Some(boundary) = hint.subject.split('.').nth(boundary_at) {
                        shared.raft.wake(BoundaryHash::of(boundary));
                    }
                }
            }
            Err(error) => tracing::warn!(%error, "cannot listen for hints"),
        }
        tokio::time::sleep(BACKOFF_MAX).await;
    }
}
