//! Boundaries, members, leases, backups and imports.

use std::time::Duration;

use futures::StreamExt;
use tidemark_client::v1::event_store_client::EventStoreClient;
use tidemark_client::v1::*;
use tidemark_client::{ApiError, Error};

use super::{AnyMethod, removes, returns_answer, sends};

fn definition() -> BoundaryDefinition {
    message!(BoundaryDefinition, name: "shop")
}

fn shop() -> Boundary {
    message!(Boundary, definition: definition(), incarnation: 7_u64)
}

#[tokio::test]
async fn a_boundary_is_shown_retried_limited_and_deleted() {
    let get = message!(GetBoundaryRequest, name: "shop");
    let answer = message!(GetBoundaryResponse, boundary: shop());
    returns_answer("Boundaries/GetBoundary", get, answer, async |c, _| c.get_boundary("shop").await).await;

    let retry = message!(RetryBoundaryRequest, name: "shop");
    let answer = message!(RetryBoundaryResponse, boundary: shop());
    let retried = sends("Boundaries/RetryBoundary", retry, answer, async |c| c.retry_boundary("shop").await);
    assert_eq!(retried.await, shop());

    let quota = message!(Quota, stored_bytes: 9_u64);
    let set = message!(SetQuotaRequest, boundary: "shop", quota: quota);
    let answer = message!(SetQuotaResponse, boundary: shop());
    let limited = sends("Boundaries/SetQuota", set, answer, async |c| c.set_quota("shop", quota).await);
    assert_eq!(limited.await, shop());

    let delete = message!(DeleteBoundaryRequest, name: "shop");
    let unknown = ApiError::BoundaryUnknown { boundary: "shop".into() };
    removes("Boundaries/DeleteBoundary", delete, unknown, async |c| c.delete_boundary("shop").await).await;
}

#[tokio::test]
async fn members_are_changed_and_compared() {
    let change = || change_members_request::Change::Promote(PromoteMember { node_id: 4 });
    let (request, changed) =
        (message!(ChangeMembersRequest, change: change()), ChangeMembersResponse { node_id: 4 });
    returns_answer("Cluster/ChangeMembers", request, changed, async |c, _| c.change_members(change()).await)
        .await;

    let (compare, time) = (CompareReplicasRequest { timeout_ms: 60_000 }, Duration::from_secs(60));
    let equal = message!(CompareReplicasResponse, equal: true);
    returns_answer("Cluster/CompareReplicas", compare, equal, async |c, _| c.compare_replicas(time).await)
        .await;
}

#[tokio::test]
async fn leases_are_joined_from_their_pages() {
    let node = AnyMethod::start();
    let lease = |name: &str| message!(Lease, name: name);
    node.method("Leases/ListLeases", ListLeasesResponse::default()).on(move |_, list: &ListLeasesRequest| {
        let (name, next) = if list.from_token.is_empty() { ("a", "b") } else { ("b", "") };
        vec![Ok(message!(ListLeasesResponse, leases: [lease(name)], next_token: next))]
    });
    assert_eq!(node.client().list_leases().await, Ok(vec![lease("a"), lease("b")]));
}

#[tokio::test]
async fn a_backup_that_breaks_ends_with_an_error_and_is_not_begun_again() {
    let node = AnyMethod::start();
    let (request, part) =
        (message!(TakeBackupRequest, boundary: "shop"), || message!(TakeBackupResponse, data: "a"));
    let backups = node.method::<TakeBackupRequest, _>("Backups/TakeBackup", part());
    backups.on(move |_, _| vec![Ok(part()), Err(ApiError::Stopping)]);
    let parts: Vec<_> = node.client().take_backup(request.clone()).await.unwrap().collect().await;
    assert_eq!(parts, [Ok(part()), Err(Error::Unavailable { last: Some(ApiError::Stopping) })]);
    assert_eq!(backups.asked(), [request]);
}

#[tokio::test]
async fn an_import_begins_sends_rows_and_finishes() {
    let begin = message!(BeginImportRequest, definition: definition());
    let answer = message!(BeginImportResponse, boundary: shop());
    let begun = sends("Backups/BeginImport", begin, answer, async |c| c.begin_import(definition()).await);
    assert_eq!(begun.await, shop());

    let rows = message!(ImportRowsRequest, boundary: "shop", rows: [message!(ImportedRow, key: "k")]);
    returns_answer("Backups/ImportRows", rows, (), async |c, r| c.import_rows(r).await).await;

    let finish = message!(FinishImportRequest, boundary: "shop");
    let answer = message!(FinishImportResponse, boundary: shop());
    returns_answer("Backups/FinishImport", finish, answer, async |c, r| c.finish_import(r).await).await;
}

#[tokio::test]
async fn generated_stubs_on_the_channel_of_a_client_make_one_attempt() {
    let node = AnyMethod::start();
    let pings = node.method::<(), _>("EventStore/Ping", message!(PingResponse, payload: "pong"));
    let mut stubs = EventStoreClient::new(node.client().channel());
    assert_eq!(stubs.ping(PingRequest::default()).await.unwrap().into_inner().payload, "pong");
    pings.on(|_, ()| vec![Err(ApiError::Stopping)]);
    assert_eq!(ApiError::from(stubs.ping(PingRequest::default()).await.unwrap_err()), ApiError::Stopping);
    assert_eq!(pings.asked().len(), 2);
}
