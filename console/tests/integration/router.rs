//! The console in front of an API that the test plays.

#![allow(
    clippy::unwrap_used,
    reason = "the lint spares test functions, and here the helpers are test code too"
)]

use std::{
    fs,
    path::Path,
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering::SeqCst},
    },
    time::Duration,
};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::Request,
};
use tidemark_console::{Api, Credentials, Visitor};
use tidemark_proto::{ApiError, UnknownCause, v1};
use tokio::time::{Instant, sleep};
use tonic::{Status, server::Grpc};
use tonic_prost::ProstCodec;
use tower::{ServiceExt, service_fn};

const HERE: Visitor = Visitor { is_on_loopback: true, is_encrypted: false };

/// A console of an open cluster in which `method` fails with `error` after `delay`, and the number of its calls. Other methods
/// are unknown.
fn console(method: &'static str, delay: Duration, error: ApiError) -> (Router, Arc<AtomicUsize>) {
    let calls = Arc::new(AtomicUsize::new(0));
    let counted = Arc::clone(&calls);
    let api = service_fn(move |request: Request<tonic::body::Body>| {
        let (is_meant, error) = (request.uri().path().contains(method), error.clone());
        counted.fetch_add(is_meant.into(), SeqCst);
        async move {
            if !is_meant && request.uri().path().ends_with("/GetCaller") {
                let open = v1::GetCallerResponse { mode: v1::AccessMode::Open.into(), ..Default::default() };
                let answer = service_fn(|_: tonic::Request<v1::GetCallerRequest>| {
                    std::future::ready(Ok::<_, Status>(tonic::Response::new(open.clone())))
                });
                return Ok(Grpc::new(ProstCodec::default()).unary(answer, request).await);
            }
            if !is_meant {
                return Ok(Status::unimplemented("").into_http());
            }
            sleep(delay).await;
            Ok(Status::from(error).into_http())
        }
    });
    (tidemark_console::router(Api::new(api), Credentials::OfVisitor), calls)
}

/// A `GET`, or with a form a `POST`.
async fn visit(console: Router, visitor: Visitor, path: &str, form: Option<String>) -> (u16, String) {
    let request = if form.is_some() { Request::post(path) } else { Request::get(path) };
    let request = request.header("host", "localhost").header("origin", "http://localhost").extension(visitor);
    let response =
        console.oneshot(request.body(Body::from(form.unwrap_or_default())).unwrap()).await.unwrap();
    (
        response.status().as_u16(),
        String::from_utf8(to_bytes(response.into_body(), usize::MAX).await.unwrap().into()).unwrap(),
    )
}

#[tokio::test(start_paused = true)]
async fn nothing_is_called_while_nobody_looks() {
    let (console, calls) = console("/tidemark.v1.", Duration::ZERO, ApiError::NoQuorum);
    sleep(Duration::from_secs(3_600)).await;
    assert_eq!(calls.load(SeqCst), 0);
    visit(console.clone(), HERE, "/console/", None).await;
    let of_one_page = calls.load(SeqCst);
    sleep(Duration::from_secs(3_600)).await;
    assert!(of_one_page > 0 && calls.load(SeqCst) == of_one_page);
}

#[tokio::test(start_paused = true)]
async fn sixteen_pages_are_made_at_once_and_the_others_wait() {
    let (console, calls) = console("GetClusterInfo", Duration::from_secs(1), ApiError::NoQuorum);
    let pages =
        Vec::from_iter((0..40).map(|_| tokio::spawn(visit(console.clone(), HERE, "/console/cluster", None))));
    sleep(Duration::from_millis(500)).await;
    for begun in [16, 32, 40] {
        assert_eq!(calls.load(SeqCst), begun);
        sleep(Duration::from_secs(1)).await;
    }
    for page in pages {
        assert!(page.await.unwrap().1.contains("No quorum can be reached."));
    }
}

#[tokio::test(start_paused = true)]
async fn parts_that_hang_say_so_in_their_places_after_two_seconds() {
    let ((console, calls), began) =
        (console("/List", Duration::from_secs(60), ApiError::NoQuorum), Instant::now());
    let (status, page) = visit(console, HERE, "/console/", None).await;
    assert_eq!((status, calls.load(SeqCst), began.elapsed()), (200, 5, Duration::from_secs(2)));
    assert!(
        page.contains("The deadline passed")
            && page.contains("Some groups were not checked")
            && page.contains("New boundary")
    );
    assert!(!page.contains("Nothing is wrong"));
}

#[tokio::test(start_paused = true)]
async fn a_change_with_an_unknown_outcome_is_offered_again_with_the_same_key() {
    for delay_seconds in [0, 60] {
        let unknown = ApiError::OutcomeUnknown { cause: UnknownCause::LeadershipLost };
        let (console, _) = console("SaveEvents", Duration::from_secs(delay_seconds), unknown);
        let (status, page) =
            visit(console, HERE, "/console/b/shop/write", Some("key=k-7&type=Paid".into())).await;
        assert_eq!(status, 503);
        for part in [
            "This may have been written",
            r#"name="key" value="k-7""#,
            r#"value="Paid""#,
            ">Ask again</button>",
        ] {
            assert!(page.contains(part), "{part} in {page}");
        }
    }
}

#[tokio::test]
async fn a_caller_from_outside_gets_no_page_of_an_open_cluster() {
    let (console, calls) = console("/List", Duration::ZERO, ApiError::NoQuorum);
    for (method, path) in tidemark_console::paths() {
        let (path, form) = (path.replace(['{', '}'], ""), (method == "POST").then(String::new));
        let (status, page) =
            visit(console.clone(), Visitor { is_on_loopback: false, is_encrypted: true }, &path, form).await;
        assert!(status == 403 && page.contains("tidemark console"), "{path}: {page}");
    }
    assert_eq!(calls.load(SeqCst), 0);
}

#[tokio::test]
async fn a_form_beyond_the_limits_is_refused_without_a_call() {
    let (console, calls) = console("SaveEvents", Duration::ZERO, ApiError::NoQuorum);
    for form in ["a".repeat((4 << 20) + 1), "a&".repeat(200)] {
        let (status, page) = visit(console.clone(), HERE, "/console/b/shop/write", Some(form)).await;
        assert!(
            status == 400 && page.contains("at most 4.0 MiB and 200 fields") && calls.load(SeqCst) == 0,
            "{page}"
        );
    }
}

#[test]
fn no_source_goes_around_the_escaping() {
    let (mut folders, mut files) = (vec![Path::new(env!("CARGO_MANIFEST_DIR")).join("src")], 0);
    while let Some(folder) = folders.pop() {
        for path in fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path()) {
            if path.is_dir() {
                folders.push(path);
            } else {
                assert!(!fs::read_to_string(&path).unwrap().contains("PreEscaped"), "{}", path.display());
                files += 1;
            }
        }
    }
    assert!(files > 30, "{files}");
}
