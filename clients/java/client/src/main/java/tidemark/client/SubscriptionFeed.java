package tidemark.client;

import java.util.List;
import java.util.Map;
import tidemark.v1.CatchUpSubscribeToEventsRequest;
import tidemark.v1.CatchUpSubscribeToEventsResponse;
import tidemark.v1.CommitPositionRequest;
import tidemark.v1.Reason;
import tidemark.v1.SubscriptionsGrpc;

/**
 * The stream of one subscription. After a break it goes on behind the last position that has
 * arrived.
 */
final class SubscriptionFeed
    extends Feed<
        CatchUpSubscribeToEventsRequest, CatchUpSubscribeToEventsResponse, SubscriptionFeed.Batch> {
  private static final String INCARNATION = "tidemark-incarnation";
  private static final String PREVIOUS_EPOCH = "tidemark-previous-epoch";
  private static final int HEARTBEAT_MS = 5000;

  /**
   * What one message has brought.
   *
   * @param position all matches up to here have arrived; null before the first
   * @param origin names the log, as {@code INCARNATION@CLUSTER}
   */
  record Batch(
      List<? extends Subscription.Item> items,
      Position position,
      String origin,
      CatchUpSubscribeToEventsResponse message) {}

  private final CatchUpSubscribeToEventsRequest request;
  private Position position;

  /** The last event that has arrived, or else the start. */
  private Position lastEvent = Position.START;

  /** Of the latest call that has started; null before the first. */
  private Identity.Pin pin;

  private long epoch;

  /** Ends the subscription if the boundary is deleted and created again during a break. */
  private volatile String incarnation = "";

  SubscriptionFeed(Calls calls, CatchUpSubscribeToEventsRequest.Builder request) {
    super(
        "subscription",
        calls,
        new Bond(),
        SubscriptionsGrpc.getCatchUpSubscribeToEventsMethod(),
        3L * HEARTBEAT_MS);
    this.request = request.setHeartbeatMs(HEARTBEAT_MS).build();
  }

  static CommitPositionRequest.Builder commitOf(String boundary, String name, Position position) {
    return CommitPositionRequest.newBuilder()
        .setBoundary(boundary)
        .setSubscriberName(name)
        .setPosition(position.toMessage());
  }

  /** An empty {@code incarnation} allows any. */
  static Position commit(Calls calls, CommitPositionRequest.Builder commit, String incarnation) {
    return Position.of(
        calls
            .unary(
                SubscriptionsGrpc.getCommitPositionMethod(),
                commit.build(),
                new Bond(),
                Map.of(INCARNATION, incarnation))
            .getPosition());
  }

  Position commit(Position handled) {
    return commit(
        calls, commitOf(request.getBoundary(), request.getSubscriberName(), handled), incarnation);
  }

  @Override
  CatchUpSubscribeToEventsRequest opening() {
    return position == null
        ? request
        : request.toBuilder().setAfterPosition(position.toMessage()).setResume(false).build();
  }

  @Override
  Map<String, String> headers() {
    // In another cluster, that epoch may be another subscriber's.
    return Map.of(
        INCARNATION,
        incarnation,
        PREVIOUS_EPOCH,
        pin == currentPin() ? Long.toUnsignedString(epoch) : "");
  }

  @Override
  Failure broke(Failure failure) {
    if (hasLostNoEvent(failure.error)) {
      position = lastEvent;
      return failure.asLost();
    }
    // After a break, the name is free when the lease of the former node has expired.
    return pin != null && isAboutName(failure.reason()) ? failure.asLost() : failure;
  }

  /** Whether a restore has lost only what heartbeats have passed. */
  private boolean hasLostNoEvent(tidemark.v1.Error error) {
    return error.hasHistoryLost()
        && position != null
        && !position.equals(lastEvent)
        && lastEvent.compareTo(Position.of(error.getHistoryLost().getLastPosition())) <= 0;
  }

  static boolean isAboutName(Reason reason) {
    return reason == Reason.SUBSCRIBER_BUSY || reason == Reason.LEASE_LOST;
  }

  @Override
  Batch batchOf(
      CatchUpSubscribeToEventsResponse response,
      Call<CatchUpSubscribeToEventsRequest, CatchUpSubscribeToEventsResponse> call) {
    List<? extends Subscription.Item> items = List.of();
    if (response.hasStarted()) {
      pin = currentPin();
      epoch = response.getStarted().getEpoch();
      if (incarnation.isEmpty()) {
        incarnation = call.header(INCARNATION);
      }
      // The start holds, even if the stored position or the latest event changes before a break.
      if (position == null && response.getStarted().hasAfterPosition()) {
        position = Position.of(response.getStarted().getAfterPosition());
        lastEvent = position;
      }
    } else {
      madeProgress();
    }
    if (response.hasEvents()) {
      items = response.getEvents().getEventsList().stream().map(Event::of).toList();
    } else if (response.hasCaughtUp()) {
      items = List.of(new Subscription.CaughtUp(Position.of(response.getCaughtUp().getPosition())));
    } else if (response.getHeartbeat().hasPosition()) {
      position = Position.of(response.getHeartbeat().getPosition());
    }
    if (!items.isEmpty()) {
      position = items.getLast().position();
      lastEvent = response.hasEvents() ? position : lastEvent;
    }
    return new Batch(items, position, incarnation + "@" + (pin == null ? "" : pin.text), response);
  }

  private Identity.Pin currentPin() {
    return calls.cluster().connector.identity.pin;
  }
}
