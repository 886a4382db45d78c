package tidemark.client;

import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.SaveEventsRequest;
import tidemark.v1.SaveEventsStreamRequest;
import tidemark.v1.SaveEventsStreamResponse;
import tidemark.v1.WriteResult;

/**
 * The stream that all saves to one node share. A call for each save would cost more CPU at both
 * ends.
 */
final class SaveStream implements Call.Listener<SaveEventsStreamResponse> {
  /**
   * A stream without saves ends after this time, or up to twice as long, so that it holds no place
   * at the node.
   */
  private static final long IDLE_MAX_MS = 500;

  /** To a proxy all saves of a stream are one body, and nginx cuts that at 1 MiB by default. */
  private static final long BODY_BYTES_MAX = 1_000_000;

  /** At most this much goes with each save. */
  private static final int ENVELOPE_BYTES = 29;

  private record Waiting(CompletableFuture<WriteResult> result, Loop.Timer timeout) {}

  private final Link link;
  private final Map<String, String> headers;
  private final Loop loop;
  private final Call<SaveEventsStreamRequest, SaveEventsStreamResponse> call;
  private final Map<Long, Waiting> waiting = new LinkedHashMap<>();
  private Loop.Timer idleCheck;
  private boolean takesSaves = true;
  private long lastId;
  private long bodyBytes;

  SaveStream(Link link, Map<String, String> headers, Loop loop) {
    this.link = link;
    this.headers = headers;
    this.loop = loop;
    call = link.stream(EventStoreGrpc.getSaveEventsStreamMethod(), headers, this);
    call.request(Integer.MAX_VALUE);
    checkIdleLater();
  }

  /** New credentials need a new stream: the node ends this one when its own expire. */
  boolean serves(Link wanted, SaveEventsRequest save, Map<String, String> wantedHeaders) {
    return takesSaves
        && link == wanted
        && bodyBytes + save.getSerializedSize() + ENVELOPE_BYTES <= BODY_BYTES_MAX
        && headers.equals(wantedHeaders);
  }

  /** The node responds to the saves that it has, and then ends the stream. */
  void retire() {
    takesSaves = false;
    call.halfClose();
  }

  CompletableFuture<WriteResult> save(SaveEventsRequest save, long timeoutMs) {
    long id = ++lastId;
    var result = new CompletableFuture<WriteResult>();
    waiting.put(
        id,
        new Waiting(
            result,
            loop.schedule(timeoutMs, () -> end(id, null, Failure.noAnswer(Failure.Outcome.LOST)))));
    link.watch(call);
    bodyBytes += save.getSerializedSize() + ENVELOPE_BYTES;
    call.send(
        SaveEventsStreamRequest.newBuilder()
            .setRequestId(id)
            .setSave(save)
            .setTimeoutMs((int) timeoutMs)
            .build());
    return result;
  }

  @Override
  public void onMessage(SaveEventsStreamResponse response) {
    Failure failure =
        switch (response.getResultCase()) {
          case WRITTEN -> null;
          case ERROR -> Failure.of(response.getError());
          case RESULT_NOT_SET -> Failure.broken("the node has sent a response without a result");
        };
    end(response.getRequestId(), response.getWritten(), failure);
  }

  @Override
  public void onEnd(Failure failure) {
    takesSaves = false;
    idleCheck.cancel();
    // Only a node that refuses the stream as such has looked at no save.
    Failure forAll =
        failure == null ? Failure.ended() : call.isAccepted() ? failure.asLost() : failure;
    List.copyOf(waiting.keySet()).forEach(id -> end(id, null, forAll));
  }

  private void end(long id, WriteResult written, Failure failure) {
    Waiting save = waiting.remove(id);
    if (save != null) {
      save.timeout.cancel();
      if (waiting.isEmpty()) {
        link.unwatch(call);
      }
      Futures.complete(save.result, written, failure);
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
