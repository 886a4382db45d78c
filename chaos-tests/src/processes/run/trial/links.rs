//! Links that are slow, lossy or long, and proxies with deep buffers. All of them carry data, so the cargo must arrive.

use std::{net::Ipv4Addr, time::Duration};

use tokio::time::Instant;

use super::{
    Done, Trial, WORKLOAD_BYTES_PER_SECOND,
    ballast::{self, Ballast},
    megabytes,
};
use crate::{
    invariants::liveness::Link,
    processes::{
        Error,
        run::{deep_proxy::DeepProxy, sizes::Cargo},
        servers::{PATIENCE, client_of},
    },
};

/// 10 Mbit/s.
const PROXY_BYTES_PER_SECOND: u64 = 1_250_000;

const PROXIED: Link =
    Link { bytes_per_second: Some(PROXY_BYTES_PER_SECOND), round_trip: Duration::ZERO, loss_percent: 0 };

const DISTANT: Link =
    Link { bytes_per_second: None, round_trip: Duration::from_millis(150), loss_percent: 0 };

/// A follower misses at least this much: several messages of the default `limits.peer_append_bytes`, and more than a
/// proxy passes on within the timeout of a keep-alive.
const MISSED_BYTES: u64 = 10_000_000;

/// On a lossy link, where more would outlast the clients of the round.
const MISSED_BYTES_WITH_LOSS: u64 = 5_000_000;

/// One of the appends that it misses.
const MISSED_APPEND_BYTES: u64 = 250_000;

/// The cargo, ready to cross.
enum Shipment {
    /// The leader is to get an append at the limit.
    Append { leader: u64 },
    /// A follower is down, and lacks this much.
    Backlog { follower: u64, bytes: u64, is_snapshot: bool },
}

impl Shipment {
    /// The node whose link carries all of it.
    fn node(&self) -> u64 {
        match self {
            Self::Append { leader: id } | Self::Backlog { follower: id, .. } => *id,
        }
    }
}

impl Trial<'_> {
    /// The cargo crosses a bad link of one node.
    pub(super) async fn bad_link(&mut self, link: Link, ballast: &Ballast) -> Result<Done, Error> {
        let missed_bytes = if link.loss_percent > 0 { MISSED_BYTES_WITH_LOSS } else { MISSED_BYTES };
        let shipment = self.prepare(missed_bytes, ballast).await?;
        let id = shipment.node();
        self.hosts().set_link(id, link)?;
        let done = self.ship(shipment, link, &format!("the link of node {id}"), ballast).await?;
        self.hosts().set_link(id, Link::default())?;
        Ok(done)
    }

    /// The cargo crosses while all members are far from each other.
    pub(super) async fn distant_members(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let shipment = self.prepare(MISSED_BYTES, ballast).await?;
        let ids = self.cluster.ids();
        ids.iter().try_for_each(|id| self.hosts().set_link(*id, DISTANT))?;
        let done = self.ship(shipment, DISTANT, "long links", ballast).await?;
        ids.iter().try_for_each(|id| self.hosts().set_link(*id, Link::default()))?;
        Ok(done)
    }

    /// The members reach the receivers of the cargo only through a proxy.
    pub(super) async fn member_proxy(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let shipment = self.prepare(MISSED_BYTES, ballast).await?;
        let receivers = match shipment {
            Shipment::Append { leader } => self.others_than(leader),
            Shipment::Backlog { follower, .. } => vec![follower],
        };
        let mut proxy = DeepProxy::new(self.hosts().address(0), PROXY_BYTES_PER_SECOND);
        let mut detours = Vec::new();
        for receiver in receivers {
            let target = self.cluster.peer_address(receiver);
            let front = proxy.front(target.clone()).await.map_err(Error::Proxy)?;
            detours.extend(self.others_than(receiver).into_iter().map(|from| (from, target.clone(), front)));
        }
        detours.iter().try_for_each(|(from, target, front)| self.hosts().divert(*from, target, *front))?;
        let done = self.ship(shipment, PROXIED, "a proxy between members", ballast).await?;
        detours.iter().try_for_each(|(from, target, front)| self.hosts().undivert(*from, target, *front))?;
        Ok(done)
    }

    /// A client with default options sends an append at the limit through a proxy, and reads it back.
    pub(super) async fn client_proxy(&mut self, ballast: &Ballast) -> Result<Done, Error> {
        let mut proxy = DeepProxy::new(Ipv4Addr::LOCALHOST, PROXY_BYTES_PER_SECOND);
        let target = self.cluster.client_address(self.leader().await?);
        let front = proxy.front(target).await.map_err(Error::Proxy)?;
        let client = client_of([front.to_string()]).await?;
        let bytes = self.plan.sizes.append_bytes_max();
        let what = format!("an append of {} through a proxy before a client", megabytes(bytes));
        // The members pass it on at their own speed.
        let delay = Link::default().time_for(bytes, 1);
        let needs = PROXIED.time_for(bytes, 1) + delay;
        let append = ballast.append(bytes, self.random);
        self.transfer(what.clone(), needs, async |timeout| ballast::send(&client, append, timeout).await)
            .await;
        self.transfer(format!("the read of {what}"), needs, async |_timeout| ballast.read(&client).await)
            .await;
        Ok(Done { what, delay })
    }

    /// Does what has to happen on sound links before the cargo crosses.
    async fn prepare(&mut self, missed_bytes: u64, ballast: &Ballast) -> Result<Shipment, Error> {
        if self.plan.cargo == Cargo::Append {
            return Ok(Shipment::Append { leader: self.leader().await? });
        }
        let follower = self.any_follower().await?;
        let down_since = Instant::now();
        self.cluster.kill(follower).await?;
        let last_index = self.members().await.iter().map(|member| member.last_log_index).max().unwrap_or(0);
        let mut missed = 0;
        while missed < missed_bytes {
            missed += self.append_more(ballast).await?;
        }
        while self.plan.cargo == Cargo::Snapshot && !self.is_cut_after(last_index).await {
            if down_since.elapsed() > PATIENCE {
                return Err(Error::Late { what: "a cut of the log".to_owned(), patience: PATIENCE });
            }
            self.append_more(ballast).await?;
        }
        // Small limits turn a catch-up into a snapshot too.
        let is_snapshot = self.is_cut_after(last_index).await;
        let bytes = if is_snapshot {
            self.database_bytes().await
        } else {
            missed + WORKLOAD_BYTES_PER_SECOND * down_since.elapsed().as_secs()
        };
        Ok(Shipment::Backlog { follower, bytes, is_snapshot })
    }

    /// Makes an append of an ordinary size, and returns that size.
    async fn append_more(&mut self, ballast: &Ballast) -> Result<u64, Error> {
        let bytes = MISSED_APPEND_BYTES.min(self.plan.sizes.append_bytes_max());
        ballast::send(self.client, ballast.append(bytes, self.random), PATIENCE).await?;
        Ok(bytes)
    }

    /// Whether no running node has the entry after `index` any more.
    async fn is_cut_after(&self, index: u64) -> bool {
        let members = self.members().await;
        !members.is_empty() && members.iter().all(|member| member.first_log_index > index + 1)
    }

    /// Lets the cargo cross `link`, which people know as `route`, and waits for it.
    async fn ship(
        &mut self,
        shipment: Shipment,
        link: Link,
        route: &str,
        ballast: &Ballast,
    ) -> Result<Done, Error> {
        match shipment {
            Shipment::Append { leader } => {
                let bytes = self.plan.sizes.append_bytes_max();
                let what = format!("an append of {} over {route}", megabytes(bytes));
                let needs = link.time_for(bytes, self.others_than(leader).len() as u64);
                let (client, append) = (self.client, ballast.append(bytes, self.random));
                self.transfer(what.clone(), needs, async |timeout| {
                    ballast::send(client, append, timeout).await
                })
                .await;
                // Only a majority has it so far.
                self.catch_up(&format!("the catch-up after {what}"), &self.cluster.ids(), needs).await;
                Ok(Done { what, delay: needs })
            }
            Shipment::Backlog { follower, bytes, is_snapshot } => {
                let kind = if is_snapshot { "snapshot" } else { "catch-up" };
                let what = format!("a {kind} of up to {} for node {follower} over {route}", megabytes(bytes));
                self.cluster.start(follower)?;
                self.catch_up(&what, &[follower], link.time_for(bytes, 1)).await;
                Ok(Done { what, delay: link.time_for(0, 1) })
            }
        }
    }
}
