package tidemark.client;

import java.time.Instant;
import java.util.OptionalLong;
import java.util.stream.Stream;
import tidemark.v1.CancelScheduledRequest;
import tidemark.v1.GetScheduledOutcomeRequest;
import tidemark.v1.GetScheduledOutcomeResponse;
import tidemark.v1.ListScheduledRequest;
import tidemark.v1.ListScheduledResponse;
import tidemark.v1.RescheduleScheduledRequest;
import tidemark.v1.RescheduleScheduledResponse;
import tidemark.v1.SchedulesGrpc;

/**
 * The events of one boundary that have not happened yet.
 *
 * <p>An event is named by its position, or by its handle if it has {@link NewEvent#withFireIf}.
 */
public final class Schedule {
  /**
   * An event that has not happened yet.
   *
   * @param event its {@code createdAt} is when it is due
   * @param handle present if it has a condition
   */
  public record Scheduled(Event event, OptionalLong handle) {}

  /** What has become of a conditional event. */
  public sealed interface Outcome {}

  /** It happens at this time or a little later, if its facts hold. */
  public record Pending(Instant dueAt) implements Outcome {}

  /** It has happened at this position. */
  public record Happened(Position position) implements Outcome {}

  /** It never happens, because the fact with this index did not hold. */
  public record Dropped(int observation) implements Outcome {}

  /** It was cancelled. */
  public record Cancelled() implements Outcome {}

  private final Calls calls;
  private final String boundary;

  Schedule(Calls calls, String boundary) {
    this.calls = calls;
    this.boundary = boundary;
  }

  /** Lists the events, the next one first. It fetches pages as the stream needs them. */
  public Stream<Scheduled> list() {
    var request = ListScheduledRequest.newBuilder().setBoundary(boundary).setCount(Pages.SIZE);
    return Pages.of(
            () -> calls.unary(SchedulesGrpc.getListScheduledMethod(), request.build()),
            ListScheduledResponse::hasNextPosition,
            page -> request.setFromPosition(page.getNextPosition()))
        .flatMap(page -> page.getEventsList().stream())
        .map(event ->
            new Scheduled(
                Event.of(event),
                event.hasCondition()
                    ? OptionalLong.of(event.getCondition().getHandle())
                    : OptionalLong.empty()));
  }

  /** Cancels the event at this position. It throws {@link ApiException} if that is too late. */
  public void cancel(Position position) {
    cancel(CancelScheduledRequest.newBuilder().setPosition(position.toMessage()));
  }

  /** Cancels the event with this handle. It throws {@link ApiException} if that is too late. */
  public void cancel(long handle) {
    cancel(CancelScheduledRequest.newBuilder().setHandle(handle));
  }

  private void cancel(CancelScheduledRequest.Builder request) {
    calls.unary(SchedulesGrpc.getCancelScheduledMethod(), request.setBoundary(boundary).build());
  }

  /** Moves the event at this position, and returns its new one. */
  public Position reschedule(Position position, Instant time) {
    return Position.of(
        reschedule(RescheduleScheduledRequest.newBuilder().setPosition(position.toMessage()), time)
            .getPosition());
  }

  /** Moves the event with this handle, which it keeps. */
  public void reschedule(long handle, Instant time) {
    reschedule(RescheduleScheduledRequest.newBuilder().setHandle(handle), time);
  }

  private RescheduleScheduledResponse reschedule(
      RescheduleScheduledRequest.Builder request, Instant time) {
    return calls.unary(
        SchedulesGrpc.getRescheduleScheduledMethod(),
        request.setBoundary(boundary).setDeliverAtMs(time.toEpochMilli()).build());
  }

  /** What has become of the event with this handle. */
  public Outcome outcome(long handle) {
    var request =
        GetScheduledOutcomeRequest.newBuilder().setBoundary(boundary).setHandle(handle).build();
    GetScheduledOutcomeResponse response =
        calls.unary(SchedulesGrpc.getGetScheduledOutcomeMethod(), request);
    return switch (response.getOutcomeCase()) {
      case PENDING -> new Pending(Time.instantOf(response.getPending()));
      case HAPPENED -> new Happened(Position.of(response.getHappened()));
      case DROPPED -> new Dropped(response.getDropped().getObservationIndex());
      case CANCELLED -> new Cancelled();
      case OUTCOME_NOT_SET ->
          throw new IllegalStateException(
              "the node has sent an unknown outcome: upgrade the client");
    };
  }
}
