//! Event data needs `READ`, and stays text in a terminal.

use serde_json::json;

use crate::{http::Api, support::shell::Shell};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn what_quotes_an_event_reaches_only_readers_and_has_no_control_character() {
    let (shell, _server) = Shell::with_server().await;
    let (http, secret) = (Api::at(&format!("{}:{}", shell.host, shell.port)), "s3cret\x1b[31m\r");
    shell.ok("tidemark boundary create b").await;
    let event = json!({"eventType": secret, "data": {}, "attributes": [{"key": "s3cret", "text": "a"}]});
    assert_eq!(
        http.ask("EventStore/SaveEvents", json!({"boundary": "b", "events": [event]})).await.status,
        200
    );
    let report =
        json!({"boundary": "b", "subscriberName": "view", "position": "0/0", "failure": {"message": secret}});
    assert_eq!(http.ask("Subscriptions/CommitPosition", report).await.status, 200);
    let users = "export TIDEMARK_TOKEN_FILE=data/admin.token
        tidemark user create root --role admin; tidemark token create root > root
        tidemark user create deployer --grant MANAGE:b; tidemark token create deployer > deployer
        tidemark access enforce --yes";
    shell.ok(users).await;
    for command in
        ["subscription list", "cluster status", "boundary change b --schemas strict", "index list b --all"]
    {
        for user in ["root", "deployer"] {
            let (_, printed) = shell.run(&format!("tidemark {command} --token-file {user}")).await;
            assert_eq!(printed.contains("s3cret"), user == "root", "{user}, {command}: {printed}");
            assert!(!printed.contains(['\x1b', '\r']), "{command}: {printed:?}");
        }
    }
}
