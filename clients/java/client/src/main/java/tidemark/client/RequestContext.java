package tidemark.client;

import static java.util.Objects.requireNonNullElse;

import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.Callable;
import java.util.concurrent.Executor;

/**
 * Says why events are appended, and for whom. While it is open, every event that the thread appends
 * gets it. An event keeps its own attributes and metadata of the same names.
 *
 * <pre>{@code
 * try (var _ = RequestContext.EMPTY.withCorrelationId(id).withUser(user).open()) {
 *   client.execute("bank", transfer);
 * }
 * }</pre>
 *
 * <p>A call keeps the context in which it began. Other threads, including those that run the
 * callbacks of a future, get it only through {@code wrap}. A string that is empty or null is not
 * set.
 *
 * @param correlationId names the request that began a chain of events. It is stored as the
 *     attribute {@code _correlation_id}
 * @param causationId names the direct cause. It is stored as the attribute {@code _causation_id}
 * @param user the acting user, which nodes do not verify. It is stored as the attribute {@code
 *     _user}
 * @param metadata is stored as the member {@code _context} of an event's metadata
 */
public record RequestContext(
    String correlationId, String causationId, String user, Map<String, String> metadata) {
  /** Sets nothing. */
  public static final RequestContext EMPTY = new RequestContext("", "", "", Map.of());

  /** Not inheritable: a pooled thread would keep the context of the request that started it. */
  private static final ThreadLocal<RequestContext> CURRENT = new ThreadLocal<>();

  /** Copies the metadata, which must not contain null. */
  public RequestContext {
    correlationId = requireNonNullElse(correlationId, "");
    causationId = requireNonNullElse(causationId, "");
    user = requireNonNullElse(user, "");
    metadata = Map.copyOf(metadata);
  }

  /** The context of this thread, or {@link #EMPTY}. */
  public static RequestContext current() {
    return requireNonNullElse(CURRENT.get(), EMPTY);
  }

  /** The context that an event was appended with. */
  public static RequestContext of(Event event) {
    return Stamps.read(event);
  }

  /**
   * The context for the effects of an event in this boundary: that of the event, with the event as
   * the cause. An event without a correlation id begins a chain.
   */
  public static RequestContext causedBy(String boundary, Event event) {
    RequestContext own = of(event);
    String cause = boundary + ":" + event.position();
    return own.withCausationId(cause).withCorrelationId(orElse(own.correlationId, cause));
  }

  /** A copy with this correlation id. */
  public RequestContext withCorrelationId(String id) {
    return new RequestContext(id, causationId, user, metadata);
  }

  /** A copy with this causation id. */
  public RequestContext withCausationId(String id) {
    return new RequestContext(correlationId, id, user, metadata);
  }

  /** A copy with this user. */
  public RequestContext withUser(String name) {
    return new RequestContext(correlationId, causationId, name, metadata);
  }

  /** A copy that also has this entry in its metadata. */
  public RequestContext withMetadata(String key, String value) {
    return new RequestContext("", "", "", Map.of(key, value)).within(this);
  }

  /**
   * Makes this the context of the thread until the scope is closed. What it does not set is
   * inherited from the current context, and metadata is merged.
   */
  public Scope open() {
    return within(current()).openAlone();
  }

  /** A task that runs in exactly this context, on any thread. */
  public Runnable wrap(Runnable task) {
    return () -> {
      try (var _ = openAlone()) {
        task.run();
      }
    };
  }

  /** As {@link #wrap(Runnable)}, for a task with a result. */
  public <T> Callable<T> wrap(Callable<T> task) {
    return () -> {
      try (var _ = openAlone()) {
        return task.call();
      }
    };
  }

  /**
   * An executor whose tasks run in exactly this context, as for the stages of one request's
   * futures.
   */
  public Executor wrap(Executor executor) {
    return task -> executor.execute(wrap(task));
  }

  /** Inherits nothing. */
  Scope openAlone() {
    var scope = new Scope();
    CURRENT.set(this);
    return scope;
  }

  private RequestContext within(RequestContext outer) {
    var merged = new HashMap<>(outer.metadata);
    merged.putAll(metadata);
    return new RequestContext(
        orElse(correlationId, outer.correlationId),
        orElse(causationId, outer.causationId),
        orElse(user, outer.user),
        merged);
  }

  private static String orElse(String value, String fallback) {
    return value.isEmpty() ? fallback : value;
  }

  /** An open context. Use it with try-with-resources. */
  public static final class Scope implements AutoCloseable {
    private final Thread thread = Thread.currentThread();
    private final RequestContext outer = CURRENT.get();
    private boolean isClosed;

    private Scope() {}

    /**
     * Restores the previous context.
     *
     * @throws IllegalStateException on another thread than the one that opened it
     */
    @Override
    public void close() {
      if (!thread.equals(Thread.currentThread())) {
        throw new IllegalStateException(
            "another thread has opened this request context: close it there, and pass it on with"
                + " wrap()");
      }
      if (!isClosed) {
        isClosed = true;
        CURRENT.set(outer);
      }
    }
  }
}
