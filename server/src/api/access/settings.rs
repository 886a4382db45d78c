//! The mode of access, the level of audit, quotas, and what the members say about their callers.

use std::{cmp::Reverse, time::Duration};

use futures::future::join_all;
use prost::Message;
use tidemark_proto::{
    ApiError, peer,
    record::{AccessMode, AccessRow, AuditLevel, QuotaRow},
    v1,
};
use tidemark_raft::{MemberStatus, peer::PeerError};
use tidemark_state_machine::{
    BoundaryState,
    access::{AUDIT_BOUNDARY, AccessEvent, Subject, Verifier, rows},
};
use tokio::time::{Instant, timeout};

use super::transcode;
use crate::api::{Api, boundaries, validate};

/// A member that does not answer within this time is left out.
const ANSWER_TIMEOUT: Duration = Duration::from_millis(800);

const AUDIT_DESCRIPTION: &str = "Who did what; only the store writes here";

impl Api {
    pub(in crate::api) async fn get_access(
        &self,
        _: v1::GetAccessRequest,
        deadline: Instant,
    ) -> Result<v1::GetAccessResponse, ApiError> {
        self.access.catch_up(deadline).await?;
        let answers = self.access_of_members().await.into_iter();
        let nodes =
            answers.filter_map(|(_, answer)| v1::NodeAccess::decode(answer.ok()?.node).ok()).collect();
        let state = self.access.state();
        Ok(v1::GetAccessResponse { mode: state.mode().into(), audit: state.audit().into(), nodes })
    }

    pub(crate) async fn set_access(
        &self,
        request: v1::SetAccessRequest,
        deadline: Instant,
    ) -> Result<v1::SetAccessResponse, ApiError> {
        let mode = AccessMode::try_from(request.mode).map_err(|_| ApiError::invalid("mode", "is unknown"))?;
        let mut audit =
            AuditLevel::try_from(request.audit).map_err(|_| ApiError::invalid("audit", "is unknown"))?;
        self.access.catch_up(deadline).await?;
        let is_unset = audit == AuditLevel::Unspecified && self.access.state().settings.audit() == audit;
        let mut incarnation = None;
        if audit > AuditLevel::Catalog || (is_unset && mode == AccessMode::Enforced) {
            match self.audit_boundary(deadline).await {
                Ok(created) => (incarnation, audit) = (Some(created), audit.max(AuditLevel::Changes)),
                Err(ApiError::BoundaryExists { .. }) if is_unset => {}
                Err(error) => return Err(error),
            }
        }
        let with = move |known: AccessRow| AccessRow {
            mode: if mode == AccessMode::Unspecified { known.mode } else { mode.into() },
            audit: if audit == AuditLevel::Unspecified { known.audit } else { audit.into() },
            audit_incarnation: incarnation.unwrap_or(known.audit_incarnation),
        };
        let changed = self.change_access(Subject::Mode, Verifier::default(), deadline, move |snapshot| {
            let known = rows::settings(snapshot)?;
            Ok(Ok((with(known) != known).then(|| AccessEvent::AccessChanged(with(known)))))
        });
        changed.await?;
        let now = with(self.access.state().settings);
        Ok(v1::SetAccessResponse {
            mode: now.mode().max(AccessMode::Open).into(),
            audit: now.audit().max(AuditLevel::Catalog).into(),
        })
    }

    /// The incarnation of the boundary of the audit, which is created if there is none.
    async fn audit_boundary(&self, deadline: Instant) -> Result<u64, ApiError> {
        let definition = v1::BoundaryDefinition {
            name: AUDIT_BOUNDARY.to_owned(),
            description: AUDIT_DESCRIPTION.to_owned(),
            ..Default::default()
        };
        self.create_boundary(
            v1::CreateBoundaryRequest { definition: Some(definition), wait_ms: None },
            deadline,
        )
        .await?;
        let found = self
            .get_boundary(
                v1::GetBoundaryRequest { name: AUDIT_BOUNDARY.to_owned(), consistency: None },
                deadline,
            )
            .await?;
        let (incarnation, statistics) =
            (found.boundary.unwrap_or_default().incarnation, found.statistics.unwrap_or_default());
        // Events that somebody else has written must not pass for records.
        let is_own = incarnation == self.access.state().settings.audit_incarnation
            || statistics.events + statistics.scheduled == 0;
        is_own
            .then_some(incarnation)
            .ok_or_else(|| ApiError::BoundaryExists { boundary: AUDIT_BOUNDARY.to_owned() })
    }

    pub(in crate::api) async fn list_refusals(
        &self,
        _: v1::ListRefusalsRequest,
        _: Instant,
    ) -> Result<v1::ListRefusalsResponse, ApiError> {
        let mut list = v1::ListRefusalsResponse::default();
        for (node_id, answer) in self.access_of_members().await {
            match answer {
                Ok(answer) => list
                    .refusals
                    .extend(answer.refusals.into_iter().filter_map(|one| v1::Refusal::decode(one).ok())),
                Err(error) => {
                    list.unanswered.push(v1::UnansweredNode { node_id, problem: error.to_string() })
                }
            }
        }
        list.refusals.sort_by_key(|refusal| Reverse(refusal.last_at.map(|at| (at.seconds, at.nanos))));
        Ok(list)
    }

    async fn access_of_members(&self) -> Vec<(u64, Result<peer::DescribeAccessResponse, PeerError>)> {
        let members = self.raft.status().members;
        join_all(members.iter().map(|member| async { (member.node_id, self.access_of(member).await) })).await
    }

    async fn access_of(&self, member: &MemberStatus) -> Result<peer::DescribeAccessResponse, PeerError> {
        if member.node_id == self.raft.identity().node_id {
            return Ok(self.access.describe());
        }
        timeout(ANSWER_TIMEOUT, self.raft.peer(member).describe_access())
            .await
            .unwrap_or(Err(PeerError::TimedOut))
    }

    /// Limits what a boundary takes, or lifts its limits.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. A repeated request does no harm.
    pub async fn set_quota(
        &self,
        request: v1::SetQuotaRequest,
        deadline: Instant,
    ) -> Result<v1::SetQuotaResponse, ApiError> {
        validate::boundary_of(&request.boundary, &self.limits)?;
        self.reads.serving(deadline).await?;
        self.reads.refresh_catalog(deadline).await?;
        let known = self.catalog.get(&request.boundary);
        let known = match boundaries::existing(known.as_deref(), &request.boundary) {
            Ok(known) if known.state != BoundaryState::Inactive => Some(known),
            _ if self.has_kept_quota(&request.boundary).await? => None,
            known => Some(known?),
        };
        let limits = request.quota.unwrap_or_default();
        let quota = QuotaRow {
            boundary: request.boundary,
            incarnation: known.map_or(0, |known| known.incarnation.get()),
            ..transcode(&limits)
        };
        self.write_access(AccessEvent::QuotaChanged(quota), Verifier::default(), deadline).await?;
        let quota = (limits != v1::Quota::default()).then_some(limits);
        Ok(v1::SetQuotaResponse {
            boundary: known.map(|known| v1::Boundary { quota, ..boundaries::to_message(known.clone()) }),
        })
    }

    /// Whether a name still has the quota of a deleted boundary.
    async fn has_kept_quota(&self, name: &str) -> Result<bool, ApiError> {
        self.access.refresh().await?;
        Ok(self.write_path().quotas().of(name).is_some())
    }

    /// `boundary` with its quota, as far as this node knows it.
    pub(in crate::api) fn with_quota(&self, boundary: v1::Boundary) -> v1::Boundary {
        let name = boundary.definition.as_ref().map_or("", |definition| &definition.name);
        let quota = self.write_path().quotas().of(name);
        v1::Boundary { quota: quota.as_ref().map(transcode), ..boundary }
    }
}
