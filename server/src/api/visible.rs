//! Lists that show a caller only what it may see. They are cut into pages afterwards, because the place of the next page is a name.

use tidemark_proto::{
    ApiError,
    record::Right::{Consume, Manage, Observe, Read, Subscribe},
    v1,
};
use tidemark_state_machine::access::grant::BOUNDARY_RIGHTS;
use tokio::time::Instant;

use super::{Api, leases, subscriptions};
use crate::access::Pass;

/// Event data needs this, and that includes the types and keys of events.
pub(super) fn may_read(pass: &Pass, boundary: &str) -> bool {
    pass.restricted().is_none_or(|caller| caller.may(Read, boundary, None))
}

impl Api {
    pub(super) async fn visible_boundaries(
        &self,
        request: v1::ListBoundariesRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListBoundariesResponse, ApiError> {
        let Some(caller) = pass.restricted() else { return self.boundaries_page(&request, deadline).await };
        let name = |boundary: &v1::Boundary| boundary.definition.clone().unwrap_or_default().name;
        let mut all = self
            .boundaries_page(&v1::ListBoundariesRequest { count: 0, ..request }, deadline)
            .await?
            .boundaries;
        all.retain(|boundary| BOUNDARY_RIGHTS.iter().any(|right| caller.may(*right, &name(boundary), None)));
        let (boundaries, next) = self.page_size(request.count).take(all);
        Ok(v1::ListBoundariesResponse { boundaries, next_name: next.as_ref().map(name).unwrap_or_default() })
    }

    pub(super) async fn visible_groups(
        &self,
        request: v1::ListGroupsRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListGroupsResponse, ApiError> {
        let caller = pass.restricted();
        let is_visible = |boundary: &str, name: &str| {
            caller.as_ref().is_none_or(|caller| {
                caller.may(Manage, boundary, None) || caller.may(Consume, boundary, Some(name))
            })
        };
        self.groups_page(&request, is_visible, deadline).await
    }

    pub(super) async fn visible_erasures(
        &self,
        request: v1::ListErasuresRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListErasuresResponse, ApiError> {
        let caller = pass.restricted();
        let is_visible =
            move |boundary: &str| caller.as_ref().is_none_or(|caller| caller.may(Manage, boundary, None));
        self.erasures_page(request, is_visible, deadline).await
    }

    pub(super) async fn visible_leases(
        &self,
        request: v1::ListLeasesRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListLeasesResponse, ApiError> {
        let caller = pass.restricted().filter(|caller| !caller.may(Observe, "", None));
        let Some(caller) = caller else { return self.leases_page(&request, deadline).await };
        let mut all =
            self.leases_page(&v1::ListLeasesRequest { count: 0, ..request }, deadline).await?.leases;
        all.retain(|lease| {
            !lease.boundary.is_empty()
                && [Read, Manage].iter().any(|right| caller.may(*right, &lease.boundary, None))
        });
        let (leases, next) = self.page_size(request.count).take(all);
        Ok(v1::ListLeasesResponse {
            leases,
            next_token: next.as_ref().map(leases::token).unwrap_or_default(),
        })
    }

    pub(super) async fn visible_subscriptions(
        &self,
        request: v1::ListSubscriptionsRequest,
        pass: &Pass,
        deadline: Instant,
    ) -> Result<v1::ListSubscriptionsResponse, ApiError> {
        let Some(caller) = pass.restricted() else {
            return self.list_subscriptions(&request, deadline).await;
        };
        let visible = |mut one: v1::Subscription| {
            let name = &one.subscriber_name;
            if caller.may(Read, &one.boundary, None)
                || !name.is_empty() && caller.may(Subscribe, &one.boundary, Some(name))
            {
                return Some(one);
            }
            // It may quote an event.
            one.failure.iter_mut().for_each(|failure| failure.message.clear());
            caller.may(Manage, &one.boundary, None).then_some(one)
        };
        let (size, mut found) = (self.page_size(request.count), Vec::new());
        let mut asked = v1::ListSubscriptionsRequest { count: u32::MAX, ..request };
        loop {
            let page = self.list_subscriptions(&asked, deadline).await?;
            let (subscriptions, next) =
                size.take(found.into_iter().chain(page.subscriptions.into_iter().filter_map(visible)));
            if next.is_some() || page.next_token.is_empty() {
                let next_token = next.as_ref().map(subscriptions::token).unwrap_or_default();
                return Ok(v1::ListSubscriptionsResponse {
                    subscriptions,
                    unanswered: page.unanswered,
                    next_token,
                });
            }
            (found, asked.from_token) = (subscriptions, page.next_token);
        }
    }

    /// Without `OBSERVE`: what a client needs to find the leader.
    pub(super) async fn visible_cluster(&self, pass: &Pass, deadline: Instant) -> v1::GetClusterInfoResponse {
        let info = self.cluster_info_by(deadline).await;
        if pass.restricted().is_none_or(|caller| caller.may(Observe, "", None)) {
            return info;
        }
        let members = info.members.into_iter().map(
            |v1::MemberInfo { node_id, client_address, voter, role, .. }| v1::MemberInfo {
                node_id,
                client_address,
                voter,
                role,
                ..v1::MemberInfo::default()
            },
        );
        v1::GetClusterInfoResponse {
            members: members.collect(),
            max_clock_offset_ms: 0,
            archive: None,
            ..info
        }
    }
}
