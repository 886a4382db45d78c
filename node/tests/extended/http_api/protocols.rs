//! Every protocol reaches the same services, streams included.

use std::convert::Infallible;

use bytes::{Buf, Bytes};
use futures::{StreamExt, channel::mpsc};
use http_body::Frame;
use http_body_util::{BodyExt, StreamBody};
use prost_reflect::{DescriptorPool, MethodDescriptor};
use tidemark_proto::FILE_DESCRIPTOR_SET;
use tonic::{
    Code, Status,
    body::Body,
    codegen::http::{HeaderMap, HeaderName, Response},
    transport::Endpoint,
};
use tower::ServiceExt;

use super::{http::whole, *};

const LINES: (&str, &str) = ("content-type", "application/x-ndjson");

/// A message without fields, after its flags and its length.
const EMPTY_PROTOBUF: &[u8] = &[0; 5];
const EMPTY_JSON: &[u8] = b"\0\0\0\0\x02{}";

impl Api {
    /// gRPC goes over HTTP/2, and everything else over HTTP/1.1.
    async fn post(&self, method: &str, headers: &[(&str, &str)], body: Body) -> Response<Body> {
        let request = http::request("POST", &format!("{}/tidemark.v1.{method}", self.url), headers, body);
        if !headers.contains(&("content-type", "application/grpc")) {
            return http::open(request).await;
        }
        Endpoint::from_shared(self.url.clone()).unwrap().connect_lazy().oneshot(request).await.unwrap()
    }

    /// A follower of a cluster with the boundary `shop`, which has one order.
    async fn of_shop() -> (Cluster, Self) {
        let cluster = Cluster::start(3, |_| {}).await;
        let api = Self::at(&cluster.address((cluster.leader().await + 1) % 3));
        create(&api, "shop").await;
        let order = json!({"eventType": "OrderPlaced", "data": {"orderId": "o-1"}});
        api.tell("EventStore/SaveEvents", json!({"boundary": "shop", "events": [order]})).await;
        (cluster, api)
    }
}

/// The node writes each line at once, but a read may end inside one.
async fn next_line(body: &mut Body) -> Value {
    let mut line = Vec::new();
    while line.last() != Some(&b'\n') {
        let frame = tokio::time::timeout(PATIENCE, body.frame()).await.expect("a line comes in time");
        line.extend(frame.unwrap().unwrap().into_data().unwrap());
    }
    serde_json::from_slice(&line).unwrap()
}

/// The next message of a stream that has the field `item`.
async fn next_item(body: &mut Body, item: &str) -> Value {
    loop {
        if let Some(found) = next_line(body).await.get(item) {
            return found.clone();
        }
    }
}

/// The last part of a body in which each has flags and a length before it.
fn last_envelope(mut body: Bytes) -> Bytes {
    let mut last = Bytes::new();
    while !body.is_empty() {
        body.advance(1);
        let length = body.get_u32() as usize;
        last = body.split_to(length);
    }
    last
}

/// The code without underscores, and the message; nothing for a call that ends well.
type Outcome = Option<(String, String)>;

async fn grpc_outcome(response: Response<Body>) -> Outcome {
    let (mut headers, body) = (response.headers().clone(), response.into_body().collect().await.unwrap());
    headers.extend(body.trailers().cloned().unwrap_or_default());
    if !headers.contains_key("grpc-status") {
        let trailers = String::from_utf8(last_envelope(body.to_bytes()).to_vec()).unwrap();
        let pairs = trailers.lines().map(|line| line.split_once(':').unwrap());
        headers = HeaderMap::from_iter(
            pairs.map(|(name, value)| (name.parse::<HeaderName>().unwrap(), value.parse().unwrap())),
        );
    }
    let status = Status::from_header_map(&headers).unwrap();
    (status.code() != Code::Ok)
        .then(|| (format!("{:?}", status.code()).to_lowercase(), status.message().to_owned()))
}

async fn connect_outcome(response: Response<Body>) -> Outcome {
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    let parse = |json: &[u8]| serde_json::from_slice::<Value>(json).unwrap();
    let error = match parts.headers["content-type"].to_str().unwrap() {
        _ if parts.status != 200 => parse(&body),
        "application/x-ndjson" => {
            parse(body.trim_ascii_end().rsplit(|byte| *byte == b'\n').next()?)["error"].take()
        }
        "application/json" | "application/proto" => return None,
        _ => parse(&last_envelope(body))["error"].take(),
    };
    Some((error["code"].as_str()?.replace('_', ""), error["message"].as_str().unwrap().to_owned()))
}

async fn assert_same_outcome(api: &Api, method: &MethodDescriptor) -> Outcome {
    let path = format!("{}/{}", method.parent_service().name(), method.name());
    let post = async |content_type, body: &'static [u8]| {
        api.post(&path, &[("content-type", content_type), ("connect-protocol-version", "1")], whole(body))
            .await
    };
    let expected = grpc_outcome(post("application/grpc", EMPTY_PROTOBUF).await).await;
    assert_eq!(grpc_outcome(post("application/grpc-web", EMPTY_PROTOBUF).await).await, expected, "{path}");
    let connect = if method.is_client_streaming() || method.is_server_streaming() {
        [("application/connect+proto", EMPTY_PROTOBUF), ("application/connect+json", EMPTY_JSON)]
    } else {
        [("application/proto", &b""[..]), ("application/json", b"{}")]
    };
    for (content_type, body) in connect {
        assert_eq!(
            connect_outcome(post(content_type, body).await).await,
            expected,
            "{path} as {content_type}"
        );
    }
    assert_eq!(connect_outcome(api.post(&path, &[JSON], whole("{}")).await).await, expected, "{path}");
    expected
}

#[tokio::test(flavor = "multi_thread")]
async fn every_method_has_the_same_outcome_in_every_protocol() {
    let cluster = Cluster::start(1, |_| {}).await;
    let (api, mut outcomes) = (Api::at(&cluster.address(0)), Vec::new());
    create(&api, "shop").await;
    for service in DescriptorPool::decode(FILE_DESCRIPTOR_SET).unwrap().services() {
        for method in service.methods() {
            outcomes.push(assert_same_outcome(&api, &method).await);
        }
    }
    assert!(outcomes.iter().flatten().all(|(code, _)| code != "unimplemented"), "{outcomes:?}");
    let failures = outcomes.iter().flatten().count();
    assert!(failures >= 10 && outcomes.len() - failures >= 10, "{outcomes:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn an_order_is_paid_once_and_a_subscriber_sees_it() {
    let (_cluster, api) = Api::of_shop().await;
    let latest =
        json!({"boundary": "shop", "query": "orderId=o-1", "count": 1, "direction": "DIRECTION_DESCENDING"});
    let seen = api.tell("EventStore/GetEvents", latest).await;
    assert_eq!(seen["events"][0]["data"], json!({"orderId": "o-1"}));
    let subscribe = json!({"boundary": "shop", "afterPosition": seen["contextPosition"]}).to_string();
    let mut subscription =
        api.post("Subscriptions/CatchUpSubscribeToEvents", &[JSON], whole(subscribe)).await;

    let pay = json!({
        "boundary": "shop",
        "events": [{"eventType": "OrderPaid", "data": {"orderId": "o-1"}}],
        "consistency": [{"query": "orderId=o-1", "position": seen["contextPosition"]}],
    });
    let paid = api.tell("EventStore/SaveEvents", pay.clone()).await;
    let error = api.ask("EventStore/SaveEvents", pay).await;
    assert_eq!(
        (error.status, &error.json()["details"][0]["debug"]["contextConflict"]["actual"]),
        (409, &paid["logPosition"])
    );
    assert_eq!(
        next_item(subscription.body_mut(), "events").await["events"][0]["position"],
        paid["logPosition"]
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn each_save_before_a_wrong_line_is_answered_and_none_after_it_is_written() {
    let (_cluster, api) = Api::of_shop().await;
    let save = |id| json!({"requestId": id, "save": {"boundary": "shop", "events": [{"eventType": "A", "data": {}}]}});
    let lines = (1..=200).map(|id| if id == 101 { "{\n".to_owned() } else { format!("{}\n", save(id)) });
    let mut answers =
        api.post("EventStore/SaveEventsStream", &[LINES], whole(String::from_iter(lines))).await;
    for _ in 1..=100 {
        assert!(next_line(answers.body_mut()).await["written"].is_object());
    }
    let last = next_line(answers.body_mut()).await;
    assert!(last["error"]["message"].as_str().unwrap().starts_with("line 101: "), "{last}");
    let saved =
        api.tell("EventStore/GetEvents", json!({"boundary": "shop", "query": "@type=A", "count": 200})).await;
    assert_eq!(saved["events"].as_array().unwrap().len(), 100);
}

#[tokio::test(flavor = "multi_thread")]
async fn a_consumer_settles_on_the_stream_that_delivers() {
    let (_cluster, api) = Api::of_shop().await;
    let (requests, sent) = mpsc::unbounded();
    let send = |request: Value| requests.unbounded_send(Bytes::from(format!("{request}\n"))).unwrap();
    let create = json!({"name": "billing", "query": "@type=OrderPlaced"});
    send(
        json!({"open": {"boundary": "shop", "group": "billing", "credit": 1, "create": create, "afterPosition": "0/0"}}),
    );
    let body = Body::new(StreamBody::new(sent.map(|line| Ok::<_, Infallible>(Frame::data(line)))));
    let mut answers = api.post("Groups/Consume", &[LINES], body).await.into_body();
    let delivery = next_item(&mut answers, "deliveries").await["deliveries"][0].take();
    assert_eq!(delivery["event"]["data"]["orderId"], "o-1");
    let tag = json!({"deliveryTag": delivery["deliveryTag"], "attempt": delivery["attempt"]});
    send(json!({"settle": {"requestId": 7, "deliveries": [tag], "ack": {}}}));
    assert_eq!(
        next_item(&mut answers, "settled").await,
        json!({"requestId": "7", "results": ["SETTLE_RESULT_DONE"]})
    );
}

#[tokio::test(flavor = "multi_thread")]
async fn the_node_decides_who_may_call() {
    let cluster = Cluster::start(1, |_| {}).await;
    let api = Api::at(&cluster.address(0));
    create(&api, "shop").await;
    let admin = api.with_token(&std::fs::read_to_string(cluster.data_dir(0).join("admin.token")).unwrap());
    admin.tell("Access/SetAccess", json!({"mode": "ACCESS_MODE_ENFORCED"})).await;
    let read = json!({"boundary": "shop", "count": 1});
    assert_eq!(api.ask("EventStore/GetEvents", read.clone()).await.status, 401);
    admin.tell("EventStore/GetEvents", read).await;
}
