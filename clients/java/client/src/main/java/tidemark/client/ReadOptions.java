package tidemark.client;

import static java.util.Objects.requireNonNull;

import tidemark.v1.Direction;
import tidemark.v1.ReadEventsRequest;

/** The range and the order of one read. */
public final class ReadOptions {
  private final ReadEventsRequest.Builder request =
      ReadEventsRequest.newBuilder()
          .setDirection(Direction.DIRECTION_ASCENDING)
          .setConsistency(Consistency.LINEARIZABLE.message);
  private Position after;

  ReadOptions() {}

  /**
   * Begins at this position. By default with the oldest event, or with the newest if it is {@link
   * #descending}.
   */
  public ReadOptions from(Position first) {
    request.setFromPosition(first.toMessage());
    return this;
  }

  /** Begins after this position, such as an earlier {@link Client#head}. */
  public ReadOptions after(Position position) {
    after = requireNonNull(position);
    return this;
  }

  /** Reads at most this number of events. By default all. */
  public ReadOptions count(int events) {
    request.setCount(Options.positive("count", events));
    return this;
  }

  /** Reads the newest event first. */
  public ReadOptions descending() {
    request.setDirection(Direction.DIRECTION_DESCENDING);
    return this;
  }

  /** Sets how fresh the read must be. Default {@link Consistency#LINEARIZABLE}. */
  public ReadOptions consistency(Consistency consistency) {
    request.setConsistency(consistency.message);
    return this;
  }

  ReadEventsRequest.Builder request(String boundary) {
    if (after != null
        && (request.hasFromPosition()
            || request.getDirection() == Direction.DIRECTION_DESCENDING)) {
      throw new IllegalArgumentException(
          "after() cannot be given together with from() or descending()");
    }
    if (after != null && after.isAfter(Position.START)) {
      from(
          after.prepare() == Long.MAX_VALUE
              ? after
              : new Position(after.commit(), after.prepare() + 1));
    }
    return request.setBoundary(boundary);
  }
}
