//! Small reads share a stream, and get there what a call of their own gets.

use std::{collections::BTreeMap, time::Duration};

use futures::TryStreamExt;
use tidemark_client::ApiError;
use tidemark_proto::v1::{
    event_store_client::EventStoreClient, get_events_stream_response::Result as Answer,
    read_consistency::Level, reads_client::ReadsClient,
};

use super::*;

/// The answers by the places of their requests, and those places in the order of the answers.
async fn on_one_stream(
    cluster: &Cluster,
    reads: Vec<Option<v1::GetEventsRequest>>,
    timeout_ms: u32,
) -> (Vec<Answer>, Vec<u64>) {
    let mut client =
        ReadsClient::connect(format!("http://{}", cluster.address(0))).await.expect("it listens");
    let requests = (0..).zip(reads).map(move |(request_id, read)| v1::GetEventsStreamRequest {
        request_id,
        read,
        timeout_ms,
        ..Default::default()
    });
    let answers =
        client.get_events_stream(tokio_stream::iter(requests)).await.expect("it opens").into_inner();
    let answers: Vec<_> = answers.try_collect().await.expect("the stream ends in order");
    let order = answers.iter().map(|answer| answer.request_id).collect();
    let by_id: BTreeMap<_, _> =
        answers.into_iter().map(|answer| (answer.request_id, answer.result.expect("a result"))).collect();
    (by_id.into_values().collect(), order)
}

/// Events 0 to 299 of three accounts. Those of the account 2 have 2 KB each.
async fn fill(client: &Client) -> Vec<v1::Position> {
    create(client, boundary("shop")).await;
    create_index(client, "shop", "by_account", "account").await;
    let event = |number: usize| {
        let text = "x".repeat(if number % 3 == 2 { 2_000 } else { 1 });
        let data = format!(r#"{{"account":{},"number":{number},"text":"{text}"}}"#, number % 3);
        EventToSave::new("Moved", data).text_attribute("by", "anna").ttl(Duration::from_secs(3_600))
    };
    for first in (0..300).step_by(6) {
        client.save(SaveRequest::new("shop").events((first..first + 6).map(event))).await.expect("saved");
    }
    wait_for_indexes(client, "shop").await;
    let all: Vec<_> = client.read_all(everything("shop")).try_collect().await.expect("read");
    all.into_iter().filter_map(|event| event.position).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_page_is_the_same_on_the_stream_or_it_is_too_large_for_it() {
    for page_bytes in [4 << 20, 20_000] {
        let cluster = Cluster::start(1, |config| config.limits.max_page_bytes = page_bytes).await;
        let client = cluster.client(0).await;
        let positions = fill(&client).await;
        let mut reads = Vec::new();
        for query in [None, Some("account=1"), Some("account=2"), Some("number>290"), Some("account=7")] {
            for (count, from_position) in
                [(1, None), (8, Some(positions[150])), (40, None), (100, None), (1_000, None)]
            {
                reads.extend([v1::Direction::Ascending, v1::Direction::Descending].map(|direction| {
                    v1::GetEventsRequest {
                        query: query.map(text),
                        count,
                        from_position,
                        direction: direction.into(),
                        ..everything("shop")
                    }
                }));
            }
        }
        let (answers, _) = on_one_stream(&cluster, reads.iter().cloned().map(Some).collect(), 0).await;
        let mut alone = EventStoreClient::connect(format!("http://{}", cluster.address(0))).await.unwrap();
        let mut too_large = 0;
        assert_eq!(answers.len(), reads.len());
        for (read, answer) in reads.iter().zip(answers) {
            let without_state = |page| v1::GetEventsResponse { read_state: None, ..page };
            let expected = without_state(alone.get_events(read.clone()).await.unwrap().into_inner());
            assert_eq!(without_state(client.get_events(read.clone()).await.unwrap()), expected, "{read:?}");
            match answer {
                Answer::Page(page) => {
                    assert_eq!(page.batch.unwrap().into_events().unwrap(), expected.events, "{read:?}");
                    assert_eq!(
                        (page.next_position, page.context_position),
                        (expected.next_position, expected.context_position)
                    );
                    assert!(page.read_state.unwrap().head_position.is_some());
                }
                Answer::TooLarge(_) => too_large += 1,
                other => panic!("{read:?}: {other:?}"),
            }
        }
        assert!((8..=24).contains(&too_large), "{too_large} of {}", reads.len());
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_that_fails_or_waits_holds_up_no_other() {
    let cluster = Cluster::start(1, |_| {}).await;
    create(&cluster.client(0).await, boundary("shop")).await;
    let level = Some(Level::AtLeast(v1::Position { commit_position: 1, prepare_position: 1 << 40 }));
    let reads = vec![
        Some(v1::GetEventsRequest { consistency: Some(v1::ReadConsistency { level }), ..everything("shop") }),
        None,
        Some(everything("unknown")),
        Some(v1::GetEventsRequest {
            query: Some(text(&format!("a={}", "x".repeat(5_000)))),
            ..everything("shop")
        }),
        Some(everything("shop")),
    ];
    let (answers, order) = on_one_stream(&cluster, reads, 4_000).await;
    let [
        Answer::Error(waited),
        Answer::Error(missing),
        Answer::Error(unknown),
        Answer::TooLarge(_),
        Answer::Page(_),
    ] = &answers[..]
    else {
        panic!("{answers:?}");
    };
    assert!(matches!(waited.clone().into(), ApiError::NotCaughtUp { .. }), "{waited:?}");
    assert_eq!(ApiError::from(missing.clone()), ApiError::invalid("read", "it is missing"));
    assert!(matches!(unknown.clone().into(), ApiError::BoundaryUnknown { .. }), "{unknown:?}");
    assert_eq!(order.last(), Some(&0));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_long_search_leaves_the_stream_and_finds_its_event() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    for number in 0..3 {
        let events = (0..500).map(|_| EventToSave::new("Moved", format!(r#"{{"number":{number}}}"#)));
        client.save(SaveRequest::new("shop").events(events)).await.unwrap();
    }
    let read = v1::GetEventsRequest { query: Some(text("number=2")), count: 1, ..everything("shop") };
    let (answers, _) = on_one_stream(&cluster, vec![Some(read.clone())], 0).await;
    assert!(matches!(answers[..], [Answer::TooLarge(_)]), "{answers:?}");
    let mut page = client.get_events(read.clone()).await.unwrap();
    // On a busy machine a page may end empty, at the scan budget.
    while page.events.is_empty() {
        let from_position = Some(page.next_position.expect("a further page"));
        page = client.get_events(v1::GetEventsRequest { from_position, ..read.clone() }).await.unwrap();
    }
    assert_eq!(page.events.len(), 1);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_of_many_readers_sees_its_own_last_save_through_a_follower() {
    let cluster = Cluster::start(3, |_| {}).await;
    let leader = cluster.leader().await;
    let (writer, reader) = (&cluster.client(leader).await, &cluster.client((leader + 1) % 3).await);
    create(writer, boundary("shop")).await;
    create_index(writer, "shop", "by_account", "account").await;
    let accounts = (0..24).map(async |account| {
        for saved in 1..=10 {
            let event = EventToSave::new("Moved", format!(r#"{{"account":{account}}}"#));
            writer.save(SaveRequest::new("shop").event(event)).await.unwrap();
            let read = v1::GetEventsRequest {
                query: Some(text(&format!("account={account}"))),
                ..everything("shop")
            };
            assert_eq!(reader.get_events(read).await.unwrap().events.len(), saved);
        }
    });
    futures::future::join_all(accounts).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn more_reads_at_once_than_the_stream_takes_all_get_their_own_events() {
    let cluster = Cluster::start(1, |_| {}).await;
    let client = cluster.client(0).await;
    let positions = fill(&client).await;
    let reads = positions.iter().cycle().take(900).map(async |position| {
        let read = v1::GetEventsRequest { from_position: Some(*position), count: 1, ..everything("shop") };
        assert_eq!(client.get_events(read).await.unwrap().events[0].position, Some(*position));
    });
    futures::future::join_all(reads).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn an_idle_stream_gives_its_place_to_other_calls() {
    let cluster = Cluster::start(1, |config| config.limits.connection_calls = Some(1)).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    for _ in 0..2 {
        client.get_events(v1::GetEventsRequest { count: 1, ..everything("shop") }).await.unwrap();
        client.ping("").await.unwrap();
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 4)]
async fn latest_matches_and_write_results_are_the_same_on_the_stream() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (client, url) = (cluster.client(0).await, format!("http://{}", cluster.address(0)));
    fill(&client).await;
    let large = EventToSave::new("Scanned", format!(r#"{{"text":"{}"}}"#, "x".repeat(70_000)));
    client.save(SaveRequest::new("shop").event(large).idempotency_key("k")).await.unwrap();
    let (mut calls, mut cases) = (EventStoreClient::connect(url.clone()).await.unwrap(), Vec::new());
    let long_search = "number=0 or number=1 or number=2 or number=3";
    for (text, matches, fits) in
        [("account=1 or account=7", 1, true), ("@type=Scanned", 1, false), (long_search, 4, false)]
    {
        let latest = v1::GetLatestByCriteriaRequest {
            boundary: "shop".into(),
            text: text.into(),
            ..Default::default()
        };
        let found = calls.get_latest_by_criteria(latest.clone()).await.unwrap().into_inner();
        assert_eq!(found.results.iter().filter(|result| result.event.is_some()).count(), matches);
        let expected = if fits { Answer::Latest(found) } else { Answer::TooLarge(v1::TooLargeForStream {}) };
        cases.push((v1::GetEventsStreamRequest { latest: Some(latest), ..Default::default() }, expected));
    }
    for key in ["k", "unknown"] {
        let asked = v1::GetWriteResultRequest {
            boundary: "shop".into(),
            idempotency_key: key.into(),
            ..Default::default()
        };
        let expected = Answer::WriteResult(calls.get_write_result(asked.clone()).await.unwrap().into_inner());
        cases
            .push((v1::GetEventsStreamRequest { write_result: Some(asked), ..Default::default() }, expected));
    }
    // Only one of them would be checked for its permission.
    let both = v1::GetEventsStreamRequest { read: Some(everything("shop")), ..cases[0].0.clone() };
    cases.push((
        both,
        Answer::Error(ApiError::invalid("read", "set only one of read, latest and write_result").into()),
    ));
    let without_state = |answer| match answer {
        Answer::Latest(found) => {
            Answer::Latest(v1::GetLatestByCriteriaResponse { read_state: None, ..found })
        }
        Answer::WriteResult(found) => {
            Answer::WriteResult(v1::GetWriteResultResponse { read_state: None, ..found })
        }
        other => other,
    };
    // Enough for the node to spread them over its threads.
    let requests = (0..150).zip(cases.clone().into_iter().cycle());
    let requests =
        requests.map(|(request_id, (request, _))| v1::GetEventsStreamRequest { request_id, ..request });
    let answers =
        ReadsClient::connect(url).await.unwrap().get_events_stream(tokio_stream::iter(requests)).await;
    let answers: Vec<_> = answers.unwrap().into_inner().try_collect().await.unwrap();
    assert_eq!(answers.len(), 150);
    for answer in answers {
        let (_, expected) = cases[answer.request_id as usize % cases.len()].clone();
        assert_eq!(without_state(answer.result.unwrap()), without_state(expected));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_read_as_fresh_as_an_earlier_one_needs_a_quorum_only_if_the_node_lags() {
    let mut cluster = Cluster::start(2, |_| {}).await;
    let client = cluster.client(0).await;
    create(&client, boundary("shop")).await;
    let view = async || client.get_events(everything("shop")).await.unwrap().read_state.unwrap();
    crate::support::wait_until("the nonce", async || view().await.cluster_digest.is_some()).await;
    let v1::ReadState { applied_index, applied_event_id, clock_ms, cluster_digest, .. } = view().await;
    let seen = v1::EarlierRead {
        applied_index,
        applied_event_id,
        clock_ms,
        cluster_digest: cluster_digest.unwrap(),
    };
    cluster.stop_node(1).await;
    let reads = [seen, v1::EarlierRead { applied_index: u64::MAX, ..seen }].map(|earlier| {
        let consistency = Some(v1::ReadConsistency { level: Some(Level::AsFreshAs(earlier)) });
        Some(v1::GetEventsRequest { consistency, ..everything("shop") })
    });
    let (answers, _) = on_one_stream(&cluster, reads.into(), 2_000).await;
    assert!(matches!(answers[..], [Answer::Page(_), Answer::Error(_)]), "{answers:?}");
}
