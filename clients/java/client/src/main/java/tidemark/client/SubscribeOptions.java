package tidemark.client;

import tidemark.v1.CatchUpSubscribeToEventsRequest;

/** The events, the start and the name of one subscription. */
public final class SubscribeOptions {
  final CatchUpSubscribeToEventsRequest.Builder request =
      CatchUpSubscribeToEventsRequest.newBuilder().setConsistency(Consistency.LINEARIZABLE.message);

  SubscribeOptions() {}

  /** Selects the events. By default all. */
  public SubscribeOptions query(Query query) {
    request.setQuery(query.toMessage());
    return this;
  }

  /**
   * Begins after this position: {@link Position#START} for all events. By default with the latest
   * match.
   */
  public SubscribeOptions after(Position position) {
    request.setAfterPosition(position.toMessage());
    return this;
  }

  /**
   * Sets a name, under which the cluster can store a position. Only one subscriber at a time can
   * have it.
   */
  public SubscribeOptions name(String name) {
    request.setSubscriberName(Options.named("the subscriber name", name));
    return this;
  }

  /** Begins after the position that was committed under the name, if there is one. */
  public SubscribeOptions resume() {
    request.setResume(true);
    return this;
  }

  /** Sets how fresh the first read must be. Default {@link Consistency#LINEARIZABLE}. */
  public SubscribeOptions consistency(Consistency consistency) {
    request.setConsistency(consistency.message);
    return this;
  }
}
