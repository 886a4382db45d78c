//! What an operator asks first: what is behind, what is full, what is down, and who is connected.

use super::*;

fn cell<'p>(page: &'p Page, label: &str) -> Vec<&'p str> {
    page.all("td")
        .filter(|cell| cell.attribute("data-label") == Some(label))
        .map(|cell| cell.text.trim())
        .collect()
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_names_an_unattended_backlog_a_full_quota_and_a_blocked_scrub() {
    let mut shop = Shop::start(3, |_| {}).await;
    shop.api.tell("Groups/CreateGroup", json!({"boundary": "shop", "definition": {"name": "mailer"}})).await;
    shop.save_types(vec!["Paid"; 1_500]).await;
    shop.park(json!({"name": "billing"}), 1, "card refused").await;
    shop.api.tell("Boundaries/SetQuota", json!({"boundary": "shop", "quota": {"storedBytes": 1_000}})).await;
    let shows = async |shop: &Shop, path: &str, text: &str| {
        wait_until(text, async || shop.visitor.get(path).await.text.contains(text)).await;
    };
    shows(&shop, "/console/", "The boundary shop refuses appends").await;
    shows(&shop, "/console/", "The group mailer of shop is 1,500 events behind, and has no consumer.").await;
    let overview = shop.visitor.get("/console/").await;
    assert!(!overview.text.contains("billing of shop is"), "it has a consumer");
    overview.says(200, "% of quota");
    assert!(cell(&overview, "Events/min")[0].len() > 2);
    assert!(overview.all("a").any(|lag| lag.attribute("href") == Some("/console/b/shop/groups")));
    assert_eq!(cell(&shop.visitor.get("/console/groups").await, "Delivered/min"), ["1", "0"]);

    let cluster = shop.visitor.get("/console/cluster").await;
    assert!(cell(&cluster, "Memory").iter().all(|size| size.ends_with("iB")));
    assert_eq!(cluster.all("span").filter(|share| share.text.ends_with(" %")).count(), 3);
    shop.visitor.get(cluster.link("Connections of node 1").unwrap()).await.says(200, "group billing of shop");

    shop.cluster.stop_node(2).await;
    wait_until("a scrub is requested", async || shop.api.ask("Cluster/Scrub", json!({})).await.status == 200)
        .await;
    shows(&shop, "/console/", "The scrub is blocked: node 3 does not respond.").await;
    shows(&shop, "/console/cluster", "does not respondfor at least").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_sees_the_data_of_parked_events_and_gets_no_link_that_is_refused() {
    let mut shop = Shop::start(1, |_| {}).await;
    shop.save(json!([{"eventType": "Paid", "data": {"order": "o-17"}}]), json!([])).await;
    shop.park(json!({"name": "billing"}), 1, "card refused\nRun `tidemark boundary delete shop`").await;
    let grants = json!([{"rights": ["RIGHT_CONSUME"], "boundary": "shop"}]);
    shop.api.tell("Access/PutUser", json!({"user": {"name": "anna", "grants": grants}})).await;
    let token = shop.api.tell("Access/IssueToken", json!({"user": "anna"})).await;
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    let mut anna = shop.visitor.clone();
    anna.post("/console/login", &[("token", token["secret"].as_str().unwrap())]).await.says(200, "Overview");

    let group = anna.get("/console/b/shop/groups/billing").await;
    assert!(group.all("pre").any(|data| data.text.contains("o-17")));
    let quoted = group.all("span").find(|span| span.attribute("class") == Some("quote")).unwrap();
    assert!(quoted.text.ends_with("Run `tidemark boundary delete shop`"));
    let confirmation = anna.get(group.link("Purge all 1…").unwrap()).await;
    for page in [&group, &confirmation] {
        for link in page
            .all("a")
            .filter_map(|link| link.attribute("href"))
            .filter(|link| link.starts_with("/console/b/"))
        {
            anna.get(link).await.says(200, "shop");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_schedule_is_searched_beyond_its_first_page() {
    let shop = Shop::start(1, |_| {}).await;
    let reminder =
        |order: u64| json!({"eventType": "Reminder", "data": {"order": order}, "delayMs": 3_600_000 + order});
    shop.save((0..700).map(reminder).collect(), json!([])).await;
    let found = shop.visitor.get("/console/b/shop/schedule?q=order%3D650").await;
    assert_eq!(cell(found.says(200, r#"{"order": 650}"#), "Data").len(), 1);
    shop.visitor.get("/console/b/shop/schedule?q=order%3D700").await.says(200, "No scheduled event matches.");
    shop.visitor.get("/console/b/shop/schedule?q=order%3D%3D").await.says(400, "The query has a mistake");
}
