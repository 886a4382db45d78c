package tidemark.client;

import java.time.Instant;
import java.util.Optional;
import java.util.stream.Stream;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.ListParkedRequest;
import tidemark.v1.ListParkedResponse;
import tidemark.v1.PurgeParkedRequest;
import tidemark.v1.ReplayParkedRequest;
import tidemark.v1.ReplayParkedResponse;

/** The events that one consumer group has given up on. */
public final class ParkedEvents {
  /**
   * A parked event.
   *
   * @param event empty if it has expired
   * @param position its position
   * @param attempts how often it was delivered
   * @param reason what its last handler has said
   * @param parkedAt when it was parked
   */
  public record Parked(
      Optional<Event> event, Position position, int attempts, String reason, Instant parkedAt) {}

  /**
   * The result of a replay.
   *
   * @param count the events that are delivered again
   * @param next present if the group had no room for more retries: replay from there later
   */
  public record Replayed(long count, Optional<Position> next) {}

  private final Calls calls;
  private final String boundary;
  private final String group;

  ParkedEvents(Calls calls, String boundary, String group) {
    this.calls = calls;
    this.boundary = boundary;
    this.group = group;
  }

  /** Lists them, the oldest first. It fetches pages as the stream needs them. */
  public Stream<Parked> list() {
    var request =
        ListParkedRequest.newBuilder().setBoundary(boundary).setGroup(group).setCount(Pages.SIZE);
    return Pages.of(
            () -> calls.unary(GroupsGrpc.getListParkedMethod(), request.build()),
            ListParkedResponse::hasNextPosition,
            page -> request.setFromPosition(page.getNextPosition()))
        .flatMap(page -> page.getEventsList().stream())
        .map(one ->
            new Parked(
                one.hasEvent() ? Optional.of(Event.of(one.getEvent())) : Optional.empty(),
                Position.of(one.getPosition()),
                one.getAttempts(),
                one.getReason(),
                Time.instantOf(one.getParkedAt())));
  }

  /** Delivers all again. */
  public Replayed replay() {
    return replay(ReplayParkedRequest.newBuilder());
  }

  /** Delivers those from {@code first} to {@code last} again, both included. */
  public Replayed replay(Position first, Position last) {
    return replay(
        ReplayParkedRequest.newBuilder().setFirst(first.toMessage()).setLast(last.toMessage()));
  }

  private Replayed replay(ReplayParkedRequest.Builder request) {
    ReplayParkedResponse done =
        calls.unary(
            GroupsGrpc.getReplayParkedMethod(),
            request.setBoundary(boundary).setGroup(group).build());
    return new Replayed(
        done.getReplayed(),
        done.hasNextPosition()
            ? Optional.of(Position.of(done.getNextPosition()))
            : Optional.empty());
  }

  /** Removes all from the list, and returns their number. */
  public long purge() {
    return purge(PurgeParkedRequest.newBuilder());
  }

  /** Removes those from {@code first} to {@code last}, both included, and returns their number. */
  public long purge(Position first, Position last) {
    return purge(
        PurgeParkedRequest.newBuilder().setFirst(first.toMessage()).setLast(last.toMessage()));
  }

  /**
   * As {@link #purge(Position, Position)}, also if retention then removes the events from the
   * boundary. The other methods are refused in that case.
   */
  public long purgeAndLose(Position first, Position last) {
    return purge(
        PurgeParkedRequest.newBuilder()
            .setFirst(first.toMessage())
            .setLast(last.toMessage())
            .setConfirm(true));
  }

  private long purge(PurgeParkedRequest.Builder request) {
    return calls
        .unary(
            GroupsGrpc.getPurgeParkedMethod(),
            request.setBoundary(boundary).setGroup(group).build())
        .getPurged();
  }
}
