package tidemark.client;

import io.grpc.ClientCall;
import io.grpc.Metadata;
import io.grpc.Status;
import java.util.Map;
import java.util.Objects;

/** One gRPC call on a link. */
final class Call<Q, R> {
  interface Listener<R> {
    void onMessage(R message);

    /** Comes once, after the last message. The failure is null if the status is OK. */
    void onEnd(Failure failure);
  }

  private static final Metadata.Key<String> LINK = key("tidemark-link");

  private final Link link;
  private final ClientCall<Q, R> call;
  private final Listener<R> listener;
  private Metadata responseHeaders;
  private boolean isHalfClosed;
  private boolean isOver;

  Call(Link link, ClientCall<Q, R> call, Map<String, String> headers, Listener<R> listener) {
    this.link = link;
    this.call = call;
    this.listener = listener;
    var metadata = new Metadata();
    metadata.put(LINK, link.name);
    headers.forEach((name, value) -> {
      if (!value.isEmpty()) {
        metadata.put(key(name), value);
      }
    });
    call.start(new Events(), metadata);
  }

  /** Whether the node has accepted the call. */
  boolean isAccepted() {
    return responseHeaders != null;
  }

  /** A header of an accepted call; empty if it is missing. */
  String header(String name) {
    return Objects.requireNonNullElse(responseHeaders.get(key(name)), "");
  }

  /** The bytes that have arrived on its link, for any call. */
  long receivedBytes() {
    return link.receivedBytes();
  }

  /** Allows this number of further messages. */
  void request(int messages) {
    call.request(messages);
  }

  /** If that fails, the listener learns why. */
  void send(Q message) {
    if (!isOver && !isHalfClosed) {
      call.sendMessage(message);
    }
  }

  void halfClose() {
    if (!isOver && !isHalfClosed) {
      isHalfClosed = true;
      call.halfClose();
    }
  }

  /** Ends the call at once, as if the node had failed so. */
  void cancel(Failure failure) {
    if (!isOver) {
      // Once its connection has closed, gRPC frees the buffers of a call only by delivering them.
      call.request(Integer.MAX_VALUE);
      call.cancel(failure.getMessage(), null);
      end(failure);
    }
  }

  private void end(Failure failure) {
    if (!isOver) {
      isOver = true;
      link.ended(this);
      listener.onEnd(failure);
    }
  }

  private static Metadata.Key<String> key(String name) {
    return Metadata.Key.of(name, Metadata.ASCII_STRING_MARSHALLER);
  }

  private final class Events extends ClientCall.Listener<R> {
    @Override
    public void onHeaders(Metadata headers) {
      responseHeaders = headers;
    }

    @Override
    public void onMessage(R message) {
      if (!isOver) {
        link.heard();
        listener.onMessage(message);
      }
    }

    @Override
    public void onClose(Status status, Metadata trailers) {
      Failure failure = status.isOk() ? null : Failure.of(status, trailers);
      if (failure != null && failure.outcome == Failure.Outcome.REFUSED) {
        link.heard();
      }
      end(failure);
    }
  }
}
