//! Conditions with names and `after`: what they guard, when they are refused, and what they cost.

use std::time::Duration;

use tidemark_client::ApiError;

use super::*;

fn tagged(tags: &[&str]) -> SaveRequest {
    let event =
        tags.iter().fold(EventToSave::new("Enrolled", "{}"), |event, tag| event.text_attribute("tag", *tag));
    SaveRequest::new("shop").event(event)
}

/// The query as a client of an earlier release sends it.
fn by_key(key: &str, value: &str) -> v1::Query {
    let tags = vec![v1::Tag { key: key.to_owned(), value: value.to_owned(), ..Default::default() }];
    tidemark_client::any_of([v1::Criterion { tags }])
}

async fn head(client: &Client) -> v1::Position {
    let read = client
        .get_events(v1::GetEventsRequest { query: Some(text("@type=None")), ..everything("shop") })
        .await;
    read.expect("read").read_state.and_then(|state| state.head_position).expect("also without matches")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_lets_one_of_many_racing_saves_pass_through_any_node() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = shop(&cluster, 1).await;
    let clients = [client, cluster.client(1).await, cluster.client(2).await];
    let both = || text("@type in (Enrolled, Left) and tag=course and tag=student");
    for round in 0..6 {
        let read_at = head(&clients[round % 3]).await;
        clients[0].save(tagged(&["course", "other"])).await.expect("it matches only one of the tags");
        let racing = (0..12).map(|racer| {
            clients[racer % 3].save(tagged(&["student", "course"]).observe_after(both(), read_at))
        });
        let (won, lost): (Vec<_>, Vec<_>) =
            futures::future::join_all(racing).await.into_iter().partition(Result::is_ok);
        let [Ok(won)] = &won[..] else { panic!("{won:?}") };
        for lost in lost {
            let conflict = ApiError::ContextConflict {
                observation_index: 0,
                expected: read_at,
                actual: won.log_position.expect("written"),
            };
            assert!(matches!(&lost, Err(Error::Api(error)) if *error == conflict), "{lost:?}");
        }
        let request = v1::GetWriteContextRequest {
            boundary: "shop".to_owned(),
            write_id: won.write_id.clone(),
            ..Default::default()
        };
        let stored = &clients[0].get_write_context(request).await.expect("kept").observations[0];
        assert_eq!((stored.position, stored.after), (None, Some(read_at)));
    }
    let seen_by_key = clients[0].save(tagged(&[]).observe(by_key("tag", "other"), NOTHING)).await;
    assert!(matches!(seen_by_key, Err(Error::Api(ApiError::ContextConflict { .. }))), "{seen_by_key:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn after_takes_the_smaller_of_two_positions_and_none_beyond_the_head() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = shop(&cluster, 0).await;
    let before = head(&client).await;
    client.save(tagged(&["a"])).await.expect("saved");
    let (now, query) = (head(&client).await, || text("tag=a"));
    let both = client.save(tagged(&[]).observe_after(query(), now).observe_after(query(), before)).await;
    assert!(
        matches!(both, Err(Error::Api(ApiError::ContextConflict { observation_index: 1, .. }))),
        "{both:?}"
    );

    let beyond = v1::Position { commit_position: now.commit_position + 3_600_000, ..now };
    let merged = tagged(&[])
        .observe(text("x=1"), NOTHING)
        .observe(text("x=1"), NOTHING)
        .observe_after(query(), beyond);
    let later = |position| {
        EventToSave::new("Overdue", "{}")
            .delay(Duration::from_millis(50))
            .fire_if_none_after(query(), position)
    };
    for (save, expected) in
        [(merged, "consistency[2].after"), (tagged(&[]).event(later(beyond)), "events[1].fire_if[0].after")]
    {
        let Err(Error::Api(ApiError::InvalidRequest { field, why, .. })) = client.save(save).await else {
            panic!("{expected}")
        };
        assert!(field == expected && why.contains("beyond the head"), "{field}: {why}");
    }

    let written = client
        .save(
            SaveRequest::new("shop").events([later(before).event_id("stale"), later(now).event_id("fresh")]),
        )
        .await;
    assert_eq!(written.expect("saved").handles.len(), 2);
    let overdue = async || {
        let request = v1::GetEventsRequest { query: Some(text("@type=Overdue")), ..everything("shop") };
        client.get_events(request).await.expect("read").events
    };
    wait_until("the later one is decided", async || !overdue().await.is_empty()).await;
    assert_eq!(overdue().await.iter().map(|event| &event.event_id).collect::<Vec<_>>(), ["fresh"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_query_by_names_repeats_a_request_that_was_made_by_keys() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = shop(&cluster, 3).await;
    let group = |query| {
        let definition =
            v1::GroupDefinition { name: "billing".to_owned(), query: Some(query), ..Default::default() };
        v1::CreateGroupRequest {
            boundary: "shop".to_owned(),
            definition: Some(definition),
            after_position: None,
            confirm: false,
        }
    };
    let index = |query| {
        let fields = vec![v1::IndexField { json_key: "customer.name".to_owned(), ..Default::default() }];
        v1::IndexDefinition { name: "by_name".to_owned(), fields, r#where: Some(query), ..Default::default() }
    };
    let repeated = |query| tagged(&["a"]).observe(query, NOTHING).idempotency_key("repeated");
    client.save(repeated(by_key("n", "7"))).await.expect("saved");
    client.create_group(group(by_key("odd", "true"))).await.expect("created");
    client.create_index("shop", index(by_key("odd", "true"))).await.expect("created");
    let again = client.save(repeated(tidemark_client::tag("n").eq(7).into())).await;
    assert!(again.expect("it is the same save").already_applied);
    client.create_group(group(text("odd=true"))).await.expect("it is the same group");
    client.create_index("shop", index(text("odd=true"))).await.expect("it is the same index");
    wait_until("the index serves names", async || {
        explain(&client, "shop", "customer.name=Bob and odd=true").await.plans[0].indexes == ["by_name"]
    })
    .await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_costly_condition_is_named_until_it_has_its_index() {
    let cluster = Cluster::start(1, |config| config.limits.check_scan_keys = 4_000).await;
    let client = shop(&cluster, 300).await;
    let costly = async || client.cluster_info().await.expect("answered").members.remove(0).costly_conditions;
    let save = || tagged(&[]).observe(text("@type=Sold and n=-1"), NOTHING);
    client.save(tagged(&[]).observe(text("n=-1"), NOTHING)).await.expect("saved");
    assert_eq!(costly().await, []);
    client
        .save(SaveRequest::new("shop").events((0..900).map(|_| EventToSave::new("Sold", "{}"))))
        .await
        .expect("saved");
    client.save(save()).await.expect("it is within the budget");
    let [v1::CostlyCondition { boundary, fields, budget_percent }] = &costly().await[..] else {
        panic!("{:?}", costly().await)
    };
    assert!(
        boundary == "shop" && fields == &["n"] && (30..40).contains(budget_percent),
        "{fields:?} {budget_percent}"
    );
    create_index(&client, "shop", "by_n", "n").await;
    wait_for_indexes(&client, "shop").await;
    client.save(save()).await.expect("saved");
    assert_eq!(costly().await, []);
}
