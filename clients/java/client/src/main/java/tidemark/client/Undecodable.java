package tidemark.client;

import java.util.Optional;
import tidemark.v1.ListScheduledRequest;
import tidemark.v1.ListScheduledResponse;
import tidemark.v1.QueryFinding;
import tidemark.v1.SchedulesGrpc;

/**
 * Counts the stored events of one type that its class cannot decode. Only the real decoder knows
 * the upcasts and constructors.
 */
final class Undecodable {
  record Reader(EventTypes<?> types, String storedType) {}

  private final Reader reader;
  private long count;
  private String firstError = "";

  private Undecodable(Reader reader) {
    this.reader = reader;
  }

  /** The scheduled events come first, so that none is missed if it happens meanwhile. */
  static Optional<QueryFinding> find(Calls calls, String boundary, Reader reader) {
    var search = new Undecodable(reader);
    var query = Query.tag("@type").eq(reader.storedType()).toMessage();
    var request =
        ListScheduledRequest.newBuilder()
            .setBoundary(boundary)
            .setQuery(query)
            .setCount(Pages.SIZE);
    Pages.of(
            () -> calls.unary(SchedulesGrpc.getListScheduledMethod(), request.build()),
            ListScheduledResponse::hasNextPosition,
            page -> request.setFromPosition(page.getNextPosition()))
        .forEach(page -> page.getEventsList().forEach(event -> search.decode(Event.of(event))));
    var read = new ReadOptions().request(boundary).setQuery(query);
    try (var events = new EventReader(calls, new Bond(), read)) {
      events.forEach(search::decode);
    }
    return search.finding();
  }

  private void decode(Event event) {
    try {
      reader.types().decode(event);
    } catch (DecodeException e) {
      firstError = count == 0 ? e.getMessage() : firstError;
      count++;
    }
  }

  private Optional<QueryFinding> finding() {
    if (count == 0) {
      return Optional.empty();
    }
    String type = reader.storedType();
    String message = count + " " + type + " cannot be decoded. First error: " + firstError;
    return Optional.of(
        QueryFinding.newBuilder().setEventType(type).setEvents(count).setMessage(message).build());
  }
}
