//! Serves many requests over one stream. A request that fails does not affect the others.

use std::{
    future::ready,
    sync::{Arc, OnceLock},
    time::Duration,
};

use futures::{StreamExt, stream};
use tonic::{Status, Streaming};

use super::services::Answers;
use crate::{
    access::{Admitted, Guarded, Pass},
    api::Api,
};

impl<R: Send + 'static> Admitted<'_, Api, Streaming<R>>
where
    Streaming<R>: Guarded,
{
    /// Answers requests as they complete, `in_flight` at a time; more wait in the stream's flow control. A broken request
    /// stream, a caller that is no longer valid and a node that stops end the answers after those in progress.
    ///
    /// `answer` must check what its request needs.
    pub(super) fn answer_each<A: Send + 'static, F: Future<Output = Result<A, Status>> + Send + 'static>(
        self,
        in_flight: usize,
        mut answer: impl FnMut(Arc<Api>, &Pass, R) -> F + Send + 'static,
    ) -> Answers<A> {
        let (api, refused) =
            (Arc::clone(self.api), self.pass.clone().refused(self.request.need().into_owned()));
        let (pass, broken) = (self.pass, Arc::new(OnceLock::new()));
        let (stopping, ending) = (Arc::clone(&api), Arc::clone(&broken));
        let requests = self.request.take_until(async move {
            tokio::select! {
                biased;
                () = stopping.reads.stopping() => {}
                refusal = refused => drop(ending.set(Status::from(refusal))),
            }
        });
        let requests = requests.scan(Arc::clone(&broken), |broken, request| {
            ready(request.map_err(|status| broken.set(status)).ok())
        });
        let answers = requests.map(move |request| answer(Arc::clone(&api), &pass, request));
        let end = stream::iter([broken]).filter_map(|broken| ready(broken.get().cloned().map(Err)));
        answers.buffer_unordered(in_flight).chain(end).boxed()
    }
}

/// The timeout that a request names; nothing: the server's default.
pub(super) fn timeout(timeout_ms: u32) -> Option<Duration> {
    (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into()))
}
