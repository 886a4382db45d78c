package tidemark.client;

import static java.util.Objects.requireNonNull;
import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import java.lang.System.Logger.Level;
import java.time.Duration;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.Consumer;
import java.util.function.Supplier;
import java.util.function.UnaryOperator;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tidemark.v1.Reason;

/**
 * Keeps a read model up to date, and applies each event exactly once.
 *
 * <p>Of the instances with one name, one is active and the others stand by. The name only spares
 * work: correctness rests on the compare-and-swap of the checkpoint. A transaction has whole saves.
 *
 * <p>The checkpoint knows its boundary, its history and its selection. If one of them no longer
 * fits, the methods throw a {@link ProjectionException}; or an {@link ApiException} with the reason
 * {@code HISTORY_LOST} if a restore has lost events that were applied.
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
     * batch is rolled back. Unless the store {@linkplain Store#isTransient expects the failure to
     * pass}, the projection then ends, after it has looked for the failing save in one more
     * transaction that is rolled back.
     */
    void apply(T transaction, List<Decoded<E>> batch) throws Exception;
  }

  private static final long POLL_MAX_MS = 50;
  private static final long STOP_TIMEOUT_MS = 20_000;

  final Client client;
  final String boundary;
  final String name;
  final Selection<E> events;
  final Database<T> database;
  final Handler<E, T> handler;
  final Set<Position> skipped;
  final SelectionCheck selectionCheck;
  private final Polls polls;

  /** The calls of this object that stand by. */
  final AtomicInteger standbys = new AtomicInteger();

  /** {@code name} is its subscriber name in the boundary, and the key of its checkpoint. */
  public Projection(
      Client client,
      String boundary,
      String name,
      Selection<E> events,
      Store<T> store,
      Handler<E, T> handler) {
    this(client, boundary, name, events, store, handler, Set.of());
  }

  private Projection(
      Client client,
      String boundary,
      String name,
      Selection<E> events,
      Store<T> store,
      Handler<E, T> handler,
      Set<Position> skipped) {
    this.client = requireNonNull(client);
    this.boundary = requireNonNull(boundary);
    this.name = Options.named("the name of the projection", name);
    this.events = requireNonNull(events);
    this.handler = requireNonNull(handler);
    this.skipped = skipped;
    database = new Database<>(requireNonNull(store), name, client.calls.loop());
    selectionCheck = new SelectionCheck(name, events);
    polls = new Polls(name);
  }

  /**
   * A copy that neither decodes nor applies the events at these positions, and warns of each. It is
   * the way past an event that cannot be applied. The other events of its save are applied.
   */
  public Projection<E, T> skipping(Position... positions) {
    Set<Position> all =
        Stream.concat(skipped.stream(), Stream.of(positions)).collect(Collectors.toSet());
    return new Projection<>(client, boundary, name, events, database.store(), handler, all);
  }

  /**
   * Applies events until the thread is interrupted, which it stays. It waits for ever for an
   * unavailable cluster or database. A failure that ends it is also reported to the cluster.
   */
  public void run() {
    var run = new ProjectionRun<>(this, Time.FOREVER);
    run.reporting(() -> {
      while (!Thread.currentThread().isInterrupted()) {
        try {
          run.follow(null);
        } catch (UnavailableException e) {
          LOG.log(
              Level.WARNING, "the projection {0} waits for the cluster: {1}", name, e.getMessage());
        } catch (CancellationException e) {
          if (!Thread.currentThread().isInterrupted()) {
            throw e;
          }
        }
      }
    });
  }

  /** Gives what calls {@link #run}, and can be stopped and started again. It is not started yet. */
  public Background inBackground() {
    return new Background("projection " + name, STOP_TIMEOUT_MS, this::run);
  }

  /** Whether this object runs, and waits because another instance is active. */
  public boolean isStandingBy() {
    return standbys.get() > 0;
  }

  /**
   * Applies the events that were saved before this call, or waits until the active instance has. It
   * waits for an unavailable database for the request timeout.
   */
  public void catchUp() {
    var run = new ProjectionRun<>(this, client.calls.timeoutMs());
    run.reporting(() -> {
      Position target = latestMatch(client);
      boolean isDone = false;
      while (!isDone) {
        isDone =
            run.follow(target)
                || (run.isStandingBy()
                    && run.patience.outlast(
                        () -> shows(target, client.calls, History.of(client.calls, boundary))));
      }
    });
  }

  /**
   * Waits until the read model shows all events that were saved before this call. The projection
   * may run in another process. The store is read on other threads, so the timeout also holds if
   * the database does not respond.
   *
   * @throws ProjectionException if that takes longer than {@code timeout}, or if the read model was
   *     built with a selection that lacks events of this one
   */
  public void await(Duration timeout) {
    long deadline = now() + Time.timeout("timeout", timeout);
    Client timed = client.withTimeout(timeout);
    Position target = latestMatch(timed);
    History history = polls.before(deadline, () -> History.of(timed.calls, boundary));
    Supplier<Boolean> poll =
        () -> polls.before(deadline, () -> shows(target, timed.calls, history));
    for (int round = 1; ; round++) {
      if (database.patienceUntil(deadline).outlast(poll)) {
        return;
      }
      if (now() >= deadline) {
        throw new ProjectionException(
            name, "has not caught up in time: check that it is running", null);
      }
      client.calls.loop().pause(Math.min(Time.backoff(round, 1, POLL_MAX_MS), deadline - now()));
    }
  }

  /**
   * Calls {@code clear} and empties the checkpoint in one transaction. The active instance then
   * rebuilds the read model.
   *
   * @throws ProjectionException if retention has removed events that a rebuild would need. Nothing
   *     changes then; see {@link #resetAcceptingPartial}
   */
  public void reset(Store.Change<T> clear) {
    Position cut = cut();
    empty(
        clear,
        stored -> {
          if (cut.isAfter(Position.START) && !stored.isEmpty()) {
            throw new ProjectionException(
                name,
                ("cannot be rebuilt whole, because retention has removed the events of %s up to %s:"
                        + " keep it, or call resetAcceptingPartial()")
                    .formatted(boundary, cut),
                null);
          }
        });
  }

  /** As {@link #reset}, also if the rebuild will lack removed events. It needs no cluster. */
  public void resetAcceptingPartial(Store.Change<T> clear) {
    empty(clear, stored -> {});
  }

  /**
   * Lets the projection go on with this selection, although that differs from the one in its
   * checkpoint on earlier events. The read model stays as it is. Stop the instances with the old
   * selection first.
   */
  public void acceptSelection() {
    History history = History.of(client.calls, boundary);
    swap(
        stored ->
            stored.isEmpty()
                ? stored
                : Checkpoint.parse(name, stored).in(history, name).with(events).text(),
        transaction -> {});
  }

  private void empty(Store.Change<T> clear, Consumer<String> check) {
    swap(
        stored -> {
          check.accept(stored);
          return "";
        },
        clear);
    new Reports(client.calls, boundary, name).reset();
  }

  private void swap(UnaryOperator<String> next, Store.Change<T> change) {
    Database.Patience patience = database.patience(client.calls.timeoutMs(), outage -> {});
    Supplier<Boolean> attempt =
        () -> {
          String stored = database.checkpoint();
          return database.advance(stored, next.apply(stored), change);
        };
    while (!patience.outlast(attempt)) {
      Futures.checkInterrupt();
    }
  }

  private Position cut() {
    try {
      return History.of(client.calls, boundary).cut();
    } catch (ApiException e) {
      if (e.reason() != Reason.BOUNDARY_UNKNOWN) {
        throw e;
      }
      return Position.START;
    }
  }

  private Position latestMatch(Client reader) {
    return reader.read(boundary, events, read -> read.descending().count(1)).toList().stream()
        .map(Event::position)
        .findFirst()
        .orElse(Position.START);
  }

  private boolean shows(Position target, Calls calls, History history) {
    Checkpoint checkpoint = Checkpoint.parse(name, database.checkpoint()).in(history, name);
    if (target.isAfter(checkpoint.position())) {
      return false;
    }
    selectionCheck.requireCovered(calls, checkpoint, history);
    return true;
  }
}
