use tonic_health::pb::{HealthCheckRequest, health_client::HealthClient};

use super::*;

const ADMIN: &str = "orisun_admin";

#[tokio::test(flavor = "multi_thread")]
async fn node_programs_outlive_their_constructors_without_a_quorum() {
    let (mut cluster, program, _) = start(3, |_| {}).await;
    cluster.stop_node(1).await;
    cluster.stop_node(2).await;
    cluster.stop_node(0).await;
    cluster.start_node(0).await;
    let program = Program { channel: Program::of(&cluster, 0).channel, ..program };
    program.store().ping(program.request(pb::PingRequest {})).await.unwrap();
    let request = pb::GetEventsRequest { boundary: ADMIN.to_owned(), ..page(None, 1, Direction::Asc) };
    assert_eq!(program.read(request).await.unwrap(), []);
    let users = program.admin().get_user_count(program.request(pb::GetUserCountRequest {})).await;
    assert_eq!(users.unwrap().get_ref().count, 1);

    let info = program.store().get_server_info(pb::GetServerInfoRequest {}).await.unwrap().into_inner();
    assert_eq!(
        (info.version, &*info.node_id),
        (format!("0.14.3+tidemark.{}", tidemark_server::VERSION), "1")
    );
    assert_eq!(info.capabilities, [1, 2, 3, 4, 5]);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_boundary_is_created_once_and_becomes_active() {
    let (_cluster, program, client) = start(1, |_| {}).await;
    let create = async |name: &str, backend: &str| {
        let placement =
            Some(pb::BoundaryPlacementInput { backend: backend.to_owned(), namespace: "public".to_owned() });
        let request = pb::CreateBoundaryRequest {
            name: name.to_owned(),
            description: "ours".to_owned(),
            placement,
            ..Default::default()
        };
        program.admin().create_boundary(program.request(request)).await
    };
    let get = async |name: &str| {
        let found = program.admin().get_boundary(pb::GetBoundaryRequest { name: name.to_owned() }).await?;
        Ok::<_, Status>(found.into_inner().boundary.unwrap())
    };
    let count = async |name: &str| {
        let counted =
            program.admin().get_event_count(pb::GetEventCountRequest { boundary: name.to_owned() }).await;
        counted.map(|counted| counted.get_ref().count)
    };
    refused(get("sales").await, Code::NotFound, r#"boundary "sales" was not found"#);
    refused(create("sales", "").await, Code::InvalidArgument, "placement");
    create("sales", "postgres").await.unwrap();
    for name in ["sales", ADMIN] {
        wait_until("it is active", async || {
            get(name).await.unwrap().status() == pb::BoundaryLifecycleStatus::Active
        })
        .await;
        refused(
            create(name, "postgres").await,
            Code::AlreadyExists,
            &format!("boundary {name:?} already exists"),
        );
    }
    assert_eq!(get("sales").await.unwrap().description, "ours");
    let listed = program.admin().list_boundaries(pb::ListBoundariesRequest {}).await.unwrap().into_inner();
    assert_eq!(Vec::from_iter(listed.boundaries.iter().map(|one| &*one.name)), [ORDERS, ADMIN, "sales"]);

    program.save("Placed", "{}").await;
    let later = tidemark_client::EventToSave::new("Due", "{}").delay(std::time::Duration::from_secs(3_600));
    client.save(tidemark_client::SaveRequest::new(ORDERS).event(later)).await.unwrap();
    assert_eq!(count(ORDERS).await.unwrap(), 1);
    for name in ["missing", ADMIN] {
        let not_active = format!("boundary {name:?} is not active");
        refused(count(name).await, Code::FailedPrecondition, &not_active);
        let save = pb::SaveEventsRequest {
            boundary: name.to_owned(),
            query: None,
            events: vec![event("Placed", "{}")],
        };
        refused(program.store().save_events(save).await, Code::FailedPrecondition, &not_active);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn an_index_is_ready_when_its_call_returns() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    program.save_if(None, vec![event("Placed", r#"{"total":5}"#); 4_000]).await.unwrap();
    let condition = |key: &str, operator: &str, value: &str| pb::IndexCondition {
        key: key.to_owned(),
        operator: operator.to_owned(),
        value: value.to_owned(),
    };
    let request = pb::CreateIndexRequest {
        boundary: ORDERS.to_owned(),
        name: "totals".to_owned(),
        fields: vec![pb::IndexField {
            json_key: "total".to_owned(),
            value_type: pb::ValueType::Numeric.into(),
        }],
        conditions: vec![condition("eventType", "=", "Placed"), condition("total", ">=", "3")],
        condition_combinator: pb::ConditionCombinator::Or.into(),
    };
    let wrong =
        pb::CreateIndexRequest { conditions: vec![condition("total", "LIKE", "3")], ..request.clone() };
    refused(program.store().create_index(wrong).await, Code::InvalidArgument, "conditions[0].operator");
    program.store().create_index(request.clone()).await.unwrap();

    let pb::CreateIndexRequest { boundary, name, fields, conditions, condition_combinator } = request;
    let get = pb::GetIndexRequest { boundary: boundary.clone(), name: name.clone() };
    let ready = pb::IndexDefinition {
        name: name.clone(),
        fields,
        conditions,
        condition_combinator,
        state: pb::IndexState::Ready.into(),
    };
    assert_eq!(program.store().get_index(get.clone()).await.unwrap().into_inner().index, Some(ready.clone()));
    let listed = program.store().list_indexes(pb::ListIndexesRequest { boundary: boundary.clone() }).await;
    assert_eq!(listed.unwrap().into_inner().indexes, [ready]);
    let dropped = pb::DropIndexRequest { boundary, name };
    program.store().drop_index(dropped.clone()).await.unwrap();
    program.store().drop_index(dropped.clone()).await.expect("a missing index is no error");
    let elsewhere = pb::DropIndexRequest { boundary: "other".to_owned(), ..dropped };
    refused(program.store().drop_index(elsewhere).await, Code::FailedPrecondition, "is not active");
    refused(program.store().get_index(get).await, Code::NotFound, "totals");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_services_can_be_turned_off() {
    for (enabled, ping, health) in
        [(true, None, None), (false, Some(Code::Unimplemented), Some(Code::NotFound))]
    {
        let (_cluster, program, _) = start(1, |config| config.orisun.enabled = enabled).await;
        assert_eq!(program.store().ping(pb::PingRequest {}).await.err().map(|status| status.code()), ping);
        let request = HealthCheckRequest { service: "orisun.EventStore".to_owned() };
        assert_eq!(
            HealthClient::new(program.channel).check(request).await.err().map(|status| status.code()),
            health
        );
    }
}
