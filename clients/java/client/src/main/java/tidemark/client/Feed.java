package tidemark.client;

import io.grpc.MethodDescriptor;
import java.util.Optional;
import java.util.concurrent.CompletableFuture;

/**
 * Hands the batches of a stream to a thread of the application. The next is asked for when the last
 * is used up.
 */
abstract class Feed<Q, R, B> extends ResumingStream<Q, R> {
  private final String what;
  private volatile CompletableFuture<B> pending;
  private volatile boolean isClosed;

  Feed(String what, Calls calls, Bond bond, MethodDescriptor<Q, R> method, long silenceMaxMs) {
    super(calls, bond, method, silenceMaxMs);
    this.what = what;
  }

  /** Runs on the loop, and may throw a {@link Failure}. */
  abstract B batchOf(R message, Call<Q, R> call);

  @Override
  final void receive(R message, Call<Q, R> call) {
    pending.complete(batchOf(message, call));
  }

  @Override
  final void fail(Throwable why) {
    pending.completeExceptionally(why);
  }

  final void checkOpen() {
    calls.loop().checkOpen();
    if (isClosed) {
      throw new ClosedException(what);
    }
  }

  /** Waits for the next batch. A caller who gives up loses neither an event nor the stream. */
  final Optional<B> poll(long timeoutMs) {
    CompletableFuture<B> next = pending;
    if (next == null) {
      next = new CompletableFuture<>();
      pending = next;
      calls.loop().execute(this::demand);
    }
    // After the assignment, so that a close either shows here or ends the future.
    checkOpen();
    if (!Futures.isDoneWithin(next, timeoutMs)) {
      return Optional.empty();
    }
    pending = null;
    return Optional.of(Futures.resultOf(next));
  }

  /** Any thread may call it. The stream ends before later calls of the client begin. */
  final void shutDown() {
    isClosed = true;
    calls
        .loop()
        .execute(() -> {
          close();
          CompletableFuture<B> next = pending;
          if (next != null) {
            next.completeExceptionally(new ClosedException(what));
          }
        });
  }
}
