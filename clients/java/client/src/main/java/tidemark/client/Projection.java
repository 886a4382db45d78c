package tidemark.client;

import static java.util.Objects.requireNonNull;
import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.concurrent.Callable;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicBoolean;

/**
 * Keeps a read model up to date, and applies each event exactly once.
 *
 * <p>Of the instances with one name, one is active and the others stand by. The name only spares
 * work: correctness rests on the compare-and-swap of the checkpoint.
 *
 * @param <E> its events
 * @param <T> a transaction of its store
 */
public final class Projection<E, T> {
  /**
   * Applies events to the read model.
   *
   * @param <E> the events
   * @param <T> the transaction
   */
  @FunctionalInterface
  public interface Handler<E, T> {
    /**
     * Runs in the transaction that stores the checkpoint, and must not end it. If it throws, the
     * batch is rolled back and the projection ends.
     */
    void apply(T transaction, List<Decoded<E>> batch) throws Exception;
  }

  /** An idle projection looks for a reset of its checkpoint this often. */
  private static final long IDLE_MS = 500;

  private static final long STANDBY_MS = 250;
  private static final long REPORT_EVERY_MS = 5000;
  private static final long POLL_MAX_MS = 50;

  /** Stored as {@code POSITION INCARNATION@CLUSTER}, or as the empty string. */
  private record Checkpoint(Position position, String origin) {
    static Checkpoint parse(String text) {
      int space = text.indexOf(' ');
      return space < 0
          ? new Checkpoint(Position.START, "")
          : new Checkpoint(Position.parse(text.substring(0, space)), text.substring(space + 1));
    }
  }

  private final Client client;
  private final String boundary;
  private final String name;
  private final Selection<E> events;
  private final Store<T> store;
  private final Handler<E, T> handler;

  /** {@code name} is its subscriber name in the boundary, and the key of its checkpoint. */
  public Projection(
      Client client,
      String boundary,
      String name,
      Selection<E> events,
      Store<T> store,
      Handler<E, T> handler) {
    this.client = requireNonNull(client);
    this.boundary = requireNonNull(boundary);
    this.name = Options.named("the name of the projection", name);
    this.events = requireNonNull(events);
    this.store = requireNonNull(store);
    this.handler = requireNonNull(handler);
  }

  /**
   * Applies events until the thread is interrupted, which it stays. It waits for an unavailable
   * cluster for ever.
   */
  public void run() {
    while (!Thread.currentThread().isInterrupted()) {
      try {
        follow(null);
      } catch (UnavailableException e) {
        LOG.log(
            Level.WARNING, "the projection {0} waits for the cluster: {1}", name, e.getMessage());
      } catch (CancellationException e) {
        if (!Thread.currentThread().isInterrupted()) {
          throw e;
        }
      }
    }
  }

  /**
   * Applies the events that were saved before this call, or waits until the active instance has.
   */
  public void catchUp() {
    Position target = latestMatch(client);
    do {
      follow(target);
    } while (!hasReached(target));
  }

  /**
   * Waits until the read model shows all events that were saved before this call. The projection
   * may run in another process.
   *
   * @throws ProjectionException if that takes longer than {@code timeout}
   */
  public void await(Duration timeout) {
    long deadline = now() + Time.timeout("timeout", timeout);
    Position target = latestMatch(client.withTimeout(timeout));
    for (int polls = 1; !hasReached(target); polls++) {
      if (now() >= deadline) {
        throw new ProjectionException(
            name, "has not caught up in time: check that it is running", null);
      }
      client.calls.loop().pause(Time.backoff(polls, 1, POLL_MAX_MS));
    }
  }

  /**
   * Calls {@code clear} and empties the checkpoint in one transaction. The active instance then
   * rebuilds the read model.
   */
  public void reset(Store.Change<T> clear) {
    while (!inStore(() -> store.advance(name, store.checkpoint(name), "", clear))) {
      Futures.checkInterrupt();
    }
  }

  /**
   * Ends at {@code target}, if there is one, or when another instance has the name or has changed
   * the checkpoint.
   */
  private void follow(Position target) {
    String checkpoint = checkpoint();
    var start =
        new SubscribeOptions()
            .query(events)
            .after(Checkpoint.parse(checkpoint).position)
            .name(name);
    var feed = new SubscriptionFeed(client.calls, start.request.setBoundary(boundary));
    try {
      applyFrom(checkpoint, feed, target);
    } catch (ApiException e) {
      if (!SubscriptionFeed.isAboutName(e.reason())) {
        throw e;
      }
      client.calls.loop().pause(STANDBY_MS);
    } finally {
      feed.shutDown();
    }
  }

  private void applyFrom(String first, SubscriptionFeed feed, Position target) {
    String checkpoint = first;
    String reported = "";
    long reportAt = 0;
    SubscriptionFeed.Batch latest = null;
    for (boolean isDone = false; !isDone; ) {
      Futures.checkInterrupt();
      // If nothing comes, the latest batch has the position of the checkpoint, and is not applied
      // again.
      latest = feed.poll(IDLE_MS).orElse(latest);
      if (latest == null || latest.position() == null) {
        continue;
      }
      String next = next(checkpoint, latest);
      if (!(next.equals(checkpoint)
          ? checkpoint().equals(next)
          : apply(checkpoint, next, latest))) {
        return;
      }
      checkpoint = next;
      isDone = target != null && !target.isAfter(latest.position());
      // The cluster's copy of the position holds retention back, and shows the lag.
      if (!next.equals(reported) && (isDone || now() >= reportAt)) {
        feed.commit(latest.position());
        reported = next;
        reportAt = now() + REPORT_EVERY_MS;
      }
    }
  }

  private String next(String checkpoint, SubscriptionFeed.Batch batch) {
    String known = Checkpoint.parse(checkpoint).origin;
    if (!batch.origin().startsWith(known) && !known.startsWith(batch.origin())) {
      throw new ProjectionException(
          name,
          "has a checkpoint of another log, such as the one before a restore: reset it",
          null);
    }
    return batch.position() + " " + (known.startsWith(batch.origin()) ? known : batch.origin());
  }

  private boolean apply(String checkpoint, String next, SubscriptionFeed.Batch batch) {
    List<Event> stored =
        batch.items().stream().filter(Event.class::isInstance).map(Event.class::cast).toList();
    List<Decoded<E>> decoded =
        stored.stream().map(event -> new Decoded<>(events.decode(event), event)).toList();
    Store.Change<T> change =
        decoded.isEmpty() ? transaction -> {} : transaction -> handler.apply(transaction, decoded);
    var isOurs = new AtomicBoolean();
    client.inProcessSpan(
        stored, () -> isOurs.set(inStore(() -> store.advance(name, checkpoint, next, change))));
    return isOurs.get();
  }

  private Position latestMatch(Client reader) {
    return reader.read(boundary, events, read -> read.descending().count(1)).toList().stream()
        .map(Event::position)
        .findFirst()
        .orElse(Position.START);
  }

  private boolean hasReached(Position target) {
    return !target.isAfter(Checkpoint.parse(checkpoint()).position);
  }

  private String checkpoint() {
    return inStore(() -> store.checkpoint(name));
  }

  private <R> R inStore(Callable<R> work) {
    try {
      return work.call();
    } catch (RuntimeException e) {
      throw e;
    } catch (Exception e) {
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      // A pool or a driver reports an interrupt with an exception of its own.
      Futures.checkInterrupt();
      throw new ProjectionException(name, "has failed in its database: " + e.getMessage(), e);
    }
  }
}
