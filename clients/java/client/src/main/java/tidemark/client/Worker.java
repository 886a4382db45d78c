package tidemark.client;

import static java.util.Objects.requireNonNull;
import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.atomic.AtomicReference;

/**
 * Handles the events of a consumer group, several at a time.
 *
 * <p>An event is delivered again if the worker is lost before its result is stored, so handlers
 * should be idempotent. When its node fails, the worker goes on at another one. Once it has
 * started, it waits for its cluster for ever.
 */
public final class Worker implements AutoCloseable {
  /** Handles one event, on a thread of the worker. */
  @FunctionalInterface
  public interface Handler {
    /**
     * If it returns, the event is acknowledged. If it throws, the event comes again after the
     * group's backoff, and is parked after its last attempt; see also {@link RetryAfterException}
     * and {@link ParkException}.
     */
    void handle(Work work) throws Exception;
  }

  /**
   * What a worker has done.
   *
   * @param acked events that were handled
   * @param failed failures after which the event is delivered again
   * @param parked by a handler, or after their last attempt
   * @param givenBack at the end, without using up an attempt
   * @param unconfirmed results that no node has confirmed. These events may have been delivered
   *     again
   */
  public record Summary(long acked, long failed, long parked, long givenBack, long unconfirmed) {}

  private final Calls calls;
  private final WorkerOptions options;
  private final AtomicReference<WorkerRun> running = new AtomicReference<>();
  private volatile boolean isStopped;

  Worker(Calls calls, WorkerOptions options) {
    if (options.changesQuery && !options.opening.hasCreate()) {
      throw new IllegalArgumentException("changeQuery() needs a query: give create() too");
    }
    this.calls = calls;
    this.options = options;
  }

  /**
   * Handles events until the worker is stopped. An interrupt stops it too, and the thread stays
   * interrupted.
   *
   * @throws ApiException if a node refuses the worker, as after its group was deleted. The handlers
   *     finish first
   */
  public Summary run(Handler handler) {
    var run = new WorkerRun(calls, options, handler);
    if (!running.compareAndSet(null, run)) {
      throw new IllegalStateException(
          "this worker runs already: make another one, or raise its concurrency");
    }
    try {
      run.start(() -> isStopped);
      try {
        run.result.get();
      } catch (InterruptedException e) {
        stop();
        Thread.currentThread().interrupt();
      } catch (ExecutionException e) {
        LOG.log(Level.DEBUG, "a worker has ended: {0}", e.getMessage());
      }
      return Futures.resultOf(run.result);
    } finally {
      running.set(null);
    }
  }

  /**
   * Gives what runs a worker with the same options, and can be stopped and started again. It is not
   * started yet, and is independent of this object.
   */
  public Background inBackground(Handler handler) {
    requireNonNull(handler);
    return new Background(
        "worker of " + options.opening.getGroup(),
        Time.FOREVER,
        () -> new Worker(calls, options).run(handler));
  }

  /**
   * Takes no more events, and returns at once. Handlers have their grace to finish; then they are
   * interrupted, and their events go back to the group.
   */
  public void stop() {
    isStopped = true;
    WorkerRun run = running.get();
    if (run != null) {
      calls.loop().execute(run::stop);
    }
  }

  /**
   * Stops the worker and waits until it has ended, as a shutdown hook must. A handler calls {@link
   * #stop} instead.
   */
  @Override
  public void close() {
    stop();
    WorkerRun run = running.get();
    if (run != null) {
      run.result.handle((summary, thrown) -> summary).join();
    }
  }
}
