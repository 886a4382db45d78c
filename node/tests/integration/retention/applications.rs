//! What a node does for the next release of an application: changed groups, failing projections and reused keys.

use tidemark_proto::{
    query_text::{parse_position, parse_query},
    v1::{
        catch_up_subscribe_to_events_response::Item, consume_request, consume_response,
        event_store_client::EventStoreClient, groups_client::GroupsClient,
        subscriptions_client::SubscriptionsClient,
    },
};
use tonic::{Streaming, transport::Channel};

use super::*;

impl Operator {
    fn channel(&self) -> Channel {
        Channel::from_shared(format!("http://{}", self.address)).expect("an address").connect_lazy()
    }

    /// Connects a consumer that takes no events. Returns its stream and what it is told.
    async fn consumer(
        &self,
        query: &str,
        change_query: bool,
    ) -> Result<(Streaming<v1::ConsumeResponse>, String), ApiError> {
        let create = Some(v1::GroupDefinition { query: parse_query(query).ok(), ..Default::default() });
        let (boundary, group) = ("orders".into(), "shipping".into());
        let open = v1::ConsumeOpen { boundary, group, create, change_query, ..Default::default() };
        let open = v1::ConsumeRequest { item: Some(consume_request::Item::Open(open)) };
        let requests = futures::stream::iter([open]).chain(futures::stream::pending());
        let mut stream = GroupsClient::new(self.channel()).consume(requests).await?.into_inner();
        match stream.message().await?.and_then(|first| first.item) {
            Some(consume_response::Item::Started(started)) => {
                Ok((stream, started.difference.expect("it has compared")))
            }
            other => panic!("{other:?}"),
        }
    }

    async fn report(&self, position: &str, request: v1::CommitPositionRequest) {
        let (boundary, subscriber_name) = ("orders".into(), "totals".into());
        let request = v1::CommitPositionRequest {
            boundary,
            subscriber_name,
            position: parse_position(position),
            ..request
        };
        SubscriptionsClient::new(self.channel()).commit_position(request).await.expect("it is stored");
    }

    async fn listed(&self) -> Value {
        self.json("subscription list").await["subscriptions"][0].take()
    }
}

/// A worker of the second release silently kept the query of the first, and never got the renamed events.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_changes_its_query_without_losing_its_progress() {
    let operator = Operator::new().await;
    operator
        .ok("boundary create orders; tidemark group create orders shipping --all --query @type=Ordered")
        .await;
    operator.ok("put orders Placed n=0; tidemark put orders Ordered n=1").await;
    assert_eq!(operator.numbers("consume orders --group shipping --limit 1").await, [1]);
    wait_until("the floor has moved", async || {
        operator.json("group show orders shipping").await["floor"] != "0/0"
    })
    .await;
    operator.ok("put orders Ordered n=2; tidemark put orders Placed n=3").await;

    assert_eq!(operator.consumer("@type=Ordered", false).await.unwrap().1, "");
    let (stream, told) = operator.consumer("@type in (Placed, Ordered)", false).await.unwrap();
    assert!(told.contains("delivers `@type=Ordered`"), "{told}");
    assert!(operator.ok("group show orders shipping").await.contains(&told));
    drop(stream);

    operator
        .fails("group change orders shipping --query @type=Placed --max-attempts 3", "would drop 1 event")
        .await;
    let refused = operator.consumer("@type=Placed", true).await.map(drop);
    assert!(
        matches!(&refused, Err(ApiError::InvalidRequest { field, .. }) if field == "confirm"),
        "{refused:?}"
    );
    let shown = operator.json("group show orders shipping").await;
    assert_eq!((&shown["query"], &shown["max_attempts"]), (&"@type=Ordered".into(), &10.into()));

    let told = operator.consumer("@type in (Placed, Ordered)", true).await.unwrap().1;
    assert!(told.contains("already passed 1 event") && !told.contains("expects"), "{told}");
    assert_eq!(operator.numbers("consume orders --group shipping --limit 2").await, [2, 3]);

    operator.ok("put orders Ordered n=4; tidemark put orders Other n=5").await;
    operator.ok("group change orders shipping --query @type=Other --yes").await;
    assert_eq!(operator.numbers("consume orders --group shipping --limit 1").await, [5]);
    operator.ok("group change orders shipping --query '*'; tidemark put orders Any n=6").await;
    assert_eq!(operator.numbers("consume orders --group shipping --limit 1").await, [6]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_group_skips_its_backlog_only_with_a_confirmation() {
    let operator = Operator::alone().await;
    operator.ok("boundary create orders --until-settled; tidemark group create orders shipping --all").await;
    let at = operator.fill(4).await;
    let preview = operator.json("group skip orders shipping").await;
    assert_eq!((&preview["skipped"], &preview["removes"]["undelivered"]), (&4.into(), &4.into()));
    assert_eq!(operator.json("group show orders shipping").await["backlog"], 4);

    operator.fails("group skip orders shipping --to 99999999999999/1 --yes", "until_position").await;
    assert_eq!(
        operator.json(&format!("group skip orders shipping --to {} --yes", at[2])).await["skipped"],
        3
    );
    operator.until_cut_is(&at[2]).await;
    assert_eq!(operator.numbers("consume orders --group shipping --limit 1").await, [3]);
}

/// The lag of a projection that hung was 0, because it counted from what the node had sent.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_projection_shows_its_lag_and_its_failure_until_it_recovers() {
    let operator = Operator::new().await;
    operator.ok("boundary create orders").await;
    let at = operator.fill(3).await;
    let request = v1::CatchUpSubscribeToEventsRequest {
        boundary: "orders".into(),
        subscriber_name: "totals".into(),
        after_position: Some(v1::Position::default()),
        reports_position: true,
        ..Default::default()
    };
    let mut client = SubscriptionsClient::new(operator.channel());
    let mut stream = client.catch_up_subscribe_to_events(request).await.unwrap().into_inner();
    while !matches!(stream.message().await.unwrap().unwrap().item, Some(Item::CaughtUp(_))) {}
    assert_eq!(operator.listed().await["lag_events"], 3);
    operator.report(&at[1], Default::default()).await;
    operator.report(&at[0], v1::CommitPositionRequest { rewind: true, ..Default::default() }).await;
    wait_until("the lag follows the stored position", async || operator.listed().await["lag_events"] == 2)
        .await;

    let failure = v1::SubscriberFailure {
        message: "Ann ".repeat(200),
        position: parse_position(&at[1]),
        failed_at: None,
    };
    let failed = v1::CommitPositionRequest { failure: Some(failure), ..Default::default() };
    operator.report("0/0", failed.clone()).await;
    drop(stream);
    operator.report(&at[0], v1::CommitPositionRequest { rewind: true, ..Default::default() }).await;
    let listed = operator.listed().await;
    assert_eq!(
        [&listed["committed_position"], &listed["failure"]["position"]],
        [at[0].as_str(), at[1].as_str()]
    );
    assert_eq!(listed["failure"]["message"], "Ann ".repeat(128));
    assert!(
        operator
            .ok("cluster status")
            .await
            .contains(&format!("totals of orders has failed at {}: Ann", at[1]))
    );

    operator
        .ok("put orders Paid customer=c-7 name=Ann; tidemark erase orders customer=c-7 --fields name --yes")
        .await;
    assert_eq!(operator.listed().await["failure"]["message"], "");
    // An erasure whose matches had all expired once left the message, which quoted one of them.
    operator.report(&at[0], failed).await;
    assert_eq!(operator.listed().await["failure"]["message"], "Ann ".repeat(128));
    operator
        .ok("backup --to old; tidemark erase orders customer=expired --fields name --record erased --yes")
        .await;
    assert_eq!(operator.listed().await["failure"]["message"], "");
    operator.ok("boundary delete orders --confirm orders; tidemark restore old --boundary orders").await;
    assert_eq!(operator.listed().await["failure"]["message"], "Ann ".repeat(128));
    operator.ok("erase --replay erased --yes").await;
    assert_eq!(operator.listed().await["failure"]["message"], "");
    operator.report(&at[0], v1::CommitPositionRequest { has_recovered: true, ..Default::default() }).await;
    assert_eq!(operator.listed().await["failure"], Value::Null);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_batch_says_whether_its_save_may_go_on() {
    let operator = Operator::alone().await;
    operator.ok("boundary create orders").await;
    let events = vec![EventToSave::new("Paid", format!(r#"{{"note":"{}"}}"#, "n".repeat(200_000))); 3];
    operator.client.save(SaveRequest::new("orders").events(events)).await.unwrap();
    let after_position = Some(v1::Position::default());
    let request = v1::CatchUpSubscribeToEventsRequest {
        boundary: "orders".into(),
        after_position,
        ..Default::default()
    };
    let mut client = SubscriptionsClient::new(operator.channel());
    let (mut stream, mut said) =
        (client.catch_up_subscribe_to_events(request).await.unwrap().into_inner(), Vec::new());
    loop {
        match stream.message().await.unwrap().unwrap().item.unwrap() {
            Item::Events(batch) => said.push(batch.has_more().unwrap()),
            Item::CaughtUp(_) => break,
            Item::Started(_) | Item::Heartbeat(_) => {}
        }
    }
    assert_eq!(said.pop(), Some(false));
    assert!(!said.is_empty() && !said.contains(&false), "{said:?}");
}

/// A credit with the key of the debit was reported as saved, and never written.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_key_is_refused_only_with_another_fingerprint() {
    let operator = Operator::alone().await;
    operator.ok("boundary create orders").await;
    let save = async |key: &str, fingerprint: &str| {
        let request = v1::SaveEventsRequest {
            boundary: "orders".into(),
            events: vec![EventToSave::new("Moved", "{}").into()],
            idempotency_key: key.into(),
            fingerprint: fingerprint.into(),
            ..Default::default()
        };
        let saved = EventStoreClient::new(operator.channel()).save_events(request).await;
        saved.map(|saved| saved.into_inner().already_applied).map_err(ApiError::from)
    };
    let look_up = async |key: &str, fingerprint: &str| {
        let (boundary, idempotency_key, fingerprint) = ("orders".into(), key.into(), fingerprint.into());
        let request = v1::GetWriteResultRequest { boundary, idempotency_key, fingerprint, consistency: None };
        let found = EventStoreClient::new(operator.channel()).get_write_result(request).await?.into_inner();
        Ok::<_, ApiError>((found.written.is_some(), found.fingerprint_matches))
    };
    assert_eq!([save("with", "debit").await, save("without", "").await], [Ok(false), Ok(false)]);
    assert_eq!(look_up("with", "debit").await, Ok((true, true)));
    assert_eq!(look_up("with", "credit").await, Err(ApiError::IdempotencyKeyReused));
    assert_eq!(save("with", "credit").await, Err(ApiError::IdempotencyKeyReused));
    // One of the two attempts comes from before the application's upgrade.
    assert_eq!(
        [look_up("with", "").await, look_up("without", "debit").await],
        [Ok((true, false)), Ok((true, false))]
    );
    assert_eq!([save("with", "").await, save("without", "debit").await], [Ok(true), Ok(true)]);
    assert_eq!(look_up("unused", "debit").await, Ok((false, false)));
    for refused in [save("", "debit").await, save("long", &"f".repeat(70_000)).await] {
        assert!(
            matches!(&refused, Err(ApiError::InvalidRequest { field, .. }) if field == "fingerprint"),
            "{refused:?}"
        );
    }
}

/// The index of the type won the tie, so a search for events without a field read all events of that type.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_partial_index_finds_the_events_without_a_field() {
    let operator = Operator::alone().await;
    operator.ok("boundary create orders; tidemark put orders Paid n=0").await;
    let events = vec![EventToSave::new("Paid", r#"{"shop":"east"}"#); 200];
    operator.client.save(SaveRequest::new("orders").events(events)).await.unwrap();
    let query = "@type=Paid and not shop exists";
    operator.ok("index create orders by_type_and_n --field @type --field n --wait").await;
    operator.ok(&format!("index create orders without_shop --field @type --where '{query}'")).await;
    let request = v1::ExplainQueryRequest {
        boundary: "orders".into(),
        query: parse_query(query).ok(),
        ..Default::default()
    };
    let explain = async || {
        EventStoreClient::new(operator.channel()).explain_query(request.clone()).await.unwrap().into_inner()
    };
    wait_until("the index is used", async || explain().await.plans[0].indexes == ["without_shop"]).await;
    assert!(explain().await.keys_examined < 10);
    assert_eq!(operator.numbers(&format!("read orders --query '{query}'")).await, [0]);
}
