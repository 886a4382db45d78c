package tidemark.client;

import static java.util.concurrent.TimeUnit.MILLISECONDS;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import io.grpc.CallOptions;
import io.grpc.MethodDescriptor;
import io.grpc.netty.shaded.io.netty.handler.ssl.SslContext;
import java.lang.System.Logger.Level;
import java.util.HashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.concurrent.ThreadLocalRandom;
import java.util.function.BooleanSupplier;

/** One connection to a node. It never reconnects, so what its handshake has shown stays true. */
final class Link {
  /** A ping of HTTP/2 would not show whether the node itself still works. */
  private static final long SILENCE_MAX_MS = 250;

  private static final long PING_TIMEOUT_MS = 1750;

  /** When a ping is unanswered for this long, another node is asked who leads. */
  private static final long SUSPICION_MS = 200;

  /** Fewer bytes may be only the frames with which HTTP/2 manages itself. */
  private static final long DOWNLOAD_BYTES_MIN = 1 << 10;

  /**
   * A timer that is late by this much shows that the process was busy, and may not have read the
   * response.
   */
  private static final long LATENESS_MAX_MS = 250;

  /** The ways to learn about the node of a silent link. */
  interface Inquiry {
    CompletableFuture<?> ping(Link silent, long deadline);

    /**
     * Whether the node has led, and another node names a later leader. It waits a while for an
     * election, unless {@code wanted} is cancelled.
     */
    CompletableFuture<Boolean> isReplaced(CompletableFuture<?> wanted);

    /** Whether the node says, over a new connection, that an upload arrives on the silent one. */
    CompletableFuture<Boolean> isUploading(Link silent, boolean isReplaced);
  }

  /** Stands for the link in a probe. */
  final String name = Long.toHexString(ThreadLocalRandom.current().nextLong());

  /** Null for plain text. */
  final SslContext tls;

  /** The pinned identity that the node has been found to match; null before the handshake. */
  String checkedFor;

  /** When the latest call began or ended. */
  long usedAt = now();

  private final String address;
  private final Loop loop;
  private final Wire wire;
  private final Inquiry inquiry;
  private final Set<Call<?, ?>> calls = new HashSet<>();
  private final Set<Call<?, ?>> awaited = new HashSet<>();
  private long heardAt;
  private boolean isWatched;
  private boolean isRetired;
  private boolean isDropped;

  Link(Endpoint endpoint, SslContext tls, Connector connector, Inquiry inquiry) {
    this.tls = tls;
    this.inquiry = inquiry;
    address = endpoint.address();
    loop = connector.loop;
    wire = new Wire(endpoint, tls, connector);
  }

  boolean isDropped() {
    return isDropped;
  }

  boolean isIdle() {
    return calls.isEmpty();
  }

  boolean isEstablished() {
    return wire.isEstablished();
  }

  long receivedBytes() {
    return wire.receivedBytes();
  }

  boolean takesCalls() {
    return !isRetired && isOpen();
  }

  /** A call above the peer's limit would wait unnoticed. One stream stays free for pings. */
  boolean hasRoom() {
    return isIdle() || calls.size() + 1 < wire.callsMax();
  }

  boolean canPing() {
    return isOpen() && calls.size() < wire.callsMax();
  }

  /** Starts a call without a deadline. */
  <Q, R> Call<Q, R> stream(
      MethodDescriptor<Q, R> method, Map<String, String> headers, Call.Listener<R> listener) {
    return start(method, CallOptions.DEFAULT, headers, listener);
  }

  <Q, R> CompletableFuture<R> unary(
      MethodDescriptor<Q, R> method, Q request, Map<String, String> headers, Attempt attempt) {
    var response = new Response<R>();
    Call<Q, R> call = ask(method, request, headers, attempt.deadline(), response);
    watch(call);
    onDone(
        attempt.call(),
        (value, thrown) -> {
          if (thrown instanceof CancellationException) {
            loop.execute(() -> call.cancel(Failure.broken("the call was given up")));
          }
        });
    return response.future;
  }

  /** A unary call that causes no pings. */
  <Q, R> CompletableFuture<R> probe(
      MethodDescriptor<Q, R> method, Q request, Map<String, String> headers, long deadline) {
    var response = new Response<R>();
    ask(method, request, headers, deadline, response);
    return response.future;
  }

  /** While something waits for the node, it is pinged if it is silent. */
  void watch(Call<?, ?> call) {
    awaited.add(call);
    if (!isWatched) {
      isWatched = true;
      heardAt = now();
      keepWatch(false);
    }
  }

  void unwatch(Call<?, ?> call) {
    awaited.remove(call);
  }

  void heard() {
    heardAt = now();
    wire.established();
  }

  void ended(Call<?, ?> call) {
    usedAt = now();
    calls.remove(call);
    awaited.remove(call);
    if (isRetired) {
      retire();
    }
  }

  /** It takes no further calls, and ends with the last one. */
  void retire() {
    isRetired = true;
    if (isIdle()) {
      drop();
    }
  }

  void drop() {
    if (!isDropped) {
      isDropped = true;
      List.copyOf(calls)
          .forEach(call -> call.cancel(Failure.broken("the connection was given up")));
      wire.close();
    }
  }

  private boolean isOpen() {
    return !isDropped && !wire.hasEnded();
  }

  private <Q, R> Call<Q, R> ask(
      MethodDescriptor<Q, R> method,
      Q request,
      Map<String, String> headers,
      long deadline,
      Response<R> response) {
    CallOptions options =
        CallOptions.DEFAULT.withDeadlineAfter(Math.max(deadline - now(), 1), MILLISECONDS);
    Call<Q, R> call = start(method, options, headers, response);
    call.request(2);
    call.send(request);
    call.halfClose();
    return call;
  }

  private <Q, R> Call<Q, R> start(
      MethodDescriptor<Q, R> method,
      CallOptions options,
      Map<String, String> headers,
      Call.Listener<R> listener) {
    if (!isOpen()) {
      throw Failure.broken("the connection has ended").beforeSending();
    }
    var call = new Call<>(this, wire.channel.newCall(method, options), headers, listener);
    usedAt = now();
    calls.add(call);
    return call;
  }

  private void keepWatch(boolean isSecondTry) {
    long askedAt = now();
    if (awaited.isEmpty() || isDropped) {
      isWatched = false;
    } else if (askedAt < heardAt + SILENCE_MAX_MS) {
      loop.schedule(heardAt + SILENCE_MAX_MS - askedAt, () -> keepWatch(false));
    } else {
      long received = receivedBytes();
      BooleanSupplier isHeard =
          () -> heardAt >= askedAt || receivedBytes() >= received + DOWNLOAD_BYTES_MIN;
      onDone(
          pingUnlessReplaced(askedAt + PING_TIMEOUT_MS),
          (isReplaced, never) -> {
            if (isDropped || isHeard.getAsBoolean()) {
              keepWatch(false);
            } else if (!isSecondTry && now() > askedAt + PING_TIMEOUT_MS + LATENESS_MAX_MS) {
              keepWatch(true);
            } else {
              dropUnlessUploading(isReplaced, isHeard);
            }
          });
    }
  }

  /** Waits for a ping. It ends early, with true, if the node is a leader that has been replaced. */
  private CompletableFuture<Boolean> pingUnlessReplaced(long deadline) {
    var result = new CompletableFuture<Boolean>();
    var wanted = new CompletableFuture<Void>();
    Loop.Timer suspicion =
        loop.schedule(
            SUSPICION_MS,
            () ->
                onDone(
                    inquiry.isReplaced(wanted),
                    (isReplaced, never) -> {
                      if (isReplaced) {
                        result.complete(true);
                      }
                    }));
    onDone(
        inquiry.ping(this, deadline),
        (pong, thrown) -> {
          if (thrown == null || Failure.from(thrown).outcome == Failure.Outcome.REFUSED) {
            heardAt = now();
          }
          suspicion.cancel();
          wanted.cancel(false);
          result.complete(false);
        });
    return result;
  }

  private void dropUnlessUploading(boolean isReplaced, BooleanSupplier isHeard) {
    onDone(
        inquiry.isUploading(this, isReplaced),
        (isUploading, never) -> {
          if (isUploading || isHeard.getAsBoolean()) {
            keepWatch(false);
          } else {
            LOG.log(Level.DEBUG, "{0} is silent: its connection is given up", address);
            drop();
          }
        });
  }

  private static final class Response<R> implements Call.Listener<R> {
    final CompletableFuture<R> future = new CompletableFuture<>();
    private R received;

    @Override
    public void onMessage(R message) {
      received = message;
    }

    @Override
    public void onEnd(Failure failure) {
      Futures.complete(
          future, received, failure == null && received == null ? Failure.ended() : failure);
    }
  }
}
