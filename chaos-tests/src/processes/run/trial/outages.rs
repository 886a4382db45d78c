//! Faults that no wait cures: links that drop all large packets, and a majority that is down. The cluster must go on
//! without the nodes that are affected, or say that it cannot.

use std::time::Duration;

use rand::seq::SliceRandom;
use tokio::time::sleep;

use super::{
    Done, Trial,
    ballast::{self, Ballast, EVENT_BYTES},
};
use crate::{invariants::liveness::truth::NOTICE, processes::Error};

/// Long enough for the rule of truth: its notice, and then several polls, each of which waits for silent members.
const LASTS: Duration = NOTICE.saturating_add(Duration::from_secs(14));

/// A leader must first tell a black hole from a slow link. With this, the strict limit for a pause is 20 s.
const LEADER_HESITATES: Duration = Duration::from_secs(5);

/// The append that runs into a black hole is not waited for any longer.
const LOST_APPEND_TIMEOUT: Duration = Duration::from_secs(1);

impl Trial<'_> {
    /// The followers are a majority that can exchange data, so one of them must take over.
    pub(super) async fn black_hole_at_leader(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let leader = self.leader().await?;
        self.open_black_hole(leader, ballast).await?;
        self.load.acknowledged(self.plan.tolerance.limit(LEADER_HESITATES)).await;
        sleep(NOTICE).await;
        self.hosts().close_black_hole(leader)?;
        // A node makes way ever more rarely until it is restarted, and a later round may strike the same one.
        self.cluster.kill(leader).await?;
        self.cluster.start(leader)?;
        Ok(Done { what: format!("the link of leader {leader} drops large packets"), delay: LEADER_HESITATES })
    }

    /// Appends go on, and status must name the follower.
    pub(super) async fn black_hole_at_follower(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let follower = self.any_follower().await?;
        self.open_black_hole(follower, ballast).await?;
        sleep(LASTS).await;
        self.hosts().close_black_hole(follower)?;
        Ok(Done { what: format!("the link of node {follower} drops large packets"), delay: Duration::ZERO })
    }

    /// A minority is down, and one more follower gets only heartbeats. The leader keeps its quorum and commits nothing.
    pub(super) async fn black_hole_in_quorum(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let mut down = self.followers_that_a_majority_needs().await?;
        let follower = down.pop().expect("a majority needs a follower");
        for id in &down {
            self.cluster.kill(*id).await?;
        }
        self.open_black_hole(follower, ballast).await?;
        sleep(LASTS).await;
        self.hosts().close_black_hole(follower)?;
        down.iter().try_for_each(|id| self.cluster.start(*id))?;
        let what = format!("nodes {down:?} killed, and the link of node {follower} drops large packets");
        Ok(Done { what, delay: Duration::ZERO })
    }

    /// The leader is left without a majority.
    pub(super) async fn no_majority(&mut self) -> Result<Done, Error> {
        let down = self.followers_that_a_majority_needs().await?;
        for id in &down {
            self.cluster.kill(*id).await?;
        }
        sleep(LASTS).await;
        down.iter().try_for_each(|id| self.cluster.start(*id))?;
        Ok(Done { what: format!("nodes {down:?} killed"), delay: Duration::ZERO })
    }

    /// The fewest followers without which the others are no majority.
    async fn followers_that_a_majority_needs(&mut self) -> Result<Vec<u64>, Error> {
        let mut followers = self.others_than(self.leader().await?);
        followers.shuffle(self.random);
        followers.truncate(self.cluster.ids().len().div_ceil(2));
        Ok(followers)
    }

    /// Lets the link of a node drop large packets, and sends an append that needs some.
    async fn open_black_hole(&mut self, id: u64, ballast: &Ballast) -> Result<(), Error> {
        self.hosts().open_black_hole(id)?;
        // Its outcome depends on who is in the hole. The steady load shows whether appends go on.
        let _ =
            ballast::send(self.client, ballast.append(EVENT_BYTES, self.random), LOST_APPEND_TIMEOUT).await;
        Ok(())
    }
}
