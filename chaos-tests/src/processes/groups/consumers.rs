//! A consumer that handles many events concurrently.

use futures::{StreamExt, stream::FuturesUnordered};
use tidemark_client::{Consumer, Delivery};

use super::Error;

/// Takes events and settles each as `settle` says, as many at a time as it has credit for. After an event for which
/// `leaves` holds it goes away at once, with whatever is not settled by then.
pub(super) async fn take<S: Future<Output = ()>>(
    mut consumer: Consumer,
    mut settle: impl FnMut(Delivery) -> S,
    mut leaves: impl FnMut() -> bool,
) -> Result<(), Error> {
    let mut settling = FuturesUnordered::new();
    loop {
        tokio::select! {
            biased;
            Some(()) = settling.next() => consumer.add_credit(1),
            delivery = consumer.next() => {
                settling.push(settle(delivery?));
                if leaves() {
                    return Ok(());
                }
            }
        }
    }
}
