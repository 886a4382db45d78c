//! Decides whether a node may join. This is the only peer service for callers that are not yet members.

use std::sync::Weak;

use tidemark_proto::{
    ApiError,
    peer::{self, admission_server::Admission},
    v1::{AddMember, ChangeMembersRequest, change_members_request::Change},
};
use tidemark_raft::founding;
use tidemark_state_machine::command::FEATURE_LEVEL_BASELINE;
use tokio::time::Instant;
use tonic::{Request, Response, Status};

use crate::api::{
    Api,
    grpc::{self, boxed_methods},
};

/// The service. It holds the API weakly: a connection must not keep the database of a stopped node open.
#[derive(Clone)]
pub(crate) struct Admissions {
    api: Weak<Api>,
    is_for_clients: bool,
    probed: peer::ProbeResponse,
}

impl Admissions {
    /// The service of one node.
    pub fn new(api: Weak<Api>) -> Self {
        Self::for_peers(api, peer::ProbeResponse::default())
    }

    /// The same with its response to probes.
    pub(crate) fn for_peers(api: Weak<Api>, probed: peer::ProbeResponse) -> Self {
        Self { api, is_for_clients: false, probed }
    }

    /// The same at the address for clients, where nobody joins a node that enforces access.
    pub(crate) fn for_clients(api: Weak<Api>) -> Self {
        Self { is_for_clients: true, ..Self::new(api) }
    }
}

boxed_methods!(
    impl Admission for Admissions {
        async fn join(
            &self,
            request: Request<peer::JoinRequest>,
        ) -> Result<Response<peer::JoinResponse>, Status> {
            let api = self.api.upgrade().ok_or(ApiError::Stopping)?;
            let deadline = grpc::deadline(&api, request.metadata());
            if self.is_for_clients {
                api.access.admit_joining(deadline).await?;
            }
            if founding::differ(&request.get_ref().origin, &self.probed.origin) {
                let why = "this is another cluster: check `initial_members` and `id_token`".to_owned();
                return Err(ApiError::MembersUnchanged { why }.into());
            }
            Ok(Response::new(api.join(request.into_inner(), deadline).await?))
        }

        async fn probe(&self, _request: Request<peer::ProbeRequest>) -> Result<Response<peer::ProbeResponse>, Status> {
            Ok(Response::new(self.probed.clone()))
        }
    }
);

impl Api {
    /// Takes a node into the cluster, or tells one that has joined before whether it is still a member.
    ///
    /// # Errors
    ///
    /// [`ApiError::MembersUnchanged`] says why the node cannot be a member. A repeated request does no harm.
    pub async fn join(
        &self,
        request: peer::JoinRequest,
        deadline: Instant,
    ) -> Result<peer::JoinResponse, ApiError> {
        self.check_feature_level(request.feature_level)?;
        let cluster_id = self.raft.identity().cluster_id;
        if let Some(joined) = request.joined {
            if joined.cluster_id.as_ref() != cluster_id {
                let why = "the data directory belongs to another cluster: check `data_dir` and the address";
                return Err(ApiError::MembersUnchanged { why: why.to_owned() });
            }
            self.check_member(joined.node_id, deadline).await?;
            return Ok(peer::JoinResponse { cluster_id: joined.cluster_id, node_id: joined.node_id });
        }
        if request.store_id.is_empty() {
            return Err(ApiError::invalid("store_id", "is missing"));
        }
        let add = AddMember {
            peer_address: request.peer_address,
            store_id: request.store_id,
            stays_learner: request.stays_learner,
            moved_id: request.moved_id,
        };
        let added =
            self.change_members(ChangeMembersRequest { change: Some(Change::Add(add)) }, deadline).await?;
        Ok(peer::JoinResponse { cluster_id: cluster_id.to_vec().into(), node_id: added.node_id })
    }

    /// The log may have commands that a node of an older release cannot apply.
    fn check_feature_level(&self, level: u32) -> Result<(), ApiError> {
        let needed = self.raft.progress().borrow().feature_level.max(FEATURE_LEVEL_BASELINE);
        if level >= needed {
            return Ok(());
        }
        let why = format!(
            "the cluster uses feature level {needed} and the node supports level {level}: start the release that the \
             others run"
        );
        Err(ApiError::MembersUnchanged { why })
    }

    async fn check_member(&self, node_id: u64, deadline: Instant) -> Result<(), ApiError> {
        // What this replica knows may be older than the node's membership.
        self.raft.read_barrier(deadline).await.map_err(|_| ApiError::NoQuorum)?;
        if self.raft.status().members.iter().any(|member| member.node_id == node_id) {
            return Ok(());
        }
        let why = format!(
            "node {node_id} was removed from this cluster: empty its data directory, and it joins under a new id"
        );
        Err(ApiError::MembersUnchanged { why })
    }
}
