package tidemark.client;

import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import java.lang.System.Logger.Level;
import java.util.concurrent.Callable;
import java.util.function.Consumer;
import java.util.function.LongSupplier;
import java.util.function.Supplier;

/** The store of one projection, with unchecked exceptions. */
record Database<T>(Store<T> store, String name, Loop loop) {
  private static final long PAUSE_FIRST_MS = 50;
  private static final long PAUSE_MAX_MS = 5000;

  /** The store has failed in a way that may pass. It never leaves the client. */
  private static final class Outage extends RuntimeException {
    private static final long serialVersionUID = 1;

    private final RuntimeException failure;

    Outage(RuntimeException failure) {
      super(null, failure, false, false);
      this.failure = failure;
    }
  }

  String checkpoint() {
    return call(() -> store.checkpoint(name));
  }

  boolean advance(String expected, String next, Store.Change<T> change) {
    return call(() -> store.advance(name, expected, next, change));
  }

  static boolean isOutage(Throwable thrown) {
    return thrown instanceof Outage;
  }

  /** Outlasts outages for up to {@code patienceMs} each. */
  Patience patience(long patienceMs, Consumer<RuntimeException> onOutage) {
    LongSupplier limit = () -> patienceMs == Time.FOREVER ? Long.MAX_VALUE : now() + patienceMs;
    return new Patience(this, limit, onOutage);
  }

  /** Outlasts outages up to the deadline, whenever they begin. */
  Patience patienceUntil(long deadline) {
    return new Patience(this, () -> deadline, outage -> {});
  }

  private <R> R call(Callable<R> work) {
    try {
      return work.call();
    } catch (Exception e) {
      if (e instanceof InterruptedException) {
        Thread.currentThread().interrupt();
      }
      boolean isTransient = store.isTransient(e);
      if (isTransient || !(e instanceof RuntimeException)) {
        // A pool or a driver reports an interrupt with an exception of its own.
        Futures.checkInterrupt();
      }
      String problem = "has failed in its database or in its function: " + e;
      RuntimeException failure =
          e instanceof RuntimeException unchecked
              ? unchecked
              : new ProjectionException(name, problem, e);
      throw isTransient ? new Outage(failure) : failure;
    }
  }

  /** Repeats work on the store while that fails in ways that may pass. */
  static final class Patience {
    private final Database<?> database;

    /** When to give up on an outage that begins now. */
    private final LongSupplier limit;

    private final Consumer<RuntimeException> onOutage;
    private int failures;
    private long giveUpAt;

    private Patience(
        Database<?> database, LongSupplier limit, Consumer<RuntimeException> onOutage) {
      this.database = database;
      this.limit = limit;
      this.onOutage = onOutage;
    }

    /** {@code work} must load the checkpoint anew, because a commit may have happened. */
    <R> R outlast(Supplier<R> work) {
      while (true) {
        try {
          return work.get();
        } catch (Outage outage) {
          pause(outage.failure);
        }
      }
    }

    /** The next failure begins a new outage. */
    void recovered() {
      failures = 0;
    }

    private void pause(RuntimeException failure) {
      if (failures++ == 0) {
        giveUpAt = limit.getAsLong();
      }
      if (now() >= giveUpAt) {
        throw failure;
      }
      Throwable cause =
          failure instanceof ProjectionException && failure.getCause() != null
              ? failure.getCause()
              : failure;
      LOG.log(
          Level.WARNING,
          "the projection {0} waits for its database: {1}",
          database.name,
          cause.getMessage());
      onOutage.accept(failure);
      database.loop.pause(
          Math.min(Time.backoff(failures, PAUSE_FIRST_MS, PAUSE_MAX_MS), giveUpAt - now()));
    }
  }
}
