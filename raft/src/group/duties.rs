//! The background duties of every member: flush the database, build indexes, and run the [`LogCutter`].

use std::{sync::Arc, time::Duration};

use openraft::AsyncRuntime;
use tidemark_state_machine::index::backfill::IndexBackfill;

use super::{Options, Raft, log_cutter::LogCutter};
use crate::{
    environment::Environment,
    machine::{Replica, flush},
    space::Space,
};

/// Pause after a failed step of building indexes.
const BUILD_AGAIN: Duration = Duration::from_secs(5);

pub(super) fn run_duties<RT: AsyncRuntime>(
    environment: &Environment,
    options: &Options,
    replica: &Arc<Replica>,
    space: &Arc<Space>,
    raft: &Raft<RT>,
) {
    let flush_interval = Duration::from_millis(options.retention.flush_interval_ms);
    environment.executor.spawn(Box::pin(flush_regularly(Arc::clone(replica), flush_interval)));
    let cut = LogCutter::new(options, replica, space, raft);
    environment.executor.spawn(Box::pin(cut.run()));
    environment.executor.spawn(Box::pin(build_indexes(Arc::clone(replica), Arc::clone(space))));
}

/// Builds indexes over the history, and removes the entries of dropped ones, step by step; at least half of the time is
/// apply's. On a disk that is nearly full it only removes.
async fn build_indexes(replica: Arc<Replica>, space: Arc<Space>) {
    loop {
        let mut backfill = IndexBackfill::default();
        loop {
            backfill.set_removes_only(space.is_low());
            let building = Arc::clone(&replica);
            let step = move || building.fill_indexes(&mut backfill).map(|more| (backfill, more));
            match replica.environment.in_turn(replica.environment.blocking(step)).await {
                Ok((_, false)) => break,
                Ok((next, true)) => backfill = next,
                // Queries do without the index, and apply will tell what is wrong with the database.
                Err(fault) => {
                    tracing::error!(%fault, "could not build an index; trying again");
                    tokio::time::sleep(BUILD_AGAIN).await;
                    backfill = IndexBackfill::default();
                }
            }
        }
        replica.index_work.notified().await;
    }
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
