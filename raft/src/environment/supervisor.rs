//! Stops the node when a task that it needs panics. Otherwise the node would report that it serves, but not serve.

use std::{
    any::Any,
    panic::{AssertUnwindSafe, resume_unwind},
    time::Duration,
};

use futures::FutureExt;
use openraft::{AsyncRuntime, OptionalSend};
use openraft_rt_tokio::TokioRuntime;
use tokio::sync::watch;

tokio::task_local! {
    /// openraft starts its tasks without a handle that could carry a supervisor.
    static CURRENT: Supervisor;
}

/// Keeps the first fault of a node's tasks and threads. Clones share it.
#[derive(Clone, Debug, Default)]
pub struct Supervisor {
    fault: watch::Sender<Option<String>>,
}

impl Supervisor {
    /// Says why the node must not go on.
    pub fn fail(&self, why: String) {
        self.fault.send_modify(|fault| {
            fault.get_or_insert_with(|| {
                tracing::error!("{why}");
                why
            });
        });
    }

    /// Waits for the first fault.
    pub async fn fault(&self) -> String {
        let mut fault = self.fault.subscribe();
        let fault = fault.wait_for(Option::is_some).await;
        fault.expect("the sender is in `self`").clone().unwrap_or_default()
    }

    /// Runs `task`. Its panic is a fault, and so is that of a task which it starts on a [`SupervisedRuntime`].
    pub async fn watch<T>(self, task: impl Future<Output = T>) -> T {
        let ended = AssertUnwindSafe(CURRENT.scope(self.clone(), task)).catch_unwind().await;
        ended.unwrap_or_else(|panic| {
            self.fail(format!(
                "a task that the node needs has panicked: {}; start the node again, and report this with its log",
                panic_message(&*panic)
            ));
            resume_unwind(panic)
        })
    }
}

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let formatted = panic.downcast_ref::<String>().map(String::as_str);
    formatted.or_else(|| panic.downcast_ref::<&str>().copied()).unwrap_or("it gave no reason")
}

/// tokio for consensus, where a task inherits the [`Supervisor`] of the task that starts it.
#[derive(Debug)]
pub struct SupervisedRuntime(TokioRuntime);

impl AsyncRuntime for SupervisedRuntime {
    type JoinError = <TokioRuntime as AsyncRuntime>::JoinError;
    type JoinHandle<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::JoinHandle<T>;
    type Sleep = <TokioRuntime as AsyncRuntime>::Sleep;
    type Instant = <TokioRuntime as AsyncRuntime>::Instant;
    type TimeoutError = <TokioRuntime as AsyncRuntime>::TimeoutError;
    type Timeout<R, T: Future<Output = R> + OptionalSend> = <TokioRuntime as AsyncRuntime>::Timeout<R, T>;
    type ThreadLocalRng = <TokioRuntime as AsyncRuntime>::ThreadLocalRng;
    type Mpsc = <TokioRuntime as AsyncRuntime>::Mpsc;
    type Watch = <TokioRuntime as AsyncRuntime>::Watch;
    type Oneshot = <TokioRuntime as AsyncRuntime>::Oneshot;
    type Mutex<T: OptionalSend + 'static> = <TokioRuntime as AsyncRuntime>::Mutex<T>;

    fn spawn<T>(task: T) -> Self::JoinHandle<T::Output>
    where
        T: Future + OptionalSend + 'static,
        T::Output: OptionalSend + 'static,
    {
        // A task that serves one call of a member has no supervisor: its end fails that call.
        let supervisor = CURRENT.try_with(Supervisor::clone).unwrap_or_default();
        TokioRuntime::spawn(supervisor.watch(task.boxed()))
    }

    fn sleep(duration: Duration) -> Self::Sleep {
        TokioRuntime::sleep(duration)
    }

    fn sleep_until(deadline: Self::Instant) -> Self::Sleep {
        TokioRuntime::sleep_until(deadline)
    }

    fn timeout<R, F: Future<Output = R> + OptionalSend>(
        duration: Duration,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout(duration, future)
    }

    fn timeout_at<R, F: Future<Output = R> + OptionalSend>(
        deadline: Self::Instant,
        future: F,
    ) -> Self::Timeout<R, F> {
        TokioRuntime::timeout_at(deadline, future)
    }

    fn is_panic(error: &Self::JoinError) -> bool {
        TokioRuntime::is_panic(error)
    }

    fn thread_rng() -> Self::ThreadLocalRng {
        TokioRuntime::thread_rng()
    }

    fn new(threads: usize) -> Self {
        Self(TokioRuntime::new(threads))
    }

    fn block_on<F: Future<Output = T>, T>(&mut self, future: F) -> T {
        self.0.block_on(future)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test]
    async fn the_panic_of_a_task_that_consensus_started_is_a_fault() {
        let supervisor = Supervisor::default();
        supervisor.clone().watch(async { SupervisedRuntime::spawn(async {}).await.expect("it ends") }).await;
        assert_eq!(supervisor.fault().now_or_never(), None);

        let core = async { SupervisedRuntime::spawn(async { panic!("entry {} is odd", 7) }).await };
        let ended = supervisor.clone().watch(async { SupervisedRuntime::spawn(core).await }).await;
        assert!(matches!(ended, Ok(Err(error)) if error.is_panic()));
        supervisor.fail("what followed from it".to_owned());
        let fault = supervisor.fault().now_or_never().expect("it was noticed");
        assert!(fault.contains("entry 7 is odd"), "{fault}");
    }
}
