//! Three nodes behind proxies, and the faults that strike them.

use std::{collections::BTreeMap, time::Duration};

use tidemark_client::v1::{TransferLeadership, change_members_request::Change};
use tidemark_local_cluster::{Cluster, ReservedPort, Scratch};
use tokio::{
    task::JoinHandle,
    time::{sleep, timeout},
};

use super::{Args, Error, admin::Admin, bystanders::Bystanders, scenario::Step, unusable};
use crate::processes::{
    process::{LookError, Signal, signal},
    proxy::{Proxy, Way},
    servers::{PATIENCE, client_of},
};

/// Short, so that another node soon takes over the duties of one that has died.
const LEASES: [&str; 2] = ["--leases-duration-ms=2000", "--leases-renew-ms=500"];

const SLOW_BYTES_PER_SECOND: u32 = 100_000;

const OPEN: Way = Way::Open(Duration::ZERO);

pub(super) struct Stage {
    cluster: Cluster,
    proxies: BTreeMap<u64, Proxy>,
    /// In front of the ports for members, each with the port that its node listens on.
    peer_proxies: BTreeMap<u64, (Proxy, ReservedPort)>,
    bystanders: Bystanders,
    /// Processes that stand still, each with the task that lets it go on.
    paused: Vec<(u32, JoinHandle<()>)>,
    _scratch: Scratch,
}

impl Stage {
    pub(super) async fn start(Args { servers, default_leases, .. }: &Args) -> Result<Self, Error> {
        let (mut cluster, scratch) = servers.prepare(3, if *default_leases { &[] } else { &LEASES })?;
        cluster.alternate_threads();
        let (mut proxies, mut peer_proxies) = (BTreeMap::new(), BTreeMap::new());
        for id in cluster.ids() {
            let proxy = Proxy::start(cluster.client_address(id), OPEN).map_err(broken)?;
            let port = ReservedPort::new().map_err(broken)?;
            let (public, own) = (cluster.peer_address(id), format!("127.0.0.1:{port}"));
            let public = public.parse().map_err(|error| unusable(&public, error))?;
            peer_proxies.insert(id, (Proxy::start_at(public, own.clone(), OPEN).map_err(broken)?, port));
            let variables =
                [("TIDEMARK_ADVERTISE", proxy.address().to_string()), ("TIDEMARK_PEER_LISTEN", own)];
            cluster.set_variables(id, variables.map(|(name, value)| (name.to_owned(), value)));
            proxies.insert(id, proxy);
        }
        let bystanders = Bystanders::start(servers).await?;
        let mut stage =
            Self { cluster, proxies, peer_proxies, bystanders, paused: Vec::new(), _scratch: scratch };
        stage.restore().await.map(|()| stage)
    }

    pub(super) async fn admin(&self) -> Result<Admin, Error> {
        Ok(Admin {
            client: client_of(self.cluster.client_addresses()).await?,
            other: client_of([self.bystanders.other_address()]).await?,
            proxies: self.proxies.iter().map(|(id, proxy)| (*id, proxy.address().to_string())).collect(),
            names: self.bystanders.names(),
        })
    }

    pub(super) async fn strike(&mut self, Step { json: step, .. }: &Step) -> Result<(), Error> {
        let fault = step["fault"].as_str().unwrap_or_default();
        match fault {
            "start" => return self.restore().await,
            "renew" => return self.bystanders.renew().await,
            _ => {}
        }
        let ids = match step["node"].as_str() {
            Some("all") => self.cluster.running(),
            Some("leader") => vec![self.leader().await?],
            Some("follower") => {
                let leader = self.leader().await?;
                self.cluster.running().into_iter().filter(|id| *id != leader).take(1).collect()
            }
            _ => return Err(unusable(step, "its node must be leader, follower or all")),
        };
        for id in ids {
            if let ("kill" | "stop", Some(proxy)) = (fault, self.proxies.get_mut(&id)) {
                proxy.refuse().await.map_err(broken)?;
            }
            if let ("kill", Some((proxy, _))) = (fault, self.peer_proxies.get_mut(&id)) {
                proxy.refuse().await.map_err(broken)?;
            }
            match fault {
                "kill" => self.cluster.kill(id).await?,
                "stop" => drop(self.cluster.stop(id, PATIENCE).await?),
                "pause" => self.pause(id, Duration::from_millis(step["ms"].as_u64().unwrap_or(0))).await?,
                "transfer" => {
                    let client = client_of([self.cluster.client_address(id)]).await?;
                    client.change_members(Change::Transfer(TransferLeadership { node_id: 0 })).await?;
                }
                "mute" => self.proxies[&id].set(Way::Muted),
                "swallow" => self.proxies[&id].set(Way::Swallowing),
                "slow" => self.proxies[&id].set(Way::Slow(SLOW_BYTES_PER_SECOND)),
                "forget" => self.proxies[&id].forget(),
                "stray" => {
                    self.proxies[&id].lead_to(self.bystanders.other_address());
                    self.proxies[&id].set(OPEN);
                }
                "isolate" => {
                    let pid = self.cluster.pid(id).ok_or(LookError::NotRunning(id))?;
                    for (other, (proxy, _)) in &self.peer_proxies {
                        proxy.set(if *other == id { Way::Swallowing } else { Way::Barring(pid) });
                    }
                }
                "cut" => self.proxies[&id].reset(OPEN),
                _ => return Err(unusable(step, "there is no such fault")),
            }
        }
        Ok(())
    }

    /// Ends all faults, and waits until each node answers a linearizable read.
    pub(super) async fn restore(&mut self) -> Result<(), Error> {
        for (pid, resuming) in std::mem::take(&mut self.paused) {
            resuming.abort();
            signal(pid, Signal::Continue)?;
        }
        for (proxy, _) in self.peer_proxies.values_mut() {
            proxy.set(OPEN);
            proxy.listen().map_err(broken)?;
        }
        for (id, proxy) in &mut self.proxies {
            proxy.lead_to(self.cluster.client_address(*id));
            proxy.set(OPEN);
            proxy.listen().map_err(broken)?;
            if !self.cluster.running().contains(id) {
                self.cluster.start(*id)?;
            }
        }
        for id in self.cluster.ids() {
            self.cluster.wait_ready(id, PATIENCE).await?;
            client_of([self.cluster.client_address(id)]).await?.list_leases().await?;
        }
        Ok(())
    }

    pub(super) async fn end(mut self) -> Result<(), Error> {
        self.cluster.kill_all().await?;
        self.bystanders.end().await
    }

    /// A node that says of itself that it leads.
    async fn leader(&self) -> Result<u64, Error> {
        let confirmed = async {
            loop {
                let id = self.cluster.wait_leader(PATIENCE).await?;
                if self.cluster.cluster_info(id).await.is_some_and(|info| info.leader_id == id) {
                    return Ok(id);
                }
                sleep(Duration::from_millis(20)).await;
            }
        };
        timeout(PATIENCE, confirmed)
            .await
            .map_err(|_| Error::Late { what: "an election".to_owned(), patience: PATIENCE })?
    }

    async fn pause(&mut self, id: u64, time: Duration) -> Result<(), Error> {
        let pid = self.cluster.pid(id).ok_or(LookError::NotRunning(id))?;
        signal(pid, Signal::Stop)?;
        // If this fails, `restore` tries again and says why.
        let resuming = tokio::spawn(async move {
            sleep(time).await;
            let _ = signal(pid, Signal::Continue);
        });
        self.paused.push((pid, resuming));
        Ok(())
    }
}

fn broken(error: std::io::Error) -> Error {
    unusable("a proxy", error)
}
