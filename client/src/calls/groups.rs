//! The [`Client`] calls for consumer groups, except [`consume`](Client::consume) and [`worker`](Client::worker).

use tidemark_proto::v1;

use crate::client::Client;
use crate::error::Error;
use crate::pages::FULL_PAGE;

impl Client {
    /// Creates a consumer group, which collects events even while it has no consumers. Succeeds if the group already
    /// exists with the same definition.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events), also if the name is taken by another definition.
    pub async fn create_group(&self, request: v1::CreateGroupRequest) -> Result<v1::Group, Error> {
        Ok(self.create_group_reporting(request).await?.group.unwrap_or_default())
    }

    /// As [`create_group`](Self::create_group), and reports the events that retention removes as a consequence.
    ///
    /// # Errors
    /// As [`create_group`](Self::create_group).
    pub async fn create_group_reporting(
        &self,
        request: v1::CreateGroupRequest,
    ) -> Result<v1::CreateGroupResponse, Error> {
        self.call(&request).await
    }

    /// Deletes a group with its progress and its list of parked events, and ends its consumers.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such group and no attempt of this call
    /// can have deleted it; [`ApiError::InvalidRequest`](crate::ApiError::InvalidRequest) if retention would remove events that the group has not settled.
    pub async fn delete_group(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<(), Error> {
        let request = v1::DeleteGroupRequest { boundary: boundary.into(), name: name.into(), confirm: false };
        self.delete_group_reporting(request).await.map(drop)
    }

    /// As [`delete_group`](Self::delete_group), but can confirm a loss, and reports the events that retention removes.
    ///
    /// # Errors
    /// As [`delete_group`](Self::delete_group).
    pub async fn delete_group_reporting(
        &self,
        request: v1::DeleteGroupRequest,
    ) -> Result<v1::DeleteGroupResponse, Error> {
        self.remove(&request).await
    }

    /// Changes a group's settings. Its consumers reconnect.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such group.
    pub async fn change_group(&self, request: v1::ChangeGroupRequest) -> Result<v1::Group, Error> {
        Ok(self.call(&request).await?.group.unwrap_or_default())
    }

    /// Changes the query of a group for the events that it has not passed yet. Its consumers reconnect.
    ///
    /// # Errors
    /// As [`change_group`](Self::change_group); [`ApiError::InvalidRequest`](crate::ApiError::InvalidRequest) for `confirm` if that
    /// would drop events of the backlog.
    pub async fn change_group_query(
        &self,
        request: v1::ChangeGroupQueryRequest,
    ) -> Result<v1::ChangeGroupQueryResponse, Error> {
        self.call(&request).await
    }

    /// Counts the backlog of a group. With `confirm`, these events are never delivered.
    ///
    /// # Errors
    /// As [`change_group`](Self::change_group).
    pub async fn skip_backlog(
        &self,
        request: v1::SkipBacklogRequest,
    ) -> Result<v1::SkipBacklogResponse, Error> {
        self.call(&request).await
    }

    /// Delivers a group's events again, after a position or since a time.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such group.
    pub async fn rewind_group(&self, request: v1::RewindGroupRequest) -> Result<v1::Group, Error> {
        Ok(self.call(&request).await?.group.unwrap_or_default())
    }

    /// Definition, progress and consumers of a group.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`](crate::ApiError::NotFound) if there is no such group.
    pub async fn get_group(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<v1::Group, Error> {
        let request = v1::GetGroupRequest { boundary: boundary.into(), name: name.into(), consistency: None };
        let answer = self.call(&request).await?;
        Ok(answer.group.unwrap_or_default())
    }

    /// The groups of a boundary, ascending by name. An empty `boundary` means all that the caller may see.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_groups(&self, boundary: impl Into<String>) -> Result<Vec<v1::Group>, Error> {
        let mut request =
            v1::ListGroupsRequest { boundary: boundary.into(), count: FULL_PAGE, ..Default::default() };
        let mut groups = Vec::new();
        loop {
            let answer = self.call(&request).await?;
            groups.extend(answer.groups);
            if answer.next_name.is_empty() {
                return Ok(groups);
            }
            (request.from_boundary, request.from_name) = (answer.next_boundary, answer.next_name);
        }
    }

    /// Returns a page of a group's parked events, each with its reason.
    ///
    /// # Errors
    /// As [`get_group`](Self::get_group).
    pub async fn list_parked(&self, request: v1::ListParkedRequest) -> Result<v1::ListParkedResponse, Error> {
        self.call(&request).await
    }

    /// Redelivers parked events with a fresh count of attempts. If the group has no room for all of them, the answer
    /// says where to continue. Its count omits events replayed by an attempt whose answer was lost.
    ///
    /// # Errors
    /// As [`get_group`](Self::get_group).
    pub async fn replay_parked(
        &self,
        request: v1::ReplayParkedRequest,
    ) -> Result<v1::ReplayParkedResponse, Error> {
        self.call(&request).await
    }

    /// Removes events from a group's parked list and returns their number. The number omits events purged by an attempt
    /// whose answer was lost.
    ///
    /// # Errors
    /// As [`get_group`](Self::get_group).
    pub async fn purge_parked(&self, request: v1::PurgeParkedRequest) -> Result<u64, Error> {
        Ok(self.purge_parked_reporting(request).await?.purged)
    }

    /// As [`purge_parked`](Self::purge_parked), and reports the events that retention removes as a consequence.
    ///
    /// # Errors
    /// As [`get_group`](Self::get_group).
    pub async fn purge_parked_reporting(
        &self,
        request: v1::PurgeParkedRequest,
    ) -> Result<v1::PurgeParkedResponse, Error> {
        self.call(&request).await
    }
}
