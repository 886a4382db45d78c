//! Groups, schedules, boundaries and members, also without a leader.

use super::*;

const GROUP: &str = "/console/b/shop/groups/~..";

#[tokio::test(flavor = "multi_thread")]
async fn parked_events_are_reported_and_only_the_confirmed_ones_are_purged() {
    let mut shop = Shop::start(1, |_| {}).await;
    shop.save_types(["A", "B", "C", "D", "E"]).await;
    shop.api.tell("Groups/CreateGroup", json!({"boundary": "shop", "definition": {"name": "-calm"}})).await;
    shop.park(json!({"name": ".."}), 4, "card refused").await;
    let overview = shop.visitor.get("/console/").await;
    assert_eq!(
        overview.says(200, "The group .. of shop has parked 4 events.").link("See why they failed"),
        Some(GROUP)
    );
    assert_eq!(shop.visitor.get("/console/groups").await.rows(), ["..", "-calm"]);

    let first = shop.visitor.get(GROUP).await.says(200, "card refused").value("event").to_owned();
    let purge = format!("{GROUP}/purge");
    shop.visitor.get(&purge).await.says(400, "tick 1 to 50 events");
    shop.visitor.post(&purge, &[]).await.says(400, "tick 1 to 50 events");
    shop.visitor.get(&format!("{purge}?event={first}")).await.says(200, "Purge 1 event?");
    shop.visitor.post(&purge, &[("event", &first)]).await.says(200, "The group has purged 1 event.");

    let asked = shop.visitor.get(&format!("{purge}?all=1")).await;
    let range = ["first", "last"].map(|name| (name, asked.says(200, "Purge 3 events?").value(name)));
    shop.visitor.post(&purge, &range).await.says(400, "nothing was changed");
    shop.park(json!({"name": ".."}), 1, "parked later").await;
    let purged = shop.visitor.post(&purge, &[range[0], range[1], ("confirm", "..")]).await;
    purged.says(200, "The group has purged 3 events.").says(200, "Purge all 1…");

    let asked = shop.visitor.get(purged.link("Deliver all 1 again…").unwrap()).await;
    let range = ["first", "last"].map(|name| (name, asked.value(name)));
    shop.visitor
        .post(&format!("{GROUP}/replay"), &range)
        .await
        .says(200, "delivers 1 event again")
        .says(200, "No event is parked");
}

#[tokio::test(flavor = "multi_thread")]
async fn scheduled_events_are_moved_and_cancelled() {
    let mut shop = Shop::start(1, |_| {}).await;
    let page = shop.visitor.post("/console/b/shop/write", &[("type", "Reminder"), ("delay", "3600")]).await;
    let position = page.says(200, "in 59m").value("position").to_owned();
    let overdue = json!({
        "eventType": "Overdue", "data": {}, "delayMs": 7_200_000, "fireIf": [{"query": "order=1", "position": "none"}]
    });
    shop.save(json!([overdue]), json!([])).await;
    let fields = [("position", &*position), ("at", "2031-02-03T05:05"), ("zone", "+01:00")];
    let moved = shop.visitor.post("/console/b/shop/schedule/move", &fields).await;
    moved.says(200, "2031-02-03 04:05:00 UTC").says(200, "only if none: order=1");
    for name in ["position", "handle"] {
        shop.visitor
            .post("/console/b/shop/schedule/cancel", &[(name, moved.value(name))])
            .await
            .says(200, "is cancelled");
    }
    shop.visitor.get("/console/b/shop/schedule").await.says(200, "No event is scheduled");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_condition_that_cannot_be_decided_makes_the_schedule_late() {
    let shop = Shop::start(1, |config| config.limits.check_scan_keys = 100).await;
    shop.save_types(0..2_000).await;
    let overdue = json!({
        "eventType": "Overdue", "data": {}, "delayMs": 1, "fireIf": [{"query": "order=1", "position": "none"}]
    });
    shop.save(json!([overdue]), json!([])).await;
    let is_late = async || shop.visitor.get("/console/").await.text.contains("A scheduled event is late by");
    wait_until("the first page says so", is_late).await;
    shop.visitor.get("/console/b/shop/schedule").await.says(200, "late by");
}

#[tokio::test(flavor = "multi_thread")]
async fn boundaries_are_created_found_in_pages_and_deleted_by_their_names() {
    let mut shop = Shop::start(1, |_| {}).await;
    let names = Vec::from_iter((10..70).map(|number| format!("tenant_{number}")));
    let create =
        |name| shop.api.tell("Boundaries/CreateBoundary", json!({"definition": {"name": name}, "waitMs": 0}));
    futures::future::join_all(names[1..].iter().map(create)).await;
    shop.visitor.post("/console/boundaries", &[("name", &names[0])]).await.says(200, "has no events yet");
    shop.visitor.post("/console/boundaries", &[("name", "two words")]).await.says(400, "name");
    let first = shop.visitor.get("/console/?name=TENANT").await;
    assert_eq!([first.rows(), shop.visitor.get(first.link("Next").unwrap()).await.rows()].concat(), names);
    let delete = "/console/b/shop/settings/delete";
    shop.visitor.post(delete, &[("confirm", "shoe")]).await.says(400, "nothing was changed");
    shop.visitor.get("/console/b/shop").await.says(200, "has no events yet");
    shop.visitor.post(delete, &[("confirm", "shop")]).await.says(200, "The boundary is deleted");
    shop.visitor.get("/console/b/shop").await.says(404, "list of boundaries");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_full_disk_is_named_with_the_next_step() {
    let cluster = Cluster::start(1, |config| config.limits.min_free_bytes = Some(1 << 60)).await;
    let visitor = Visitor::of(&cluster.address(0));
    for path in ["/console/", "/console/cluster"] {
        visitor.get(path).await.says(200, "The disk of node 1 is full").says(200, "Enlarge the disk");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn without_a_leader_every_page_shows_what_the_node_had_and_no_button_writes() {
    let mut shop = Shop::start(3, |_| {}).await;
    let paths = shop.fill("text").await;
    let mut admin = shop.admin().await;
    for node in ["2", "1"] {
        admin
            .post("/console/cluster/transfer", &[("node", node)])
            .await
            .says(200, "Leadership is handed over");
        let leads = format!("node {node} leads");
        wait_until(&leads, async || admin.get("/console/cluster").await.text.contains(&leads)).await;
    }
    shop.cluster.stop_node(2).await;
    shop.cluster.stop_node(1).await;
    let pages = paths
        .iter()
        .filter(|(method, path)| method == "GET" && !path.ends_with("tail") && !path.ends_with("raw"));
    let check = async |path: &String| {
        let page = admin.get(&format!("{path}?all=1")).await;
        // Users and roles are not read locally.
        let status = if path.contains("/access/") { 503 } else { 200 };
        page.says(status, "No leader for").says(status, "This is what node 1 had at");
        let writes = |button: &&page::Element| {
            ["primary", "danger"].contains(&button.attribute("class").unwrap_or_default())
        };
        let enabled =
            page.all("button").filter(writes).filter(|button| button.attribute("disabled").is_none());
        assert!(enabled.into_iter().all(|button| ["Find", "Log in"].contains(&&*button.text)), "{path}");
        let has_failure = page.elements.iter().any(|element| element.attribute("role") == Some("alert"));
        assert_eq!(has_failure, path.contains("/access/"), "{path}: {}", page.text);
    };
    futures::future::join_all(pages.map(|(_, path)| check(path))).await;
    admin
        .get("/console/")
        .await
        .says(200, "Only 1 of 3 voters can be reached")
        .says(200, "Node 3 is unreachable");
    assert_eq!(admin.get("/console/b/shop").await.rows().len(), 4);
}

#[tokio::test(flavor = "multi_thread")]
async fn the_overview_adds_up_the_saves_of_all_members_and_names_those_that_are_missing() {
    let mut shop = Shop::start(3, |_| {}).await;
    shop.save_types(["A", "B"]).await;
    let once = json!({
        "boundary": "shop", "events": [{"eventType": "Once", "data": {}}],
        "consistency": [{"query": "@type=Once", "position": "none"}],
    });
    for (index, status) in [(1, 200), (2, 409)] {
        assert_eq!(
            Api::at(&shop.cluster.address(index)).ask("EventStore/SaveEvents", once.clone()).await.status,
            status
        );
    }
    let shows = async |visitor: &Visitor, saves: &str, conflicts: &str| {
        let page = visitor.get("/console/").await;
        let figures = Vec::from_iter(page.all("strong").map(|figure| &*figure.text));
        matches!(figures[..], [.., a, b, latency] if (a, b) == (saves, conflicts) && latency.ends_with(" ms"))
    };
    wait_until("all members count", async || shows(&shop.visitor, "2", "1").await).await;
    let page = shop.visitor.get("/console/").await;
    let cell = |label| &page.all("td").find(|cell| cell.attribute("data-label") == Some(label)).unwrap().text;
    assert!(
        page.rows()[0] == "shop" && cell("Events") == "3" && cell("Size").ends_with('B'),
        "{}",
        page.text
    );

    shop.cluster.stop_node(2).await;
    wait_until("two members count", async || shows(&shop.visitor, "2", "0").await).await;
    shop.visitor.get("/console/").await.says(200, "that node 3 received are missing");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_archive_is_shown_with_its_windows_its_erased_values_and_its_errors() {
    let shell = support::shell::Shell::new();
    shell.ok("mkdir bucket; tidemark archive key --to key").await;
    let _node = shell.server("--archive-url $PWD/bucket --archive-key-file key");
    shell.logs("serving clients on").await;
    let visitor = Visitor::of(&format!("{}:7400", shell.host));
    shell.ok("tidemark boundary create shop; tidemark put shop Joined id=1 email=ann").await;
    visitor.get("/console/cluster").await.says(200, "An archive is configured, but not started.");

    shell.ok("tidemark archive start --keep 3d; tidemark archive flush").await;
    let page = visitor.get("/console/cluster").await;
    page.says(200, "written by node 1").says(200, "Z on timeline 1").says(200, "keeps 3 days");

    shell.ok("tidemark erase shop id=1 --fields email --yes").await;
    visitor.get("/console/b/shop/settings").await.says(200, "in the archive until 2");

    shell.ok("rm key; tidemark put shop Left").await;
    wait_until("the member's row has its error", async || {
        visitor.get("/console/cluster").await.between("Last error", "Other changes").contains("key_file")
    })
    .await;
}
