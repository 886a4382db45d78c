//! How a node gets into a cluster that exists: it asks any member, which takes it in under a new id.

use std::{path::Path, time::Duration};

use tidemark_proto::{
    ApiError, Retry,
    peer::{JoinRequest, JoinResponse, admission_client::AdmissionClient, join_request::Membership},
    with_causes,
};
use tidemark_raft::{Identity, environment::Random, network::tls::Certificates, stores::StoreId, vfs::Vfs};
use tonic::{
    Code, Request,
    transport::{Channel, Endpoint},
};

use super::rejoin;
use crate::{
    config::{Address, Config},
    node::StartError,
};

/// How long a member may take to answer: it may have to wait for a leader.
const JOIN_TIMEOUT: Duration = Duration::from_secs(10);

/// How long a node that has joined before waits to hear whether it is still a member.
const CONFIRM_TIMEOUT: Duration = Duration::from_secs(2);

/// The pause between two requests.
pub(in crate::node) const ASK_AGAIN: Duration = Duration::from_millis(500);

/// The identity of a node that joins the cluster at `address`, or has joined it before. Asks until a member answers.
pub(in crate::node) async fn join(
    config: &Config,
    address: &Address,
    certificates: Option<&Certificates>,
    vfs: &dyn Vfs,
    random: &dyn Random,
    data_dir: &Path,
) -> Result<Identity, StartError> {
    if let Some(identity) = Identity::load(vfs, data_dir)? {
        return match confirm(address, certificates, identity, config.feature_level()).await {
            Err(source) if is_final(&source) && !source.is_about_caller() => {
                Err(StartError::Join { address: address.clone(), source })
            }
            // The cluster may be down as a whole, and needs this member to get up again.
            Ok(_) | Err(_) => Ok(identity),
        };
    }
    let store_id = Identity::joining_store(vfs, random, data_dir)?;
    loop {
        let request = request(config, config.peer_address(), store_id);
        if let Some(identity) = attempt(request, address, certificates, store_id).await? {
            identity.write(vfs, data_dir)?;
            return Ok(identity);
        }
        tokio::time::sleep(ASK_AGAIN).await;
    }
}

/// The members through which this node joins.
pub(in crate::node) fn contacts(config: &Config) -> Vec<Address> {
    let founders = rejoin::other_founders(config).into_values().filter(|_| config.cluster.rejoin);
    founders.chain(config.cluster.join.clone()).collect()
}

/// The request to admit the node at `own_address`.
pub(in crate::node) fn request(
    config: &Config,
    own_address: Option<&Address>,
    store_id: StoreId,
) -> JoinRequest {
    JoinRequest {
        store_id: store_id.to_vec().into(),
        peer_address: own_address.map(ToString::to_string).unwrap_or_default(),
        stays_learner: config.cluster.learner,
        feature_level: config.feature_level(),
        ..JoinRequest::default()
    }
}

/// Asks the member at `address` once to admit the node. Nothing if that may succeed later.
pub(in crate::node) async fn attempt(
    request: JoinRequest,
    address: &Address,
    certificates: Option<&Certificates>,
    store_id: StoreId,
) -> Result<Option<Identity>, StartError> {
    let answer = match ask(address, certificates, request, JOIN_TIMEOUT).await {
        Ok(answer) => answer,
        Err(source) if is_final(&source) => {
            return Err(StartError::Join { address: address.clone(), source });
        }
        Err(error) => {
            tracing::warn!(%address, %error, "cannot join the cluster yet; trying again");
            return Ok(None);
        }
    };
    let malformed = || StartError::Join {
        address: address.clone(),
        source: ApiError::Internal { what: "name the cluster that the node joins".to_owned() },
    };
    let cluster_id = answer.cluster_id.as_ref().try_into().map_err(|_| malformed())?;
    tracing::info!(node_id = answer.node_id, "joined the cluster; catching up");
    Ok(Some(Identity { cluster_id, node_id: answer.node_id, store_id }))
}

/// Asks the member at `address` whether the node `identity` is still a member. Changes nothing.
pub(in crate::node) async fn confirm(
    address: &Address,
    certificates: Option<&Certificates>,
    identity: Identity,
    feature_level: u32,
) -> Result<JoinResponse, ApiError> {
    let joined = Membership { cluster_id: identity.cluster_id.to_vec().into(), node_id: identity.node_id };
    let store_id = identity.store_id.to_vec().into();
    let request = JoinRequest { store_id, joined: Some(joined), feature_level, ..JoinRequest::default() };
    ask(address, certificates, request, CONFIRM_TIMEOUT).await
}

pub(in crate::node) async fn connect(
    address: &Address,
    certificates: Option<&Certificates>,
) -> Result<AdmissionClient<Channel>, ApiError> {
    let unreachable = |error: tonic::transport::Error| {
        // The causes say whether the network or a certificate failed.
        let message = with_causes(&format!("cannot connect to {address}: {error}"), &error);
        ApiError::Transport { code: Code::Unavailable, message }
    };
    let endpoint = Endpoint::from_shared(format!("http://{address}")).map_err(unreachable)?;
    let channel = match certificates {
        Some(certificates) => endpoint.connect_with_connector(certificates.connector()).await,
        None => endpoint.connect().await,
    };
    channel.map(AdmissionClient::new).map_err(unreachable)
}

async fn ask(
    address: &Address,
    certificates: Option<&Certificates>,
    request: JoinRequest,
    timeout: Duration,
) -> Result<JoinResponse, ApiError> {
    let asked = async {
        let mut request = Request::new(request);
        request.set_timeout(timeout);
        let answer = connect(address, certificates).await?.join(request).await;
        answer.map(tonic::Response::into_inner).map_err(ApiError::from)
    };
    tokio::time::timeout(timeout, asked).await.unwrap_or(Err(ApiError::DeadlineExceeded))
}

/// Whether asking again would get the same answer.
fn is_final(error: &ApiError) -> bool {
    error.retryable() == Retry::Never
}
