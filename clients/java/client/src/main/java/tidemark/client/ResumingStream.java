package tidemark.client;

import static java.util.concurrent.CompletableFuture.completedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Futures.onDone;
import static tidemark.client.Time.now;

import io.grpc.MethodDescriptor;
import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * A stream that goes on at another node when it breaks. It lives on the loop.
 *
 * <p>It takes a message only on demand. A healthy stream has no time limit: its attempts count from
 * a failure.
 */
abstract class ResumingStream<Q, R> {
  /** A stream that has stayed open for this long has worked, even if it had nothing to say. */
  private static final long WORKED_AFTER_MS = 1000;

  /** More than the responses to pings take during the timeout of a message. */
  private static final long ARRIVING_BYTES_MIN = 16 << 10;

  final Calls calls;
  final Bond bond;
  private final MethodDescriptor<Q, R> method;
  private final long silenceMaxMs;
  private final CompletableFuture<Void> closed = new CompletableFuture<>();
  private Attempts attempts;
  private Leg leg;
  private boolean isWanted;

  ResumingStream(Calls calls, Bond bond, MethodDescriptor<Q, R> method, long silenceMaxMs) {
    this.calls = calls;
    this.bond = bond;
    this.method = method;
    this.silenceMaxMs = silenceMaxMs;
  }

  /** The first request of a call that begins now. */
  abstract Q opening();

  /** Further headers of such a call. */
  Map<String, String> headers() {
    return Map.of();
  }

  /** Takes the message that was demanded. It may throw a {@link Failure}, which breaks the call. */
  abstract void receive(R message, Call<Q, R> call);

  /** A call has ended. Returns what its failure counts as. */
  Failure broke(Failure failure) {
    return failure;
  }

  /** The demand cannot be met. Another demand begins anew. */
  abstract void fail(Throwable why);

  final void demand() {
    if (isWanted || closed.isDone()) {
      return;
    }
    isWanted = true;
    if (leg == null) {
      open();
    } else if (leg.ended != null) {
      recover(leg.ended);
    } else {
      leg.await(silenceMaxMs);
    }
  }

  /** The next failure gets all attempts again. */
  final void madeProgress() {
    attempts = null;
  }

  /** After the last message: the node ends the call, which spares both sides a reset. */
  final void finish() {
    closed.complete(null);
    leg = null;
  }

  final void close() {
    closed.complete(null);
    if (leg != null && leg.call != null) {
      leg.call.cancel(Failure.broken("the stream was closed"));
    }
  }

  private Attempts attempts() {
    if (attempts == null) {
      attempts = new Attempts(calls, bond);
    }
    return attempts;
  }

  private void open() {
    var opened = new Leg(calls.cluster().topology.preferred());
    leg = opened;
    onDone(
        guarded(opened::start),
        (nothing, thrown) -> {
          if (thrown != null) {
            recover(thrown);
          }
        });
  }

  private void recover(Throwable thrown) {
    Leg broken = leg;
    leg = null;
    if (closed.isDone()) {
      return;
    }
    if (broken.startedAt >= 0 && now() >= broken.startedAt + WORKED_AFTER_MS) {
      madeProgress();
    }
    onDone(
        attempts().failed(broken.node, thrown),
        (paused, last) -> {
          if (last != null) {
            isWanted = false;
            attempts = null;
            fail(last);
          } else if (!closed.isDone()) {
            open();
          }
        });
  }

  /** The part of the stream that one call carries. */
  private final class Leg implements Call.Listener<R> {
    final Node node;
    Call<Q, R> call;
    Failure ended;
    long startedAt = -1;
    private Loop.Timer silence = Loop.Timer.NONE;

    Leg(Node node) {
      this.node = node;
    }

    CompletableFuture<Void> start() {
      Attempt attempt = attempts().next(headers(), closed);
      return node.stream(
          attempt,
          (link, headers) -> {
            call = link.stream(method, headers, this);
            link.watch(call);
            call.send(opening());
            if (method.getType().clientSendsOneMessage()) {
              call.halfClose();
            }
            await(attempt.remainingMs());
            return completedFuture(null);
          });
    }

    void await(long timeoutMs) {
      expireUnlessArriving(
          timeoutMs, call.receivedBytes() + calls.cluster().settings.maxMessageBytes());
      call.request(1);
    }

    /**
     * Grants the timeout anew while a message may be arriving. The bytes of a link may be for other
     * calls, so that ends when it has received {@code bytesMax}.
     */
    private void expireUnlessArriving(long timeoutMs, long bytesMax) {
      long seen = call.receivedBytes();
      Runnable check =
          () -> {
            long received = call.receivedBytes();
            if (received >= seen + ARRIVING_BYTES_MIN && received < bytesMax) {
              expireUnlessArriving(timeoutMs, bytesMax);
            } else {
              call.cancel(Failure.noAnswer(Failure.Outcome.LOST));
            }
          };
      silence = calls.loop().schedule(timeoutMs, check);
    }

    @Override
    public void onMessage(R message) {
      silence.cancel();
      isWanted = false;
      try {
        receive(message, call);
        node.succeeded();
        startedAt = startedAt < 0 ? now() : startedAt;
      } catch (Failure failure) {
        isWanted = true;
        call.cancel(failure);
      }
    }

    @Override
    public void onEnd(Failure failure) {
      silence.cancel();
      ended = broke(failure == null ? Failure.ended() : failure);
      if (isWanted && leg == this) {
        recover(ended);
      }
    }
  }
}
