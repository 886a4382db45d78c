package tidemark.client;

import static java.util.concurrent.CompletableFuture.failedFuture;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.CompletionException;
import java.util.concurrent.ExecutionException;
import java.util.concurrent.TimeoutException;
import java.util.function.BiConsumer;
import java.util.function.Supplier;

/**
 * Joins the asynchronous core to callbacks and to threads that wait.
 *
 * <p>A thread of a {@code ForkJoinPool} may run the tasks of other requests while it waits, so it
 * waits without its request context.
 */
final class Futures {
  private Futures() {}

  /** Calls back with the value, or with the exception as it was thrown. */
  @SuppressWarnings("FutureReturnValueIgnored")
  static <T> void onDone(CompletableFuture<T> future, BiConsumer<T, Throwable> callback) {
    future.handle((value, thrown) -> {
      try {
        callback.accept(value, unwrap(thrown));
      } catch (RuntimeException | Error bug) {
        LOG.log(Level.ERROR, "a callback of the client has failed", bug);
      }
      return null;
    });
  }

  /** Turns an exception of {@code start} into a failed future. */
  static <T> CompletableFuture<T> guarded(Supplier<CompletableFuture<T>> start) {
    try {
      return start.get();
    } catch (RuntimeException | LinkageError thrown) {
      return failedFuture(thrown);
    }
  }

  static <T> void forward(CompletableFuture<T> from, CompletableFuture<T> to) {
    onDone(from, (value, thrown) -> complete(to, value, thrown));
  }

  static <T> void complete(CompletableFuture<T> future, T value, Throwable thrown) {
    if (thrown == null) {
      future.complete(value);
    } else {
      future.completeExceptionally(thrown);
    }
  }

  static Throwable unwrap(Throwable thrown) {
    return thrown instanceof CompletionException ? thrown.getCause() : thrown;
  }

  /** Waits for the result. An interrupt cancels the future. */
  static <T> T await(CompletableFuture<T> future) {
    try (var _ = RequestContext.EMPTY.openAlone()) {
      return future.get();
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      // A result that has come meanwhile is worth more than the interrupt, which stays set.
      if (future.cancel(false)) {
        throw interrupted();
      }
      return resultOf(future);
    } catch (ExecutionException e) {
      return resultOf(future);
    }
  }

  /** Tells whether the future is done in time. It goes on if the wait ends first. */
  static boolean isDoneWithin(CompletableFuture<?> future, long timeoutMs) {
    try (var _ = RequestContext.EMPTY.openAlone()) {
      future.get(timeoutMs, MILLISECONDS);
      return true;
    } catch (InterruptedException e) {
      Thread.currentThread().interrupt();
      throw interrupted();
    } catch (ExecutionException | TimeoutException e) {
      return future.isDone();
    }
  }

  /** Waits whatever happens, and throws with the stack of the calling thread. */
  static <T> T resultOf(CompletableFuture<T> future) {
    try (var _ = RequestContext.EMPTY.openAlone()) {
      return future.join();
    } catch (CompletionException e) {
      if (e.getCause() instanceof TidemarkException ours) {
        ours.fillInStackTrace();
      }
      throw e.getCause() instanceof RuntimeException cause ? cause : e;
    }
  }

  static void checkInterrupt() {
    if (Thread.currentThread().isInterrupted()) {
      throw interrupted();
    }
  }

  private static CancellationException interrupted() {
    return new CancellationException("the thread was interrupted");
  }
}
