package tidemark.client;

import com.google.protobuf.InvalidProtocolBufferException;
import io.grpc.Status;
import java.util.Base64;
import tidemark.v1.Ancestor;
import tidemark.v1.HistoryLost;
import tidemark.v1.Reason;

/**
 * How far a read model has come, and what it belongs to. All clients store it as {@code POSITION
 * INCARNATION@CLUSTER POSITION APPLIED QUERY BOUNDARY}, or as the empty string. Earlier releases
 * wrote the first two words, and may have kept the rest while they went on.
 *
 * @param position all matches up to here are applied
 * @param origin {@code INCARNATION@CLUSTER}; empty in the empty checkpoint
 * @param applied the last event that was applied
 * @param query the selection; null if it was not stored
 * @param boundary null if it was not stored
 */
record Checkpoint(
    Position position, String origin, Position applied, tidemark.v1.Query query, String boundary) {
  static final Checkpoint EMPTY = new Checkpoint(Position.START, "", Position.START, null, null);

  /** {@code name} is that of the projection. */
  static Checkpoint parse(String name, String text) {
    if (text.isEmpty()) {
      return EMPTY;
    }
    String[] words = text.split(" ", 6);
    if (words.length < 2 || !words[1].contains("@")) {
      throw ofAnotherLog(name, null);
    }
    try {
      Position position = Position.parse(words[0]);
      return words.length < 6
          ? new Checkpoint(position, words[1], position, null, null)
          : new Checkpoint(
              position,
              words[1],
              words[2].equals(words[0]) ? Position.parse(words[3]) : position,
              tidemark.v1.Query.parseFrom(Base64.getDecoder().decode(words[4])),
              words[5]);
    } catch (IllegalArgumentException | InvalidProtocolBufferException e) {
      throw ofAnotherLog(name, e);
    }
  }

  /**
   * Where the projection {@code name} goes on in this history.
   *
   * @throws ProjectionException if the checkpoint belongs to another one
   * @throws ApiException if a restore has lost events that were applied
   */
  Checkpoint in(History history, String name) {
    if (boundary != null && !boundary.equals(history.boundary())) {
      throw new ProjectionException(
          name,
          "has a checkpoint of the boundary %s, but %s is another log: give it another name, or reset it"
              .formatted(boundary, history.boundary()),
          null);
    }
    if (origin.isEmpty() || isSameOrigin(origin, history.origin())) {
      return at(position, origin.startsWith(history.origin()) ? origin : history.origin(), history);
    }
    Ancestor ancestor =
        history.ancestors().get().stream()
            .filter(each ->
                isSameOrigin(origin, history.incarnation() + "@" + each.getClusterIdentity()))
            .findFirst()
            .orElseThrow(() -> ofAnotherLog(name, null));
    if (contains(ancestor, position)) {
      return at(position, history.origin(), history);
    }
    if (!contains(ancestor, applied)) {
      throw lost(name, new Position(ancestor.getClockMs(), ancestor.getLastEventId()));
    }
    // Nothing between the two has matched, so retention has removed nothing that is needed.
    Position cut = history.cut();
    boolean isCutBetween =
        cut.isAfter(applied) && !cut.isAfter(position) && contains(ancestor, cut);
    return at(isCutBetween ? cut : applied, history.origin(), history);
  }

  Checkpoint movedTo(Position reached, Position lastApplied) {
    return new Checkpoint(reached, origin, lastApplied, query, boundary);
  }

  Checkpoint with(Query selection) {
    return new Checkpoint(position, origin, applied, selection.toMessage(), boundary);
  }

  /** It needs its query and its boundary. */
  String text() {
    return String.join(
        " ",
        position.toString(),
        origin,
        position.toString(),
        applied.toString(),
        Base64.getEncoder().encodeToString(query.toByteArray()),
        boundary);
  }

  /** The identity of a cluster grows once, when it gets its nonce. */
  static boolean isSameOrigin(String one, String other) {
    return one.startsWith(other) || other.startsWith(one);
  }

  private Checkpoint at(Position start, String newOrigin, History history) {
    return new Checkpoint(start, newOrigin, applied, query, history.boundary());
  }

  private static boolean contains(Ancestor ancestor, Position position) {
    return position.prepare() <= ancestor.getLastEventId()
        && position.commit() <= ancestor.getClockMs();
  }

  private ApiException lost(String name, Position last) {
    String message =
        "the projection %s has applied events up to %s, but a restore has kept only those up to %s: reset it"
            .formatted(name, applied, last);
    return ApiException.of(
        Failure.error(Status.Code.OUT_OF_RANGE, message)
            .setReason(Reason.HISTORY_LOST)
            .setHistoryLost(HistoryLost.newBuilder().setLastPosition(last.toMessage()))
            .build());
  }

  private static ProjectionException ofAnotherLog(String name, Exception cause) {
    return new ProjectionException(
        name,
        "has a checkpoint of another log, such as that of a deleted boundary or of another cluster:"
            + " reset it",
        cause);
  }
}
