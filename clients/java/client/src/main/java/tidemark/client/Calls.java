package tidemark.client;

import io.grpc.MethodDescriptor;
import java.io.ByteArrayInputStream;
import java.util.Map;
import java.util.concurrent.CompletableFuture;
import java.util.function.Supplier;
import tidemark.v1.EraseRequest;
import tidemark.v1.GetEventsStreamRequest;
import tidemark.v1.GetEventsStreamResponse;
import tidemark.v1.Reason;

/** Makes unary calls with all their attempts, and waits for them. */
record Calls(Cluster cluster, long timeoutMs) {
  /** What is missing after an attempt without a response has been removed by that attempt. */
  private static final Map<String, Reason> MISSING_AFTER =
      Map.of(
          "CancelScheduled", Reason.NOT_FOUND,
          "DeleteBoundary", Reason.BOUNDARY_UNKNOWN,
          "DeleteGroup", Reason.NOT_FOUND,
          "DeleteRole", Reason.NOT_FOUND,
          "DeleteUser", Reason.NOT_FOUND,
          "DropIndex", Reason.NOT_FOUND,
          "RevokeToken", Reason.NOT_FOUND);

  private static final long BRIEF_MS = 3000;
  private static final int SMALL_READ_BYTES_MAX = 4096;

  /** For calls whose failure does not matter. */
  Calls brief() {
    return new Calls(cluster, Math.min(timeoutMs, BRIEF_MS));
  }

  Loop loop() {
    return cluster.loop;
  }

  /**
   * Sends a read over the shared stream, and gives what waits for its response. Unless that has the
   * wanted result, the caller makes a call.
   */
  Supplier<GetEventsStreamResponse> onStream(GetEventsStreamRequest read, Bond bond) {
    Futures.checkInterrupt();
    if (read.getSerializedSize() > SMALL_READ_BYTES_MAX) {
      return GetEventsStreamResponse::getDefaultInstance;
    }
    var attempts = new Attempts(this, bond);
    CompletableFuture<GetEventsStreamResponse> sent =
        loop()
            .submit(result ->
                attempts.repeat(result, Map.of(), (node, attempt) -> node.read(read, attempt)));
    return () -> {
      try {
        GetEventsStreamResponse response = Futures.await(sent);
        bond.fix();
        return response;
      } catch (ApiException e) {
        if (ApiException.isAboutCaller(e.reason())) {
          throw e;
        }
        // A proxy may refuse only the stream.
        return GetEventsStreamResponse.getDefaultInstance();
      }
    };
  }

  <Q, R> R unary(MethodDescriptor<Q, R> method, Q request) {
    return unary(method, request, new Bond(), Map.of());
  }

  <Q, R> R unary(MethodDescriptor<Q, R> method, Q request, Bond bond, Map<String, String> headers) {
    Futures.checkInterrupt();
    var attempts = new Attempts(this, bond);
    attempts.isLong = request instanceof EraseRequest;
    int requestBytes = Node.sizeOf(request);
    try {
      return Futures.await(
          loop()
              .submit(result -> {
                attempts.beginUpload(requestBytes, result);
                attempts.repeat(
                    result, headers, (node, attempt) -> node.unary(method, request, attempt));
              }));
    } catch (ApiException e) {
      if (attempts.mayBeWritten && e.reason() == MISSING_AFTER.get(method.getBareMethodName())) {
        return method.parseResponse(new ByteArrayInputStream(new byte[0]));
      }
      throw e;
    }
  }
}
