package tidemark.client;

import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Time.now;

import io.grpc.Status;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BiFunction;
import tidemark.v1.Reason;

/** The attempts of one call, or those of a stream since it broke. */
final class Attempts {
  private static final int SLOWEST_BYTES_PER_SECOND = 32 << 10;

  private static final long PAUSE_FIRST_MS = 20;

  /** Short enough that a save lands soon after an election, which takes about a second. */
  private static final long PAUSE_MAX_MS = 250;

  /** An attempt that had less time than this says nothing about its node when it times out. */
  private static final long TIME_TO_RESPOND_MS = 1000;

  final long deadline;

  /** An attempt of this call may have taken effect. */
  boolean mayBeWritten;

  /** An attempt of an earlier call may have taken effect. */
  boolean isRetry;

  /** One attempt may take all the time of the call. */
  boolean isLong;

  private int uploadBytes;

  private final Cluster cluster;
  private final Bond bond;
  private int failures;
  private boolean hasRenewed;
  private Failure last;
  private long lastAt;

  Attempts(Calls calls, Bond bond) {
    this.bond = bond;
    cluster = calls.cluster();
    deadline = now() + calls.timeoutMs();
  }

  /**
   * Gives each attempt of an upload the time that all open ones need on the slowest link, unless
   * the application has chosen the timeout of attempts. Otherwise each new attempt would begin the
   * upload again. It counts as open until {@code result} is done. Called on the loop.
   */
  void beginUpload(int requestBytes, CompletableFuture<?> result) {
    boolean isDefault = cluster.settings.attemptTimeoutMs() == Options.ATTEMPT_TIMEOUT_MS;
    if (requestBytes > Pool.UPLOAD_BYTES_MIN && isDefault) {
      uploadBytes = requestBytes;
      cluster.uploadBytes.addAndGet(requestBytes);
      onDone(result, (value, thrown) -> cluster.uploadBytes.addAndGet(-requestBytes));
    }
  }

  /** Tries one node after the other, until {@code result} is done. */
  <T> void repeat(
      CompletableFuture<T> result,
      Map<String, String> headers,
      BiFunction<Node, Attempt, CompletableFuture<T>> call) {
    Node node = cluster.topology.preferred();
    onDone(
        guarded(() -> call.apply(node, next(headers, result))),
        (response, thrown) -> {
          if (thrown == null) {
            node.succeeded();
            result.complete(response);
          } else if (!result.isDone()) {
            onDone(
                failed(node, thrown),
                (paused, last) -> {
                  if (last != null) {
                    result.completeExceptionally(last);
                  } else if (!result.isDone()) {
                    repeat(result, headers, call);
                  }
                });
          }
        });
  }

  /** Throws if there is no next attempt. */
  Attempt next(Map<String, String> headers, CompletableFuture<?> call) {
    cluster.enter();
    if (now() >= deadline) {
      throw new UnavailableException(last == null ? null : last.exception());
    }
    long timeoutMs = cluster.settings.attemptTimeoutMs();
    if (uploadBytes > 0) {
      timeoutMs += 1000 * (cluster.uploadBytes.get() / SLOWEST_BYTES_PER_SECOND);
    }
    long end = isLong ? deadline : Math.min(deadline, now() + timeoutMs);
    return new Attempt(end, bond, headers, call);
  }

  /** Gives the pause before the next attempt, or fails with what ends the call. */
  CompletableFuture<Void> failed(Node node, Throwable thrown) {
    if (!(thrown instanceof Failure failure)) {
      return failedFuture(thrown);
    }
    // A short timeout of the caller does not count against the node.
    if (now() < deadline && !cluster.loop.isClosed()) {
      cluster.topology.learnFrom(node, failure);
    }
    return guarded(() -> cluster.loop.sleep(Math.min(nextPause(failure), deadline - now())));
  }

  /** Throws if the failure is final. */
  long nextPause(Failure failure) {
    Failure.Again again = failure.rule().again();
    if (failure.reason() == Reason.UNAUTHENTICATED
        && cluster.connector.credentialsCanChange()
        && !hasRenewed) {
      again = Failure.Again.AT_ONCE;
      hasRenewed = true;
    }
    if (again == Failure.Again.NO
        || (again == Failure.Again.IF_MAYBE_WRITTEN && !mayBeWritten && !isRetry)) {
      throw failure.exception();
    }
    mayBeWritten |= failure.mayBeWritten();
    remember(failure);
    int before = again == Failure.Again.AT_ONCE ? failures : Math.max(failures, 1);
    failures = before + 1;
    if (before == 0) {
      return 0;
    }
    // With jitter, so that thousands of calls that failed together do not come back together.
    long longest = Time.backoff(before, PAUSE_FIRST_MS, PAUSE_MAX_MS);
    return ThreadLocalRandom.current().nextLong(longest / 2, longest + 1);
  }

  /**
   * The deadline of the call cuts its last attempt short. That timeout must not hide why the others
   * failed.
   */
  private void remember(Failure failure) {
    boolean isTimeout =
        failure.code() == Status.Code.DEADLINE_EXCEEDED || failure.code() == Status.Code.CANCELLED;
    if (!isTimeout || last == null || deadline >= lastAt + TIME_TO_RESPOND_MS) {
      last = failure;
      lastAt = now();
    }
  }
}
