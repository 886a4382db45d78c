//! With `cluster.rejoin`, a node with an empty data directory probes the founders before it takes an id (ADR 040).

use std::{collections::BTreeMap, io, path::Path, sync::Weak, time::Duration};

use futures::future::join_all;
use tidemark_proto::{
    ApiError,
    peer::{ProbeRequest, ProbeResponse, admission_server::AdmissionServer},
};
use tidemark_raft::{
    Identity,
    environment::SystemRandom,
    founding::{Newcomer, Step},
    network::tls::Certificates,
    vfs::RealVfs,
};
use tokio::time::{Instant, sleep, timeout};
use tokio_util::sync::CancellationToken;
use tonic::{Code, Response, transport::Server};

use super::{
    StartError,
    addresses::{bind, expose},
    descriptors::Descriptors,
    join,
    listeners::serve_members,
};
use crate::{
    api::join::Admissions,
    config::{Address, Config},
};

const PROBE_TIMEOUT: Duration = Duration::from_secs(2);
const LOG_EVERY: Duration = Duration::from_secs(10);

/// The initial members beside this node, at their current addresses.
pub(super) fn other_founders(config: &Config) -> BTreeMap<u64, Address> {
    let others = config.cluster.initial_members.iter().filter(|(id, _)| **id != config.node_id());
    others.map(|(id, first)| (*id, config.cluster.moved_members.get(id).unwrap_or(first).clone())).collect()
}

/// The identity with which the node has joined, now or earlier. Nothing if it is a founder.
pub(super) async fn joined(
    config: &Config,
    certificates: Option<&Certificates>,
    data_dir: &Path,
) -> Result<Option<Identity>, StartError> {
    let Some(address) = config.peer_address().filter(|_| config.cluster.rejoin) else { return Ok(None) };
    if let Some(known) = Identity::load(&RealVfs, data_dir)? {
        return Ok(known.has_joined(&RealVfs, data_dir)?.then_some(known));
    }
    let mut listener = bind(address, Descriptors::of(config).peers).await?;
    expose(&mut listener, address, &join::contacts(config)).await?;
    let newcomer = Newcomer::open(&RealVfs, &SystemRandom, data_dir)?;
    let server = Server::builder()
        .add_service(AdmissionServer::new(Admissions::for_peers(Weak::new(), newcomer.response())));
    let never = CancellationToken::new();
    // Dropping the server closes its listener, and shuts its connections down.
    let joined = tokio::select! {
        entered = enter(config, certificates, &newcomer) => entered?,
        served = serve_members(server, certificates.cloned(), listener, &never) => {
            let source = served.map_or_else(io::Error::other, |()| io::Error::other("the listener ended"));
            return Err(StartError::Listen { address: address.clone(), source });
        }
    };
    joined.iter().try_for_each(|identity| identity.write(&RealVfs, data_dir))?;
    Ok(joined)
}

async fn enter(
    config: &Config,
    certificates: Option<&Certificates>,
    newcomer: &Newcomer<'_>,
) -> Result<Option<Identity>, StartError> {
    let (founders, is_founder) =
        (other_founders(config), config.cluster.initial_members.contains_key(&config.node_id()));
    let (own_address, mut log_at) = (config.member_address().or(config.peer_address()), Instant::now());
    loop {
        let probed = join_all(founders.values().map(|address| probe(address, certificates))).await;
        let probed = BTreeMap::from_iter(founders.keys().copied().zip(probed));
        let responses = probed.iter().map(|(id, response)| (*id, response.clone().ok())).collect();
        match newcomer.next_step(is_founder, &responses)? {
            Step::Found => return Ok(None),
            Step::Join(members) => {
                for id in members {
                    let joined =
                        join::attempt(config, own_address, &founders[&id], certificates, newcomer.ticket())
                            .await?;
                    if joined.is_some() {
                        return Ok(joined);
                    }
                }
            }
            Step::Wait(needed) if log_at <= Instant::now() => {
                log_at = Instant::now() + LOG_EVERY;
                for id in needed {
                    let why = probed[&id]
                        .as_ref()
                        .map_or_else(ToString::to_string, |_| "it is empty too".to_owned());
                    tracing::warn!(
                        "the data directory is empty; waiting for the founder at {}: {why}",
                        founders[&id]
                    );
                }
            }
            Step::Wait(_) => {}
        }
        sleep(join::ASK_AGAIN).await;
    }
}

async fn probe(address: &Address, certificates: Option<&Certificates>) -> Result<ProbeResponse, ApiError> {
    let probed = async {
        match join::connect(address, certificates).await?.probe(ProbeRequest {}).await {
            // An earlier release listens only once it is a member.
            Err(status) if status.code() == Code::Unimplemented => Ok(ProbeResponse::default()),
            response => response.map(Response::into_inner).map_err(ApiError::from),
        }
    };
    timeout(PROBE_TIMEOUT, probed).await.unwrap_or(Err(ApiError::DeadlineExceeded))
}
