//! Which saves depended on an event.

use super::*;

async fn save(api: &Api, event_type: &str, order: &str, consistency: Value) -> Value {
    let events = [json!({"eventType": event_type, "data": {"order": order}})];
    let request = json!({"boundary": "shop", "events": events, "consistency": consistency});
    api.tell("EventStore/SaveEvents", request).await["logPosition"].take()
}

/// The types and observation indexes of all dependents, and the number of pages.
async fn dependents(api: &Api, position: &Value, count: u32) -> (Vec<String>, usize) {
    let (mut found, mut request) =
        (Vec::new(), json!({"boundary": "shop", "position": position, "count": count}));
    for pages in 1.. {
        let page = api.tell("EventStore/GetDependents", request.clone()).await;
        for dependent in each(&page["dependents"], "") {
            assert_eq!(dependent["writeId"], dependent["event"]["writeId"]);
            let index = dependent["observationIndex"].as_u64().unwrap_or(0);
            found.push(format!("{} {index}", dependent["event"]["eventType"].as_str().unwrap()));
        }
        match page.get("nextPosition") {
            Some(next) => request["fromPosition"] = next.clone(),
            None => return (found, pages),
        }
    }
    unreachable!("the pages end")
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_leads_to_the_saves_that_observed_it_whatever_the_size_of_a_page() {
    for (keys, pages_min) in [(100_000, 1), (1, 5)] {
        let cluster = Cluster::start(1, |config| config.limits.read_scan_keys = keys).await;
        let api = Api::at(&cluster.address(0));
        create(&api, "shop").await;
        let placed = save(&api, "Placed", "1", json!([{"query": "order=1", "position": "none"}])).await;
        let other = save(&api, "Placed", "2", json!([])).await;
        let paid = save(&api, "Paid", "1", json!([{"query": "order=1", "position": placed}])).await;
        let both = json!([{"query": "order=2", "position": other}, {"query": "order=1 and @type=Placed", "position": placed}]);
        save(&api, "Bundled", "3", both).await;
        save(&api, "Shipped", "1", json!([{"query": "order=1", "after": paid}])).await;
        // It names the position, but the event is no match.
        save(&api, "Unrelated", "4", json!([{"query": "order=4", "after": placed}])).await;

        let (found, pages) = dependents(&api, &placed, 100).await;
        assert_eq!(found, ["Paid 0", "Bundled 1", "Shipped 0"]);
        assert!(pages >= pages_min && (keys == 1 || pages == 1), "{pages}");
        assert_eq!(dependents(&api, &placed, 1).await.0, found);
        assert_eq!(dependents(&api, &other, 100).await.0, ["Bundled 0"]);
        assert_eq!(dependents(&api, &paid, 100).await.0, ["Shipped 0"]);
        let missing = api.ask("EventStore/GetDependents", json!({"boundary": "shop", "count": 1})).await;
        assert!(missing.status == 400 && missing.text.contains("position"), "{missing:?}");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn saves_that_share_an_entry_are_each_listed_once() {
    let cluster = Cluster::start(1, |config| config.sequencer.batch_delay_ms = 50).await;
    let api = Api::at(&cluster.address(0));
    create(&api, "shop").await;
    let opened = save(&api, "Opened", "0", json!([])).await;
    let names: Vec<_> = (10..40).map(|number| format!("T{number}")).collect();
    let condition = json!([{"query": "@type=Opened", "position": opened}]);
    futures::future::join_all(names.iter().map(|name| save(&api, name, "1", condition.clone()))).await;
    let (mut found, pages) = dependents(&api, &opened, 7).await;
    found.sort();
    assert_eq!((found, pages), (names.iter().map(|name| format!("{name} 0")).collect(), 5));
}
