package tidemark.client;

import static java.util.concurrent.TimeUnit.SECONDS;
import static tidemark.client.Time.now;

import java.util.concurrent.CompletableFuture;
import java.util.concurrent.FutureTask;
import java.util.concurrent.LinkedBlockingQueue;
import java.util.concurrent.ThreadPoolExecutor;
import java.util.function.Supplier;

/**
 * Runs the steps of {@link Projection#await} on other threads, so that the caller can give them up.
 * A store may hang in its pool, behind a lock or on a silent server, and JDBC has no common limit.
 */
final class Polls {
  /** However many callers give up on a database that hangs, only so many threads stay behind. */
  private static final int THREADS_MAX = 8;

  private static final long THREAD_IDLE_SECONDS = 10;

  /** A step that is under way at the deadline gets this long to end. */
  private static final long GRACE_MS = 100;

  private final String name;
  private final ThreadPoolExecutor threads =
      new ThreadPoolExecutor(
          THREADS_MAX,
          THREADS_MAX,
          THREAD_IDLE_SECONDS,
          SECONDS,
          new LinkedBlockingQueue<>(),
          Loop.daemons("tidemark-await"));

  Polls(String name) {
    this.name = name;
    threads.allowCoreThreadTimeOut(true);
  }

  /** The result of {@code step}, which is interrupted if it outlasts the deadline. */
  <R> R before(long deadline, Supplier<R> step) {
    var result = new CompletableFuture<R>();
    var task = new FutureTask<>(() -> complete(result, step));
    threads.execute(task);
    try {
      if (!Futures.isDoneWithin(result, deadline + GRACE_MS - now())) {
        throw new ProjectionException(
            name, "has not caught up in time: its database or the cluster does not respond", null);
      }
      return Futures.resultOf(result);
    } finally {
      if (!result.isDone()) {
        task.cancel(true);
        threads.remove(task);
      }
    }
  }

  private static <R> boolean complete(CompletableFuture<R> result, Supplier<R> step) {
    try {
      return result.complete(step.get());
    } catch (RuntimeException | Error thrown) {
      return result.completeExceptionally(thrown);
    }
  }
}
