package tidemark.client;

import io.grpc.MethodDescriptor;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.function.ToLongFunction;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetEventsStreamRequest;
import tidemark.v1.GetEventsStreamResponse;
import tidemark.v1.ReadsGrpc;
import tidemark.v1.SaveEventsStreamRequest;
import tidemark.v1.SaveEventsStreamResponse;

/**
 * A stream that all saves to one node share, or all small reads. A call for each would cost more
 * CPU at both ends.
 */
final class SharedStream<Q, R> implements Call.Listener<R> {
  /** {@code failureOf} gives null for a success. */
  record Kind<Q, R>(
      Supplier<MethodDescriptor<Q, R>> method,
      ToLongFunction<R> idOf,
      Function<R, Failure> failureOf) {}

  /** Makes the message of one attempt. */
  interface Request<Q> {
    Q with(long id, int timeoutMs);
  }

  static final Kind<SaveEventsStreamRequest, SaveEventsStreamResponse> SAVES =
      new Kind<>(
          EventStoreGrpc::getSaveEventsStreamMethod,
          SaveEventsStreamResponse::getRequestId,
          response ->
              switch (response.getResultCase()) {
                case WRITTEN -> null;
                case ERROR -> Failure.of(response.getError());
                case RESULT_NOT_SET ->
                    Failure.broken("the node has sent a response without a result");
              });

  static final Kind<GetEventsStreamRequest, GetEventsStreamResponse> READS =
      new Kind<>(
          ReadsGrpc::getGetEventsStreamMethod,
          GetEventsStreamResponse::getRequestId,
          response -> response.hasError() ? Failure.of(response.getError()) : null);

  /**
   * A stream without requests ends after this time, or up to twice as long, so that it holds no
   * place at the node.
   */
  private static final long IDLE_MAX_MS = 500;

  /** To a proxy all requests of a stream are one body, and nginx cuts that at 1 MiB by default. */
  private static final long BODY_BYTES_MAX = 1_000_000;

  /** At most this much goes with each request. */
  private static final int ENVELOPE_BYTES = 29;

  private record Waiting<R>(CompletableFuture<R> result, Loop.Timer timeout) {}

  private final Kind<Q, R> kind;
  private final Link link;
  private final Map<String, String> headers;
  private final Loop loop;
  private final Call<Q, R> call;
  private final Map<Long, Waiting<R>> waiting = new LinkedHashMap<>();
  private Loop.Timer idleCheck;
  private boolean takesRequests = true;
  private long lastId;
  private long bodyBytes;

  SharedStream(Kind<Q, R> kind, Link link, Map<String, String> headers, Loop loop) {
    this.kind = kind;
    this.link = link;
    this.headers = headers;
    this.loop = loop;
    call = link.stream(kind.method.get(), headers, this);
    call.request(Integer.MAX_VALUE);
    checkIdleLater();
  }

  /** New credentials need a new stream: the node ends this one when its own expire. */
  boolean serves(Link wanted, int bytes, Map<String, String> wantedHeaders) {
    return takesRequests
        && link == wanted
        && bodyBytes + bytes + ENVELOPE_BYTES <= BODY_BYTES_MAX
        && headers.equals(wantedHeaders);
  }

  /** The node responds to the requests that it has, and then ends the stream. */
  void retire() {
    takesRequests = false;
    call.halfClose();
  }

  CompletableFuture<R> send(Request<Q> request, int bytes, long timeoutMs) {
    long id = ++lastId;
    var result = new CompletableFuture<R>();
    waiting.put(
        id,
        new Waiting<>(
            result,
            loop.schedule(timeoutMs, () -> end(id, null, Failure.noAnswer(Failure.Outcome.LOST)))));
    link.watch(call);
    bodyBytes += bytes + ENVELOPE_BYTES;
    call.send(request.with(id, (int) timeoutMs));
    return result;
  }

  @Override
  public void onMessage(R response) {
    end(kind.idOf.applyAsLong(response), response, kind.failureOf.apply(response));
  }

  @Override
  public void onEnd(Failure failure) {
    takesRequests = false;
    idleCheck.cancel();
    // Only a node that refuses the stream as such has looked at no save.
    Failure forAll =
        failure == null
            ? Failure.ended()
            : call.isAccepted() && kind.equals(SAVES) ? failure.asLost() : failure;
    List.copyOf(waiting.keySet()).forEach(id -> end(id, null, forAll));
  }

  private void end(long id, R response, Failure failure) {
    Waiting<R> request = waiting.remove(id);
    if (request != null) {
      request.timeout.cancel();
      if (waiting.isEmpty()) {
        link.unwatch(call);
      }
      Futures.complete(request.result, response, failure);
    }
  }

  private void checkIdleLater() {
    long seenId = lastId;
    idleCheck =
        loop.schedule(
            IDLE_MAX_MS,
            () -> {
              if (waiting.isEmpty() && seenId == lastId) {
                call.cancel(Failure.broken("the stream is idle"));
              } else {
                checkIdleLater();
              }
            });
  }
}
