//! Calls of a mock node that answer what a test says, and remember what they were asked.

use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering};

use futures::stream::BoxStream;
use futures::{StreamExt, stream};
use parking_lot::Mutex;
use tidemark_client::ApiError;
use tidemark_client::v1::ReadEventsResponse;
use tokio::sync::Notify;
use tonic::Status;

type Script<M, T> = Box<dyn FnMut(usize, &M) -> T + Send>;

/// One call: the script gets the number of requests before this one.
pub struct Scripted<M, T> {
    asked: Mutex<Vec<M>>,
    script: Mutex<Script<M, T>>,
}

impl<M: Clone, T: Default> Default for Scripted<M, Result<T, ApiError>> {
    fn default() -> Self {
        Self { asked: Mutex::default(), script: Mutex::new(Box::new(|_, _| Ok(T::default()))) }
    }
}

impl<M: Clone, T> Scripted<M, T> {
    pub fn new(script: impl FnMut(usize, &M) -> T + Send + 'static) -> Self {
        Self { asked: Mutex::default(), script: Mutex::new(Box::new(script)) }
    }

    pub fn on(&self, script: impl FnMut(usize, &M) -> T + Send + 'static) {
        *self.script.lock() = Box::new(script);
    }

    /// All requests, in order.
    pub fn asked(&self) -> Vec<M> {
        self.asked.lock().clone()
    }

    pub fn answer(&self, request: M) -> T {
        let mut asked = self.asked.lock();
        asked.push(request);
        let (last, before) = asked.split_last().unwrap();
        (self.script.lock())(before.len(), last)
    }
}

/// What happens next on a stream of events; after the last step it ends.
#[derive(Debug, Clone)]
pub enum Step {
    Send(ReadEventsResponse),
    Fail(ApiError),
    /// Nothing happens until the test says so.
    Wait(Arc<Notify>),
}

/// The steps as a stream, each taken when the transport has room; `taken` counts them.
pub fn play(
    steps: Vec<Step>,
    taken: Arc<AtomicUsize>,
) -> BoxStream<'static, Result<ReadEventsResponse, Status>> {
    stream::iter(steps)
        .filter_map(move |step| {
            taken.fetch_add(1, Ordering::SeqCst);
            async move {
                match step {
                    Step::Send(message) => Some(Ok(message)),
                    Step::Fail(error) => Some(Err(error.into())),
                    Step::Wait(released) => {
                        released.notified().await;
                        None
                    }
                }
            }
        })
        .boxed()
}
