package tidemark.client;

import static java.util.Objects.requireNonNull;

import io.opentelemetry.api.OpenTelemetry;
import java.util.List;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

/**
 * Where a client records the spans of saves and handlers.
 *
 * <p>By default that is the global OpenTelemetry instance, if {@code opentelemetry-api} 1.57 or
 * newer is on the class path.
 */
public sealed class Tracing permits OpenTelemetryTracing {
  /** Records nothing. */
  public static final Tracing NONE = new Tracing();

  Tracing() {}

  /** Records with this instance, such as the bean of a framework. */
  public static Tracing of(OpenTelemetry openTelemetry) {
    return OpenTelemetryTracing.with(requireNonNull(openTelemetry));
  }

  static Tracing global() {
    try {
      Class.forName("io.opentelemetry.api.GlobalOpenTelemetry").getMethod("getOrNoop");
      return OpenTelemetryTracing.ofGlobalInstance();
    } catch (ReflectiveOperationException absent) {
      return NONE;
    }
  }

  /** Begins on the caller's thread, whose span is the parent. */
  SaveSpan startSave(String boundary) {
    return SaveSpan.NONE;
  }

  <X extends Exception> void process(List<Event> events, Action<X> action) throws X {
    action.run();
  }

  interface SaveSpan {
    SaveSpan NONE = new SaveSpan() {};

    /** {@code send} gets the save with the context of this attempt. */
    default CompletableFuture<WriteResult> attempt(
        String address,
        SaveEventsRequest save,
        Function<SaveEventsRequest, CompletableFuture<WriteResult>> send) {
      return send.apply(save);
    }

    default void end(boolean isWritten) {}
  }
}
