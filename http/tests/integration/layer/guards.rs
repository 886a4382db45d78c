//! What other sites can make a browser send.

use super::*;

const SHOP: &str = "https://shop.example";

#[tokio::test]
async fn only_addresses_and_known_names_reach_the_services() {
    let echo = Echo::default();
    for host in
        ["store.example.evil.test", "127.0.0.1.evil.test", "localhost.evil.test:7400", "localhost@evil.test"]
    {
        for content_type in [JSON, "application/grpc-web", "application/grpc"] {
            let request = post(PING, &[("host", host), ("content-type", content_type)], whole("{}"));
            echo.ask(request).await.assert_refused(421, "http.hosts");
        }
    }
    let mut nameless = post(PING, &[], whole("{}"));
    nameless.headers_mut().remove("host");
    echo.ask(nameless).await.assert_refused(400, "Host");
    let mut by_authority = post(PING, &[], whole("{}"));
    *by_authority.uri_mut() = format!("http://evil.test/tidemark.v1.{PING}").parse().unwrap();
    echo.ask(by_authority).await.assert_refused(421, "evil.test");
    assert_eq!(echo.call_count(), 0);

    for host in ["10.1.2.3", "[::1]:7400", "LOCALHOST:7400", "store.example", "store.example.:443"] {
        assert_eq!(echo.ask(post(PING, &[("host", host)], whole("{}"))).await.status, 200, "{host}");
    }
}

#[tokio::test]
async fn grpc_passes_untouched_over_http2_only() {
    let (echo, message) = (Echo::default(), envelope(0, [10, 1, 1]));
    let grpc = |host| {
        post(PING, &[("host", host), ("content-type", "application/grpc+proto")], whole(message.clone()))
    };
    echo.ask(grpc("localhost")).await.assert_refused(415, "HTTP/2");
    let mut request = grpc("any.name.test");
    *request.version_mut() = Version::HTTP_2;
    let sent = request.headers().clone();
    assert_eq!(echo.ask(request).await.body, message);
    assert_eq!(echo.calls.lock().unwrap()[0].headers, sent);

    let mut web =
        post(PING, &[("host", "any.name.test"), ("content-type", "application/grpc-web")], whole(message));
    *web.version_mut() = Version::HTTP_2;
    echo.ask(web).await.assert_refused(421, "http.hosts");
}

#[tokio::test]
async fn only_the_own_site_and_allowed_ones_may_call() {
    let echo = Echo::default();
    let foreign =
        ["null", "http://shop.example", "https://shop.example:8443", "https://shop.example.evil.test"];
    for origin in foreign.into_iter().chain(["http://127.0.0.1:7401", "http://127.0.0.1", ""]) {
        for method in [http::Method::POST, http::Method::OPTIONS] {
            let mut request = post(PING, &[("origin", origin)], whole("{}"));
            *request.method_mut() = method;
            let answer = echo.ask(request).await;
            answer.assert_refused(403, "http.allowed_origins");
            assert!(!answer.headers.contains_key("access-control-allow-origin"));
        }
    }
    assert_eq!(echo.call_count(), 0);
    for (host, origin) in
        [("127.0.0.1:7400", "http://127.0.0.1:7400"), ("store.example:443", "https://store.example")]
    {
        assert_eq!(
            echo.ask(post(PING, &[("host", host), ("origin", origin)], whole("{}"))).await.status,
            200
        );
    }
}

#[tokio::test]
async fn an_allowed_site_may_send_a_token_and_read_errors_but_gets_no_cookies() {
    let echo = Echo::default();
    let mut preflight =
        post(PING, &[("origin", SHOP), ("access-control-request-method", "POST")], Body::empty());
    *preflight.method_mut() = http::Method::OPTIONS;
    let answer = echo.ask(preflight).await;
    let allowed =
        |what: &str| answer.headers.get(format!("access-control-allow-{what}")).map(|v| v.to_str().unwrap());
    assert_eq!(
        (allowed("origin"), allowed("methods"), allowed("credentials")),
        (Some(SHOP), Some("POST"), None)
    );
    assert!(allowed("headers").unwrap().split(',').any(|name| name == "authorization"));
    assert_eq!((answer.status, echo.call_count()), (StatusCode::OK, 0));

    let answer = echo.ask(post(PING, &[("origin", SHOP)], whole("{"))).await;
    answer.assert_refused(400, "is not JSON");
    assert_eq!(answer.headers["access-control-allow-origin"], SHOP);
}
