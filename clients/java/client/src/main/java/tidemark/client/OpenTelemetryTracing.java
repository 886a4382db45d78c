package tidemark.client;

import static tidemark.client.Futures.guarded;

import io.opentelemetry.api.GlobalOpenTelemetry;
import io.opentelemetry.api.OpenTelemetry;
import io.opentelemetry.api.trace.Span;
import io.opentelemetry.api.trace.SpanBuilder;
import io.opentelemetry.api.trace.SpanContext;
import io.opentelemetry.api.trace.SpanKind;
import io.opentelemetry.api.trace.StatusCode;
import io.opentelemetry.api.trace.Tracer;
import io.opentelemetry.api.trace.propagation.W3CTraceContextPropagator;
import io.opentelemetry.context.Context;
import io.opentelemetry.context.propagation.TextMapGetter;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Supplier;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

/** The only class that needs the OpenTelemetry API to be loaded. */
final class OpenTelemetryTracing extends Tracing {
  private static final String PARENT = "traceparent";
  private static final String STATE = "tracestate";

  private static final TextMapGetter<Event> OF_EVENT =
      new TextMapGetter<>() {
        @Override
        @SuppressWarnings("deprecation") // Older releases require it.
        public Iterable<String> keys(Event event) {
          return List.of(PARENT, STATE);
        }

        @Override
        public String get(Event event, String key) {
          return (key.equals(PARENT) ? event.traceparent() : event.tracestate()).orElse(null);
        }
      };

  /** Asked each time: an SDK may be registered after the client was made. */
  private final Supplier<OpenTelemetry> instance;

  private OpenTelemetryTracing(Supplier<OpenTelemetry> instance) {
    this.instance = instance;
  }

  static Tracing with(OpenTelemetry instance) {
    return new OpenTelemetryTracing(() -> instance);
  }

  static Tracing ofGlobalInstance() {
    return new OpenTelemetryTracing(GlobalOpenTelemetry::getOrNoop);
  }

  @Override
  SaveSpan startSave(String boundary) {
    Tracer tracer = tracer();
    Span span = tracer.spanBuilder("save " + boundary).startSpan();
    // Without an SDK it is not valid.
    return span.getSpanContext().isValid() ? new Traced(tracer, span) : SaveSpan.NONE;
  }

  @Override
  <X extends Exception> void process(List<Event> events, Action<X> action) throws X {
    List<SpanContext> saves =
        events.stream()
            .filter(event -> event.traceparent().isPresent())
            .map(event ->
                W3CTraceContextPropagator.getInstance().extract(Context.root(), event, OF_EVENT))
            .map(context -> Span.fromContext(context).getSpanContext())
            .filter(SpanContext::isValid)
            .distinct()
            .toList();
    if (saves.isEmpty()) {
      action.run();
      return;
    }
    SpanBuilder builder = tracer().spanBuilder("process").setSpanKind(SpanKind.CONSUMER);
    if (events.size() == 1 && events.get(0).createdAt().isAfter(events.get(0).appendedAt())) {
      // Otherwise the trace of a job that schedules itself would never end.
      builder.setNoParent().addLink(saves.get(0));
    } else if (events.size() == 1) {
      builder.setParent(Context.current().with(Span.wrap(saves.get(0))));
    } else {
      saves.forEach(builder::addLink);
    }
    Span span = builder.startSpan();

    boolean isDone = false;
    try (var _ = span.makeCurrent()) {
      action.run();
      isDone = true;
    } finally {
      finish(span, isDone);
    }
  }

  private Tracer tracer() {
    return instance.get().getTracer("tidemark-client", Client.VERSION);
  }

  /** The text of an error is left out, because it may quote an event. */
  private static void finish(Span span, boolean isSuccess) {
    if (!isSuccess) {
      span.setStatus(StatusCode.ERROR);
    }
    span.end();
  }

  private record Traced(Tracer tracer, Span span) implements SaveSpan {
    @Override
    public CompletableFuture<WriteResult> attempt(
        String address,
        SaveEventsRequest save,
        Function<SaveEventsRequest, CompletableFuture<WriteResult>> send) {
      Span attempt =
          tracer
              .spanBuilder("attempt")
              .setParent(Context.root().with(span))
              .setSpanKind(SpanKind.CLIENT)
              .setAttribute("tidemark.node", address)
              .startSpan();
      // Also if it is not sampled, or the node would sample by itself.
      var fields = new HashMap<String, String>();
      W3CTraceContextPropagator.getInstance()
          .inject(Context.root().with(attempt), fields, Map::put);
      SaveEventsRequest traced =
          save.toBuilder()
              .setTraceparent(fields.getOrDefault(PARENT, ""))
              .setTracestate(fields.getOrDefault(STATE, ""))
              .build();
      return guarded(() -> send.apply(traced))
          .whenComplete((written, thrown) -> finish(attempt, thrown == null));
    }

    @Override
    public void end(boolean isWritten) {
      finish(span, isWritten);
    }
  }
}
