//! With `cluster.rejoin`, a node with an empty data directory probes the founders before it takes an id (ADRs 040 and 043).

use std::{collections::BTreeMap, io, path::Path, sync::Weak, time::Duration};

use futures::future::join_all;
use tidemark_proto::{
    ApiError,
    peer::{JoinRequest, ProbeRequest, ProbeResponse, admission_server::AdmissionServer},
};
use tidemark_raft::{
    Identity,
    environment::SystemRandom,
    founding::{Newcomer, Step},
    network::{tls::Certificates, traffic::Traffic, watchdog::OfMember},
    vfs::RealVfs,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::transport::Server;

use super::{founders::Founders, join, moved_members::LatestCaller};
use crate::{
    api::join::Admissions,
    config::{Address, Config},
    node::{
        StartError,
        ports::{
            addresses::{bind, expose},
            listeners::serve_members,
        },
        resources::descriptors::Descriptors,
    },
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const LOG_EVERY: Duration = Duration::from_secs(10);
const FOREIGN: &str =
    "it belongs to another cluster: check `initial_members` and `id_token`, or start this node with `--join`";

/// The initial members beside this node, at their current addresses.
pub(in crate::node) fn other_founders(config: &Config) -> BTreeMap<u64, Address> {
    let others = config.cluster.initial_members.iter().filter(|(id, _)| **id != config.node_id());
    others.map(|(id, first)| (*id, config.cluster.moved_members.get(id).unwrap_or(first).clone())).collect()
}

/// The identity with which the node has joined, now or earlier. Nothing if it is a founder.
pub(in crate::node) async fn joined(
    config: &Config,
    certificates: Option<&Certificates>,
    data_dir: &Path,
) -> Result<Option<Identity>, StartError> {
    let origin = Founders::of(config, config.node_id()).cluster_id.filter(|_| config.cluster.rejoin);
    let Some((address, origin)) = config.peer_address().zip(origin) else { return Ok(None) };
    if let Some(known) = Identity::load(&RealVfs, data_dir)? {
        return Ok(known.has_joined(&RealVfs, data_dir)?.then_some(known));
    }
    let mut listener = bind(address, Descriptors::of(config).peers).await?;
    expose(&mut listener, address, &join::contacts(config)).await?;
    let newcomer = Newcomer::open(&RealVfs, &SystemRandom, data_dir)?.of_origin(origin);
    let caller = LatestCaller::default();
    let server = Server::builder()
        .add_service(caller.clone())
        .add_service(AdmissionServer::new(Admissions::for_peers(Weak::new(), newcomer.response())));
    let watchdog = || OfMember::new(Traffic::default(), PROBE_TIMEOUT);
    let never = CancellationToken::new();
    // Dropping the server closes its listener, and shuts its connections down.
    let joined = tokio::select! {
        entered = enter(config, certificates, &newcomer, &caller, origin) => entered?,
        served = serve_members(server, certificates.cloned(), listener, watchdog, &never) => {
            let source = served.map_or_else(io::Error::other, |()| io::Error::other("the listener ended"));
            return Err(StartError::Listen { address: address.clone(), source });
        }
    };
    if let Some(identity) = joined {
        identity.keep_origin(&RealVfs, data_dir, origin)?;
        identity.write(&RealVfs, data_dir)?;
    }
    Ok(joined)
}

async fn enter(
    config: &Config,
    certificates: Option<&Certificates>,
    newcomer: &Newcomer<'_>,
    caller: &LatestCaller,
    origin: [u8; 16],
) -> Result<Option<Identity>, StartError> {
    let (founders, is_founder) =
        (other_founders(config), config.cluster.initial_members.contains_key(&config.node_id()));
    let (own_address, mut log_at) = (config.member_address().or(config.peer_address()), Instant::now());
    let has_moved = is_founder && config.cluster.moved_members.contains_key(&config.node_id());
    let request = JoinRequest {
        origin: origin.to_vec().into(),
        moved_id: if has_moved { config.node_id() } else { 0 },
        ..join::request(config, own_address, newcomer.ticket())
    };
    loop {
        let probes = founders.values().map(|address| probe(address, certificates));
        let probed = join_all(probes).await;
        let probed = BTreeMap::from_iter(founders.keys().copied().zip(probed));
        let responses = probed.iter().map(|(id, response)| (*id, response.clone().ok())).collect();
        match newcomer.next_step(is_founder, &responses)? {
            Step::Found => return Ok(None),
            Step::Join(members) => {
                for id in members {
                    let joined =
                        join::attempt(request.clone(), &founders[&id], certificates, newcomer.ticket())
                            .await?;
                    if joined.is_some() {
                        return Ok(joined);
                    }
                }
            }
            Step::Wait(needed) if log_at <= Instant::now() => {
                log_at = Instant::now() + LOG_EVERY;
                for id in needed {
                    let why = match &probed[&id] {
                        Ok(response) if newcomer.is_foreign(response) => FOREIGN.to_owned(),
                        Ok(_) => "it is empty too".to_owned(),
                        Err(error) => error.to_string(),
                    };
                    tracing::warn!(
                        "the data directory is empty; waiting for the initial member at {}: {why}",
                        founders[&id]
                    );
                }
            }
            Step::Wait(_) => {}
        }
        // The founders may have moved or been replaced. A caller never counts for founding, so ADR 040 holds.
        if let Some(address) = caller.take()
            && let Ok(member) = probe(&address, certificates).await
            && newcomer.may_join(&member)
            && let Some(joined) =
                join::attempt(request.clone(), &address, certificates, newcomer.ticket()).await?
        {
            return Ok(Some(joined));
        }
        sleep(join::ASK_AGAIN).await;
    }
}

async fn probe(address: &Address, certificates: Option<&Certificates>) -> Result<ProbeResponse, ApiError> {
    let probed =
        async { Ok(join::connect(address, certificates).await?.probe(ProbeRequest {}).await?.into_inner()) };
    timeout(PROBE_TIMEOUT, probed).await.unwrap_or(Err(ApiError::DeadlineExceeded))
}
