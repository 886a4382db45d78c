package tidemark.client;

import tidemark.v1.SaveEventsRequest;

/** The save may or may not have been written. {@link #retry()} finds out. */
public final class OutcomeUnknownException extends TidemarkException {
  private static final long serialVersionUID = 1;

  private final String key;
  private final transient Save save;
  private final transient Calls calls;

  OutcomeUnknownException(Save save, Calls calls, Throwable cause) {
    super(
        "the outcome is unknown: call retry() on this exception, which repeats the save with its"
            + " conditions and the key \""
            + save.request().getIdempotencyKey()
            + '"',
        cause);
    this.save = save;
    this.calls = calls;
    key = save.request().getIdempotencyKey();
  }

  /** The idempotency key of the save. */
  public String key() {
    return key;
  }

  /** The whole save, with the conditions that a decision has built. */
  public SaveEventsRequest request() {
    return save().request();
  }

  /**
   * Sends the same save again. That returns the first result, or writes the events if their
   * conditions still hold.
   *
   * @throws OutcomeUnknownException while the outcome stays unknown
   * @throws ConflictException if the save was not written, and a fact has changed
   * @throws ApiException with the reason {@code OTHER_CLUSTER} if the client has moved to another
   *     cluster
   */
  public Written retry() {
    return save().retry(calls);
  }

  /** As {@link #retry()}, with another client of the same cluster. */
  public Written retry(Client client) {
    return save().retry(client.calls);
  }

  private Save save() {
    if (save == null) {
      throw new IllegalStateException(
          "a deserialized exception has no events: repeat the save with its key()");
    }
    return save;
  }
}
