package tidemark.client;

import io.grpc.Status;
import java.util.List;
import java.util.Objects;
import java.util.function.Predicate;
import java.util.stream.Stream;
import tidemark.v1.Direction;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.ReadEventsRequest;
import tidemark.v1.ReadEventsResponse;
import tidemark.v1.ReadState;
import tidemark.v1.Reason;

/** The stream of one read. After a break it shows exactly what the first node would have shown. */
final class ReadFeed extends Feed<ReadEventsRequest, ReadEventsResponse, ReadFeed.Page> {
  /** {@code view} is what the first node has seen. */
  record Page(List<Event> events, boolean isLast, ReadState view) {}

  /** For the next call: its start advances and its count shrinks. */
  private final ReadEventsRequest.Builder request;

  private ReadState firstView;
  private boolean isResumed;

  ReadFeed(Calls calls, Bond bond, ReadEventsRequest.Builder request) {
    super(
        "reader",
        calls,
        bond,
        EventStoreGrpc.getReadEventsMethod(),
        Math.min(calls.timeoutMs(), calls.cluster().settings.attemptTimeoutMs()));
    this.request = request;
  }

  @Override
  ReadEventsRequest opening() {
    isResumed = firstView != null;
    return request.build();
  }

  @Override
  Page batchOf(ReadEventsResponse response, Call<ReadEventsRequest, ReadEventsResponse> call) {
    if (response.hasReadState()) {
      checkView(response.getReadState());
    }
    bond.fix();
    Stream<Event> sent = response.getEventsList().stream().map(Event::of);
    // The first call keeps its own end.
    Predicate<Event> isInFirstView =
        event -> !isResumed || event.position().prepare() <= firstView.getAppliedEventId();
    boolean isAscending = request.getDirection() == Direction.DIRECTION_ASCENDING;
    List<Event> events =
        (isAscending ? sent.takeWhile(isInFirstView) : sent.filter(isInFirstView)).toList();
    boolean isAtTheEnd = isAscending && events.size() < response.getEventsCount();
    boolean isUsedUp = request.getCount() > 0 && request.getCount() <= events.size();
    boolean isLast = !response.hasNextPosition() || isAtTheEnd || isUsedUp;
    if (!response.hasNextPosition()) {
      finish();
    } else if (isLast) {
      close();
    } else if (!response.getNextPosition().equals(request.getFromPosition())) {
      madeProgress();
      request
          .setFromPosition(response.getNextPosition())
          .setCount(Math.max(request.getCount() - events.size(), 0));
    }
    return new Page(
        events, isLast, Objects.requireNonNullElse(firstView, ReadState.getDefaultInstance()));
  }

  /** Remembers the first view, and checks that any other has at least as much. */
  private void checkView(ReadState view) {
    if (firstView == null) {
      firstView = view;
      if (!request.getConsistency().hasLinearizable() && !request.getConsistency().hasAsFreshAs()) {
        request.setConsistency(
            Consistency.atLeast(new Position(0, view.getAppliedEventId())).message);
      }
    } else if (view.getAppliedEventId() < firstView.getAppliedEventId()
        || view.getClockMs() < firstView.getClockMs()) {
      // A view with an earlier clock hides events that had already happened.
      throw Failure.refused(
          Status.Code.UNAVAILABLE,
          Reason.NOT_CAUGHT_UP,
          "the node lags behind the one that began the read");
    }
  }
}
