//! Serves many requests over one stream. A request that fails does not affect the others.

use std::{
    future::ready,
    panic::resume_unwind,
    sync::{Arc, OnceLock},
    task::Poll,
    time::Duration,
};

use futures::{FutureExt, Stream, StreamExt, future::Either, stream};
use prost::Message;
use tonic::{Status, Streaming};

use super::services::Answers;
use crate::{
    access::{Admitted, Guarded, Pass},
    api::{Api, intake::Intake},
};

/// With fewer threads, handing requests to other tasks costs more than it gains.
const SPREAD_THREADS_MIN: usize = 4;

/// Tasks that one stream may keep busy.
const SPREAD_TASKS_MAX: usize = 8;

/// Such a task takes the requests that have arrived, until it has this many bytes. Fewer are not worth a task.
const TASK_BYTES: usize = 8 << 10;

impl<R: Message + 'static> Admitted<'_, Api, Streaming<R>>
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
        intake: Option<Intake>,
        answer: impl Fn(Arc<Api>, &Pass, R) -> F + Send + Sync + 'static,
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
        let answer = move |request| answer(Arc::clone(&api), &pass, request);
        let answers = match tokio::runtime::Handle::current().metrics().num_workers() {
            ..SPREAD_THREADS_MIN => Either::Left(requests.map(answer)),
            threads => Either::Right(spread(requests, (threads / 2).min(SPREAD_TASKS_MAX), answer)),
        };
        let end = stream::iter([broken]).filter_map(|broken| ready(broken.get().cloned().map(Err)));
        match intake.filter(Intake::is_current) {
            Some(intake) => intake.in_turns(answers).buffer_unordered(in_flight).chain(end).boxed(),
            None => answers.buffer_unordered(in_flight).chain(end).boxed(),
        }
    }
}

/// As [`StreamExt::map`], on up to `tasks` tasks at once. The results keep their order.
fn spread<R: Message + 'static, T: Send + 'static>(
    requests: impl Stream<Item = R> + Send + 'static,
    tasks: usize,
    prepare: impl Fn(R) -> T + Send + Sync + 'static,
) -> impl Stream<Item = T> + Send {
    let batches = stream::unfold(requests.boxed().fuse(), |mut requests| async move {
        let first = requests.next().await?;
        let (mut bytes, mut batch) = (first.encoded_len(), vec![first]);
        while bytes < TASK_BYTES
            && let Poll::Ready(Some(request)) = futures::poll!(requests.next())
        {
            // An empty request takes memory too.
            bytes += request.encoded_len().max(64);
            batch.push(request);
        }
        Some(((batch, bytes), requests))
    });
    let prepare = Arc::new(prepare);
    let prepared = batches.map(move |(batch, bytes)| {
        let prepare = Arc::clone(&prepare);
        let work = async move { Vec::from_iter(batch.into_iter().map(&*prepare)) };
        if bytes < TASK_BYTES {
            return Either::Left(work);
        }
        // A task is cancelled only when its runtime ends, and the stream with it.
        Either::Right(tokio::spawn(work).map(|done| {
            done.unwrap_or_else(|error| {
                error.try_into_panic().map_or(Vec::new(), |panic| resume_unwind(panic))
            })
        }))
    });
    prepared.buffered(tasks).flat_map(stream::iter)
}

/// The timeout that a request names; nothing: the server's default.
pub(super) fn timeout(timeout_ms: u32) -> Option<Duration> {
    (timeout_ms > 0).then(|| Duration::from_millis(timeout_ms.into()))
}

#[cfg(test)]
mod tests {
    use std::collections::HashSet;

    use super::*;

    #[tokio::test]
    async fn requests_that_arrive_together_go_to_several_tasks_and_keep_their_order() {
        for (count, tasks) in [(7, 0), (64, 8)] {
            let requests = Vec::from_iter((0..count).map(|number| format!("{number:1024}")));
            let prepared =
                spread(stream::iter(requests.clone()), 4, |request| (request, tokio::task::try_id()));
            let (results, ids): (Vec<_>, HashSet<_>) = prepared.unzip().await;
            assert_eq!((results, ids.into_iter().flatten().count()), (requests, tasks));
        }
    }
}
