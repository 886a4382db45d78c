//! Trace contexts stay with events, also on nodes that export no spans; slow requests are logged.

#[cfg(feature = "traces")]
mod export;

use serde_json::{Value, json};
use tidemark_client::{ClientBuilder, EventToSave, Options, SaveRequest, TraceContext, v1};

use crate::support::{Cluster, boundary, create, everything, shell::Shell, wait_until};

pub const SAMPLED: &str = "00-5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5-1a2b3c4d5e6f7081-01";
const UNSAMPLED: &str = "00-5f0c1d2e3a4b5c6d7e8f90a1b2c3d4e5-1a2b3c4d5e6f7081-00";

pub fn traced(boundary: &str, traceparent: &str, tracestate: &str) -> SaveRequest {
    let (boundary, traceparent, tracestate) = (boundary.into(), traceparent.into(), tracestate.into());
    v1::SaveEventsRequest { boundary, traceparent, tracestate, ..Default::default() }.into()
}

fn event() -> EventToSave {
    EventToSave::new("Seen", r#"{"who":"anna"}"#)
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_trace_is_no_reason_to_refuse_a_save() {
    let cluster = Cluster::start(1, |config| {
        (config.limits.max_save_bytes, config.limits.max_event_bytes) = (4_096, 1_024);
    })
    .await;
    let (client, long) = (cluster.client(0).await, "x".repeat(512));
    create(&client, boundary("b")).await;
    let stored = async |request: SaveRequest| {
        client.save(request.event(event())).await.unwrap();
        let last = client.get_events(everything("b")).await.unwrap().events.pop().unwrap();
        (last.traceparent, last.tracestate)
    };
    assert_eq!(stored(traced("b", SAMPLED, "")).await.0, SAMPLED);
    assert_eq!(stored(traced("b", SAMPLED, &long)).await, (SAMPLED.into(), long.clone()));
    assert_eq!(stored(traced("b", SAMPLED, &format!("{long}x"))).await, (SAMPLED.into(), String::new()));
    for request in [
        traced("b", UNSAMPLED, "a=1"),
        traced("b", "nonsense", "a=1"),
        traced("b", SAMPLED, &long).events(vec![event(); 9]),
    ] {
        assert_eq!(stored(request).await, Default::default());
    }

    let keyed = |traceparent| traced("b", traceparent, "").event(event()).idempotency_key("k");
    client.save(keyed(SAMPLED)).await.unwrap();
    assert!(client.save(keyed(UNSAMPLED)).await.unwrap().already_applied);

    let builder = ClientBuilder::new(Options::new([cluster.address(0)]));
    let hooked = builder.trace_context(|| TraceContext::parse(SAMPLED, "hook=1")).connect().await.unwrap();
    hooked.save(SaveRequest::new("b").event(event())).await.unwrap();
    assert_eq!(client.get_events(everything("b")).await.unwrap().events.pop().unwrap().tracestate, "hook=1");
}

#[tokio::test]
async fn the_headers_of_a_save_survive_schedules_erasures_exports_and_backups() {
    let shell = Shell::new();
    let mut node = shell.server("");
    shell.ok("tidemark boundary create b").await;
    let unseen =
        json!({"query": {"text": "who=nobody"}, "position": {"commitPosition": -1, "preparePosition": -1}});
    let data = json!({"who": "anna", "mail": "a@example.org"});
    let events = json!([
        {"eventType": "Now", "data": data},
        {"eventType": "Later", "data": data, "delayMs": 100},
        {"eventType": "If", "data": data, "delayMs": 100, "fireIf": [unseen]},
    ]);
    shell
        .ok(&format!(
            "curl -fsS --noproxy '*' $HOST:7400/tidemark.v1.EventStore/SaveEvents -H 'content-type: application/json' \
             -H 'traceparent: {SAMPLED}' -H 'tracestate: a=1' -H 'tracestate: b=2' -d '{}'",
            json!({"boundary": "b", "events": events})
        ))
        .await;
    let check = async |boundary: &str| {
        wait_until("all events have happened", async || {
            shell.ok(&format!("tidemark count {boundary}")).await == "3\n"
        })
        .await;
        for line in shell.ok(&format!("tidemark read {boundary} --json")).await.lines() {
            let event: Value = serde_json::from_str(line).unwrap();
            assert_eq!(
                (&event["traceparent"], &event["tracestate"]),
                (&json!(SAMPLED), &json!("a=1,b=2")),
                "{line}"
            );
        }
    };
    check("b").await;
    shell.ok("tidemark erase b who=anna --fields mail --yes").await;
    shell.ok("! tidemark read b --json | grep example.org").await;
    shell.ok("tidemark export --boundary b --to b.export; tidemark import b.export --as copy; tidemark backup --to backup").await;
    shell.ok("tidemark boundary create lines; tidemark read b --json | tidemark append lines").await;
    node.kill().await.unwrap();
    shell.ok("tidemark restore backup --data-dir restored").await;
    let _node = shell.server("--data-dir restored");
    check("b").await;
    check("copy").await;
}

#[tokio::test]
async fn a_slow_request_is_logged_with_its_stage_and_without_its_content() {
    let shell = Shell::new();
    let _node = shell.server("--log-slow-request-ms 700 --sequencer-batch-delay-ms 1000");
    shell.ok("tidemark boundary create b; tidemark put b Hunter word=hunter2").await;
    shell.logs(r#"slow save boundary="b" result="written""#).await;
    shell.logs(r#"stage="queue""#).await;
    let read = r#"{"boundary":"b","count":1,"consistency":{"atLeast":{"preparePosition":1000}}}"#;
    shell.ok(&format!(
        "curl -s --noproxy '*' $HOST:7400/tidemark.v1.EventStore/GetEvents -H 'content-type: application/json' -H 'connect-timeout-ms: 1200' -d '{read}'"
    ))
    .await;
    shell.logs(r#"slow read boundary="b" result="failed""#).await;
    shell.logs(r#"stage="barrier""#).await;
    assert!(!shell.read("log").to_lowercase().contains("hunter"));
}
