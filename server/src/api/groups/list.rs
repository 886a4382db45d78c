//! Lists the consumer groups of one boundary or of all, in pages.

use prost::Message;
use tidemark_proto::{ApiError, v1};
use tidemark_state_machine::{BoundaryState, Fault, consumer_group, read};
use tidemark_storage::contract::Db;
use tokio::time::Instant;

use crate::{
    api::{Api, page::containing, validate},
    convert::errors,
};

impl Api {
    /// A page of consumer groups, ascending by boundary and name.
    ///
    /// # Errors
    ///
    /// [`ApiError`].
    pub async fn list_groups(
        &self,
        request: &v1::ListGroupsRequest,
        deadline: Instant,
    ) -> Result<v1::ListGroupsResponse, ApiError> {
        self.groups_page(request, |_, _| true, deadline).await
    }

    /// The same for a caller. `is_visible` gets the names of a boundary and of a group.
    pub(in crate::api) async fn groups_page(
        &self,
        request: &v1::ListGroupsRequest,
        is_visible: impl Fn(&str, &str) -> bool,
        deadline: Instant,
    ) -> Result<v1::ListGroupsResponse, ApiError> {
        let (level, size) = (validate::level(request.consistency.as_ref())?, self.page_size(request.count));
        let is_wanted = containing(&request.name_contains);
        let is_listed = |boundary: &str, name: &str| {
            let first = if request.boundary.is_empty() { &request.from_boundary } else { &request.boundary };
            (boundary, name) >= (first, &request.from_name) && is_wanted(name) && is_visible(boundary, name)
        };
        if !request.boundary.is_empty() {
            validate::boundary_of(&request.boundary, &self.limits)?;
            let all = self.describe_groups(&request.boundary, "", level, deadline).await?;
            let (groups, next) =
                size.take(all.into_iter().filter(|group| is_listed(&request.boundary, name(group))));
            return Ok(page(groups, next));
        }
        self.reads.fresh_enough(level, deadline).await?;
        // Each boundary costs a count of its backlogs, so a page ends in time rather than fail.
        let enough = Instant::now() + deadline.saturating_duration_since(Instant::now()) / 2;
        let db = self.raft.database();
        let names =
            self.environment.blocking(move || names(&*db)).await.map_err(|fault| errors::fault(&fault))?;
        let (mut groups, mut bytes) = (Vec::new(), 0);
        for (boundary, names) in names {
            let Some(first) = names.into_iter().find(|name| is_listed(&boundary, name)) else { continue };
            let is_late = request.count > 0 && !groups.is_empty() && Instant::now() >= enough;
            if groups.len() >= size.count || bytes >= size.bytes || is_late {
                let definition = Some(v1::GroupDefinition { name: first, ..Default::default() });
                let (groups, next) = size.take(groups);
                return Ok(page(
                    groups,
                    next.or(Some(v1::Group { boundary, definition, ..Default::default() })),
                ));
            }
            let described = match self.describe_groups(&boundary, "", level, deadline).await {
                Err(ApiError::BoundaryUnknown { .. } | ApiError::BoundaryInactive { .. }) => continue,
                described => described?,
            };
            for group in described.into_iter().filter(|group| is_listed(&boundary, name(group))) {
                bytes += group.encoded_len();
                groups.push(v1::Group { boundary: boundary.clone(), ..group });
            }
        }
        let (groups, next) = size.take(groups);
        Ok(page(groups, next))
    }
}

fn name(group: &v1::Group) -> &str {
    group.definition.as_ref().map_or("", |definition| &definition.name)
}

fn page(groups: Vec<v1::Group>, next: Option<v1::Group>) -> v1::ListGroupsResponse {
    let next = next.unwrap_or_default();
    v1::ListGroupsResponse { groups, next_name: name(&next).to_owned(), next_boundary: next.boundary }
}

/// The active boundaries that have groups, each with the names of its groups; both ascend.
fn names(db: &dyn Db) -> Result<Vec<(String, Vec<String>)>, Fault> {
    let (snapshot, mut names) = (db.snapshot()?, Vec::new());
    for boundary in read::boundaries(&*snapshot, None, usize::MAX)?.boundaries {
        let groups =
            consumer_group::groups(&*snapshot, boundary.hash(), "", consumer_group::GROUPS_MAX)?.groups;
        let groups: Vec<_> =
            groups.into_iter().filter(|group| !group.is_deleted).map(|group| group.life.name).collect();
        if boundary.state == BoundaryState::Active && !groups.is_empty() {
            names.push((boundary.definition.name, groups));
        }
    }
    names.sort_unstable();
    Ok(names)
}
