//! Logins, rights, the guards against other sites, and `tidemark console`.

use std::process::Stdio;

use tokio::{
    io::{AsyncBufReadExt, BufReader},
    process::Command,
};

use super::{http::send, *};

const PASSWORD: &str = "correct horse battery";

/// Enforces access, with the user `anna`, who manages `shop`.
async fn secured() -> (Shop, Visitor) {
    let shop = Shop::start(1, |_| {}).await;
    let mut admin = shop.admin().await;
    let role = [("name", "keeper"), ("grants", "READ,MANAGE:shop")];
    admin.post("/console/access/roles", &role).await.says(200, "Role keeper");
    admin
        .post("/console/access/users", &[("name", "anna"), ("roles", "keeper, ")])
        .await
        .says(200, "User anna");
    admin
        .post("/console/access/users/anna/password", &[("password", PASSWORD)])
        .await
        .says(200, "has a password");
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    (shop, admin)
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_logs_in_has_only_her_rights_and_ends_her_session() {
    let (shop, admin) = secured().await;
    let mut anna = shop.visitor.clone();
    for (method, path) in tidemark_console::paths().filter(|(_, path)| *path != "/console/login") {
        let path = path.replace("{boundary}", "shop").replace(['{', '}'], "");
        let page = if method == "GET" { anna.get(&path).await } else { anna.post(&path, &[]).await };
        page.says(200, "With a token");
    }
    let next = anna.get("/console/b/shop?q=a%3D1").await.value("next").to_owned();
    let wrong = anna.post("/console/login", &[("user", "anna"), ("password", "a wrong password")]).await;
    assert!(!wrong.says(403, "You are not logged in").answer.text.contains("a wrong password"));
    anna.post("/console/login", &[("token", "tmk_1_wrong")]).await.says(403, "You are not logged in");
    let login = |next| [("user", "anna"), ("password", PASSWORD), ("next", next)];
    anna.post("/console/login", &login("//other.example/")).await.says(200, "Overview");
    assert_eq!(anna.post("/console/login", &login(&next)).await.value("q"), "a=1");

    assert_eq!(anna.get("/console/").await.says(200, "needs the permission OBSERVE").rows(), ["shop"]);
    anna.get("/console/b/tidemark_admin").await.says(200, "without the permission READ");
    anna.post("/console/b/shop/write", &[("type", "T")]).await.says(403, "without the permission APPEND");
    anna.get("/console/access").await.says(200, "READ,MANAGE:shop").says(200, "need the permission ADMIN");
    anna.post("/console/access/users", &[("name", "eve"), ("roles", "admin")]).await.says(403, "ADMIN");

    let index = [("name", "by_order"), ("fields", "order")];
    anna.post("/console/b/shop/settings/create-index", &index)
        .await
        .says(200, "you need the permission READ for tidemark_admin");
    let history = async || {
        admin.get("/console/b/shop/settings").await.between("Who changed this boundary", "Delete").to_owned()
    };
    wait_until("the audit has it", async || {
        history().await.contains("anna127.0.0.1CreateIndex shop · by_order")
    })
    .await;
    assert!(history().await.contains("anonymous127.0.0.1BoundaryCreated shop"));
    admin
        .get("/console/access")
        .await
        .says(200, "EventStore.SaveEvents in shop")
        .says(200, "UserCreated anna");

    let with_old_cookie = anna.clone();
    anna.post("/console/logout", &[]).await.says(200, "With a token");
    with_old_cookie.get("/console/").await.says(200, "With a token");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_administrator_changes_users_and_undoes_no_change_unseen() {
    let (shop, mut admin) = secured().await;
    let user = "/console/access/users/anna";
    let issued =
        admin.post(&format!("{user}/issue-token"), &[("description", "importer"), ("days", "1")]).await;
    let program = shop.api.with_token(&issued.all("code").next().unwrap().text);
    let read =
        async || program.ask("EventStore/GetEvents", json!({"boundary": "shop", "count": 1})).await.status;
    assert_eq!(read().await, 200);

    let page = admin.get(user).await;
    let change = |grants| [("name", "anna"), ("changed_at", page.value("changed_at")), ("grants", grants)];
    admin.post("/console/access/users", &change("WRITE:shop")).await.says(400, "writing is APPEND");
    admin.post("/console/access/users", &change("APPEND:shop")).await.says(200, "The change is saved");
    assert_eq!(read().await, 403);
    assert_eq!(admin.post("/console/access/users", &change("READ:shop")).await.answer.status, 409);

    admin
        .post(&format!("{user}/revoke-token"), &[("id", page.value("id"))])
        .await
        .says(200, "The user has no token");
    assert_eq!(read().await, 401);
    for (path, name) in [(user, "anna"), ("/console/access/roles/keeper", "keeper")] {
        admin.post(&format!("{path}/delete"), &[]).await.says(400, "nothing was changed");
        admin.post(&format!("{path}/delete"), &[("confirm", name)]).await.says(200, "It is deleted");
        admin.get(path).await.says(404, "not found");
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn a_node_that_starts_without_a_leader_lets_its_administrator_in() {
    let mut shop = Shop::start(2, |_| {}).await;
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    shop.api.tell("Boundaries/ListBoundaries", json!({})).await;
    shop.cluster.stop_node(0).await;
    shop.cluster.stop_node(1).await;
    shop.cluster.start_node(0).await;
    shop.admin_token = std::fs::read_to_string(shop.cluster.data_dir(0).join("admin.token")).unwrap();
    shop.visitor.get("/console/").await.says(503, "admin.token");
    shop.visitor.get("/console/login").await.says(200, "With a token");
    let page = shop.admin().await.get("/console/").await;
    assert!(page.says(200, "waits for a leader").says(200, "Node 2 is unreachable").rows().contains(&"shop"));
}

#[tokio::test(flavor = "multi_thread")]
async fn other_sites_can_neither_send_forms_nor_read_pages() {
    let shop = Shop::start(1, |config| {
        config.http.hosts = vec!["db.example".into()];
        config.http.allowed_origins = vec!["https://shop.example".into()];
    })
    .await;
    let delete = format!("{}/console/b/shop/settings/delete", shop.visitor.origin);
    for origin in [None, Some("null"), Some("https://shop.example"), Some("https://other.example")] {
        let headers = Vec::from_iter(origin.map(|origin| ("origin", origin)));
        assert_eq!(send("POST", &delete, &headers, "confirm=shop").await.status, 403, "{origin:?}");
    }
    shop.visitor.get("/console/b/shop/settings/delete?confirm=shop").await.says(404, "Not found");
    shop.visitor.get("/console/b/shop").await.says(200, "has no events yet");
    let home = format!("{}/console/", shop.visitor.origin);
    assert_eq!(send("GET", &home, &[("host", "other.example")], "").await.status, 421);
    let named = send("GET", &home, &[("host", "db.example")], "").await;
    assert!(named.status == 403 && named.text.contains("tidemark console"), "{named:?}");

    let mut stale = shop.admin().await;
    stale.cookie.push('x');
    stale.get("/").await.says(200, "Overview");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_command_serves_the_pages_with_its_credentials_and_outlives_a_node() {
    let mut shop = Shop::start(3, |config| config.http.enabled = config.cluster.node_id == Some(1)).await;
    shop.api.tell("Access/PutUser", json!({"user": {"name": "anna", "roles": ["admin"]}})).await;
    let token = shop.api.tell("Access/IssueToken", json!({"user": "anna"})).await;
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    let home = tempfile::tempdir().unwrap();
    let mut console = Command::new(env!("CARGO_BIN_EXE_tidemark"));
    console.env_clear().env("HOME", home.path()).env("TIDEMARK_TOKEN", token["secret"].as_str().unwrap());
    console.args(["console", "--json", "--listen=127.0.0.1:0", "--url", &shop.cluster.address(1)]);
    let mut console = console.stdout(Stdio::piped()).kill_on_drop(true).spawn().unwrap();
    let line = BufReader::new(console.stdout.take().unwrap()).lines().next_line().await.unwrap().unwrap();
    let url = serde_json::from_str::<Value>(&line).unwrap()["url"].as_str().unwrap().to_owned();
    let mut visitor = Visitor::of(url.split('/').nth(2).unwrap());
    visitor
        .post("/console/b/shop/write", &[("type", "Paid")])
        .await
        .says(200, "The event is written")
        .says(200, "anna");
    assert_eq!(send("GET", &url, &[("host", "other.example")], "").await.status, 403);

    let node: usize = visitor.get("/console/").await.between("Accessnode ", "anna").parse().unwrap();
    shop.cluster.stop_node(node - 1).await;
    wait_until("another node answers", async || visitor.get("/console/b/shop").await.rows() == ["Paid"])
        .await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_visitor_is_offered_exactly_the_changes_that_her_grants_allow() {
    let mut shop = Shop::start(2, |_| {}).await;
    let (mut paths, mut admin) = (shop.fill("billing").await, shop.admin().await);
    paths.retain(|(method, path)| method == "GET" && !path.ends_with("tail"));
    shop.api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    let cases = [
        ("APPEND:other*\nCONSUME:shop:mail*", ""),
        ("APPEND:sh*", "cancel move write"),
        ("MANAGE:shop", "boundaries create-index delete drop-index"),
        ("CONSUME:*:bill*", "purge replay skip"),
        ("OPERATE", "transfer"),
    ];
    for (number, (grants, expected)) in cases.into_iter().enumerate() {
        let (name, grants) = (format!("u{number}"), format!("READ:*\nOBSERVE\n{grants}"));
        admin
            .post("/console/access/users", &[("name", &name), ("grants", &grants)])
            .await
            .says(200, "User u");
        let (token, mut visitor) =
            (shop.api.tell("Access/IssueToken", json!({"user": name})).await, shop.visitor.clone());
        visitor
            .post("/console/login", &[("token", token["secret"].as_str().unwrap())])
            .await
            .says(200, "Overview");
        let mut offered = std::collections::BTreeSet::new();
        for (_, path) in &paths {
            let (page, mut form) = (visitor.get(&format!("{path}?event=1/1")).await, "");
            for element in &page.elements {
                form = element.attribute("action").unwrap_or(form);
                let link = element
                    .attribute("href")
                    .and_then(|link| link.split('?').next())
                    .filter(|link| link.ends_with("/write"));
                let target = element.attribute("data-writes").map(|_| form).or(link);
                offered.extend(target.and_then(|target| target.rsplit('/').next()).map(str::to_owned));
            }
        }
        assert_eq!(Vec::from_iter(offered).join(" "), expected, "{grants}");
    }
}
