package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static java.util.concurrent.TimeUnit.SECONDS;
import static tidemark.client.Futures.onDone;

import io.grpc.netty.shaded.io.netty.channel.EventLoopGroup;
import io.grpc.netty.shaded.io.netty.channel.nio.NioEventLoopGroup;
import java.util.HashSet;
import java.util.List;
import java.util.Set;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Future;
import java.util.concurrent.RejectedExecutionException;
import java.util.concurrent.ThreadFactory;
import java.util.function.Consumer;
import java.util.function.Supplier;

/**
 * The one thread that runs a client's connections, retries and timers.
 *
 * <p>Their state belongs to this thread, so it needs no locks. No code of the application runs
 * here.
 */
@SuppressWarnings("CollectionUndefinedEquality") // Futures are compared by identity.
final class Loop {
  /** Can be cancelled on the loop. */
  interface Timer {
    Timer NONE = () -> {};

    void cancel();
  }

  // Its successor is missing in the Netty of older releases of gRPC, which an application may pin.
  @SuppressWarnings("deprecation")
  final EventLoopGroup group = new NioEventLoopGroup(1, daemons("tidemark-loop"));

  private final Set<CompletableFuture<Void>> sleepers = new HashSet<>();

  /** Netty's own future would hold a monitor while it is awaited. */
  private final CompletableFuture<Void> ended = new CompletableFuture<>();

  private volatile boolean isClosed;

  static ThreadFactory daemons(String name) {
    return task -> {
      var thread = new Thread(task, name);
      thread.setDaemon(true);
      return thread;
    };
  }

  boolean isClosed() {
    return isClosed;
  }

  void checkOpen() {
    if (isClosed) {
      throw new ClosedException("client");
    }
  }

  /** Returns false if the loop has ended. */
  boolean execute(Runnable task) {
    try {
      group.execute(task);
      return true;
    } catch (RejectedExecutionException e) {
      return false;
    }
  }

  /**
   * Runs {@code start} on the loop. It gets the future to complete, which the caller may cancel.
   */
  <T> CompletableFuture<T> submit(Consumer<CompletableFuture<T>> start) {
    var result = new CompletableFuture<T>();
    Runnable task =
        () -> {
          try {
            checkOpen();
            start.accept(result);
          } catch (RuntimeException thrown) {
            result.completeExceptionally(thrown);
          }
        };
    if (!execute(task)) {
      result.completeExceptionally(new ClosedException("client"));
    }
    return result;
  }

  /** Runs {@code start} on the loop, and waits for its result on the calling thread. */
  <T> T await(Supplier<CompletableFuture<T>> start) {
    return Futures.await(submit(result -> Futures.forward(start.get(), result)));
  }

  /** Blocks the calling thread, until the client closes at the latest. */
  void pause(long ms) {
    await(() -> sleep(ms));
  }

  /** The task may never run if the client closes. */
  Timer schedule(long ms, Runnable task) {
    if (isClosed) {
      return Timer.NONE;
    }
    Future<?> scheduled = group.schedule(task, ms, MILLISECONDS);
    return () -> scheduled.cancel(false);
  }

  /** Ends early when the client closes, or when somebody completes the future. */
  CompletableFuture<Void> sleep(long ms) {
    if (isClosed) {
      return completedFuture(null);
    }
    var woken = new CompletableFuture<Void>();
    Timer timer = schedule(ms, () -> woken.complete(null));
    sleepers.add(woken);
    onDone(
        woken,
        (nothing, thrown) -> {
          timer.cancel();
          sleepers.remove(woken);
        });
    return woken;
  }

  /** Fails as "not sent" if {@code preparation}, which goes on, is not done in time. */
  <T> CompletableFuture<T> within(long ms, CompletableFuture<T> preparation) {
    if (preparation.isDone()) {
      return preparation;
    }
    var result = new CompletableFuture<T>();
    Timer timer =
        schedule(
            ms, () -> result.completeExceptionally(Failure.noAnswer(Failure.Outcome.NOT_SENT)));
    onDone(
        preparation,
        (value, thrown) -> {
          timer.cancel();
          Futures.complete(result, value, thrown);
        });
    return result;
  }

  /** Runs {@code last} on the loop, and waits until the thread has closed its sockets and ended. */
  @SuppressWarnings("FutureReturnValueIgnored")
  void close(Runnable last) {
    execute(() -> {
      if (!isClosed) {
        isClosed = true;
        try {
          last.run();
          List.copyOf(sleepers).forEach(sleeper -> sleeper.complete(null));
        } finally {
          // After what gRPC has queued for the connections.
          execute(() ->
              group.shutdownGracefully(0, 5, SECONDS).addListener(done -> ended.complete(null)));
        }
      }
    });
    ended.join();
  }
}
