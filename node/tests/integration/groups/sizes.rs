//! Messages of groups stay small, whatever is in them.

use prost::Message;

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn large_events_and_long_reasons_fit_the_usual_limit_of_a_receiver() {
    let (cluster, client, mut groups) = one_node().await;
    create_group(&mut groups, billing()).await;
    for _ in 0..5 {
        let large = EventToSave::new("Scanned", format!(r#"{{"page":"{}"}}"#, "x".repeat(1_000_000)));
        client.save(SaveRequest::new("orders").event(large)).await.expect("saved");
    }
    save(&client, 0..45).await;
    let mut consumer = Consumer::of_billing(&mut groups, 50).await;
    let mut all = Vec::new();
    for _ in 0..50 {
        all.push(consumer.delivery().await.expect("delivered"));
    }
    // Repeated for each event, the whole reason fits into no entry of the log.
    let park = settle_request::Verdict::Park(v1::Park { reason: "ö".repeat(400_000) });
    assert_eq!(consumer.settle(&all, park).await, Ok(vec![SettleResult::Done; 50]));
    let (mut from_position, mut listed) = (Some(START), 0);
    while from_position.is_some() {
        let request = v1::ListParkedRequest {
            boundary: "orders".to_owned(),
            group: "billing".to_owned(),
            from_position,
            count: 100,
            consistency: None,
        };
        let page = groups.list_parked(request).await.expect("it fits").into_inner();
        (from_position, listed) = (page.next_position, listed + page.events.len());
    }
    assert_eq!(listed, 50);

    for (limit, lines) in [("--limit=1000", 50), ("--limit=7", 7)] {
        let mut command = tokio::process::Command::new(env!("CARGO_BIN_EXE_tidemark"));
        command.args(["group", "parked", "orders", "billing", "--json", limit, "--url", &cluster.address(0)]);
        let printed = command.output().await.expect("it runs").stdout;
        assert_eq!(String::from_utf8_lossy(&printed).lines().count(), lines);
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn groups_are_listed_in_pages() {
    const PAGE_BYTES: u64 = 20_000;
    let cluster = Cluster::start(1, |config| {
        config.limits.max_event_bytes = 1_024;
        config.limits.max_page_bytes = PAGE_BYTES;
    })
    .await;
    let (client, mut groups) = (cluster.client(0).await, groups(&cluster, 0).await);
    create(&client, boundary("orders")).await;
    let query = tidemark_proto::query_text::parse_query(&format!("note={}", "x".repeat(8_000))).ok();
    for name in ["a", "b", "c", "d"] {
        create_group(
            &mut groups,
            v1::GroupDefinition { name: name.to_owned(), query: query.clone(), ..billing() },
        )
        .await;
    }
    for (from, count, listed, next) in [("", 0, 4, ""), ("", 1, 1, "b"), ("b", 9, 2, "d"), ("d", 9, 1, "")] {
        let request = v1::ListGroupsRequest {
            boundary: "orders".to_owned(),
            from_name: from.to_owned(),
            count,
            ..Default::default()
        };
        let page = groups.list_groups(request).await.expect("listed").into_inner();
        assert_eq!((page.groups.len(), page.next_name.as_str()), (listed, next));
        assert!(count == 0 || page.encoded_len() as u64 <= PAGE_BYTES);
    }
    assert_eq!(client.list_groups("orders").await.expect("listed").len(), 4);
}
