package tidemark.client;

import static java.util.concurrent.CompletableFuture.failedFuture;
import static tidemark.client.Futures.guarded;
import static tidemark.client.Log.LOG;

import io.grpc.Status;
import java.lang.System.Logger.Level;
import java.util.concurrent.CompletableFuture;
import java.util.function.Function;
import java.util.function.Supplier;
import tidemark.v1.Reason;
import tidemark.v1.Subject;

/** Which cluster a client talks to. {@code docs/adr/029-cluster-identity.md} has the rules. */
final class Identity {
  /**
   * One cluster. Its text is empty at first and grows; a move to another cluster makes another pin.
   */
  static final class Pin {
    volatile String text;

    Pin(String text) {
      this.text = text;
    }
  }

  final boolean isStrict;
  volatile Pin pin;

  /** An empty string pins nothing. */
  Identity(String given) {
    isStrict = !given.isEmpty();
    pin = new Pin(given);
  }

  static Failure otherCluster(String beginning, String found, String wanted) {
    return Failure.of(
        Failure.error(
                Status.Code.FAILED_PRECONDITION,
                beginning + " the cluster " + found + ", not to " + wanted)
            .setReason(Reason.OTHER_CLUSTER)
            .setSubject(Subject.newBuilder().setWhat(found))
            .build());
  }

  String text() {
    return pin.text;
  }

  /** Gives a node's response if it is of the pinned cluster. */
  <T> CompletableFuture<T> verify(
      Endpoint endpoint, Supplier<CompletableFuture<T>> ask, Function<T, String> identityIn) {
    String asked = text();
    return guarded(ask)
        .thenApply(response -> {
          String reported = identityIn.apply(response);
          if (!reported.isEmpty() && !reported.startsWith(text())) {
            throw otherCluster(endpoint.address() + " belongs to", reported, text());
          }
          if (!reported.isEmpty() && endpoint.isConfigured()) {
            pin.text = reported;
          }
          return response;
        })
        .exceptionallyCompose(thrown -> {
          // A node that lacks the nonce catches up only if the request names it.
          boolean isStale =
              Futures.unwrap(thrown) instanceof Failure failure
                  && failure.foreignIdentity() != null
                  && !asked.equals(text());
          return isStale ? verify(endpoint, ask, identityIn) : failedFuture(thrown);
        });
  }

  void move(String text) {
    LOG.log(
        Level.WARNING,
        "the configured addresses now lead to the cluster {0} instead of {1}, and the client goes"
            + " on there",
        text,
        text());
    pin = new Pin(text);
  }
}
