//! Streams as lines and in Connect's envelopes.

use super::*;

const LINES: (&str, &str) = ("content-type", "application/x-ndjson");
const ENVELOPES: (&str, &str) = ("content-type", "application/connect+json");

fn id(number: u64) -> Value {
    json!({"requestId": number.to_string()})
}

fn cut(bytes: &[u8], piece_bytes: usize) -> Body {
    in_pieces(stream::iter(Vec::from_iter(bytes.chunks(piece_bytes).map(Bytes::copy_from_slice))))
}

#[tokio::test]
async fn messages_are_found_however_the_body_is_cut() {
    let lines = format!("\u{feff}{}\r\n\n \r\n{}\n{}", id(1), id(2), id(3));
    let envelopes = [envelope(0, id(1).to_string()), envelope(1, gzip(id(2).to_string()))].concat();
    for piece_bytes in [1, 2, 7, 1_000] {
        let answer = Echo::default().ask(post(SAVES, &[LINES], cut(lines.as_bytes(), piece_bytes))).await;
        assert_eq!(
            (answer.lines(), &answer.headers[LINES.0]),
            (vec![id(1), id(2), id(3)], &LINES.1.parse().unwrap())
        );

        let headers = [ENVELOPES, ("connect-content-encoding", "gzip")];
        let answer = Echo::default().ask(post(SAVES, &headers, cut(&envelopes, piece_bytes))).await;
        assert_eq!(answer.envelopes(), [(0, id(1)), (0, id(2)), (2, json!({}))]);
    }
}

#[tokio::test(start_paused = true)]
async fn each_request_is_answered_while_the_stream_stays_open_and_hanging_up_ends_the_call() {
    let (sender, body) = open_body();
    let mut request = post(SAVES, &[LINES, ("accept-encoding", "gzip")], body);
    *request.version_mut() = Version::HTTP_2;
    let mut answers = Echo::default().call(request).await.into_body().into_data_stream();
    for number in 1..3 {
        let line = format!("{}\n", id(number));
        sender.unbounded_send(line.clone().into()).unwrap();
        assert_eq!(answers.next().await.unwrap().unwrap(), line);
        assert!(tokio::time::timeout(std::time::Duration::from_secs(3_600), answers.next()).await.is_err());
    }
    drop(answers);
    assert!(sender.is_closed());
}

#[tokio::test]
async fn the_requests_before_a_mistake_are_answered_and_none_after_it_is_made() {
    for (mistake, why) in [
        (r#"{"requestID":2}"#.to_owned(), "line 3: invalid requestID: is not a field"),
        (format!("{{}}{}", "x".repeat(2 * MESSAGE_BYTES_MAX)), "bytes of one request"),
    ] {
        let body = format!("{}\n\n{mistake}\n{}\n", id(1), id(3));
        let lines = Echo::default().ask(post(SAVES, &[LINES], whole(body))).await.lines();
        assert_eq!(
            (lines.len(), &lines[0], &lines[1]["error"]["code"]),
            (2, &id(1), &json!("invalid_argument"))
        );
        let message = lines[1]["error"]["message"].as_str().unwrap();
        assert!(message.starts_with("line 3: ") && message.contains(why), "{message}");
    }
    for (mistake, why) in [
        (envelope(0, "{}")[..6].to_vec(), "ends within a message"),
        (vec![0, 255, 255, 255, 255], "bytes of one request"),
        (envelope(1, gzip(vec![b' '; 4 * MESSAGE_BYTES_MAX])), "bytes of one request"),
        (envelope(1, "{}"), "cannot be decompressed"),
        (envelope(2, "{}"), "flags"),
    ] {
        let body = whole([envelope(0, id(1).to_string()), mistake].concat());
        let headers = [ENVELOPES, ("connect-content-encoding", "gzip")];
        let envelopes = Echo::default().ask(post(SAVES, &headers, body)).await.envelopes();
        assert_eq!((envelopes.len(), &envelopes[0], envelopes[1].0), (2, &(0, id(1)), 2));
        let message = envelopes[1].1["error"]["message"].as_str().unwrap();
        assert!(message.starts_with("message 2: ") && message.contains(why), "{message}");
    }
}

#[tokio::test]
async fn an_error_is_the_status_of_lines_until_they_have_begun_and_always_the_last_envelope() {
    let early = Echo { early_error: Some(ApiError::NoQuorum), ..Echo::default() };
    let late = Echo { late_error: Some(ApiError::NoQuorum), ..Echo::default() };
    assert_eq!(early.ask(post(SAVES, &[LINES], whole("{}"))).await.status, 503);
    let lines = late.ask(post(SAVES, &[LINES], whole(id(1).to_string()))).await.lines();
    assert_eq!(
        (&lines[0], &lines[1]["error"]["details"][0]["debug"]["reason"]),
        (&id(1), &json!("NO_QUORUM"))
    );
    for (echo, count) in [(early, 1), (late, 2)] {
        let answer = echo.ask(post(SAVES, &[ENVELOPES], whole(envelope(0, "{}")))).await;
        let (flags, end) = &answer.envelopes()[count - 1];
        assert_eq!(
            (answer.status, *flags, &end["error"]["code"]),
            (StatusCode::OK, 2, &json!("unavailable"))
        );
    }
}

#[tokio::test]
async fn a_method_with_one_request_takes_neither_none_nor_two() {
    let echo = Echo::default();
    for count in [0, 2] {
        let request = post("EventStore/ReadEvents", &[ENVELOPES], whole(envelope(0, "{}").repeat(count)));
        let (_, end) = echo.ask(request).await.envelopes().remove(0);
        assert_eq!(end["error"]["message"], "invalid body: must hold exactly one message");
    }
    assert_eq!(echo.call_count(), 0);
}

#[tokio::test(start_paused = true)]
async fn a_stream_ends_at_its_deadline() {
    let (sender, body) = open_body();
    sender.unbounded_send(format!("{}\n", id(1)).into()).unwrap();
    let began = tokio::time::Instant::now();
    let lines =
        Echo::default().ask(post(SAVES, &[LINES, ("connect-timeout-ms", "5000")], body)).await.lines();
    assert_eq!((&lines[0], &lines[1]["error"]["code"]), (&id(1), &json!("deadline_exceeded")));
    assert_eq!(began.elapsed().as_secs(), 5);
}

#[tokio::test]
async fn every_gzip_member_is_read_and_other_trailing_bytes_are_an_error() {
    let headers = [LINES, ("content-encoding", "gzip")];
    let members = [1, 2, 3].map(|number| gzip(format!("{}\n", id(number)))).concat();
    for piece_bytes in [1, 7, 1_000] {
        let answer = Echo::default().ask(post(SAVES, &headers, cut(&members, piece_bytes))).await;
        assert_eq!(answer.lines(), [id(1), id(2), id(3)]);
        for damaged in [&[&members[..], b"{}"].concat(), &members[..members.len() - 3]] {
            let answer = Echo::default().ask(post(SAVES, &headers, cut(damaged, piece_bytes))).await;
            assert!(answer.lines().last().unwrap().to_string().contains("cannot be read"));
        }
    }
}
