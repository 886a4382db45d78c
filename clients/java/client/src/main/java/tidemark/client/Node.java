package tidemark.client;

import static tidemark.client.Log.LOG;
import static tidemark.client.Time.now;

import com.google.protobuf.MessageLite;
import io.grpc.MethodDescriptor;
import java.lang.System.Logger.Level;
import java.util.HashMap;
import java.util.Map;
import java.util.concurrent.CancellationException;
import java.util.concurrent.CompletableFuture;
import java.util.function.BiFunction;
import java.util.function.Predicate;
import tidemark.v1.ClusterGrpc;
import tidemark.v1.GetCallerRequest;
import tidemark.v1.GetClusterInfoRequest;
import tidemark.v1.GetClusterInfoResponse;
import tidemark.v1.GetEventsStreamRequest;
import tidemark.v1.GetEventsStreamResponse;
import tidemark.v1.Limits;
import tidemark.v1.LogInRequest;
import tidemark.v1.Reason;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.SaveEventsStreamRequest;
import tidemark.v1.SaveEventsStreamResponse;
import tidemark.v1.WriteResult;

/**
 * One node as a client sees it. Each call makes one attempt, which fails with a {@link Failure}.
 */
final class Node {
  /**
   * After a failure a node is left alone for this long, and twice as long after each further one.
   */
  private static final long AVOID_FIRST_MS = 250;

  private static final long AVOID_MAX_MS = 10_000;

  /** Sends a call with these headers. */
  interface Sender<T> extends BiFunction<Link, Map<String, String>, CompletableFuture<T>> {}

  /** Has the current stream of one kind. */
  private final class Slot<Q, R> {
    private final SharedStream.Kind<Q, R> kind;
    private SharedStream<Q, R> stream;

    Slot(SharedStream.Kind<Q, R> kind) {
      this.kind = kind;
    }

    CompletableFuture<R> send(SharedStream.Request<Q> request, int bytes, Attempt attempt) {
      Predicate<Link> hasStream =
          link ->
              stream != null
                  && stream.serves(link, bytes, connector.headers(connector.authorizer.latest()));
      return authorized(
          attempt,
          link -> link.hasRoom() || hasStream.test(link),
          false,
          (link, headers) -> {
            if (stream == null || !stream.serves(link, bytes, headers)) {
              if (stream != null) {
                stream.retire();
              }
              stream = new SharedStream<>(kind, link, headers, connector.loop);
            }
            return pool.sending(bytes, stream.send(request, bytes, attempt.remainingMs()));
          });
    }
  }

  final String address;
  final Pool pool;

  /** All 0 until the node has told them. */
  Limits limits = Limits.getDefaultInstance();

  private final Endpoint endpoint;
  private final Connector connector;
  private final Slot<SaveEventsStreamRequest, SaveEventsStreamResponse> saves =
      new Slot<>(SharedStream.SAVES);
  private final Slot<GetEventsStreamRequest, GetEventsStreamResponse> reads =
      new Slot<>(SharedStream.READS);
  private String foreignCluster;
  private int failures;
  private long avoidedUntil;

  Node(Endpoint endpoint, Connector connector) {
    this.endpoint = endpoint;
    this.connector = connector;
    address = endpoint.address();
    pool = new Pool(endpoint, connector);
  }

  <Q, R> CompletableFuture<R> unary(MethodDescriptor<Q, R> method, Q request, Attempt attempt) {
    Sender<R> sender =
        (link, headers) ->
            pool.sending(sizeOf(request), link.unary(method, request, headers, attempt));
    if (request instanceof LogInRequest) {
      endpoint.checkPrivate();
      return send(need("", Link::hasRoom, true), attempt, sender);
    }
    return authorized(attempt, Link::hasRoom, request instanceof GetCallerRequest, sender);
  }

  <T> CompletableFuture<T> stream(Attempt attempt, Sender<T> sender) {
    return authorized(attempt, Link::hasRoom, false, sender);
  }

  CompletableFuture<WriteResult> save(SaveEventsRequest save, Attempt attempt) {
    return saves
        .send(
            (id, timeoutMs) ->
                SaveEventsStreamRequest.newBuilder()
                    .setRequestId(id)
                    .setSave(save)
                    .setTimeoutMs(timeoutMs)
                    .build(),
            save.getSerializedSize(),
            attempt)
        .thenApply(SaveEventsStreamResponse::getWritten);
  }

  CompletableFuture<GetEventsStreamResponse> read(GetEventsStreamRequest read, Attempt attempt) {
    return reads.send(
        (id, timeoutMs) -> read.toBuilder().setRequestId(id).setTimeoutMs(timeoutMs).build(),
        read.getSerializedSize(),
        attempt);
  }

  CompletableFuture<GetClusterInfoResponse> clusterInfo(long deadline) {
    return connector.identity.verify(
        endpoint,
        () ->
            unary(
                ClusterGrpc.getGetClusterInfoMethod(),
                GetClusterInfoRequest.getDefaultInstance(),
                Attempt.until(deadline)),
        GetClusterInfoResponse::getClusterIdentity);
  }

  static int sizeOf(Object request) {
    return request instanceof MessageLite message ? message.getSerializedSize() : 0;
  }

  /** Takes note of what the failure says about the caller, or about the node's cluster. */
  void learnFrom(Failure failure) {
    if (failure.reason() == Reason.UNAUTHENTICATED) {
      connector.credentialsRefused();
    }
    String reported = failure.foreignIdentity();
    String pinned = connector.identity.text();
    if (reported == null || reported.startsWith(pinned)) {
      return;
    }
    // A new connection may lead to the right cluster again.
    pool.retire();
    if (!reported.equals(foreignCluster)) {
      foreignCluster = reported;
      LOG.log(
          Level.WARNING,
          "{0} is not used: it belongs to the cluster {1}, not to {2}",
          address,
          reported,
          pinned);
    }
  }

  void succeeded() {
    failures = 0;
    avoidedUntil = 0;
  }

  /**
   * Thousands of calls fail together when a connection breaks. While the node is avoided, that
   * counts once.
   */
  void failed() {
    if (!isAvoided()) {
      avoidedUntil = now() + Time.backoff(++failures, AVOID_FIRST_MS, AVOID_MAX_MS);
    }
  }

  boolean isAvoided() {
    return now() < avoidedUntil;
  }

  private <T> CompletableFuture<T> authorized(
      Attempt attempt, Predicate<Link> hasRoom, boolean isForAnybody, Sender<T> sender) {
    return connector
        .authorizer
        .header(this, attempt.deadline())
        .thenCompose(
            authorization -> send(need(authorization, hasRoom, isForAnybody), attempt, sender));
  }

  private Pool.Need need(String authorization, Predicate<Link> hasRoom, boolean isForAnybody) {
    return new Pool.Need(
        authorization, hasRoom, isForAnybody, connector.settings.connectTimeoutMs());
  }

  private <T> CompletableFuture<T> send(Pool.Need need, Attempt attempt, Sender<T> sender) {
    return pool.use(
        need,
        attempt.deadline(),
        link -> {
          if (attempt.call().isDone()) {
            throw new CancellationException("the call was given up");
          }
          attempt.bond().check(connector.identity.pin);
          Map<String, String> headers = connector.headers(need.authorization());
          if (!attempt.headers().isEmpty()) {
            headers = new HashMap<>(headers);
            headers.putAll(attempt.headers());
          }
          return sender.apply(link, headers);
        });
  }
}
