//! The cluster as this node sees it, and the comparison of its replicas.

pub(super) mod activity;
pub(super) mod administer;
mod archive;
mod connections;
mod drain;
pub mod join;
mod members;

use std::{collections::BTreeMap, time::Duration};

use futures::{StreamExt, stream::FuturesUnordered};
use prost::Message;
use tidemark_proto::{ApiError, peer, v1};
use tidemark_raft::{MemberStatus, Role, clocks::Clocks, disk_health::DiskProblem, peer::PeerError};
use tidemark_state_machine::{conditional::due, index::backfill::indexed_percent, scrub::ScrubEvent};
use tokio::time::Instant;

use super::Api;
use crate::{
    access::author,
    convert::errors,
    reads::Readiness,
    write_path::{UnstampedCommand, WriteAnswer, WriteRequest},
};

/// A member that does not describe itself within this time is shown as unreachable.
const DESCRIBE_TIMEOUT: Duration = Duration::from_millis(800);

/// It gets up to this long where heartbeats travel far, or get lost.
const DISTANT_DESCRIBE_TIMEOUT: Duration = Duration::from_millis(2_500);

/// A node has no leader if none with a quorum answers within this time.
const QUORUM_TIMEOUT: Duration = Duration::from_millis(500);

const FILLING_QUOTAS_MAX: usize = 16;

/// How long replicas may take to digest their state when the caller does not say.
const COMPARE_TIMEOUT: Duration = Duration::from_secs(30);

impl Api {
    /// What this node says about itself, to members and clients.
    pub async fn describe(&self) -> peer::DescribeResponse {
        let status = self.raft.status();
        let progress = *self.raft.progress().borrow();
        let log = self.raft.log().stats();
        let (raft, db) = (self.raft.clone(), self.raft.database());
        let (write_path, now) = (self.write_path().clone(), Instant::now());
        let disk_problem = self.raft.disk_problem();
        let lacks_indexes = self.raft.drain().lacks_indexes();
        let leads = status.role == Role::Leader;
        let on_disk = self.environment.blocking(move || {
            let percent = if lacks_indexes { indexed_percent(&*db).unwrap_or(0) } else { 0 };
            (
                raft.durable_applied_index(),
                db.disk_bytes(),
                write_path.costly_conditions().recent(&*db, now),
                percent,
                if leads { write_path.quotas().filling(&*db, FILLING_QUOTAS_MAX) } else { Vec::new() },
            )
        });
        let (durable, database_bytes, costly_conditions, percent, filling_quotas) =
            if matches!(disk_problem, Some(DiskProblem::Stalled(_))) {
                (Ok(0), Ok(0), Vec::new(), 0, Vec::new())
            } else {
                on_disk.await
            };
        let stamp_offset_ms = self.stamp_offset_ms(&self.raft.clocks());
        let removal_waits_for_clock =
            self.write_path().leading().borrow().as_ref().is_some_and(|leading| !leading.may_remove);
        peer::DescribeResponse {
            node_id: self.raft.identity().node_id,
            client_address: self.client_address.clone(),
            version: crate::VERSION.to_owned(),
            engine: self.raft.database().engine().to_owned(),
            role: status.role.name().to_owned(),
            term: status.term,
            last_log_index: status.last_log_index,
            committed_index: status.committed_index,
            applied_index: progress.index(),
            durable_applied_index: durable.unwrap_or(0),
            first_log_index: log.first_index.unwrap_or(0),
            log_bytes: log.bytes_on_disk,
            database_bytes: database_bytes.unwrap_or(0),
            last_event_id: progress.last_event_id,
            clock_ms: progress.clock_ms,
            uptime_ms: self.uptime_ms(),
            fsync_p50_us: micros(log.sync_p50),
            fsync_p99_us: micros(log.sync_p99),
            nats_problem: self.relays.problem().unwrap_or_default(),
            wall_clock_ms: self.environment.clock.wall_ms(),
            stamp_offset_ms,
            feature_level: self.raft.contacts().own_feature_level(),
            disk: self.raft.space().own(),
            costly_conditions,
            filling_quotas: filling_quotas.iter().map(|quota| quota.encode_to_vec().into()).collect(),
            boundaries_with_unknown_names: self
                .validator
                .with_unknown_names(|name| Some(self.catalog.get(name)?.revision())),
            scrubbed: self.scrubber.scrubs().scrubbed,
            scrub_activity: self.scrubber.activity(),
            disk_problem: disk_problem.map(|problem| problem.to_string()).unwrap_or_default(),
            disk_bytes: self.raft.space().disk_bytes().unwrap_or(0),
            certificate_expires_at_ms: self.access.certificate_expires_at_ms(),
            peer_certificate_expires_at_ms: self.access.peer_certificate_expires_at_ms(),
            draining: self.raft.drain().is_requested() || lacks_indexes,
            indexed_percent: lacks_indexes.then_some(percent.into()),
            removal_waits_for_clock,
            archive_configured: self.archiver.is_configured(),
            serves_if_superseded: self.archiver.serves_if_superseded(),
            archive_problem: self.archiver.problem(),
            archive_held_bytes: self.raft.held_bytes(),
            archive_report: self.archiver.own_report(),
            operations: self
                .raft
                .operations()
                .running()
                .iter()
                .map(|running| running.encode_to_vec().into())
                .collect(),
            snapshot_needs_bytes: self.raft.snapshot_needs_bytes().unwrap_or(0),
            commit_wait_ms: Some(micros(self.raft.commit_wait()) / 1_000),
            abstained_ms_ago: self.raft.since_abstention().map(|since| micros(since) / 1_000),
            forwarding_stalled_ms_ago: self
                .router
                .since_forwarding_stalled()
                .map(|since| micros(since) / 1_000),
            old_committed_index: self.raft.old_committed_index(),
            replication: self.raft.replication().into_iter().map(member_replication).collect(),
        }
    }

    /// Whether this node can save, and read what is current.
    ///
    /// # Errors
    ///
    /// [`ApiError`] if the schedule cannot be read.
    pub async fn node_state(
        &self,
        request: v1::GetNodeStateRequest,
    ) -> Result<v1::GetNodeStateResponse, ApiError> {
        let state = match self.reads.readiness() {
            Readiness::Recovering => v1::NodeState::Recovering,
            _ if self.raft.drain().lacks_indexes() => v1::NodeState::Recovering,
            Readiness::Stopping => v1::NodeState::Stopping,
            Readiness::Serving if self.router.cannot_forward() => v1::NodeState::NoLeader,
            Readiness::Serving if self.raft.in_quorum(QUORUM_TIMEOUT).await => v1::NodeState::Serving,
            Readiness::Serving => v1::NodeState::NoLeader,
        };
        let mut due_ms = None;
        if request.check_schedule {
            let db = self.raft.database();
            let found = self.environment.blocking(move || due::longest_due_ms(&*db.snapshot()?));
            due_ms = found.await.map_err(|fault| errors::fault(&fault))?;
        }
        let wall_clock_ms = self.environment.clock.wall_ms();
        Ok(v1::GetNodeStateResponse {
            node_id: self.raft.identity().node_id,
            state: state.into(),
            quorum_contact_ms: self.raft.since_quorum_contact().map(|since| micros(since) / 1_000),
            wall_clock_ms,
            undecided_ms: due_ms.map_or(0, |due_ms| wall_clock_ms.saturating_sub(due_ms)),
        })
    }

    /// By how many milliseconds the time that this node stamps is ahead of `clocks`, if it leads and they are known.
    pub(crate) fn stamp_offset_ms(&self, clocks: &Clocks) -> Option<i64> {
        let leading = self.write_path().leading().borrow().clone()?;
        clocks.ahead_ms(leading.clock.now_ms())
    }

    /// How fast the time runs that this node stamps, in percent: 100 unless it is corrected. Nothing unless it leads.
    pub fn stamp_speed_percent(&self) -> Option<u32> {
        let leading = self.write_path().leading().borrow().clone()?;
        Some(leading.clock.speed_percent())
    }

    /// Asks every member to replace its files, so that removed data leaves them.
    ///
    /// # Errors
    ///
    /// [`ApiError`]. After a repeated request, members that have begun scrub twice.
    pub async fn scrub(
        &self,
        request: &v1::ScrubRequest,
        deadline: Instant,
    ) -> Result<v1::ScrubResponse, ApiError> {
        self.reads.serving(deadline).await?;
        let event = if request.full { ScrubEvent::RequestedFull } else { ScrubEvent::Requested };
        let position = self.scrubber.save(event, author(), deadline).await?;
        Ok(v1::ScrubResponse { scrub_id: position.parts().1.get() })
    }

    /// Every member, asked now.
    pub async fn cluster_info(&self) -> v1::GetClusterInfoResponse {
        self.cluster_info_by(Instant::now() + 2 * DISTANT_DESCRIBE_TIMEOUT).await
    }

    /// The same, but members get only three quarters of the time until `deadline`, since the caller may be far away too. A client that
    /// looks for the leader waits for only a second, and would take this node for dead.
    pub async fn cluster_info_by(&self, deadline: Instant) -> v1::GetClusterInfoResponse {
        let status = self.raft.status();
        let identity = self.raft.identity();
        let mut asked: FuturesUnordered<_> = status
            .members
            .iter()
            .map(|member| async move { (member, self.ask(member, deadline).await) })
            .collect();
        let (mut members, mut reports) = (Vec::new(), Vec::new());
        let mut replications = BTreeMap::new();
        while let Some((member, mut described)) = asked.next().await {
            if let Ok(described) = &mut described {
                replications.insert(member.node_id, std::mem::take(&mut described.replication));
            }
            reports.extend(described.as_ref().ok().and_then(|described| described.archive_report.clone()));
            members.push(self.member_info(member, described));
        }
        members.sort_by_key(|member| member.node_id);
        // Asking them was a round trip to each.
        let offsets_ms = self.raft.clocks().offsets_ms();
        for member in members.iter_mut().filter(|member| member.reachable) {
            member.clock_offset_ms = offsets_ms.get(&member.node_id).copied();
        }
        let last = members.iter().map(|member| member.last_log_index).max().unwrap_or(0);
        for member in members.iter_mut().filter(|member| member.reachable) {
            member.lag_entries = last.saturating_sub(member.applied_index);
        }
        for member in members.iter_mut().filter(|member| !member.reachable) {
            let known = status.members.iter().find(|known| known.node_id == member.node_id);
            member.lag_entries =
                last.saturating_sub(known.and_then(|known| known.matched_index).unwrap_or(0));
        }
        // A stalled disk keeps this node from storing the new term, so only the others know who leads.
        let leaders =
            members.iter().filter(|member| member.role() == v1::Role::Leader && self.raft.is_withdrawn());
        let (term, leader_id) = leaders
            .map(|member| (member.term, member.node_id))
            .max()
            .unwrap_or((status.term, status.leader.unwrap_or(0)));
        for progress in replications.remove(&leader_id).unwrap_or_default() {
            if let Some(member) = members.iter_mut().find(|member| member.node_id == progress.node_id) {
                member.replication = Message::decode(progress.replication).ok();
            }
        }
        v1::GetClusterInfoResponse {
            cluster_id: identity.cluster_id.to_vec().into(),
            cluster_identity: self.reads.cluster_identity().to_string(),
            group_id: self.raft.group_id(),
            node_id: identity.node_id,
            leader_id,
            term,
            members,
            archive: self.archiver.status(reports),
            scrub_wanted: self.scrubber.scrubs().wanted,
            scrub_finished: self.scrubber.scrubs().finished,
            max_clock_offset_ms: self.write_path().clock_options().offset_max_ms(),
            feature_level: self.raft.progress().borrow().feature_level,
        }
    }

    async fn ask(
        &self,
        member: &MemberStatus,
        deadline: Instant,
    ) -> Result<peer::DescribeResponse, PeerError> {
        if member.node_id == self.raft.identity().node_id {
            return Ok(self.describe().await);
        }
        let (peer, asked) = (self.raft.peer(member), self.raft.contacts().ask());
        let left = deadline.saturating_duration_since(Instant::now());
        let usual = self.raft.patience_with(member.node_id).clamp(DESCRIBE_TIMEOUT, DISTANT_DESCRIBE_TIMEOUT);
        let timeout = usual.min(left * 3 / 4);
        let answer = tokio::time::timeout(timeout, peer.describe(peer::DescribeRequest::default())).await;
        let described = answer.unwrap_or(Err(PeerError::TimedOut))?;
        self.raft.contacts().learn_clock(member.node_id, asked, described.wall_clock_ms);
        Ok(described)
    }

    fn member_info(
        &self,
        member: &MemberStatus,
        described: Result<peer::DescribeResponse, PeerError>,
    ) -> v1::MemberInfo {
        let known = v1::MemberInfo {
            node_id: member.node_id,
            peer_address: member.peer_address.clone(),
            voter: member.voter,
            becomes_voter: member.becomes_voter,
            store_id: member.store_id.map(|store| store.to_vec().into()).unwrap_or_default(),
            ..v1::MemberInfo::default()
        };
        match described {
            Err(error) => v1::MemberInfo {
                client_address: self.raft.contacts().client_address(member.node_id).unwrap_or_default(),
                problem: error.to_string(),
                ..known
            },
            Ok(described) => v1::MemberInfo {
                client_address: described.client_address,
                reachable: true,
                role: role(&described.role).into(),
                version: described.version,
                engine: described.engine,
                term: described.term,
                last_log_index: described.last_log_index,
                committed_index: described.committed_index,
                applied_index: described.applied_index,
                durable_applied_index: described.durable_applied_index,
                first_log_index: described.first_log_index,
                log_bytes: described.log_bytes,
                database_bytes: described.database_bytes,
                last_event_id: described.last_event_id,
                clock_ms: described.clock_ms,
                uptime_ms: described.uptime_ms,
                fsync_p50_us: described.fsync_p50_us,
                fsync_p99_us: described.fsync_p99_us,
                nats_problem: described.nats_problem,
                stamp_offset_ms: described.stamp_offset_ms,
                feature_level: described.feature_level,
                free_bytes: described.disk.map(|disk| disk.free_bytes),
                min_free_bytes: described.disk.map_or(0, |disk| disk.min_free_bytes),
                boundaries_with_unknown_names: described.boundaries_with_unknown_names,
                costly_conditions: described.costly_conditions.into_iter().map(costly_condition).collect(),
                filling_quotas: described
                    .filling_quotas
                    .into_iter()
                    .filter_map(|bytes| Message::decode(bytes).ok())
                    .collect(),
                disk_problem: described.disk_problem,
                draining: described.draining,
                indexed_percent: described.indexed_percent,
                operations: described
                    .operations
                    .into_iter()
                    .filter_map(|bytes| Message::decode(bytes).ok())
                    .collect(),
                snapshot_needs_bytes: described.snapshot_needs_bytes,
                commit_wait_ms: described.commit_wait_ms,
                abstained_ms_ago: described.abstained_ms_ago,
                old_committed_index: described.old_committed_index,
                forwarding_stalled_ms_ago: described.forwarding_stalled_ms_ago,
                removal_waits_for_clock: described.removal_waits_for_clock,
                archive_configured: described.archive_configured,
                serves_if_superseded: described.serves_if_superseded,
                archive_problem: described.archive_problem,
                archive_held_bytes: described.archive_held_bytes,
                scrubbed: described.scrubbed,
                scrub_activity: described.scrub_activity,
                disk_bytes: described.disk_bytes,
                certificate_expires_at_ms: described.certificate_expires_at_ms,
                peer_certificate_expires_at_ms: described.peer_certificate_expires_at_ms,
                ..known
            },
        }
    }

    /// Makes every replica digest its state at one entry and compares the digests.
    ///
    /// # Errors
    ///
    /// [`ApiError`] when the command could not be committed. A replica that does not answer is part of the result.
    pub async fn compare_replicas(
        &self,
        request: v1::CompareReplicasRequest,
    ) -> Result<v1::CompareReplicasResponse, ApiError> {
        let timeout = match request.timeout_ms {
            0 => COMPARE_TIMEOUT,
            timeout_ms => Duration::from_millis(timeout_ms.into()),
        };
        let deadline = Instant::now() + timeout;
        self.reads.serving(deadline).await?;
        let digest_id = self.environment.random.next_u64();
        let index = match self
            .router
            .submit(WriteRequest::Single(UnstampedCommand::Digest(digest_id)), deadline)
            .await?
        {
            WriteAnswer::Digest(log_id) => log_id.index,
            WriteAnswer::Refused(error) => return Err(error),
            _ => {
                return Err(ApiError::Internal { what: "match a response to a digest".to_owned() });
            }
        };
        let members = self.raft.status().members;
        let mut asked: FuturesUnordered<_> =
            members.iter().map(|member| self.digest_of(member, digest_id, index, deadline)).collect();
        let mut replicas = Vec::new();
        while let Some(replica) = asked.next().await {
            replicas.push(replica);
        }
        replicas.sort_by_key(|replica: &v1::ReplicaDigest| replica.node_id);
        let equal = replicas.iter().all(|replica| {
            replica.problem.is_empty() && !replica.digest.is_empty() && replica.digest == replicas[0].digest
        });
        Ok(v1::CompareReplicasResponse { equal, replicas })
    }

    async fn digest_of(
        &self,
        member: &MemberStatus,
        digest_id: u64,
        index: u64,
        deadline: Instant,
    ) -> v1::ReplicaDigest {
        let remaining = deadline.saturating_duration_since(Instant::now());
        let timeout_ms = u32::try_from(remaining.as_millis()).unwrap_or(u32::MAX);
        let request = peer::GetDigestRequest { digest_id, timeout_ms, index };
        let node_id = member.node_id;
        let answer = if node_id == self.raft.identity().node_id {
            self.raft.digests().wait(digest_id, index, remaining).await
        } else {
            let peer = self.raft.peer(member);
            let asked = tokio::time::timeout_at(deadline, peer.get_digest(request)).await;
            asked.unwrap_or(Err(PeerError::TimedOut))
        };
        match answer {
            Ok(digest) => v1::ReplicaDigest {
                node_id,
                digest: digest.digest,
                applied_index: digest.applied.map_or(0, |log_id| log_id.index),
                row_count: digest.row_count,
                problem: String::new(),
            },
            Err(error) => {
                v1::ReplicaDigest { node_id, problem: error.to_string(), ..v1::ReplicaDigest::default() }
            }
        }
    }
}

fn member_replication((node_id, replication): (u64, v1::Replication)) -> peer::MemberReplication {
    peer::MemberReplication { node_id, replication: replication.encode_to_vec().into() }
}

fn costly_condition(
    peer::CostlyCondition { boundary, fields, budget_percent }: peer::CostlyCondition,
) -> v1::CostlyCondition {
    v1::CostlyCondition { boundary, fields, budget_percent }
}

fn role(name: &str) -> v1::Role {
    let roles = [
        (Role::Leader, v1::Role::Leader),
        (Role::Follower, v1::Role::Follower),
        (Role::Candidate, v1::Role::Candidate),
        (Role::Learner, v1::Role::Learner),
    ];
    roles.iter().find(|(role, _)| role.name() == name).map_or(v1::Role::Unspecified, |(_, role)| *role)
}

fn micros(duration: Duration) -> u64 {
    u64::try_from(duration.as_micros()).unwrap_or(u64::MAX)
}
