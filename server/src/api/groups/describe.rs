//! Describes consumer groups. A node asks the leader, which alone knows the deliveries in flight.

use std::time::Duration;

use futures::future::join_all;
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::Leadership;
use tidemark_state_machine::{
    Fault, Group,
    consumer_group::{self, GROUPS_MAX, definition::Ordering},
};
use tokio::time::Instant;

use super::unknown;
use crate::{
    api::{Api, validate},
    consumer_groups,
    convert::{event::timestamp, position_to_message, query_to_message},
    reads::ReadLevel,
};

/// A node that was wrong about the leader looks again after this long.
const POLL_INTERVAL: Duration = Duration::from_millis(20);

impl Api {
    /// One consumer group, with what it does at the moment.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is none.
    pub async fn get_group(
        &self,
        request: &v1::GetGroupRequest,
        deadline: Instant,
    ) -> Result<v1::GetGroupResponse, ApiError> {
        validate::group_of(&request.boundary, "name", &request.name, &self.limits)?;
        let level = validate::level(request.consistency.as_ref())?;
        let group = self.describe_group(&request.boundary, &request.name, level, deadline).await?;
        Ok(v1::GetGroupResponse { group: Some(group) })
    }

    /// A page of the parked events of a group.
    ///
    /// # Errors
    ///
    /// [`ApiError`]; [`ApiError::NotFound`] if there is no such group.
    pub async fn list_parked(
        &self,
        request: &v1::ListParkedRequest,
        deadline: Instant,
    ) -> Result<v1::ListParkedResponse, ApiError> {
        let from = validate::list_parked(request, &self.limits)?;
        let (name, count) = (request.group.clone(), request.count as usize);
        let size = self.page_size(request.count);
        let found = self.reads.read(
            &request.boundary,
            validate::level(request.consistency.as_ref())?,
            deadline,
            move |snapshot, boundary| {
                let Some((group, _)) = consumer_groups::find(snapshot, boundary.hash(), &name)? else {
                    return Ok(None);
                };
                let page = consumer_group::parked(snapshot, &group.life, from, count)?;
                let events = page.parked.into_iter().map(|parked| {
                    Ok::<_, Fault>(v1::ParkedEvent {
                        event: consumer_groups::event_at(snapshot, boundary, parked.position)?,
                        position: Some(position_to_message(parked.position)),
                        attempts: parked.attempts,
                        reason: parked.reason,
                        parked_at: Some(timestamp(parked.parked_at_ms)),
                    })
                });
                let (events, next) =
                    size.take_by(events, |event| event.as_ref().map_or(0, Message::encoded_len));
                let next = next.transpose()?.and_then(|event| event.position);
                Ok(Some(v1::ListParkedResponse {
                    events: events.into_iter().collect::<Result<_, _>>()?,
                    next_position: next.or(page.next.map(position_to_message)),
                }))
            },
        );
        found.await?.0.ok_or_else(|| unknown(&request.group))
    }

    pub(super) async fn describe_group(
        &self,
        boundary: &str,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<v1::Group, ApiError> {
        self.describe_groups(boundary, name, level, deadline).await?.pop().ok_or_else(|| unknown(name))
    }

    /// The groups of a boundary, or the one called `name`, as the caller may see them.
    pub(super) async fn describe_groups(
        &self,
        boundary: &str,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<Vec<v1::Group>, ApiError> {
        let mut groups = self.groups_with_backlogs(boundary, name, level, deadline).await?;
        self.conceal_backlogs(boundary, &mut groups).await?;
        Ok(groups)
    }

    /// Only a linearizable read asks the leader.
    async fn groups_with_backlogs(
        &self,
        boundary: &str,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<Vec<v1::Group>, ApiError> {
        if level != ReadLevel::Linearizable {
            return self.groups_known(boundary, name, level, deadline).await;
        }
        let mut leadership = self.raft.leadership();
        loop {
            let current = *leadership.borrow_and_update();
            let described = match current {
                Leadership::Ready { .. } => self.groups_led(boundary, name, deadline).await,
                Leadership::Following { leader } => {
                    self.ask_for_groups(leader, boundary, name, deadline).await
                }
                Leadership::Preparing | Leadership::Unknown => Err(ApiError::NoQuorum),
            };
            match described {
                Err(ApiError::NotLeader { .. } | ApiError::NoQuorum)
                    if Instant::now() + POLL_INTERVAL < deadline =>
                {
                    if let Ok(Err(_)) = tokio::time::timeout(POLL_INTERVAL, leadership.changed()).await {
                        return Err(ApiError::Stopping);
                    }
                }
                described => return described,
            }
        }
    }

    async fn ask_for_groups(
        &self,
        leader: u64,
        boundary: &str,
        name: &str,
        deadline: Instant,
    ) -> Result<Vec<v1::Group>, ApiError> {
        let members = self.raft.status().members;
        let member = members.iter().find(|member| member.node_id == leader);
        let peer = self.raft.peer(member.ok_or(ApiError::NotLeader { leader: None })?);
        let timeout = deadline.saturating_duration_since(Instant::now());
        let request = peer::DescribeGroupsRequest {
            boundary: boundary.to_owned(),
            name: name.to_owned(),
            timeout_ms: u32::try_from(timeout.as_millis()).unwrap_or(u32::MAX),
        };
        let answer = match tokio::time::timeout_at(deadline, peer.describe_groups(request)).await {
            Ok(Ok(answer)) => answer,
            Ok(Err(error)) => {
                tracing::debug!(%error, "cannot ask the leader for consumer groups");
                return Err(ApiError::NotLeader { leader: None });
            }
            Err(_) => return Err(ApiError::DeadlineExceeded),
        };
        let unreadable =
            |_| ApiError::Internal { what: "decode the leader's list of consumer groups".to_owned() };
        if !answer.error.is_empty() {
            return Err(v1::Error::decode(answer.error).map_err(unreadable)?.into());
        }
        answer.groups.into_iter().map(|group| v1::Group::decode(group).map_err(unreadable)).collect()
    }

    /// Answers another node that asks for groups because this one leads.
    pub(crate) async fn groups_here(
        &self,
        request: &peer::DescribeGroupsRequest,
    ) -> peer::DescribeGroupsResponse {
        let deadline = Instant::now() + Duration::from_millis(request.timeout_ms.into());
        match self.groups_led(&request.boundary, &request.name, deadline).await {
            Ok(groups) => peer::DescribeGroupsResponse {
                groups: groups.iter().map(|group| group.encode_to_vec().into()).collect(),
                error: bytes::Bytes::new(),
            },
            Err(error) => peer::DescribeGroupsResponse {
                groups: Vec::new(),
                error: v1::Error::from(error).encode_to_vec().into(),
            },
        }
    }

    async fn groups_led(
        &self,
        boundary: &str,
        name: &str,
        deadline: Instant,
    ) -> Result<Vec<v1::Group>, ApiError> {
        let leads = || matches!(*self.raft.leadership().borrow(), Leadership::Ready { .. });
        if !leads() {
            return Err(ApiError::NotLeader { leader: None });
        }
        self.groups_known(boundary, name, ReadLevel::Linearizable, deadline).await
    }

    /// The groups by this node's state, with the deliveries of its own dispatchers.
    async fn groups_known(
        &self,
        boundary: &str,
        name: &str,
        level: ReadLevel,
        deadline: Instant,
    ) -> Result<Vec<v1::Group>, ApiError> {
        let (name, clock) = (name.to_owned(), std::sync::Arc::clone(&self.environment.clock));
        let budgets = self.reads.read_budgets();
        let found = self.reads.read(boundary, level, deadline, move |snapshot, boundary| {
            let mut budget = budgets();
            let mut found = match name.as_str() {
                "" => consumer_group::groups(snapshot, boundary.hash(), "", GROUPS_MAX)?.groups,
                name => consumer_group::group(snapshot, boundary.hash(), name)?.into_iter().collect(),
            };
            found.retain(|group| !group.is_deleted);
            let described = found.into_iter().map(|group| {
                let state = consumer_groups::describe(snapshot, boundary, &group, &clock, &mut budget)?;
                Ok(state.map(|state| (group, state, boundary.incarnation)))
            });
            described.filter_map(Result::transpose).collect::<Result<Vec<_>, _>>()
        });
        let (found, _) = found.await?;
        let all = found.into_iter().map(|(group, state, incarnation)| async move {
            let live = self.groups.live(&group.life, incarnation).await;
            v1::Group {
                floor: Some(position_to_message(state.progress.floor)),
                backlog: state.backlog,
                backlog_is_exact: state.backlog_is_exact,
                in_flight: live.in_flight,
                retrying: u64::from(state.progress.retries) + live.deferred,
                parked: state.progress.parked.into(),
                oldest_unsettled_ms: state.oldest_unsettled_ms,
                delivered: live.delivered,
                redelivered: live.redelivered,
                deliveries_per_minute: live.deliveries_per_minute,
                consumers: live.consumers,
                incarnation: incarnation.get(),
                ..definition(&group)
            }
        });
        Ok(join_all(all).await)
    }
}

/// A group's definition, without its progress.
pub(super) fn definition(group: &Group) -> v1::Group {
    let definition = &group.definition;
    v1::Group {
        definition: Some(v1::GroupDefinition {
            name: definition.name.clone(),
            query: definition.query.as_ref().map(query_to_message),
            ack_timeout_ms: definition.ack_timeout_ms,
            max_attempts: definition.max_attempts,
            shortest_backoff_ms: definition.shortest_backoff_ms,
            longest_backoff_ms: definition.longest_backoff_ms,
            max_in_flight: definition.max_in_flight,
            ordered_by: match &definition.ordering {
                Ordering::Unordered => String::new(),
                Ordering::ByKey(field) => field.clone(),
            },
        }),
        epoch: group.life.epoch.get(),
        created_at: Some(timestamp(group.created_at_ms)),
        ..v1::Group::default()
    }
}
