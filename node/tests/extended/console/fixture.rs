//! A cluster with the boundary `shop`, and with something for each page to show.

use std::any::Any;

use bytes::Bytes;
use futures::{StreamExt, channel::mpsc};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use tidemark_node::config::Config;
use tonic::body::Body;

use super::*;

pub struct Shop {
    pub cluster: Cluster,
    /// As the administrator of the first node.
    pub api: Api,
    pub admin_token: String,
    /// Of the first node, without a login.
    pub visitor: Visitor,
    /// Consumers and subscribers that stay connected.
    streams: Vec<Box<dyn Any + Send + Sync>>,
}

impl Shop {
    pub async fn start(size: u64, adjust: impl Fn(&mut Config)) -> Self {
        let cluster = Cluster::start(size, adjust).await;
        let admin_token = std::fs::read_to_string(cluster.data_dir(0).join("admin.token")).unwrap();
        let (api, visitor) =
            (Api::at(&cluster.address(0)).with_token(&admin_token), Visitor::of(&cluster.address(0)));
        support::create(&cluster.client(0).await, support::boundary("shop")).await;
        Self { cluster, api, admin_token, visitor, streams: Vec::new() }
    }

    pub async fn admin(&self) -> Visitor {
        let mut admin = self.visitor.clone();
        admin.post("/console/login", &[("token", &self.admin_token)]).await.says(200, "(admin.token)");
        admin
    }

    /// Gives the position of the last event.
    pub async fn save(&self, events: Value, consistency: Value) -> String {
        let request = json!({"boundary": "shop", "events": events, "consistency": consistency});
        self.api.tell("EventStore/SaveEvents", request).await["logPosition"].as_str().unwrap().to_owned()
    }

    /// Saves one event of each type, without data.
    pub async fn save_types(&self, types: impl IntoIterator<Item = impl ToString>) -> String {
        self.save(
            types.into_iter().map(|name| json!({"eventType": name.to_string(), "data": {}})).collect(),
            json!([]),
        )
        .await
    }

    /// Creates the group that `definition` describes, and parks its first `count` events with `text` as the reason and as the
    /// name of the consumer.
    pub async fn park(&mut self, definition: Value, count: u64, text: &str) {
        let (requests, sent) = mpsc::unbounded();
        let send = |request: Value| requests.unbounded_send(Bytes::from(format!("{request}\n"))).unwrap();
        let name = definition["name"].clone();
        send(json!({
            "open": {
                "boundary": "shop", "group": name, "consumerName": text,
                "credit": count, "create": definition, "afterPosition": "0/0"
            }
        }));
        let body =
            Body::new(StreamBody::new(sent.map(|line| Ok::<_, std::convert::Infallible>(Frame::data(line)))));
        let mut answers = self.open("Groups/Consume", body).await;
        let (mut unread, mut parked) = (Vec::new(), 0);
        while parked < count {
            unread.extend(answers.frame().await.unwrap().unwrap().into_data().unwrap());
            while let Some(end) = unread.iter().position(|byte| *byte == b'\n') {
                let answer: Value = serde_json::from_slice(unread.drain(..=end).as_slice()).unwrap();
                assert!(answer["error"].is_null(), "{answer}");
                parked += u64::from(answer["settled"].is_object());
                for one in answer["deliveries"]["deliveries"].as_array().into_iter().flatten() {
                    let tag = json!({"deliveryTag": one["deliveryTag"], "attempt": one["attempt"]});
                    send(json!({"settle": {"deliveries": [tag], "park": {"reason": text}}}));
                }
            }
        }
        self.streams.push(Box::new((requests, parking_lot::Mutex::new(answers))));
    }

    async fn open(&self, method: &str, body: Body) -> Body {
        let url = format!("{}/tidemark.v1.{method}", self.api.url);
        let response =
            http::open(http::request("POST", &url, &[("content-type", "application/x-ndjson")], body)).await;
        assert_eq!(response.status(), 200, "{method}");
        response.into_body()
    }

    /// Gives every page something to show, with `text` wherever a client may choose one. Gives the method and the path of every
    /// page and form of the console.
    pub async fn fill(&mut self, text: &str) -> Vec<(String, String)> {
        let (api, query) = (self.api.clone(), format!("{0}={0}", json!(text)));
        api.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_REPORTED", "audit": "AUDIT_LEVEL_CHANGES"}))
            .await;
        api.tell("Boundaries/CreateBoundary", json!({"definition": {"name": "other", "description": text}}))
            .await;
        let index = json!({"name": "by_text", "fields": [{"jsonKey": text}], "where": query});
        api.tell("Indexes/CreateIndex", json!({"boundary": "shop", "definition": index})).await;

        let event = json!({
            "eventType": text, "eventId": text, "data": {text: text, "list": [text]},
            "metadata": {"by": text}, "attributes": [{"key": format!("a{text}"), "text": text}]
        });
        let binary = json!({"eventType": text, "contentType": text, "data": "PHNjcmlwdD4="});
        let cause = self.save(json!([event]), json!([])).await;
        let shown = self.save(json!([binary, event]), json!([{"query": query, "position": cause}])).await;
        self.save(json!([event]), json!([{"query": query, "position": shown}])).await;
        let later = json!({
            "eventType": text, "data": {text: text}, "delayMs": 86_400_000, "fireIf": [{"query": query, "position": "none"}]
        });
        self.save(json!([later]), json!([])).await;

        self.count_types().await;
        self.park(json!({"name": text, "query": query}), 2, text).await;
        let subscribe = json!({"boundary": "shop", "subscriberName": text, "query": query});
        let mut subscriber =
            self.open("Subscriptions/CatchUpSubscribeToEvents", http::whole(subscribe.to_string())).await;
        subscriber.frame().await.unwrap().unwrap();
        self.streams.push(Box::new(parking_lot::Mutex::new(subscriber)));

        let grants = json!([{"rights": ["RIGHT_CONSUME"], "boundary": "shop", "names": text}]);
        api.tell(
            "Access/PutRole",
            json!({"role": {"name": "clerk", "description": text, "claims": [text], "grants": grants}}),
        )
        .await;
        let user = json!({"name": "anna", "description": text, "identities": [format!("oidc:{text}")], "grants": grants});
        api.tell("Access/PutUser", json!({"user": user})).await;
        let token = api.tell("Access/IssueToken", json!({"user": "anna", "description": text})).await;
        api.with_token(token["secret"].as_str().unwrap())
            .ask("EventStore/GetEvents", json!({"boundary": text, "count": 1}))
            .await;

        let group = form_urlencoded::byte_serialize(text.as_bytes()).collect::<String>().replace('+', "%20");
        let names = [
            ("{boundary}", "shop"),
            ("{position}", &shown.replace('/', "-")),
            ("{group}", &group),
            ("{user}", "anna"),
            ("{role}", "clerk"),
        ];
        let filled =
            |path: &str| names.iter().fold(path.to_owned(), |path, (name, value)| path.replace(name, value));
        let paths = Vec::from_iter(
            tidemark_console::paths().map(|(method, path)| (method.to_string(), filled(path))),
        );
        assert!(
            paths.iter().all(|(_, path)| !path.contains('{')),
            "a new part of a path needs a value here: {paths:?}"
        );
        paths
    }

    /// A page waits only briefly for the count.
    pub async fn count_types(&self) {
        let listed = async || self.api.tell("EventTypes/ListEventTypes", json!({"boundary": "shop"})).await;
        wait_until("the types are counted", async || listed().await["complete"] == true).await;
    }
}
