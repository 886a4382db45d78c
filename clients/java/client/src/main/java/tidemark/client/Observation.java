package tidemark.client;

/** A fact that a save depends on. */
public final class Observation {
  final tidemark.v1.Observation message;

  private Observation(Query query, tidemark.v1.Observation.Builder message) {
    this.message = message.setQuery(query.toMessage()).build();
  }

  /** The latest match must be at this position. */
  public static Observation at(Query query, Position position) {
    return new Observation(
        query, tidemark.v1.Observation.newBuilder().setPosition(position.toMessage()));
  }

  /** No event may match. */
  public static Observation none(Query query) {
    return at(query, Position.NOTHING);
  }

  /** No event after this position may match. */
  public static Observation noneAfter(Query query, Position position) {
    return new Observation(
        query, tidemark.v1.Observation.newBuilder().setAfter(position.toMessage()));
  }
}
