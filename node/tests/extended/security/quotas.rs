//! What a team can make the cluster keep, and what it can do to the other teams.

use tidemark_proto::{
    text::health,
    v1::{self, Quota, backups_client::BackupsClient},
};

use super::{
    support::{shell::Shell, wait_until},
    *,
};

async fn quota_bytes(client: &Client) -> u64 {
    let statistics = client.get_boundary("orders").await.expect("it exists").statistics.expect("statistics");
    statistics.quota_bytes - statistics.bytes
}

#[tokio::test(flavor = "multi_thread")]
async fn conditions_and_sources_count_until_they_are_removed_and_status_names_a_full_boundary() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let items = Vec::from_iter((0..200).map(|item| format!("item-{item:030}")));
    let query = v1::Query { text: format!("item in ({})", items.join(",")), ..Default::default() };
    let none = v1::Position { commit_position: -1, prepare_position: -1 };
    let mut reservation = v1::SaveEventsRequest {
        boundary: "orders".into(),
        events: vec![v1::EventToSave {
            event_type: "Reserved".into(),
            data: "{}".into(),
            ttl_ms: Some(2_000),
            ..Default::default()
        }],
        consistency: vec![v1::Observation { query: Some(query), position: Some(none), ..Default::default() }],
        tracking: Some(v1::Tracking { source: "shop".into(), position: 1 }),
        ..Default::default()
    };
    client.save(SaveRequest::from(reservation.clone())).await.unwrap();
    let source_bytes = 1 + 8 + "shop".len() as u64 + 8;
    wait_until("only the source is left", async || quota_bytes(&client).await == source_bytes).await;

    reservation.events[0].ttl_ms = None;
    reservation.tracking = None;
    client.save(SaveRequest::from(reservation)).await.unwrap();
    assert!(quota_bytes(&client).await > 200 * 35);
    client.set_quota("orders", Quota { stored_bytes: 5_000, ..Quota::default() }).await.unwrap();
    cluster.client(cluster.leader().await).await.get_boundary("orders").await.unwrap();
    assert!(api_error(client.save(order()).await).is_out_of_space());
    let problems = health::problems(&client.cluster_info().await.unwrap(), 0);
    assert!(
        problems.iter().any(|problem| problem.what.starts_with("the boundary orders refuses appends")),
        "{problems:?}"
    );
    assert!(client.compare_replicas(PATIENCE).await.unwrap().equal);
}

#[tokio::test(flavor = "multi_thread")]
async fn an_import_counts_against_the_quota_of_its_name() {
    let (shell, _server) = Shell::with_server().await;
    let fill = r#"seq 12 | sed "s/.*/{\"event_type\": \"Big\", \"data\": {\"n\": &, \"text\": \"$(head -c 100000 /dev/zero | tr '\0' x)\"}}/""#;
    shell
        .ok(&format!(
            "tidemark boundary create b; for round in 1 2 3 4 5 6 7 8; do {fill} | tidemark append b; done"
        ))
        .await;
    shell.ok("tidemark export b --to copy; tidemark boundary quota b --stored-bytes 1MiB --events-per-second 1; tidemark boundary delete b --confirm b").await;
    wait_until("it is gone", async || !shell.run("tidemark boundary show b").await.0).await;
    shell.fails("tidemark import copy", "quota.stored_bytes is 1048576").await;
    shell
        .prints("tidemark boundary quota b --stored-bytes 0; tidemark import copy; tidemark count b", "96")
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_import_of_a_team_uses_up_the_ids_of_the_cluster() {
    let secured = Secured::start(1, |_| {}).await;
    let import = async |token: &str, name: &str, last_event_id: u64| {
        let mut service = BackupsClient::new(secured.channel(0));
        let begin = v1::BeginImportRequest { definition: Some(boundary(name)) };
        let incarnation = service
            .begin_import(with_token(token, begin))
            .await?
            .into_inner()
            .boundary
            .expect("a boundary")
            .incarnation;
        let rows =
            v1::ImportRowsRequest { boundary: name.into(), incarnation, last_event_id, ..Default::default() };
        service.import_rows(with_token(token, rows)).await.map(drop)
    };
    let team = secured.user("team", &["APPEND,MANAGE:lab*"]).await.secret;
    let largest = tidemark_state_machine::command::IMPORTED_ID_MAX;
    let refused = import(&team, "lab_1", largest).await.unwrap_err();
    assert!(refused.message().contains("without the permission OPERATE"), "{refused}");
    import(&team, "lab_2", 1 << 50).await.unwrap();

    let operator = secured.user("operator", &["APPEND,MANAGE:lab*", "OPERATE"]).await.secret;
    import(&operator, "lab_3", largest).await.unwrap();
    import(&team, "lab_4", 7).await.expect("a new boundary can still be filled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_boundary_with_a_quota_stores_a_bounded_number_of_positions() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("orders")).await;
    let service = v1::subscriptions_client::SubscriptionsClient::new(channel(&cluster.address(0)));
    let commit = async |number: u32| {
        let request = v1::CommitPositionRequest {
            boundary: "orders".into(),
            subscriber_name: format!("reader-{number}"),
            position: Some(v1::Position::default()),
            ..Default::default()
        };
        service.clone().commit_position(request).await
    };
    for first in (0..10_000).step_by(200) {
        futures::future::try_join_all((first..first + 200).map(&commit)).await.unwrap();
    }
    client.set_quota("orders", Quota { stored_bytes: 1, ..Quota::default() }).await.unwrap();
    client.get_boundary("orders").await.unwrap();
    commit(7).await.expect("a known subscriber goes on");
    assert!(commit(10_000).await.unwrap_err().message().contains("the number of subscribers"));
}
