//! Lists by a part of a name, over all boundaries, and without a leader.

use super::*;

/// `boundary/name` of all groups, read in pages of `count`.
async fn groups(api: &Api, mut request: Value, count: u32) -> Vec<String> {
    let mut all = Vec::new();
    request["count"] = count.into();
    loop {
        let page = api.tell("Groups/ListGroups", request.clone()).await;
        let groups = each(&page["groups"], "");
        assert!(count == 0 || groups.len() <= count as usize, "{page}");
        let text = |value: &Value| value.as_str().unwrap_or_default().to_owned();
        all.extend(
            groups
                .iter()
                .map(|group| format!("{}/{}", text(&group["boundary"]), text(&group["definition"]["name"]))),
        );
        (request["fromBoundary"], request["fromName"]) =
            (text(&page["nextBoundary"]).into(), text(&page["nextName"]).into());
        if request["fromName"] == "" {
            return all;
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn groups_of_all_boundaries_come_in_pages_and_only_those_of_the_caller() {
    let cluster = Cluster::start(1, |_| {}).await;
    let api = Api::at(&cluster.address(0));
    let all = ["a/billing", "a/mail", "c/Billing-2", "c/audit", "c/zoo", "d/mail"];
    for name in ["d", "b", "c", "a"] {
        create(&api, name).await;
    }
    for (boundary, name) in all.map(|both| both.split_once('/').unwrap()) {
        api.tell("Groups/CreateGroup", json!({"boundary": boundary, "definition": {"name": name}})).await;
    }
    for count in 0..=6 {
        assert_eq!(groups(&api, json!({}), count).await, all, "{count}");
        assert_eq!(groups(&api, json!({"nameContains": "BILL"}), count).await, ["a/billing", "c/Billing-2"]);
        assert_eq!(
            groups(&api, json!({"boundary": "c", "nameContains": "i"}), count).await,
            ["/Billing-2", "/audit"]
        );
    }
    let found = api.tell("Boundaries/ListBoundaries", json!({"nameContains": "D", "count": 1})).await;
    assert_eq!(
        (each(&found["boundaries"], "/definition/name"), &found["nextName"]),
        (vec![json!("d")], &json!("tidemark_admin"))
    );

    let admin = api.with_token(&std::fs::read_to_string(cluster.data_dir(0).join("admin.token")).unwrap());
    let grants = json!([{
        "rights": ["RIGHT_CONSUME"], "boundary": "*", "names": "mail"
    }, {"rights": ["RIGHT_READ"], "boundary": "c"}]);
    admin.tell("Access/PutUser", json!({"user": {"name": "mailer", "grants": grants}})).await;
    let token = admin.tell("Access/IssueToken", json!({"user": "mailer"})).await;
    admin.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    let mailer = api.with_token(token["secret"].as_str().unwrap());
    assert_eq!(groups(&mailer, json!({}), 1).await, ["a/mail", "d/mail"]);
    assert_eq!(mailer.tell("Groups/ListGroups", json!({"count": 1})).await["nextBoundary"], "d");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_without_a_leader_says_so_and_answers_local_lists() {
    let mut cluster = Cluster::start(3, |config| config.server.request_timeout_ms = 5_000).await;
    let survivor = (cluster.leader().await + 1) % 3;
    let api = Api::at(&cluster.address(survivor));
    create(&api, "shop").await;
    api.tell("Groups/CreateGroup", json!({"boundary": "shop", "definition": {"name": "billing"}})).await;
    api.tell("Groups/ListParked", json!({"boundary": "shop", "group": "billing", "count": 1})).await;
    let member = api.tell("Cluster/GetClusterInfo", json!({})).await["members"][0].take();
    let bytes = |name: &str| member[name].as_str().unwrap().parse::<u64>().unwrap();
    assert!(bytes("diskBytes") >= bytes("freeBytes"), "{member}");
    let state = async || api.tell("Cluster/GetNodeState", json!({})).await;
    wait_until("it serves", async || state().await["state"] == "NODE_STATE_SERVING").await;

    for other in [2, 1] {
        cluster.stop_node((survivor + other) % 3).await;
    }
    wait_until("it has had no leader for a second", async || {
        let state = state().await;
        state["state"] == "NODE_STATE_NO_LEADER" && state["quorumContactMs"].as_str().unwrap().len() > 3
    })
    .await;
    let calls = [
        ("Boundaries/ListBoundaries", json!({})),
        ("Boundaries/GetBoundary", json!({"name": "shop"})),
        ("Leases/ListLeases", json!({})),
        ("Groups/GetGroup", json!({"boundary": "shop", "name": "billing"})),
        ("Groups/ListGroups", json!({})),
        ("Groups/ListParked", json!({"boundary": "shop", "group": "billing", "count": 1})),
    ];
    let both = async |(method, mut request): (&str, Value)| {
        assert_ne!(api.ask(method, request.clone()).await.status, 200, "{method}");
        request["consistency"] = json!({"local": {}});
        api.tell(method, request).await;
    };
    futures::future::join_all(calls.map(both)).await;
    assert_eq!(groups(&api, json!({"consistency": {"local": {}}}), 5).await, ["shop/billing"]);
}
