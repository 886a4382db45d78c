package tidemark.client;

/** More events match the facts of a decision than it may read. Nothing was written. */
public final class TooManyEventsException extends TidemarkException {
  private static final long serialVersionUID = 1;

  TooManyEventsException(int eventsMax) {
    super(
        "more than "
            + eventsMax
            + " events match: narrow the query, use Facts.latest(), or cache the model; decide and"
            + " execute also take eventsMax",
        null);
  }
}
