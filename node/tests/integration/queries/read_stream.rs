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
                Answer::Error(error) => panic!("{read:?}: {error:?}"),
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
