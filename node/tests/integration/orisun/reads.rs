use tidemark_proto::v1;

use super::*;

#[tokio::test(flavor = "multi_thread")]
async fn a_page_has_count_events_however_large_they_are() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let large = event("Scanned", &format!(r#"{{"image":"{}"}}"#, "x".repeat(1_000_000)));
    for _ in 0..17 {
        program.save_if(None, vec![large.clone(); 4]).await.unwrap();
    }
    assert_eq!(program.read(page(None, 20, Direction::Desc)).await.unwrap().len(), 20);
    let all = program.read(page(None, 68, Direction::Asc)).await.map(|events| events.len());
    refused(all, Code::ResourceExhausted, "ask for fewer events");
    for count in [0, 10_001] {
        refused(program.read(page(None, count, Direction::Asc)).await, Code::InvalidArgument, "count");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn paging_as_documented_returns_every_event() {
    // A search ends several times before it has filled a page.
    let (_cluster, program, _) = start(1, |config| config.limits.read_scan_keys = 16).await;
    let events = (0..300).map(|number| event("Placed", &format!(r#"{{"wanted":{}}}"#, number % 10 == 0)));
    program.save_if(None, events.collect()).await.unwrap();
    let mut wanted = Vec::from_iter(positions(&program.all().await).into_iter().step_by(10));
    for direction in [Direction::Asc, Direction::Desc] {
        let mut found: Vec<Position> = Vec::new();
        loop {
            let from = found.last().copied();
            let request =
                pb::GetEventsRequest { query: Some(query("wanted", "true")), ..page(from, 7, direction) };
            let page = positions(&program.read(request).await.unwrap());
            found.extend(page.iter().filter(|position| Some(**position) != from));
            if page.len() < 7 {
                break;
            }
        }
        assert_eq!(found, wanted);
        wanted.reverse();
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_negative_position_reads_from_the_start() {
    let (_cluster, program, _) = start(1, |_| {}).await;
    let saved = program.save("Placed", "{}").await;
    let (before, after) = (at(saved.commit_position, -1), at(saved.commit_position + 1, -1));
    for (from, ascending, descending) in
        [(NO_MATCH, 1, 0), (at(-1, i64::MAX), 1, 0), (before, 1, 0), (after, 0, 1)]
    {
        for (direction, events) in [(Direction::Asc, ascending), (Direction::Desc, descending)] {
            let request =
                pb::GetEventsRequest { query: Some(pb::Query::default()), ..page(Some(from), 5, direction) };
            assert_eq!(program.read(request).await.unwrap().len(), events, "{from:?} {direction:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_latest_matches_are_of_one_view_without_an_index() {
    let (_cluster, program, client) = start(1, |config| config.limits.read_scan_keys = 16).await;
    let old = program.save("Opened", r#"{"account":"old"}"#).await;
    program.save_if(None, vec![event("Noise", "{}"); 200]).await.unwrap();
    let direct = v1::GetLatestByCriteriaRequest {
        boundary: ORDERS.to_owned(),
        text: "account=old".to_owned(),
        ..Default::default()
    };
    let beyond = client.get_latest_by_criteria(direct).await.unwrap_err();
    assert!(beyond.to_string().contains("read_scan_keys"), "{beyond}");

    let transfer = || {
        program.save_if(None, vec![event("Sent", r#"{"account":"a"}"#), event("Got", r#"{"account":"b"}"#)])
    };
    transfer().await.unwrap();
    let criteria = ["a", "old", "nobody", "b"].map(|account| criterion("account", account));
    let reader = async {
        for _ in 0..10 {
            let request =
                pb::GetLatestByCriteriaRequest { boundary: ORDERS.to_owned(), criteria: criteria.to_vec() };
            let found =
                program.store().get_latest_by_criteria(program.request(request)).await.unwrap().into_inner();
            assert_eq!(
                Vec::from_iter(found.results.iter().filter_map(|result| result.criterion.clone())),
                criteria
            );
            let [Some(sent), Some(opened), None, Some(got)] =
                [0, 1, 2, 3].map(|at| found.results[at].event.as_ref())
            else {
                panic!("{found:?}");
            };
            assert_eq!(
                (&sent.write_id, opened.position, got.position),
                (&got.write_id, Some(old), found.context_position)
            );
        }
    };
    let writer = async { while transfer().await.is_ok() {} };
    tokio::select! {
        () = reader => {}
        () = writer => panic!("a transfer failed"),
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn removed_history_is_an_error_and_an_erased_event_stays_json() {
    let (cluster, program, client) = start(1, |_| {}).await;
    let metadata = r#"{"ip":"192.0.2.1"}"#.to_owned();
    let signed_up = pb::EventToSave { metadata, ..event("SignedUp", r#"{"name":"Ann"}"#) };
    let (first, second) = (program.save("Placed", "{}").await, program.save("Placed", "{}").await);
    let last = program.save_if(None, vec![signed_up]).await.unwrap();
    let shell = crate::support::shell::Shell::new();
    let url = cluster.address(0);
    shell.ok(&format!("tidemark erase orders name=Ann --fields name,@metadata --yes --url {url}")).await;
    let change = v1::ChangeBoundaryRequest {
        name: ORDERS.to_owned(),
        max_events: Some(1),
        confirm: true,
        ..Default::default()
    };
    client.change_boundary(change).await.unwrap();
    wait_until("two events are removed", async || program.all().await.len() == 1).await;

    let left = program.all().await.remove(0);
    assert_eq!((left.position, &*left.data, &*left.metadata), (Some(last), "{}", "{}"));
    refused(program.read(page(Some(second), 5, Direction::Asc)).await, Code::OutOfRange, "removed");
    refused(next(&mut program.subscribe("", Some(first), None).await).await, Code::OutOfRange, "removed");
    assert_eq!(next(&mut program.subscribe("", Some(NO_MATCH), None).await).await.unwrap(), last);
}

#[tokio::test(flavor = "multi_thread")]
async fn events_of_wide_buckets_keep_their_write_id() {
    let (_cluster, program, client) = start(1, |_| {}).await;
    create(&client, v1::BoundaryDefinition { time_bucket_ms: 1_000, ..boundary("wide") }).await;
    let save = pb::SaveEventsRequest {
        boundary: "wide".to_owned(),
        query: None,
        events: vec![event("Placed", "{}")],
    };
    let written = program.store().save_events(save).await.unwrap().into_inner();
    let read = program
        .read(pb::GetEventsRequest { boundary: "wide".to_owned(), ..page(None, 1, Direction::Asc) })
        .await;
    assert_eq!(read.unwrap()[0].write_id, written.write_id);
}
