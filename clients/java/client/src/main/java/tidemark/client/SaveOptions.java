package tidemark.client;

import tidemark.v1.SaveEventsRequest;

/** The conditions and the key of one save. */
public final class SaveOptions {
  final SaveEventsRequest.Builder request = SaveEventsRequest.newBuilder();

  SaveOptions() {}

  /** Adds a fact that must still hold. */
  public SaveOptions observe(Observation fact) {
    request.addConsistency(fact.message);
    return this;
  }

  /** Stores how far another log has been read. The save must move that source forward. */
  public SaveOptions tracking(String source, long position) {
    if (position < 0) {
      throw new IllegalArgumentException(
          "the position of " + source + " is " + position + ", but must not be negative");
    }
    request.getTrackingBuilder().setSource(source).setPosition(position);
    return this;
  }

  /**
   * Sets the idempotency key: a second save with the same key and content returns the result of the
   * first. By default the client makes a key, which covers its own retries.
   */
  public SaveOptions key(String key) {
    request.setIdempotencyKey(Options.named("the key", key));
    return this;
  }
}
