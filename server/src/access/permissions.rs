//! What each RPC needs; `docs/operations/security.md` has the same table. A request that is missing here cannot pass the gate, so its RPC
//! does not compile.

use tidemark_proto::{
    record::Right::{self, Admin, Append, Backup, Consume, Manage, Observe, Operate, Read, Subscribe},
    v1::{self, change_members_request::Change, delete_position_request::Owner},
};
use tidemark_state_machine::access::grant::BOUNDARY_RIGHTS;
use tonic::Streaming;

use super::requirement::{Guarded, Need, Rule};

/// A call of `GET /metrics`.
pub(crate) struct MetricsRequest;

macro_rules! needs {
    ($($rpc:literal, $request:ty, |$r:pat_param| $need:expr;)+) => {$(
        impl Guarded for $request {
            fn need(&self) -> Need<'_> {
                let $r = self;
                Need { rpc: $rpc, ..$need }
            }
        }
    )+};
}

/// The same read may come as a call, so refusals and the audit name it alike.
impl Guarded for v1::GetEventsStreamRequest {
    fn need(&self) -> Need<'_> {
        match (&self.read, &self.latest, &self.write_result) {
            (Some(read), ..) => read.need(),
            (_, Some(read), _) => read.need(),
            (.., Some(read)) => read.need(),
            _ => Need { rpc: "EventStore.GetEvents", ..any() },
        }
    }
}

#[rustfmt::skip]
needs! {
    "EventStore.SaveEvents", v1::SaveEventsRequest, |r| save(r);
    "EventStore.SaveEventsStream", Streaming<v1::SaveEventsStreamRequest>, |_| Need::new(Rule::Opening, "");
    "EventStore.SaveEventsStream", v1::SaveEventsStreamRequest, |r| r.save.as_ref().map_or_else(any, save);
    "EventStore.GetEvents", v1::GetEventsRequest, |r| all(&[Read], &r.boundary);
    "Reads.GetEventsStream", Streaming<v1::GetEventsStreamRequest>, |_| Need::new(Rule::Opening, "");
    "EventStore.ReadEvents", v1::ReadEventsRequest, |r| all(&[Read], &r.boundary);
    "EventStore.CountEvents", v1::CountEventsRequest, |r| all(&[Read], &r.boundary);
    "EventStore.GetLatestByCriteria", v1::GetLatestByCriteriaRequest, |r| all(&[Read], &r.boundary);
    "EventStore.GetWriteContext", v1::GetWriteContextRequest, |r| all(&[Read], &r.boundary);
    "EventStore.GetDependents", v1::GetDependentsRequest, |r| all(&[Read], &r.boundary);
    "EventStore.ExplainQuery", v1::ExplainQueryRequest, |r| all(&[Read], &r.boundary);
    "EventStore.GetTracking", v1::GetTrackingRequest, |r| one_of(&[Read, Append], &r.boundary);
    "EventStore.GetWriteResult", v1::GetWriteResultRequest, |r| one_of(&[Read, Append], &r.boundary);
    "EventStore.Ping", v1::PingRequest, |_| any();
    "EventStore.GetServerInfo", v1::GetServerInfoRequest, |_| any();

    "Subscriptions.CatchUpSubscribeToEvents", v1::CatchUpSubscribeToEventsRequest, |r| follow(&r.boundary, &[Subscribe], &r.subscriber_name).read_stream();
    "Subscriptions.CommitPosition", v1::CommitPositionRequest, |r| all(&[Subscribe], &r.boundary).named(&r.subscriber_name);
    "Subscriptions.DeletePosition", v1::DeletePositionRequest, |r| manage(&r.boundary, owner_in(r));
    "Subscriptions.RewindPosition", v1::RewindPositionRequest, |r| manage(&r.boundary, &r.subscriber_name);
    "Subscriptions.ListSubscriptions", v1::ListSubscriptionsRequest, |_| any();

    "Groups.Consume", Streaming<v1::ConsumeRequest>, |_| Need::new(Rule::Opening, "");
    "Groups.Consume", v1::ConsumeOpen, |r| consume(r);
    "Groups.CreateGroup", v1::CreateGroupRequest, |r| manage(&r.boundary, r.definition.as_ref().map_or("", |group| &group.name));
    "Groups.DeleteGroup", v1::DeleteGroupRequest, |r| manage(&r.boundary, &r.name);
    "Groups.ChangeGroup", v1::ChangeGroupRequest, |r| manage(&r.boundary, &r.name);
    "Groups.RewindGroup", v1::RewindGroupRequest, |r| manage(&r.boundary, &r.name);
    "Groups.ChangeGroupQuery", v1::ChangeGroupQueryRequest, |r| manage(&r.boundary, &r.name);
    "Groups.SkipBacklog", v1::SkipBacklogRequest, |r| manage(&r.boundary, &r.name);
    "Groups.GetGroup", v1::GetGroupRequest, |r| one_of(&[Manage, Consume], &r.boundary).named(&r.name);
    "Groups.ListGroups", v1::ListGroupsRequest, |r| if r.boundary.is_empty() { any() } else { one_of(&[Manage, Consume], &r.boundary) };
    "Groups.ListParked", v1::ListParkedRequest, |r| all(&[Consume], &r.boundary).named(&r.group);
    "Groups.ReplayParked", v1::ReplayParkedRequest, |r| all(&[Consume], &r.boundary).named(&r.group).audited();
    "Groups.PurgeParked", v1::PurgeParkedRequest, |r| all(&[Consume], &r.boundary).named(&r.group).audited();

    "Schedules.ListScheduled", v1::ListScheduledRequest, |r| all(&[Read], &r.boundary);
    "Schedules.GetScheduledOutcome", v1::GetScheduledOutcomeRequest, |r| all(&[Read], &r.boundary);
    "Schedules.CancelScheduled", v1::CancelScheduledRequest, |r| scheduled(&r.boundary, r.position, r.handle);
    "Schedules.RescheduleScheduled", v1::RescheduleScheduledRequest, |r| scheduled(&r.boundary, r.position, r.handle);

    "EventTypes.ListEventTypes", v1::ListEventTypesRequest, |r| all(&[Read], &r.boundary);
    "EventTypes.DeclareSchemas", v1::DeclareSchemasRequest, |r| one_of(if r.dry_run { &[Read, Append, Manage] } else { &[Manage] }, &r.boundary);
    "EventTypes.RetireSchema", v1::RetireSchemaRequest, |r| all(&[Manage], &r.boundary);
    "EventTypes.SetSchemaMode", v1::SetSchemaModeRequest, |r| all(&[Manage], &r.boundary);
    "EventTypes.ListSchemas", v1::ListSchemasRequest, |r| one_of(&[Read, Append, Manage], &r.boundary);
    "EventTypes.ValidateEvents", v1::ValidateEventsRequest, |r| one_of(&[Read, Append], &r.boundary);
    "EventTypes.CheckQuery", v1::CheckQueryRequest, |r| all(&[Read], &r.boundary);

    "Indexes.CreateIndex", v1::CreateIndexRequest, |r| manage(&r.boundary, r.definition.as_ref().map_or("", |index| &index.name));
    "Indexes.DropIndex", v1::DropIndexRequest, |r| manage(&r.boundary, &r.name);
    "Indexes.GetIndex", v1::GetIndexRequest, |r| one_of(&[Read, Manage], &r.boundary);
    "Indexes.ListIndexes", v1::ListIndexesRequest, |r| one_of(&[Read, Manage], &r.boundary);

    "Boundaries.CreateBoundary", v1::CreateBoundaryRequest, |r| all(&[Manage], name_in(r.definition.as_ref()));
    "Boundaries.DeleteBoundary", v1::DeleteBoundaryRequest, |r| all(&[Manage], &r.name);
    "Boundaries.RetryBoundary", v1::RetryBoundaryRequest, |r| all(&[Manage], &r.name);
    "Boundaries.ChangeBoundary", v1::ChangeBoundaryRequest, |r| all(&[Manage], &r.name);
    "Boundaries.ListHolds", v1::ListHoldsRequest, |r| all(&[Manage], &r.boundary);
    "Boundaries.GetBoundary", v1::GetBoundaryRequest, |r| one_of(&BOUNDARY_RIGHTS, &r.name);
    "Boundaries.ListBoundaries", v1::ListBoundariesRequest, |_| any();
    "Boundaries.SetQuota", v1::SetQuotaRequest, |r| all(&[Operate], &r.boundary);

    "Backups.TakeBackup", v1::TakeBackupRequest, |r| backup(r).audited().read_stream();
    "Backups.BeginImport", v1::BeginImportRequest, |r| all(&[Append, Manage], name_in(r.definition.as_ref()));
    "Backups.ImportRows", v1::ImportRowsRequest, |r| all(&[Append, Manage], &r.boundary);
    "Backups.FinishImport", v1::FinishImportRequest, |r| all(&[Append, Manage], &r.boundary);

    "Erasures.Erase", v1::EraseRequest, |r| all(&[Read, Manage], &r.boundary);
    "Erasures.ListErasures", v1::ListErasuresRequest, |r| if r.boundary.is_empty() { any() } else { all(&[Manage], &r.boundary) };

    "Leases.ListLeases", v1::ListLeasesRequest, |_| any();

    "Cluster.GetClusterInfo", v1::GetClusterInfoRequest, |_| any();
    "Cluster.GetNodeState", v1::GetNodeStateRequest, |_| any();
    "Cluster.CompareReplicas", v1::CompareReplicasRequest, |_| all(&[Operate], "");
    "Cluster.GetActivity", v1::GetActivityRequest, |_| all(&[Observe], "");
    "Cluster.Drain", v1::DrainRequest, |r| {
        all(&[Operate], "").named(format!("{} {}", if r.undo { "undo" } else { "drain" }, r.node_id)).audited()
    };
    "Cluster.ListConnections", v1::ListConnectionsRequest, |_| all(&[Operate], "");
    "Cluster.GetDiagnostics", v1::GetDiagnosticsRequest, |_| all(&[Operate], "");
    "Cluster.Scrub", v1::ScrubRequest, |_| all(&[Operate], "");
    "Cluster.StartArchive", v1::StartArchiveRequest, |_| all(&[Admin], "");
    "Cluster.StopArchive", v1::StopArchiveRequest, |_| all(&[Admin], "");
    "Cluster.FlushArchive", v1::FlushArchiveRequest, |_| all(&[Operate], "");
    "Cluster.ScrubArchive", v1::ScrubArchiveRequest, |_| all(&[Admin], "");
    "Cluster.RepairArchive", v1::RepairArchiveRequest, |_| all(&[Admin], "");
    "Cluster.ChangeMembers", v1::ChangeMembersRequest, |r| all(&[Operate], "").named(describe(r.change.as_ref())).audited();

    "Access.LogIn", v1::LogInRequest, |_| Need::new(Rule::Nothing, "");
    "Access.GetCaller", v1::GetCallerRequest, |_| Need::new(Rule::Nothing, "");
    "Access.SetPassword", v1::SetPasswordRequest, |r| own(Rule::Own, &r.user);
    "Access.IssueToken", v1::IssueTokenRequest, |r| own(Rule::OwnInPerson, &r.user);
    // Whose token it is shows in the state; the call itself refuses that of another user.
    "Access.RevokeToken", v1::RevokeTokenRequest, |_| own(Rule::Own, "");
    "Access.ListTokens", v1::ListTokensRequest, |r| own(Rule::Own, &r.user);
    "Access.PutUser", v1::PutUserRequest, |_| admin();
    "Access.DeleteUser", v1::DeleteUserRequest, |_| admin();
    "Access.ListUsers", v1::ListUsersRequest, |_| admin();
    "Access.PutRole", v1::PutRoleRequest, |_| admin();
    "Access.DeleteRole", v1::DeleteRoleRequest, |_| admin();
    "Access.ListRoles", v1::ListRolesRequest, |_| admin();
    "Access.GetAccess", v1::GetAccessRequest, |_| admin();
    "Access.SetAccess", v1::SetAccessRequest, |_| admin();
    "Access.ListRefusals", v1::ListRefusalsRequest, |_| admin();

    "GET /metrics", MetricsRequest, |_| all(&[Observe], "").in_every_mode();
}

fn any<'r>() -> Need<'r> {
    Need::new(Rule::Any, "")
}

fn all<'r>(rights: &'static [Right], boundary: &'r str) -> Need<'r> {
    Need::new(Rule::All(rights), boundary)
}

fn one_of<'r>(rights: &'static [Right], boundary: &'r str) -> Need<'r> {
    Need::new(Rule::OneOf(rights), boundary)
}

/// Otherwise a stranger could become an administrator before access is enforced.
fn admin() -> Need<'static> {
    all(&[Admin], "").in_every_mode()
}

fn own(rule: Rule, user: &str) -> Need<'_> {
    Need::new(rule, "").named(user).in_every_mode()
}

fn manage<'r>(boundary: &'r str, name: &'r str) -> Need<'r> {
    all(&[Manage], boundary).named(name).audited()
}

/// A conflict answers a question, so a condition is a read.
fn save(request: &v1::SaveEventsRequest) -> Need<'_> {
    let asks =
        !request.consistency.is_empty() || request.events.iter().any(|event| !event.fire_if.is_empty());
    all(if asks { &[Append, Read] } else { &[Append] }, &request.boundary)
}

/// Without a name the store keeps nothing of the caller, which only reads.
fn follow<'r>(boundary: &'r str, by_name: &'static [Right], name: &'r str) -> Need<'r> {
    if name.is_empty() { all(&[Read], boundary) } else { all(by_name, boundary).named(name) }
}

fn consume(open: &v1::ConsumeOpen) -> Need<'_> {
    if open.change_query {
        all(&[Consume, Manage], &open.boundary).named(&open.group).audited()
    } else {
        follow(&open.boundary, &[Consume], &open.group)
    }
}

fn scheduled(boundary: &str, position: Option<v1::Position>, handle: u64) -> Need<'_> {
    let at = |position: v1::Position| format!("{}/{}", position.commit_position, position.prepare_position);
    all(&[Append], boundary).named(position.map_or_else(|| format!("handle {handle}"), at)).audited()
}

fn backup(request: &v1::TakeBackupRequest) -> Need<'_> {
    match (request.credentials, &*request.boundary) {
        (true, _) => admin().named("with credentials"),
        (false, "") => all(&[Backup], ""),
        (false, boundary) => all(&[Read, Manage], boundary),
    }
}

fn name_in(definition: Option<&v1::BoundaryDefinition>) -> &str {
    definition.map_or("", |definition| &definition.name)
}

fn owner_in(request: &v1::DeletePositionRequest) -> &str {
    match &request.owner {
        Some(Owner::SubscriberName(name) | Owner::Source(name)) => name,
        Some(Owner::Relay(_)) | None => "",
    }
}

fn describe(change: Option<&Change>) -> String {
    match change {
        Some(Change::Add(add)) => format!("add {}", add.peer_address),
        Some(Change::Promote(promote)) => format!("promote {}", promote.node_id),
        Some(Change::Remove(remove)) => format!("remove {}", remove.node_id),
        Some(Change::Replace(replace)) => format!("replace {} by {}", replace.node_id, replace.successor_id),
        Some(Change::Transfer(transfer)) => format!("transfer to {}", transfer.node_id),
        None => String::new(),
    }
}
