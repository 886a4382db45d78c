//! Calls with one request and one answer.

use std::{io::Read, net::SocketAddr, time::Duration};

use base64::{Engine, prelude::BASE64_STANDARD_NO_PAD};
use prost::Message;
use tidemark_proto::v1;

use super::*;

#[tokio::test]
async fn an_error_has_connect_s_status_and_the_typed_error_first() {
    let at = |commit_position| v1::Position { commit_position, prepare_position: 2 };
    let conflict = ApiError::ContextConflict { observation_index: 1, expected: at(3), actual: at(4) };
    let early = Echo { early_error: Some(conflict.clone()), ..Echo::default() };
    let late = Echo { late_error: Some(conflict.clone()), ..Echo::default() };
    for echo in [early, late] {
        let answer = echo.ask(post(PING, &[], whole("{}"))).await;
        answer.assert_refused(409, &conflict.to_string());
        let (error, detail) = (answer.json(), &answer.json()["details"][0]);
        assert_eq!([&error["code"], &detail["type"]], ["already_exists", "tidemark.v1.Error"]);
        assert_eq!(detail["debug"]["reason"], "CONTEXT_CONFLICT");
        assert_eq!(detail["debug"]["contextConflict"]["actual"], "4/2");
        let typed = BASE64_STANDARD_NO_PAD.decode(detail["value"].as_str().unwrap()).unwrap();
        assert_eq!(ApiError::from(v1::Error::decode(&*typed).unwrap()), conflict);

        let connect = echo.ask(post(PING, &[("connect-protocol-version", "1")], whole("{}"))).await.json();
        assert_eq!(connect["details"][0]["debug"]["contextConflict"]["actual"]["commitPosition"], "4");
    }
    let echo =
        Echo { early_error: Some(ApiError::Unauthenticated { why: "no token".into() }), ..Echo::default() };
    let answer = echo.ask(post(PING, &[], Body::empty())).await;
    answer.assert_refused(401, "no token");
    assert_eq!(answer.headers["www-authenticate"], "Bearer");
}

#[tokio::test(start_paused = true)]
async fn the_services_get_the_caller_and_the_deadline_and_no_other_header() {
    let (echo, caller) = (Echo::default(), SocketAddr::from(([127, 0, 0, 9], 9)));
    let passed = [("authorization", "Bearer t"), (INCARNATION_KEY, "5")];
    let others = [("connect-timeout-ms", "1500"), ("cookie", "a=b"), ("grpc-encoding", "gzip")];
    let mut request = post(PING, &[&passed[..], &others].concat(), whole(r#"{"payload":"AQ=="}"#));
    request.extensions_mut().insert(caller);
    let answer = echo.ask(request).await;
    assert_eq!((answer.json(), &answer.headers[INCARNATION_KEY]), (json!({"payload": "AQ=="}), &7.into()));

    let call = echo.calls.lock().unwrap().remove(0);
    assert_eq!(call.extensions.get(), Some(&caller));
    assert!(passed.iter().all(|(name, value)| call.headers[*name] == value));
    assert_eq!(call.headers["grpc-timeout"], "1500000u");
    assert!(others.iter().all(|(name, _)| !call.headers.contains_key(*name)), "{:?}", call.headers);
}

#[tokio::test]
async fn a_request_that_is_no_call_is_told_what_one_looks_like() {
    let echo = Echo::default();
    for (method, header, status, why) in [
        ("EventStore/Pong", ("accept", "*/*"), 404, "EventStore has SaveEvents, "),
        ("Store/Ping", ("accept", "*/*"), 404, "POST /tidemark.v1.<Service>/<Method>"),
        (
            PING,
            ("content-type", "application/x-www-form-urlencoded"),
            415,
            "-H 'Content-Type: application/json'",
        ),
        (PING, ("content-type", "text/plain"), 415, "must be application/json"),
        (PING, ("content-type", "application/json; charset=latin1"), 415, "UTF-8"),
        (PING, ("content-type", "application/connect+json"), 415, "does not stream"),
        (SAVES, ("content-type", "application/proto"), 415, "application/connect+proto"),
        (PING, ("content-encoding", "br"), 415, "gzip"),
        (PING, ("content-encoding", "gzip"), 400, "cannot be read"),
        (PING, ("connect-protocol-version", "2"), 400, "must be 1"),
        (PING, ("connect-timeout-ms", "5s"), 400, "Connect-Timeout-Ms"),
        (PING, ("connect-timeout-ms", "10000000000"), 400, "Connect-Timeout-Ms"),
    ] {
        echo.ask(post(method, &[header], whole("{}"))).await.assert_refused(status, why);
    }
    let mut get = post(PING, &[], Body::empty());
    *get.method_mut() = http::Method::GET;
    let answer = echo.ask(get).await;
    answer.assert_refused(405, "POST");
    assert_eq!((answer.headers["allow"].to_str().unwrap(), echo.call_count()), ("POST", 0));

    let spelled = post(PING, &[("content-type", "Application/JSON ; Charset=\"UTF-8\"")], Body::empty());
    assert_eq!(echo.ask(spelled).await.json(), json!({}));
}

#[tokio::test]
async fn a_call_that_accepts_no_encoding_gets_its_own_status() {
    for accepted in ["identity;q=0", "br, *;q=0"] {
        let answer = Echo::default().ask(post(PING, &[("accept-encoding", accepted)], whole("{}"))).await;
        assert_eq!((answer.status.as_u16(), answer.json()), (200, json!({})), "{accepted}");
    }
}

#[tokio::test]
async fn requests_may_be_packed_and_large_answers_are() {
    let (echo, headers) = (Echo::default(), [("content-encoding", "gzip"), ("accept-encoding", "br, gzip")]);
    let small = echo.ask(post(PING, &headers, whole(gzip("{}")))).await;
    assert_eq!((small.headers.get("content-encoding"), small.json()), (None, json!({})));

    let large = json!({"payload": "AAAA".repeat(20_000)});
    let answer = echo.ask(post(PING, &headers, whole(gzip(large.to_string())))).await;
    let mut unpacked = String::new();
    flate2::read::GzDecoder::new(&*answer.body).read_to_string(&mut unpacked).unwrap();
    assert_eq!(
        (answer.headers["content-encoding"].to_str().unwrap(), unpacked),
        ("gzip", format!("{large}\n"))
    );
    assert_eq!(echo.ask(post(PING, &[], whole(large.to_string()))).await.json(), large);
}

#[tokio::test]
async fn a_body_is_refused_as_soon_as_it_is_too_large() {
    let (echo, blanks) = (Echo::default(), Bytes::from(vec![b' '; 10_000]));
    let packed = Bytes::from(gzip(vec![b' '; 1 << 20]));
    for (header, piece, limit) in [
        (("content-type", JSON), &blanks, 2 * MESSAGE_BYTES_MAX),
        (("content-type", "application/proto"), &blanks, MESSAGE_BYTES_MAX),
        (("content-encoding", "gzip"), &packed, 2 * MESSAGE_BYTES_MAX),
    ] {
        let mut endless = post(PING, &[header], in_pieces(stream::repeat(piece.clone())));
        *endless.version_mut() = Version::HTTP_2;
        let answer = echo.ask(endless).await;
        answer.assert_refused(400, "bytes of one request");
        let exceeded = &answer.json()["details"][0]["debug"]["limitExceeded"];
        assert_eq!(exceeded["maximum"], limit.to_string());
        assert!(
            exceeded["actual"].as_str().unwrap().parse::<usize>().unwrap() < limit + 70_000,
            "{exceeded}"
        );
    }
    assert_eq!(echo.call_count(), 0);
    let largest = format!("{{}}{}", " ".repeat(2 * MESSAGE_BYTES_MAX - 2));
    assert_eq!(echo.ask(post(PING, &[], whole(largest))).await.status, 200);
}

#[tokio::test(start_paused = true)]
async fn a_body_that_stands_still_is_given_up_and_its_rest_is_read_for_a_while() {
    let (sender, body) = open_body();
    sender.unbounded_send("{".into()).unwrap();
    Echo::default().ask(post(PING, &[], body)).await.assert_refused(400, "stopped for 30s");
    tokio::time::sleep(Duration::from_secs(29)).await;
    assert!(!sender.is_closed());
    tokio::time::sleep(Duration::from_secs(2)).await;
    assert!(sender.is_closed());
}

#[tokio::test]
async fn healthz_is_200_only_while_the_node_serves() {
    let saying = |status: u8| Echo { answer: Some(envelope(0, [8, status]).into()), ..Echo::default() };
    let failing = Echo { early_error: Some(ApiError::Stopping), ..Echo::default() };
    for (echo, status) in [(saying(1), 200), (saying(2), 503), (failing, 503)] {
        let request = Request::get("/healthz").header("host", "localhost").body(Body::empty()).unwrap();
        assert_eq!(echo.ask(request).await.status, status);
        assert_eq!(echo.calls.lock().unwrap()[0].uri.path(), "/grpc.health.v1.Health/Check");
    }
}
