package tidemark.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.nio.ByteBuffer;
import java.nio.CharBuffer;
import java.util.ArrayDeque;
import java.util.ArrayList;
import java.util.Deque;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.function.Consumer;
import tidemark.v1.Ack;
import tidemark.v1.ConsumeRequest;
import tidemark.v1.ConsumeResponse;
import tidemark.v1.DeliveryTag;
import tidemark.v1.Extend;
import tidemark.v1.Nack;
import tidemark.v1.Release;
import tidemark.v1.SettleRequest;
import tidemark.v1.SettleResult;

/**
 * One {@code Consume} call: sends credit and verdicts, and routes the responses.
 *
 * <p>A delivery can be settled only over the call that has brought it, so everything here ends with
 * the call.
 */
final class Session {
  // A verdict is a request without deliveries.
  static final SettleRequest ACK =
      SettleRequest.newBuilder().setAck(Ack.getDefaultInstance()).build();
  static final SettleRequest AGAIN =
      SettleRequest.newBuilder().setNack(Nack.newBuilder().setKeepsAttempt(true)).build();
  static final SettleRequest EXTEND =
      SettleRequest.newBuilder().setExtend(Extend.getDefaultInstance()).build();

  static final SettleRequest RELEASE =
      SettleRequest.newBuilder().setRelease(Release.getDefaultInstance()).build();
  private static final int SETTLED_AT_ONCE_MAX = 256;

  /** A node stores no more of a reason. */
  private static final int REASON_BYTES_MAX = 512;

  private record Batch(
      SettleRequest verdict,
      SettleRequest.Builder request,
      List<Consumer<SettleResult>> callbacks) {}

  final tidemark.v1.Group group;

  /** The events that the node may still send. */
  int credit;

  private final Call<ConsumeRequest, ConsumeResponse> call;
  private final Loop loop;
  private final Deque<Batch> queued = new ArrayDeque<>();
  private final Map<Long, Batch> unanswered = new HashMap<>();
  private int unsentCredit;
  private long lastId;
  private boolean isSending;
  private boolean isOver;

  Session(
      Call<ConsumeRequest, ConsumeResponse> call, Loop loop, tidemark.v1.Group group, int credit) {
    this.call = call;
    this.loop = loop;
    this.group = group;
    this.credit = credit;
  }

  /** What becomes of an event whose handler has thrown. */
  static SettleRequest verdictOf(Throwable thrown) {
    String text =
        thrown.getMessage() == null || thrown.getMessage().isEmpty()
            ? thrown.getClass().getName()
            : thrown.getMessage();
    var fitting = CharBuffer.wrap(text);
    // The encoder stops before a character that does not fit.
    UTF_8.newEncoder().encode(fitting, ByteBuffer.allocate(REASON_BYTES_MAX), true);
    String reason = text.substring(0, fitting.position());
    if (thrown instanceof ParkException) {
      return SettleRequest.newBuilder()
          .setPark(tidemark.v1.Park.newBuilder().setReason(reason))
          .build();
    }
    Nack.Builder nack = Nack.newBuilder().setReason(reason);
    return SettleRequest.newBuilder()
        .setNack(
            thrown instanceof RetryAfterException retry ? nack.setDelayMs(retry.delayMs) : nack)
        .build();
  }

  boolean isOver() {
    return isOver;
  }

  void addCredit(int events) {
    credit += events;
    unsentCredit += events;
    sendSoon();
  }

  /**
   * Calls {@code onResult} exactly once. Neighbours with the same verdict share a message, and the
   * order stays.
   */
  void settle(DeliveryTag tag, SettleRequest verdict, Consumer<SettleResult> onResult) {
    if (isOver) {
      onResult.accept(SettleResult.SETTLE_RESULT_UNKNOWN_OUTCOME);
      return;
    }
    Batch batch = queued.peekLast();
    if (batch == null
        || !batch.verdict.equals(verdict)
        || batch.callbacks.size() == SETTLED_AT_ONCE_MAX) {
      batch = new Batch(verdict, verdict.toBuilder().setRequestId(++lastId), new ArrayList<>());
      queued.add(batch);
      unanswered.put(lastId, batch);
    }
    batch.request.addDeliveries(tag);
    batch.callbacks.add(onResult);
    sendSoon();
  }

  /**
   * Any release takes the credit away, and spares the events in transit an attempt. No delivery has
   * this tag.
   */
  void leave(Consumer<SettleResult> onResult) {
    unsentCredit = 0;
    settle(DeliveryTag.getDefaultInstance(), RELEASE, onResult);
  }

  void answer(long requestId, List<SettleResult> results) {
    Batch batch = unanswered.remove(requestId);
    for (int index = 0; batch != null && index < batch.callbacks.size(); index++) {
      batch
          .callbacks
          .get(index)
          .accept(
              index < results.size()
                  ? results.get(index)
                  : SettleResult.SETTLE_RESULT_UNKNOWN_OUTCOME);
    }
  }

  void end() {
    isOver = true;
    List.copyOf(unanswered.keySet()).forEach(requestId -> answer(requestId, List.of()));
  }

  private void sendSoon() {
    if (!isSending) {
      isSending = loop.execute(this::send);
    }
  }

  private void send() {
    isSending = false;
    if (unsentCredit > 0) {
      call.send(ConsumeRequest.newBuilder().setCredit(unsentCredit).build());
      unsentCredit = 0;
    }
    while (!queued.isEmpty()) {
      call.send(ConsumeRequest.newBuilder().setSettle(queued.remove().request).build());
    }
  }
}
