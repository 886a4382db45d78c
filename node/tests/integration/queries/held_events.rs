//! An index that holds its events on every member.

use super::*;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn it_changes_no_answer() {
    let cluster = Cluster::start(3, |_| {}).await;
    let client = shop(&cluster, 9).await;
    let odd = v1::GetEventsRequest { query: Some(text("odd=true")), ..everything("shop") };
    let scanned = client.get_events(odd.clone()).await.unwrap().events;
    assert!(scanned.len() > 1);

    let fields = vec![v1::IndexField { json_key: "odd".to_owned(), ..Default::default() }];
    let definition =
        v1::IndexDefinition { name: "by_odd".to_owned(), fields, holds_events: true, ..Default::default() };
    let created = client.create_index("shop", definition).await.unwrap();
    assert!(created.definition.unwrap().holds_events);
    for node in 0..3 {
        let client = cluster.client(node).await;
        wait_until("the index is used", async || {
            explain(&client, "shop", "odd=true").await.plans[0].holds_events
        })
        .await;
        assert_eq!(client.get_events(odd.clone()).await.unwrap().events, scanned);
    }
}
