//! The catalog of boundaries.

use tidemark_proto::{
    ApiError,
    v1::{self, BoundaryState},
};
use tonic::Code;

use crate::{
    ADMIN_BOUNDARY, Store,
    call::{Call, ask},
    error,
    pb::{self, BoundaryLifecycleStatus},
};

/// Names of the store's own boundaries begin with this.
const INTERNAL_PREFIX: &str = "tidemark_";

/// Programs poll a boundary that takes longer.
const PROVISIONING_WAIT_MS: u32 = 1_000;

impl<S: Store> Call<S> {
    pub(crate) async fn create_boundary(
        &self,
        request: pb::CreateBoundaryRequest,
    ) -> Result<pb::CreateBoundaryResponse, ApiError> {
        let pb::CreateBoundaryRequest { name, description, placement, .. } = request;
        if placement.is_none_or(|placement| placement.backend.is_empty() || placement.namespace.is_empty()) {
            return Err(ApiError::invalid("placement", "must have a backend and a namespace"));
        }
        if self.find(&name).await?.is_some() {
            return Err(error::own(Code::AlreadyExists, format!("boundary {name:?} already exists")));
        }
        let definition = Some(v1::BoundaryDefinition { name, description, ..Default::default() });
        let request = v1::CreateBoundaryRequest { definition, wait_ms: Some(PROVISIONING_WAIT_MS) };
        Ok(pb::CreateBoundaryResponse {
            boundary: ask!(self, create_boundary(request))?.boundary.and_then(info),
        })
    }

    pub(crate) async fn get_boundary(
        &self,
        request: pb::GetBoundaryRequest,
    ) -> Result<pb::GetBoundaryResponse, ApiError> {
        let missing = || error::own(Code::NotFound, format!("boundary {:?} was not found", request.name));
        Ok(pb::GetBoundaryResponse { boundary: Some(self.find(&request.name).await?.ok_or_else(missing)?) })
    }

    pub(crate) async fn list_boundaries(
        &self,
        _: pb::ListBoundariesRequest,
    ) -> Result<pb::ListBoundariesResponse, ApiError> {
        let all = ask!(self, list_boundaries(v1::ListBoundariesRequest::default()))?.boundaries;
        let is_listed =
            |one: &pb::BoundaryInfo| !one.name.starts_with(INTERNAL_PREFIX) && one.name != ADMIN_BOUNDARY;
        let mut boundaries =
            Vec::from_iter(all.into_iter().filter_map(info).filter(is_listed).chain(admin()));
        boundaries.sort_by(|one, other| one.name.cmp(&other.name));
        Ok(pb::ListBoundariesResponse { boundaries })
    }

    pub(crate) async fn get_event_count(
        &self,
        request: pb::GetEventCountRequest,
    ) -> Result<pb::GetEventCountResponse, ApiError> {
        let name = self.real(request.boundary).await?;
        let found =
            ask!(self, get_boundary(v1::GetBoundaryRequest { name: name.clone(), consistency: None }))?;
        if found.boundary.is_none_or(|boundary| boundary.state() != BoundaryState::Active) {
            return Err(ApiError::BoundaryInactive { boundary: name });
        }
        let statistics = found.statistics.unwrap_or_default();
        Ok(pb::GetEventCountResponse {
            count: statistics.events.saturating_sub(statistics.scheduled).cast_signed(),
        })
    }

    async fn find(&self, name: &str) -> Result<Option<pb::BoundaryInfo>, ApiError> {
        if self.is_admin(name).await? {
            return Ok(admin());
        }
        match ask!(self, get_boundary(v1::GetBoundaryRequest { name: name.to_owned(), consistency: None })) {
            Err(ApiError::BoundaryUnknown { .. }) => Ok(None),
            found => Ok(found?.boundary.and_then(info)),
        }
    }
}

fn admin() -> Option<pb::BoundaryInfo> {
    let definition = v1::BoundaryDefinition { name: ADMIN_BOUNDARY.to_owned(), ..Default::default() };
    info(v1::Boundary {
        definition: Some(definition),
        state: BoundaryState::Active.into(),
        ..Default::default()
    })
}

/// Nothing for a boundary that is being deleted.
fn info(boundary: v1::Boundary) -> Option<pb::BoundaryInfo> {
    let status = match boundary.state() {
        BoundaryState::Provisioning | BoundaryState::Importing => BoundaryLifecycleStatus::Provisioning,
        BoundaryState::Active => BoundaryLifecycleStatus::Active,
        BoundaryState::Failed => BoundaryLifecycleStatus::Failed,
        BoundaryState::Inactive | BoundaryState::Unspecified => return None,
    };
    let (definition, at) = (boundary.definition?, boundary.created_at.unwrap_or_default());
    // That of the event which created it. The catalog has buckets of one millisecond.
    let position = Some(pb::Position {
        commit_position: tidemark_proto::text::times::to_ms(&at),
        prepare_position: boundary.incarnation.cast_signed(),
    });
    Some(pb::BoundaryInfo {
        placement: Some(pb::BoundaryPlacementInput {
            backend: "tidemark".to_owned(),
            namespace: definition.name.clone(),
        }),
        name: definition.name,
        description: definition.description,
        status: status.into(),
        existed_before_catalog: false,
        last_error: boundary.failure,
        definition_position: position,
        status_position: position,
    })
}
