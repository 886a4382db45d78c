package tidemark.client;

import java.time.Instant;
import java.util.List;
import java.util.Map;
import tidemark.v1.Direction;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetEventsRequest;
import tidemark.v1.GetEventsResponse;
import tidemark.v1.ListScheduledRequest;
import tidemark.v1.SchedulesGrpc;

/** Reads facts as of an earlier position, time or append. */
record AsOf(Calls calls, String boundary) {
  List<Found> read(List<Facts> facts, Position position) {
    var reader = new FactReader(calls, boundary, facts, new DecideOptions().eventsMax);
    reader.asOf = position.equals(Position.NOTHING) ? Position.START : position;
    List<Found> found = reader.read();
    if (!reader.asOf.equals(Position.START)) {
      // The node refuses a position that was removed or lost, also while the facts were read.
      getOne(GetEventsRequest.newBuilder().setFromPosition(position.toMessage()), reader.bond);
    }
    return found;
  }

  /**
   * The head just after an append. A scheduled event lies elsewhere, but has the time of its
   * append.
   */
  Position endOf(Written written) {
    Position last = written.position();
    String id = written.writeId();
    var first = new Position(Long.parseLong(id, 16, 32, 16), Long.parseLong(id, 32, 48, 16));
    for (Position at : List.of(last, first)) {
      if (written.handles().contains(at.prepare())) {
        return new Position(at.commit(), last.prepare());
      }
      var list = ListScheduledRequest.newBuilder().setBoundary(boundary).setCount(1);
      var request = list.setFromPosition(at.toMessage()).build();
      // In this order, because the event may happen meanwhile.
      var due = calls.unary(SchedulesGrpc.getListScheduledMethod(), request, new Bond(), Map.of());
      var page = getOne(GetEventsRequest.newBuilder().setFromPosition(at.toMessage()), new Bond());
      for (var event : page.toBuilder().addAllEvents(due.getEventsList()).getEventsList()) {
        if (Position.of(event.getPosition()).equals(at)) {
          Position then = positionAt(Time.instantOf(event.getDateAppended()));
          return new Position(then.commit(), Math.min(then.prepare(), last.prepare()));
        }
      }
    }
    throw new IllegalArgumentException(
        "the first and the last event of this append are gone or were moved: give a position or a"
            + " time");
  }

  /** The cut or the start if no event is that old. */
  Position positionAt(Instant time) {
    var request =
        GetEventsRequest.newBuilder()
            .setQuery(Query.tag("@time").lte(time).toMessage())
            .setDirection(Direction.DIRECTION_DESCENDING);
    GetEventsResponse page = getOne(request, new Bond());
    // A page may end at the scan budget.
    while (page.getEventsCount() == 0 && page.getHasMore()) {
      page = getOne(request.setFromPosition(page.getNextPosition()), new Bond());
    }
    return Position.of(
        page.getEventsCount() > 0
            ? page.getEvents(0).getPosition()
            : page.getReadState().getRemovedTo());
  }

  private GetEventsResponse getOne(GetEventsRequest.Builder request, Bond bond) {
    return calls.unary(
        EventStoreGrpc.getGetEventsMethod(),
        request.setBoundary(boundary).setCount(1).build(),
        bond,
        Map.of());
  }
}
