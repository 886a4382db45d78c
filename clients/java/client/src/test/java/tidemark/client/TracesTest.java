package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.context.Context;
import io.opentelemetry.sdk.OpenTelemetrySdk;
import io.opentelemetry.sdk.testing.exporter.InMemorySpanExporter;
import io.opentelemetry.sdk.trace.SdkTracerProvider;
import io.opentelemetry.sdk.trace.data.SpanData;
import io.opentelemetry.sdk.trace.export.SimpleSpanProcessor;
import io.opentelemetry.sdk.trace.samplers.Sampler;
import java.time.Duration;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Collectors;
import org.junit.jupiter.api.Test;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

class TracesTest extends Support {
  private final InMemorySpanExporter exporter = InMemorySpanExporter.create();
  private final OpenTelemetrySdk sdk = sdk(Sampler.alwaysOn());
  private final Client client =
      client(new Options().addresses(variable("TEST_ADDRESS")).tracing(Tracing.of(sdk)));
  private final String boundary = newBoundary(client);

  @Test
  void oneTraceLeadsFromADecisionThroughAWorkerToTheSaveOfItsHandler() {
    Span request = sdk.getTracer("test").spanBuilder("request").startSpan();
    Context.root()
        .with(request)
        .wrap(
            (Runnable)
                () -> client.decide(boundary, Query.eventType("Paid"), seen -> List.of(PAID)))
        .run();
    request.end();
    Worker worker =
        client.worker(
            boundary,
            "g",
            options ->
                options.create(
                    group -> group.query(Query.eventType("Paid")).after(Position.START)));
    worker.run(work -> {
      client.save(boundary, NewEvent.json("Shipped", "{}"));
      worker.stop();
    });
    var path = new ArrayList<String>();
    Map<String, SpanData> byId =
        exporter.getFinishedSpanItems().stream()
            .collect(Collectors.toMap(SpanData::getSpanId, span -> span));
    List<SpanData> attempts = named("attempt");
    for (SpanData span = attempts.getLast();
        span != null;
        span = byId.get(span.getParentSpanId())) {
      path.add(0, span.getName());
    }
    assertEquals(
        List.of("request", "save " + boundary, "attempt", "process", "save " + boundary, "attempt"),
        path);
  }

  @Test
  void eachRunOfAJobThatSchedulesItselfHasItsOwnTraceWithALink() {
    NewEvent due = PAID.withDelay(Duration.ofMillis(20));
    client.save(boundary, due);
    Context outer = Context.root().with(sdk.getTracer("test").spanBuilder("outer").startSpan());
    Worker worker =
        client.worker(
            boundary,
            "g",
            options ->
                options
                    .create(group -> group.after(Position.START))
                    .concurrency(1)
                    .threadFactory(task -> new Thread(outer.wrap(task))));
    worker.run(work -> {
      if (named("process").size() < 2) {
        client.save(boundary, due);
      } else {
        worker.stop();
      }
    });
    List<SpanData> runs = named("process");
    assertEquals(3, runs.stream().map(SpanData::getTraceId).distinct().count());
    assertEquals(
        named("save " + boundary).stream().map(SpanData::getTraceId).toList(),
        runs.stream().map(run -> run.getLinks().get(0).getSpanContext().getTraceId()).toList());
  }

  @Test
  void eachAttemptSendsItsOwnContextAlsoIfItIsNotSampled() {
    MockNode node =
        closing(new MockNode())
            .on("SaveEventsStream", MockNode.LOST, WriteResult.getDefaultInstance());
    client(node.options().tracing(Tracing.of(sdk(Sampler.alwaysOff())))).save("b", PAID);
    List<String> sent =
        node.saves().stream().map(SaveEventsRequest::getTraceparent).distinct().toList();
    assertEquals(2, sent.size());
    assertTrue(
        sent.stream()
            .allMatch(
                parent -> parent.matches(sent.get(0).substring(0, 36) + "[0-9a-f]{16}-0[02]")),
        sent.toString());
  }

  @Test
  void theSpanOfABatchHasALinkToEachSave() {
    client.save(boundary, PAID, PAID);
    client.save(boundary, PAID);
    client.inProcessSpan(client.read(boundary).toList(), () -> {});
    assertEquals(
        named("save " + boundary).stream().map(SpanData::getTraceId).toList(),
        named("process").get(0).getLinks().stream()
            .map(link -> link.getSpanContext().getTraceId())
            .toList());
  }

  @Test
  void aFailureShowsInTheStatusWithoutItsText() {
    assertThrows(
        ApiException.class,
        () ->
            client.save(
                boundary, List.of(NewEvent.json("A", "a secret")), save -> save.key("a secret")));
    assertEquals(
        Set.of(StatusCode.ERROR),
        exporter.getFinishedSpanItems().stream()
            .map(span -> span.getStatus().getStatusCode())
            .collect(Collectors.toSet()));
    assertFalse(exporter.getFinishedSpanItems().toString().contains("secret"));
  }

  @Test
  void withoutAnSdkNoContextIsSent() {
    MockNode node =
        closing(new MockNode()).on("SaveEventsStream", WriteResult.getDefaultInstance());
    client(node.options()).save("b", PAID);
    assertEquals("", node.saves().get(0).getTraceparent());
  }

  private List<SpanData> named(String name) {
    return exporter.getFinishedSpanItems().stream()
        .filter(span -> span.getName().equals(name))
        .toList();
  }

  private OpenTelemetrySdk sdk(Sampler sampler) {
    return OpenTelemetrySdk.builder()
        .setTracerProvider(
            SdkTracerProvider.builder()
                .setSampler(sampler)
                .addSpanProcessor(SimpleSpanProcessor.create(exporter))
                .build())
        .build();
  }
}
