//! Connects a gRPC channel to a member, with a time-out and without reusing stale attempts.

use std::{future::Future, io, time::Duration};

use hyper_util::rt::TokioIo;
use tokio::time::Instant;
use tokio_util::task::AbortOnDropHandle;
use tonic::transport::Uri;
use tower::{Service, service_fn};

/// The result of a connection attempt is discarded after this time.
const STALE_AFTER: Duration = Duration::from_millis(100);

/// Makes the connections of a channel with `connect`, each within `timeout`.
///
/// A channel polls an attempt only while a call waits for it. If that call gives up, the next one would get the old
/// result, whatever its age: a member that was down, or a connection that has since broken. It gets a new attempt
/// instead.
pub(super) fn connector<S, F>(
    timeout: Duration,
    connect: impl Fn(Uri) -> F + Clone + Send + 'static,
) -> impl Service<Uri, Response = TokioIo<S>, Error = io::Error, Future: Send> + Clone + Send + 'static
where
    S: Send + 'static,
    F: Future<Output = io::Result<S>> + Send + 'static,
{
    service_fn(move |target: Uri| {
        let connect = connect.clone();
        let attempt = move || {
            let connected = tokio::time::timeout(timeout, connect(target.clone()));
            AbortOnDropHandle::new(tokio::spawn(async move { (connected.await, Instant::now()) }))
        };
        async move {
            loop {
                let (connected, ended) = attempt().await.map_err(io::Error::other)?;
                if ended.elapsed() < STALE_AFTER {
                    let late = |_| io::Error::new(io::ErrorKind::TimedOut, "connecting took too long");
                    return connected.map_err(late)?.map(TokioIo::new);
                }
            }
        }
    })
}

#[cfg(test)]
mod tests {
    use std::sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::Relaxed},
    };

    use tidemark_proto::peer::{DescribeRequest, peer_client::PeerClient};
    use tokio::io::DuplexStream;
    use tonic::transport::Endpoint;

    use super::*;

    const CONNECT_TIMEOUT: Duration = Duration::from_millis(500);

    /// Calls a member that refuses connections after `refused_after`, gives up after 10 ms, and calls it again `later`. The
    /// second call's error.
    async fn call_twice(refused_after: Duration, later: Duration) -> String {
        let attempts = Arc::<AtomicUsize>::default();
        let connector = connector(CONNECT_TIMEOUT, move |_| {
            let number = attempts.fetch_add(1, Relaxed) + 1;
            async move {
                tokio::time::sleep(refused_after).await;
                Err::<DuplexStream, _>(io::Error::other(format!("attempt {number} was refused")))
            }
        });
        let channel = Endpoint::from_static("http://member:1").connect_with_connector_lazy(connector);
        let mut client = PeerClient::new(channel);
        let first = client.describe(DescribeRequest::default());
        tokio::time::timeout(Duration::from_millis(10), first).await.expect_err("it is given up");
        tokio::time::sleep(later).await;
        let refused = client.describe(DescribeRequest::default()).await.expect_err("no server listens");
        tidemark_proto::with_causes(refused.message(), &refused)
    }

    /// A call to a member that had just come back once failed with the error of an earlier attempt to connect, whose
    /// own call had given up.
    #[tokio::test(start_paused = true)]
    async fn a_call_does_not_get_what_came_of_an_attempt_for_an_earlier_one() {
        let refused = call_twice(Duration::from_millis(50), Duration::from_secs(1)).await;
        assert!(refused.contains("attempt 2 was refused"), "{refused}");
        // The first attempt would have taken too long.
        let refused = call_twice(Duration::from_millis(400), Duration::from_secs(1)).await;
        assert!(refused.contains("attempt 2 was refused"), "{refused}");
    }

    #[tokio::test(start_paused = true)]
    async fn a_call_waits_for_an_attempt_that_is_under_way() {
        let refused = call_twice(Duration::from_millis(400), Duration::from_millis(100)).await;
        assert!(refused.contains("attempt 1 was refused"), "{refused}");
    }

    #[tokio::test(start_paused = true)]
    async fn an_attempt_ends_in_time() {
        let refused = call_twice(Duration::from_secs(60), Duration::from_millis(100)).await;
        assert!(refused.contains("connecting took too long"), "{refused}");
    }
}
