//! The background duties of every member: flush the database, build indexes, and run the [`LogCutter`].

use std::{sync::Arc, time::Duration};

use futures::FutureExt;
use openraft::AsyncRuntime;

use super::{Options, Raft, index_builder::build_indexes, log_cutter::LogCutter};
use crate::{
    environment::Environment,
    machine::{Replica, flush},
    space::Space,
};

pub(super) fn run_duties<RT: AsyncRuntime>(
    environment: &Environment,
    options: &Options,
    replica: &Arc<Replica>,
    space: &Arc<Space>,
    raft: &Raft<RT>,
    is_new: bool,
) {
    let flush_interval = Duration::from_millis(options.retention.flush_interval_ms);
    environment.executor.spawn(Box::pin(flush_regularly(Arc::clone(replica), flush_interval)));
    let cut = LogCutter::new(options, replica, space, raft);
    environment.executor.spawn(Box::pin(cut.run()));
    let catching_up = is_new.then(|| {
        replica.drain.set_lacks_indexes(true);
        let raft = raft.clone();
        // The only error is that consensus has ended.
        async move { drop(raft.wait_for_recovery(None).await) }.boxed()
    });
    environment.executor.spawn(Box::pin(build_indexes(Arc::clone(replica), Arc::clone(space), catching_up)));
}

async fn flush_regularly(replica: Arc<Replica>, interval: Duration) {
    let mut flushed = None;
    loop {
        tokio::time::sleep(interval).await;
        let applied = replica.progress.borrow().log_id;
        if applied != flushed && replica.databases.current().is_flush_worthwhile() && flush(&replica).await {
            flushed = applied;
        }
    }
}
