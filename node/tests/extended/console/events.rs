//! Finding, following and writing events.

use http_body_util::BodyExt;

use super::*;

const EVENTS: &str = "/console/b/shop";

fn types(numbers: impl Iterator<Item = u32>) -> Vec<String> {
    numbers.map(|number| format!("T{number}")).collect()
}

fn event(position: &str) -> String {
    format!("{EVENTS}/e/{}", position.replace('/', "-"))
}

#[tokio::test(flavor = "multi_thread")]
async fn pages_are_full_with_a_small_budget_and_join_in_both_directions() {
    let shop =
        Shop::start(1, |config| (config.limits.read_scan_keys, config.limits.read_scan_ms) = (100, 60_000))
            .await;
    shop.save_types(types(0..1_020)).await;
    for (order, all, [previous, next]) in
        [("", types((0..1_020).rev()), ["Newer", "Older"]), ("oldest", types(0..1_020), ["Older", "Newer"])]
    {
        let mut page = shop.visitor.get(&format!("{EVENTS}?order={order}")).await;
        for (link, number) in [(next, 0), (next, 1), (previous, 2), (next, 1), (previous, 2), (previous, 1)] {
            assert_eq!(page.rows(), all[50 * number..][..50], "{order} {number}");
            page = shop.visitor.get(page.link(link).unwrap()).await;
        }
        assert_eq!(
            (page.rows(), page.link(previous)),
            (all[..50].iter().map(String::as_str).collect(), None)
        );
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_search_that_reaches_its_budget_says_how_far_it_came_and_which_index_helps() {
    let mut shop = Shop::start(1, |config| config.limits.read_scan_keys = 100).await;
    let order = |number| json!({"eventType": format!("T{number}"), "data": {"order": number}});
    shop.save((0..250).map(order).collect(), json!([])).await;
    let search = format!("{EVENTS}?q=order%3D7");
    let mut page = shop.visitor.get(&search).await;
    let advice = page.says(200, "The search stopped at").link("Create an index on order").unwrap().to_owned();
    while let Some(further) = page.link("Search on") {
        page = shop.visitor.get(further).await;
    }
    assert_eq!(page.rows(), ["T7"]);

    let name = shop.visitor.get(&advice).await.value("name").to_owned();
    let created = shop
        .visitor
        .post(&format!("{EVENTS}/settings/create-index"), &[("name", &name), ("fields", "order")])
        .await;
    created.says(200, "The index is created");
    wait_until("the index serves", async || {
        shop.visitor.get(&search).await.text.contains("Uses the index by_order")
    })
    .await;
    assert_eq!(shop.visitor.get(&search).await.rows(), ["T7"]);
    shop.visitor
        .post(&format!("{EVENTS}/settings/drop-index"), &[("name", &name)])
        .await
        .says(200, "Only the event type");
    shop.visitor.get(&format!("{EVENTS}?q=order%3D%3D7")).await.says(400, "Did you mean order=7?");
    shop.visitor.get(&format!("{EVENTS}?q=ordr%3D7")).await.says(200, "Did you mean order?");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_time_is_reached_without_a_search_through_the_events_after_it() {
    let shop = Shop::start(1, |config| config.limits.read_scan_keys = 100).await;
    let early = shop.save_types(["Early"]).await;
    let later = (0..300).map(|_| json!({"eventType": "Late", "data": {}, "delayMs": 1_000}));
    shop.save(later.collect(), json!([])).await;
    wait_until("they have happened", async || shop.visitor.get(EVENTS).await.rows().len() == 50).await;
    let seconds = early.split('/').next().unwrap().parse::<i64>().unwrap() / 1_000;
    let at = |seconds| prost_types::Timestamp { seconds, nanos: 0 }.to_string().replace('Z', "");
    assert_eq!(shop.visitor.get(&format!("{EVENTS}?at={}", at(seconds))).await.rows(), ["Early"]);
    assert_eq!(
        shop.visitor.get(&format!("{EVENTS}?at={}&zone=%2B01:00", at(seconds + 3_600))).await.rows(),
        ["Early"]
    );
    shop.visitor.get(&format!("{EVENTS}?at={}", at(seconds - 1))).await.says(200, "No event matches");
    assert_eq!(
        shop.visitor.get(&format!("{EVENTS}?at={}&order=oldest", at(seconds + 1))).await.rows(),
        ["Late"; 50]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn an_event_shows_what_led_to_it_and_what_it_led_to() {
    let shop = Shop::start(1, |_| {}).await;
    let of = |types: &[&str]| {
        Value::from_iter(types.iter().map(|name| json!({"eventType": name, "data": {"order": 1}})))
    };
    let placed = shop.save(of(&["Placed"]), json!([{"query": "order=1", "position": "none"}])).await;
    let paid = shop.save(of(&["Paid", "Invoiced"]), json!([{"query": "order=1", "position": placed}])).await;
    let head = shop.save_types(["Unrelated"]).await;
    let shipped = shop.save(of(&["Shipped"]), json!([{"query": "order=1", "after": head}])).await;

    let page = shop.visitor.get(&event(&paid)).await;
    assert!(
        page.between("Because of", "Led to").starts_with(&format!("order=1 → Placed {placed}")),
        "{}",
        page.text
    );
    assert!(
        page.between("Led to", "Written with").starts_with(&format!("Shipped {shipped}")),
        "{}",
        page.text
    );
    let siblings = page.between("Written with", "The same");
    assert!(siblings.starts_with("Paid") && !siblings.contains("Unrelated"), "{siblings}");
    assert_eq!(
        shop.visitor.get(page.link("All events of this append").unwrap()).await.rows(),
        ["Invoiced", "Paid"]
    );
    assert_eq!(
        shop.visitor.get(page.link("1").unwrap()).await.rows(),
        ["Shipped", "Invoiced", "Paid", "Placed"]
    );
    shop.visitor.get(page.link("Placed").unwrap()).await.says(200, "order=1 had no match");
    shop.visitor
        .get(&event(&shipped))
        .await
        .says(200, "order=1 → Invoiced")
        .says(200, "No append had this event");
    shop.visitor.get(&event("1/1")).await.says(404, "There is no event at 1/1");
    shop.visitor.get("/console/b/gone").await.says(404, "list of boundaries");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_chain_leads_to_the_causes_and_the_effects_of_an_event() {
    let shop = Shop::start(1, |_| {}).await;
    let caused = async |name: &str, cause: &str| {
        let attributes = json!([{"key": "_causation_id", "text": cause}]);
        shop.save(json!([{"eventType": name, "data": {}, "attributes": attributes}]), json!([])).await
    };
    let placed = caused("Placed", "<b>mail</b>").await;
    let paid = caused("Paid", &format!("shop:{placed}")).await;
    caused("Reserved", &format!("shop:{placed}")).await;
    let shipped = caused("Shipped", &format!("shop:{paid}")).await;

    let page = shop.visitor.get(&event(&paid)).await;
    let chain = shop.visitor.get(page.link("Causes and effects").unwrap()).await;
    assert_eq!(
        ["Placed", "Shipped", "Reserved"].map(|name| chain.link(name)),
        [Some(&*event(&placed)), Some(&*event(&shipped)), None]
    );
    chain.says(200, "the cause <b>mail</b> is not an event of this store");
    assert_eq!(page.between("Caused by", "Attributes"), format!("{placed} in shop"));
}

#[tokio::test(flavor = "multi_thread")]
async fn a_form_that_is_sent_again_writes_nothing_twice() {
    let mut shop = Shop::start(1, |_| {}).await;
    let write = format!("{EVENTS}/write");
    let key = shop.visitor.get(&write).await.value("key").to_owned();
    let form =
        |key, data| [("key", key), ("type", " Paid "), ("data", data), ("only_if", "none: order=1\r\n\r\n")];
    shop.visitor.post(&write, &form(&key, "{order}")).await.says(400, "data").says(400, "{order}");
    let written = shop.visitor.post(&write, &form(&key, "{\"order\":\r\n1.0}")).await;
    written.says(200, "The event is written");
    assert_eq!(shop.visitor.get(written.link("Raw").unwrap()).await.answer.text, "{\"order\":\n1.0}");
    shop.visitor.post(&write, &form(&key, "{\"order\":\r\n1.0}")).await.says(200, "was not written again");
    let changed = shop.visitor.post(&write, &form(&key, "{}")).await;
    assert!(changed.text.contains("has written another event before") && changed.value("key") != key);
    shop.visitor.post(&write, &form("other", "{}")).await.says(409, "Nothing was written");
    assert_eq!(shop.visitor.get(EVENTS).await.rows(), ["Paid"]);
    assert_eq!(shop.visitor.get(written.link("Write one like it").unwrap()).await.value("type"), "Paid");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_tail_resumes_after_the_last_id_and_ends_with_its_boundary() {
    let shop = Shop::start(1, |_| {}).await;
    let seen = shop.save_types(["Seen"]).await;
    let new = shop.save_types(["Other", "New"]).await;
    let url = format!("{}{EVENTS}/tail?after=0/0&q=%40type!%3DOther", shop.visitor.origin);
    let mut tail = http::open(http::request("GET", &url, &[("last-event-id", &seen)], http::whole("")))
        .await
        .into_body();
    let first = String::from_utf8(tail.frame().await.unwrap().unwrap().into_data().unwrap().into()).unwrap();
    assert!(first.starts_with(&format!("id: {new}\ndata: <tr>")) && first.contains(">New</a>"), "{first}");
    shop.api.tell("Boundaries/DeleteBoundary", json!({"name": "shop"})).await;
    let rest = tokio::time::timeout(PATIENCE, tail.collect()).await.unwrap().unwrap().to_bytes();
    assert!(String::from_utf8_lossy(&rest).contains("event: ended\ndata: boundary \"shop\""), "{rest:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn erased_events_and_conditions_are_marked_and_the_erasure_is_listed() {
    let shop = Shop::start(1, |_| {}).await;
    let query = json!({"text": "email=ann"});
    let position = shop
        .save(
            json!([{"eventType": "Joined", "data": {"email": "ann"}}]),
            json!([{"query": query, "after": "0/0"}]),
        )
        .await;
    let mut request = json!({"boundary": "shop", "query": query, "fields": ["email"], "release": ["email"], "reference": "<b>T-1</b>"});
    request["id"] = shop.api.tell("Erasures/Erase", request.clone()).await["erasure"]["id"].clone();
    request["confirm"] = true.into();
    shop.api.tell("Erasures/Erase", request.clone()).await;

    shop.visitor.get(EVENTS).await.says(200, "some fields are erased");
    let page = shop.visitor.get(&event(&position)).await;
    page.says(200, "An erasure has replaced").says(200, request["id"].as_str().unwrap());
    shop.visitor
        .get(&format!("{EVENTS}/settings"))
        .await
        .says(200, "waits for a scrub")
        .says(200, "<b>T-1</b>");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_query_gets_its_fields_as_columns_a_count_and_a_download() {
    let shop = Shop::start(1, |config| config.limits.read_scan_keys = 2_000).await;
    let order = json!({
        "eventType": "Order", "attributes": [{"key": "till", "text": "t1"}],
        "data": {"sku": "no", "items": [{"sku": "a\"", "n": {"sku": "no"}}, {"sku": [u64::MAX]}], "items.sku": true},
    });
    shop.save(json!(vec![order; 60]), json!([])).await;
    shop.save_types(["Other"; 2_500]).await;
    let search =
        async |query| shop.visitor.get(&format!("{EVENTS}?{}", page::encoded(&[("q", query)]))).await;

    let query = "@type=Order and items.sku=true and till=t1";
    let page = search(query).await;
    page.says(200, "matches 60 events").says(200, "Typeitems.skutillData");
    page.says(200, "Ordera\", 18446744073709551615, truet1{");
    let file = shop.visitor.get(page.link("Download all matches").unwrap()).await.answer;
    let printed = support::shell::Shell::new()
        .ok(&format!("tidemark read shop --url {} --query '{query}' 2>notes", shop.api.url))
        .await;
    assert_eq!((file.text.lines().count(), &file.text), (60, &printed));
    assert_eq!(file.header("content-disposition"), "attachment; filename=\"shop.ndjson\"");

    search("@type=Other").await.says(200, "matches at least ");
    let all = shop.visitor.get(search("").await.link("Download all events").unwrap()).await;
    assert_eq!(all.answer.text.lines().count(), 2_560);
    assert_eq!(shop.visitor.get("/console/b/missing/raw").await.answer.status, 404);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_purge_that_lets_retention_remove_events_asks_again_with_their_number() {
    let mut shop = Shop::start(1, |_| {}).await;
    shop.api
        .tell("Boundaries/ChangeBoundary", json!({"name": "shop", "untilSettled": true, "confirm": true}))
        .await;
    shop.save_types(["A", "B"]).await;
    shop.park(json!({"name": "jobs"}), 1, "card refused").await;
    let group = format!("{EVENTS}/groups/jobs");
    let event = shop.visitor.get(&group).await.says(200, "card refused").value("event").to_owned();
    let asked = shop.visitor.post(&format!("{group}/purge"), &[("event", &event)]).await;
    let form = ["event", "loss"].map(|name| (name, asked.says(200, "remove 1 event").value(name)));
    shop.visitor.post(&format!("{group}/purge"), &form).await.says(200, "The group has purged 1 event.");
}

#[tokio::test(flavor = "multi_thread")]
async fn types_come_in_pages_and_lead_to_their_events() {
    let shop = Shop::start(1, |_| {}).await;
    shop.save_types(types(10..62)).await;
    let counted = async |path: &str| {
        wait_until("the count is complete", async || {
            shop.visitor.get(path).await.text.contains("52 events up to")
        })
        .await;
        shop.visitor.get(path).await
    };
    let first = counted(&format!("{EVENTS}/types")).await;
    let second = counted(first.link("Next").unwrap()).await;
    assert_eq!([first.rows(), second.rows()].concat(), types(10..62));
    assert_eq!(shop.visitor.get(second.link("T61").unwrap()).await.rows(), ["T61"]);
    shop.visitor.get(second.link("Last event").unwrap()).await.says(200, "T60");
    shop.visitor.get(&format!("{EVENTS}?q=@type=t61")).await.says(200, "has the type t61. Did you mean T61?");
}

#[tokio::test(flavor = "multi_thread")]
async fn schemas_are_shown_as_text_and_a_strict_boundary_warns() {
    let shop = Shop::start(1, |_| {}).await;
    let schemas = json!([{"eventType": "Paid", "schema": r#"{"properties":{"<b>":{}}}"#}]);
    shop.api.tell("EventTypes/DeclareSchemas", json!({"boundary": "shop", "schemas": schemas})).await;
    shop.cluster
        .client(0)
        .await
        .set_schema_mode("shop", tidemark_proto::v1::SchemaMode::Strict)
        .await
        .unwrap();
    shop.visitor.get(&format!("{EVENTS}/types")).await.says(200, "The mode is strict").says(200, "<b>");
    shop.visitor.get(&format!("{EVENTS}?q=@type=Payed")).await.says(200, "did you mean Paid?");
}
