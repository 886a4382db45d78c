package tidemark.client;

import static tidemark.client.Time.now;

import java.util.Map;
import java.util.concurrent.CompletableFuture;

/**
 * One attempt of a call at one node.
 *
 * @param call the future of the whole call, which its caller may cancel
 */
record Attempt(long deadline, Bond bond, Map<String, String> headers, CompletableFuture<?> call) {
  /** For a call of the client itself. */
  static Attempt until(long deadline) {
    return new Attempt(deadline, new Bond(), Map.of(), new CompletableFuture<Void>());
  }

  long remainingMs() {
    return Math.max(deadline - now(), 1);
  }
}
