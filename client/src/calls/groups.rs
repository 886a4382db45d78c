//! The [`Client`] calls for consumer groups, except [`consume`](Client::consume) and [`worker`](Client::worker).

use tidemark_proto::v1::groups_client::GroupsClient;
use tidemark_proto::{ApiError, v1};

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
        let answer = self
            .call(self.timeouts(), &request, |channel, request| async move {
                GroupsClient::new(channel)
                    .max_decoding_message_size(self.options().max_message_bytes)
                    .create_group(request)
                    .await
            })
            .await?;
        Ok(answer.group.unwrap_or_default())
    }

    /// Deletes a group with its progress and its list of parked events, and ends its consumers. The events stay in the
    /// boundary.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if there is no such group and no attempt of this call
    /// can have deleted it.
    pub async fn delete_group(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<(), Error> {
        let request = v1::DeleteGroupRequest { boundary: boundary.into(), name: name.into() };
        let timeouts = self.timeouts();
        let mut attempts = self.attempts(timeouts.call);
        let deleted = self.repeat(&mut attempts, timeouts.attempt, &request, |channel, request| async move {
            GroupsClient::new(channel).delete_group(request).await
        });
        match deleted.await {
            Ok(v1::DeleteGroupResponse {}) => Ok(()),
            // An attempt whose answer was lost probably removed it. Either way it is gone, as the caller wants.
            Err(Error::Api(ApiError::NotFound { .. })) if attempts.may_have_been_done() => Ok(()),
            Err(error) => Err(error),
        }
    }

    /// Changes a group's settings. Its consumers reconnect.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if there is no such group.
    pub async fn change_group(&self, request: v1::ChangeGroupRequest) -> Result<v1::Group, Error> {
        let answer = self.call(self.timeouts(), &request, |channel, request| async move {
            GroupsClient::new(channel).change_group(request).await
        });
        Ok(answer.await?.group.unwrap_or_default())
    }

    /// Delivers a group's events again, after a position or since a time.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if there is no such group.
    pub async fn rewind_group(&self, request: v1::RewindGroupRequest) -> Result<v1::Group, Error> {
        let answer = self.call(self.timeouts(), &request, |channel, request| async move {
            GroupsClient::new(channel).rewind_group(request).await
        });
        Ok(answer.await?.group.unwrap_or_default())
    }

    /// Definition, progress and consumers of a group.
    ///
    /// # Errors
    /// As [`get_events`](Self::get_events); [`ApiError::NotFound`] if there is no such group.
    pub async fn get_group(
        &self,
        boundary: impl Into<String>,
        name: impl Into<String>,
    ) -> Result<v1::Group, Error> {
        let request = v1::GetGroupRequest { boundary: boundary.into(), name: name.into(), consistency: None };
        let answer = self
            .call(self.timeouts(), &request, |channel, request| async move {
                GroupsClient::new(channel)
                    .max_decoding_message_size(self.options().max_message_bytes)
                    .get_group(request)
                    .await
            })
            .await?;
        Ok(answer.group.unwrap_or_default())
    }

    /// The groups of a boundary, ascending by name. An empty `boundary` means all that the caller may see.
    ///
    /// # Errors
    /// The same as for [`get_events`](Self::get_events).
    pub async fn list_groups(&self, boundary: impl Into<String>) -> Result<Vec<v1::Group>, Error> {
        let limit = self.options().max_message_bytes;
        let mut request =
            v1::ListGroupsRequest { boundary: boundary.into(), count: FULL_PAGE, ..Default::default() };
        let mut groups = Vec::new();
        loop {
            let answer = self
                .call(self.timeouts(), &request, move |channel, request| async move {
                    let mut client = GroupsClient::new(channel).max_decoding_message_size(limit);
                    client.list_groups(request).await
                })
                .await?;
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
        let limit = self.options().max_message_bytes;
        self.call(self.timeouts(), &request, move |channel, request| async move {
            let mut client = GroupsClient::new(channel).max_decoding_message_size(limit);
            client.list_parked(request).await
        })
        .await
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
        self.call(self.timeouts(), &request, |channel, request| async move {
            GroupsClient::new(channel).replay_parked(request).await
        })
        .await
    }

    /// Removes events from a group's parked list and returns their number. The number omits events purged by an attempt
    /// whose answer was lost.
    ///
    /// # Errors
    /// As [`get_group`](Self::get_group).
    pub async fn purge_parked(&self, request: v1::PurgeParkedRequest) -> Result<u64, Error> {
        let answer = self
            .call(self.timeouts(), &request, |channel, request| async move {
                GroupsClient::new(channel).purge_parked(request).await
            })
            .await?;
        Ok(answer.purged)
    }
}
