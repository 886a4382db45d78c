package tidemark.client;

import static tidemark.client.Log.LOG;

import java.lang.System.Logger.Level;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Stream;
import tidemark.v1.CountEventsRequest;

/**
 * Compares the selection of a projection with the one in its checkpoint, on the events before that
 * checkpoint. Several threads may use it.
 */
final class SelectionCheck {
  /** Events may expire between two counts. */
  private static final int ROUNDS_MAX = 3;

  private record Counts(long stored, long ours, long union) {}

  /** Up to {@code position}, the stored query matches every event that ours does. */
  private record Covered(tidemark.v1.Query stored, String origin, Position position) {}

  private final String name;
  private final tidemark.v1.Query ours;
  private volatile Covered covered;

  SelectionCheck(String name, Query selection) {
    this.name = name;
    ours = selection.toMessage();
  }

  /** For an instance that goes on with our selection: both must match the same events. */
  void requireEqual(Calls calls, Checkpoint checkpoint, History history) {
    if (!differs(checkpoint)) {
      return;
    }
    require(
        calls,
        checkpoint,
        null,
        counts -> counts.stored == counts.union && counts.ours == counts.union);
    if (history.hasCut()) {
      LOG.log(
          Level.WARNING,
          "the projection {0} goes on with a new selection, which could not be compared with the"
              + " old one on the events that retention has removed from {1}",
          name,
          history.boundary());
    }
  }

  /** For a reader: the read model must have every event of our selection. */
  void requireCovered(Calls calls, Checkpoint checkpoint, History history) {
    if (!differs(checkpoint)) {
      return;
    }
    Covered known = covered;
    boolean isKnown =
        known != null
            && known.stored.equals(checkpoint.query())
            && known.origin.equals(checkpoint.origin());
    if (isKnown && !checkpoint.position().isAfter(known.position)) {
      return;
    }
    Position from = isKnown && known.position.isAfter(history.cut()) ? known.position : null;
    require(calls, checkpoint, from, counts -> counts.stored == counts.union);
    covered = new Covered(checkpoint.query(), checkpoint.origin(), checkpoint.position());
  }

  private boolean differs(Checkpoint checkpoint) {
    return checkpoint.query() != null
        && checkpoint.position().isAfter(Position.START)
        && !checkpoint.query().equals(ours);
  }

  private void require(
      Calls calls, Checkpoint checkpoint, Position from, Predicate<Counts> isRight) {
    var request =
        CountEventsRequest.newBuilder()
            .setBoundary(checkpoint.boundary())
            .setUntilPosition(checkpoint.position().toMessage());
    if (from != null) {
      request.setFromPosition(from.toMessage());
    }
    Function<tidemark.v1.Query, Long> count =
        query -> Pages.count(calls, request.clone().setQuery(query));
    var union =
        new Criteria(
            Stream.concat(
                    checkpoint.query().getCriteriaList().stream(), ours.getCriteriaList().stream())
                .distinct()
                .toList());
    Counts before = null;
    for (int round = 1; ; round++) {
      var counts =
          new Counts(
              count.apply(checkpoint.query()), count.apply(ours), count.apply(union.toMessage()));
      if (isRight.test(counts)) {
        return;
      }
      if (counts.equals(before) || round == ROUNDS_MAX) {
        throw new ProjectionException(
            name,
            ("has a checkpoint of another selection: up to %s, this one adds %d events and drops"
                    + " %d. Reset it, or call acceptSelection() to go on as it is")
                .formatted(
                    checkpoint.position(),
                    counts.union - counts.stored,
                    counts.union - counts.ours),
            null);
      }
      before = counts;
    }
  }
}
