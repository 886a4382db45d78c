//! Nodes export spans to a collector that the test serves, and the client adds its own.

use std::{collections::BTreeMap, sync::Arc, time::Duration};

use opentelemetry::trace::TracerProvider;
use opentelemetry_proto::tonic::{
    collector::trace::v1::{
        ExportTraceServiceRequest, ExportTraceServiceResponse,
        trace_service_server::{TraceService, TraceServiceServer},
    },
    common::v1::{KeyValue, any_value::Value},
    trace::v1::{Span, status::StatusCode},
};
use opentelemetry_sdk::{
    error::OTelSdkResult,
    trace::{SdkTracerProvider, SpanData, SpanExporter},
};
use parking_lot::Mutex;
use tidemark_client::{EventToSave, NOTHING, NotDone, SaveRequest, process_span, tag, v1};
use tokio::{
    io::copy_bidirectional,
    net::{TcpListener, TcpStream},
};
use tonic::{
    Request, Response, Status,
    transport::{Server, server::TcpIncoming},
};
use tracing::{Instrument, subscriber::DefaultGuard};
use tracing_subscriber::{Layer, filter::Targets, layer::SubscriberExt};

use super::{SAMPLED, UNSAMPLED, event, traced};
use crate::support::{
    Cluster, boundary, create, everything, own_host, shell::Shell, tls_proxy::tls_proxy, wait_until,
};

/// The attributes of each span include those of its resource.
#[derive(Clone, Debug, Default)]
struct Collector(Arc<Mutex<Vec<Span>>>);

#[tonic::async_trait]
impl TraceService for Collector {
    async fn export(
        &self,
        request: Request<ExportTraceServiceRequest>,
    ) -> Result<Response<ExportTraceServiceResponse>, Status> {
        for of_node in request.into_inner().resource_spans {
            for mut span in of_node.scope_spans.into_iter().flat_map(|scope| scope.spans) {
                span.attributes.extend(of_node.resource.clone().unwrap_or_default().attributes);
                self.0.lock().push(span);
            }
        }
        Ok(Response::new(ExportTraceServiceResponse::default()))
    }
}

impl SpanExporter for Collector {
    async fn export(&self, batch: Vec<SpanData>) -> OTelSdkResult {
        self.0.lock().extend(batch.into_iter().map(Span::from));
        Ok(())
    }
}

impl Collector {
    /// With its address.
    async fn serve() -> (Self, String) {
        let (collector, listener) =
            (Self::default(), TcpListener::bind("127.0.0.1:0").await.expect("a port"));
        let (address, service) =
            (listener.local_addr().expect("a port"), TraceServiceServer::new(collector.clone()));
        tokio::spawn(Server::builder().serve_with_incoming(service, TcpIncoming::from(listener)));
        (collector, address.to_string())
    }

    /// Also takes the spans of the application on this thread.
    fn trace_application(&self) -> DefaultGuard {
        let tracer = SdkTracerProvider::builder().with_simple_exporter(self.clone()).build().tracer("test");
        let targets = Targets::new()
            .with_targets([("tidemark_client", tracing::Level::INFO), ("extended", tracing::Level::INFO)]);
        let layer = tracing_opentelemetry::layer().with_tracer(tracer).with_filter(targets);
        tracing::subscriber::set_default(tracing_subscriber::registry().with(layer))
    }

    fn named(&self, name: &str) -> Vec<Span> {
        self.0.lock().iter().filter(|span| span.name == name).cloned().collect()
    }

    /// Each span as the names from its root down to it, sorted.
    fn paths(&self) -> Vec<String> {
        let spans = self.0.lock();
        let by_id = BTreeMap::from_iter(spans.iter().map(|span| ((&span.trace_id, &span.span_id), span)));
        let mut paths = Vec::from_iter(spans.iter().map(|span| {
            let ancestors = std::iter::successors(Some(span), |span| {
                by_id.get(&(&span.trace_id, &span.parent_span_id)).copied()
            });
            ancestors
                .map(|span| span.name.clone())
                .reduce(|below, above| format!("{above}/{below}"))
                .expect("itself")
        }));
        paths.sort();
        paths
    }
}

fn attribute(span: &Span, key: &str) -> String {
    let found = span.attributes.iter().find(|KeyValue { key: own, .. }| own == key);
    match found.and_then(|found| found.value.clone()?.value) {
        Some(Value::StringValue(text)) => text,
        Some(Value::IntValue(number)) => number.to_string(),
        Some(Value::DoubleValue(number)) => number.to_string(),
        other => panic!("{key} of {} is {other:?}", span.name),
    }
}

async fn cluster(size: u64, address: &str, sample_ratio: f64) -> Cluster {
    let cluster = Cluster::start(size, |config| {
        (config.traces.endpoint, config.traces.sample_ratio) =
            (Some(format!("http://{address}")), sample_ratio);
    })
    .await;
    create(&cluster.client(0).await, boundary("b")).await;
    cluster
}

#[tokio::test]
async fn one_trace_leads_from_the_client_through_a_follower_and_the_leader_to_the_worker() {
    let (collector, address) = Collector::serve().await;
    let mut cluster = cluster(3, &address, 0.0).await;
    let leader = cluster.leader().await;
    let follower = (leader + 1) % 3;
    let (client, _tracing) = (cluster.client(follower).await, collector.trace_application());
    let group = v1::GroupDefinition::default();
    let worker = client.worker("b", "mail").or_create(group, Some(v1::Position::default())).limit(2);

    let secret = EventToSave::new("Hunter", r#"{"word":"hunter2"}"#);
    let request = SaveRequest::new("b")
        .event(secret)
        .observe(tag("word").eq("hunter2"), NOTHING)
        .idempotency_key("hunter3");
    client.save(request).instrument(tracing::info_span!("checkout")).await.unwrap();
    let handled = worker.run(async |work| {
        if work.attempt == 1 { Err(NotDone::retry_after(Duration::ZERO, "hunter4")) } else { Ok(()) }
    });
    assert_eq!(handled.await.unwrap().acked, 1);
    for index in 0..3 {
        cluster.stop_node(index).await;
    }

    let below_save = [
        "",
        "/deliver",
        "/deliver",
        "/forward",
        "/forward/apply",
        "/forward/check",
        "/forward/queue",
        "/forward/replicate",
        "/process",
        "/process",
    ];
    let of_client = ["checkout", "checkout/save b", "checkout/save b/attempt"].map(str::to_owned);
    let of_save = below_save.map(|path| format!("checkout/save b/attempt/save{path}"));
    assert_eq!(collector.paths(), [&of_client[..], &of_save].concat());

    let only = |name| collector.named(name).remove(0);
    let starts = ["attempt", "save", "forward", "check", "queue", "replicate", "apply"]
        .map(|name| only(name).start_time_unix_nano);
    // Each node converts to the wall clock by itself.
    assert!(starts.is_sorted_by(|one, next| *one < next + 50_000_000), "{starts:?}");
    assert!(only("check").end_time_unix_nano < only("apply").start_time_unix_nano);
    assert!(collector.0.lock().iter().all(|span| span.start_time_unix_nano <= span.end_time_unix_nano));
    assert!(!format!("{collector:?}").to_lowercase().contains("hunter"));

    let (save, replicate) = (only("save"), only("replicate"));
    assert_eq!(["tidemark.boundary", "tidemark.result"].map(|key| attribute(&save, key)), ["b", "written"]);
    assert_eq!(
        [&save, &replicate].map(|span| attribute(span, "service.instance.id")),
        [follower, leader].map(|index| (index + 1).to_string())
    );
    assert_eq!(attribute(&replicate, "tidemark.entry_saves"), "1");
    assert!(
        ["tidemark.log_index", "tidemark.sync_ms"]
            .iter()
            .all(|key| attribute(&replicate, key).parse::<f64>().unwrap() > 0.0)
    );
    let verdicts = collector
        .named("deliver")
        .into_iter()
        .map(|span| ["tidemark.attempt", "tidemark.verdict"].map(|key| attribute(&span, key)));
    assert_eq!(Vec::from_iter(verdicts), [["1", "nack"], ["2", "ack"]]);
    assert_eq!(only("process").status.unwrap().code(), StatusCode::Error);
}

#[tokio::test]
async fn the_caller_decides_about_sampling_and_the_ratio_otherwise() {
    let own_trace = ["save", "save/apply", "save/queue", "save/replicate"];
    for (ratio, expected) in [(0.0, &[][..]), (1.0, &own_trace)] {
        let (collector, address) = Collector::serve().await;
        let mut cluster = cluster(1, &address, ratio).await;
        let client = cluster.client(0).await;
        for traceparent in ["", UNSAMPLED] {
            client.save(traced("b", traceparent, "").event(event())).await.unwrap();
        }
        let events = client.get_events(everything("b")).await.unwrap().events;
        assert_eq!(
            Vec::from_iter(events.iter().map(|event| event.trace_context().is_some())),
            [ratio > 0.0, false]
        );
        cluster.stop_node(0).await;
        assert_eq!(collector.paths(), expected);
    }
}

#[tokio::test]
async fn a_span_for_several_events_links_to_their_saves() {
    let collector = Collector::default();
    let _tracing = collector.trace_application();
    let events = [SAMPLED, SAMPLED, "", &SAMPLED.replace("5f", "6f")]
        .map(|text| v1::Event { traceparent: text.into(), ..Default::default() });
    drop((process_span(&events), process_span(&events[2..3])));
    let spans = collector.named("process");
    assert_eq!((spans.len(), spans[0].links.len(), spans[0].parent_span_id.len()), (1, 2, 0));
}

#[tokio::test]
async fn a_scheduled_event_begins_a_new_trace_with_a_link() {
    let collector = Collector::default();
    let _tracing = collector.trace_application();
    let (date_appended, date_created) =
        ("2026-01-01T00:00:00Z".parse().ok(), "2026-01-02T00:00:00Z".parse().ok());
    let event = v1::Event { traceparent: SAMPLED.into(), date_appended, date_created, ..Default::default() };
    tracing::info_span!("checkout").in_scope(|| drop(process_span([&event])));
    let span = collector.named("process").remove(0);
    assert_eq!((span.links.len(), span.parent_span_id.len()), (1, 0));
    assert_ne!(span.trace_id, span.links[0].trace_id);
}

#[tokio::test]
async fn a_collector_that_is_gone_costs_one_line_and_no_save() {
    let (shell, gone) = (Shell::new(), own_host());
    let _node = shell.server(&format!(
        "--traces-endpoint http://{gone}:1 --traces-sample-ratio 1 --metrics-listen $HOST:7409"
    ));
    shell.ok("tidemark boundary create b").await;
    for dropped in [4, 8] {
        shell.ok("tidemark put b Seen").await;
        let counted = format!(
            "curl -s --noproxy '*' $HOST:7409/metrics | grep -x 'tidemark_trace_spans_dropped_total {dropped}'"
        );
        wait_until("the spans are counted", async || shell.run(&counted).await.0).await;
    }
    assert_eq!(shell.read("log").matches("spans are dropped").count(), 1);
}

#[tokio::test]
async fn spans_reach_a_collector_over_tls_with_the_attributes_of_the_environment() {
    let (shell, (collector, plain)) = (Shell::new(), Collector::serve().await);
    let secured = tls_proxy(plain, &shell.dir.path().join("ca.pem")).await;
    let flags = format!("--listen $HOST:7400 --traces-endpoint https://{secured} --traces-sample-ratio 1");

    shell.fails(&format!("tidemark server {flags} --traces-ca missing.pem"), "missing.pem").await;
    let line = format!(
        "OTEL_RESOURCE_ATTRIBUTES='service.name=orders, team=a%2Cb' exec tidemark server {flags} --traces-ca ca.pem"
    );
    let _node = shell.command(&line).spawn().unwrap();
    shell.ok("tidemark boundary create b; tidemark put b Seen").await;
    wait_until("a span arrives", async || !collector.named("save").is_empty()).await;
    assert_eq!(
        ["service.name", "team"].map(|key| attribute(&collector.named("save")[0], key)),
        ["orders", "a,b"]
    );
}

/// Every batch went into the dead connection, until TCP gave up on it.
#[tokio::test]
async fn spans_take_a_new_connection_when_theirs_has_died() {
    let (shell, (collector, address)) = (Shell::new(), Collector::serve().await);
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let line = format!(
        "OTEL_EXPORTER_OTLP_ENDPOINT=http://{} OTEL_TRACES_SAMPLER=parentbased_always_on OTEL_SERVICE_NAME=orders \
         OTEL_BSP_SCHEDULE_DELAY=1 exec tidemark server --listen $HOST:7400 2>log",
        listener.local_addr().unwrap()
    );
    tokio::spawn(async move {
        let _dead = listener.accept().await?;
        copy_bidirectional(&mut listener.accept().await?.0, &mut TcpStream::connect(address).await?).await
    });
    let _node = shell.command(&line).spawn().unwrap();
    shell.ok("tidemark boundary create b; tidemark put b Seen").await;
    shell.logs("OTEL_BSP_SCHEDULE_DELAY is ignored").await;
    shell.logs("the collector does not respond").await;
    shell.ok("tidemark put b Seen").await;
    wait_until("a span arrives", async || !collector.named("save").is_empty()).await;
    assert_eq!(attribute(&collector.named("save")[0], "service.name"), "orders");
}

#[tokio::test]
async fn wrong_settings_are_refused_with_their_cause() {
    for (flags, why) in [
        ("--traces-endpoint localhost:4317", "http://localhost:4317"),
        ("--traces-endpoint http://localhost:4318/v1/traces", "without a path"),
        ("--traces-endpoint https://anna:secret@localhost", "credentials"),
        ("--traces-endpoint http://localhost:4317 --traces-ca ca.pem", "https://"),
        ("--traces-sample-ratio 10%", "from 0 to 1"),
        ("--traces-sample-ratio 1.5", "from 0 to 1"),
        ("--traces-sample-ratio NaN", "from 0 to 1"),
        ("--traces-resource-attributes team", "pairs"),
    ] {
        Shell::new().fails(&format!("tidemark server --print-config {flags}"), why).await;
    }
}
