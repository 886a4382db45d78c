package tidemark.client;

import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.onDone;

import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.Executor;
import java.util.concurrent.RejectedExecutionException;
import java.util.function.BiFunction;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetWriteResultRequest;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.WriteResult;

/** One save, with one idempotency key for all its attempts and retries. */
record Save(SaveEventsRequest request, Bond bond) {
  /** Begins the fingerprint by which a save is recognised within another request context. */
  private static final String CONTEXT_FINGERPRINT = "context:";

  static Save of(String boundary, List<NewEvent> events, SaveOptions options, Bond bond) {
    SaveEventsRequest.Builder builder = options.request.setBoundary(boundary);
    events.forEach(NewEvent::check);
    events.forEach(event -> builder.addEvents(event.toMessage()));
    if (builder.getIdempotencyKey().isEmpty()) {
      builder.setIdempotencyKey(newKey());
    }
    return new Save(builder.build(), bond);
  }

  /** Comes before {@link #stamped}, so that the fingerprint does not depend on the context. */
  Save fingerprinted() {
    String fingerprint =
        CONTEXT_FINGERPRINT
            + Sha256.hex(request.toBuilder().clearIdempotencyKey().build().toByteArray());
    return new Save(request.toBuilder().setFingerprint(fingerprint).build(), bond);
  }

  Save stamped(RequestContext context) {
    if (context.equals(RequestContext.EMPTY)) {
      return this;
    }
    SaveEventsRequest.Builder stamped = request.toBuilder();
    Stamps.add(context, stamped);
    return new Save(stamped.build(), bond);
  }

  /** A UUID of version 7 (RFC 9562): nodes find the keys of one time faster than others. */
  static String newKey() {
    UUID random = UUID.randomUUID();
    long high =
        (System.currentTimeMillis() << 16) | 0x7000 | (random.getMostSignificantBits() & 0xfff);
    return new UUID(high, random.getLeastSignificantBits()).toString();
  }

  Written send(Calls calls) {
    Futures.checkInterrupt();
    return Futures.await(start(calls, false, Runnable::run));
  }

  CompletableFuture<Written> sendAsync(Calls calls) {
    return start(
        calls,
        false,
        task -> {
          try {
            calls.cluster().callbacks.execute(task);
          } catch (RejectedExecutionException closed) {
            task.run();
          }
        });
  }

  Written retry(Calls calls) {
    Futures.checkInterrupt();
    Cluster cluster = calls.cluster();
    String pinned = cluster.connector.identity.text();
    // This client may have pinned the same cluster before it had its nonce.
    if (!pinned.isEmpty()
        && !pinned.equals(bond.identity())
        && bond.identity().startsWith(pinned)) {
      CompletableFuture<Void> refreshed =
          cluster.loop.submit(done -> Futures.forward(cluster.topology.refresh(), done));
      Futures.isDoneWithin(refreshed, calls.timeoutMs());
    }
    return Futures.await(start(calls, true, Runnable::run));
  }

  private CompletableFuture<Written> start(Calls calls, boolean isRetry, Executor completer) {
    Cluster cluster = calls.cluster();
    Tracing.SaveSpan span = cluster.settings.tracing().startSave(request.getBoundary());
    var attempts = new Attempts(calls, bond);
    attempts.isRetry = isRetry;
    int requestBytes = request.getSerializedSize();
    BiFunction<Node, Attempt, CompletableFuture<WriteResult>> call =
        (node, attempt) -> {
          if (attempts.mayBeWritten) {
            bond.fix();
          }
          return span.attempt(
              node.address,
              request,
              traced ->
                  SaveLimits.check(node, traced, attempt)
                      .thenCompose(fits -> sendTo(node, traced, attempt)));
        };
    CompletableFuture<WriteResult> sent =
        cluster.loop.submit(result -> {
          attempts.beginUpload(requestBytes, result);
          cluster.room.enter(
              attempts.deadline, result, () -> attempts.repeat(result, Map.of(), call));
        });
    var written = new CompletableFuture<Written>();
    onDone(
        sent,
        (result, thrown) -> {
          span.end(thrown == null);
          if (thrown == null) {
            completer.execute(() -> written.complete(Written.of(result)));
          } else {
            Throwable verdict = isUnknown(thrown, attempts) ? unknown(calls, thrown) : thrown;
            completer.execute(() -> written.completeExceptionally(verdict));
          }
        });
    onDone(
        written,
        (result, thrown) -> {
          if (!sent.isDone()) {
            sent.cancel(false);
          }
        });
    return written;
  }

  private CompletableFuture<WriteResult> sendTo(
      Node node, SaveEventsRequest traced, Attempt attempt) {
    CompletableFuture<WriteResult> sent = node.save(traced, attempt);
    if (!request.getFingerprint().startsWith(CONTEXT_FINGERPRINT)) {
      return sent;
    }
    return sent.exceptionallyCompose(thrown ->
        Futures.unwrap(thrown) instanceof Failure failure
                && failure.reason() == Reason.IDEMPOTENCY_KEY_REUSED
            ? firstResult(node, attempt, failure)
            : failedFuture(thrown));
  }

  /**
   * Fails with the refusal unless the first use of the key differed only in its request context.
   */
  private CompletableFuture<WriteResult> firstResult(Node node, Attempt attempt, Failure refusal) {
    var lookup =
        GetWriteResultRequest.newBuilder()
            .setBoundary(request.getBoundary())
            .setIdempotencyKey(request.getIdempotencyKey())
            .setFingerprint(request.getFingerprint());
    return node.unary(EventStoreGrpc.getGetWriteResultMethod(), lookup.build(), attempt)
        .thenApply(first -> {
          if (!first.getFingerprintMatches()) {
            throw refusal;
          }
          return first.getWritten().toBuilder().setAlreadyApplied(true).build();
        });
  }

  private static boolean isUnknown(Throwable thrown, Attempts attempts) {
    if (!(thrown instanceof ApiException refusal)) {
      return !(thrown instanceof CancellationException)
          && (attempts.mayBeWritten || attempts.isRetry);
    }
    // A refusal of the caller, or one by a proxy, says nothing about an earlier attempt.
    boolean isOpen =
        ApiException.isAboutCaller(refusal.reason())
            || refusal.reason() == Reason.REASON_UNSPECIFIED;
    return attempts.mayBeWritten
        ? isOpen || refusal.reason() == Reason.OTHER_CLUSTER
        : attempts.isRetry && isOpen;
  }

  private OutcomeUnknownException unknown(Calls calls, Throwable cause) {
    bond.fix();
    return new OutcomeUnknownException(this, calls, cause);
  }
}
