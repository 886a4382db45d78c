package tidemark.client;

import static tidemark.client.Time.now;

import io.grpc.Status;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.TreeMap;
import java.util.function.BiFunction;
import java.util.stream.IntStream;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetLatestByCriteriaRequest;
import tidemark.v1.GetLatestByCriteriaResponse;
import tidemark.v1.ReadState;
import tidemark.v1.Reason;

/** Reads the facts of a decision, all as of one position. */
record FactReader(Calls calls, String boundary, Bond bond) {
  /** The largest count of 32 bits without a sign. */
  private static final int FULL_PAGE = -1;

  record Read(Found found, ReadState view) {}

  /** Gives one {@link Found} for each of the facts. */
  List<Found> read(List<? extends Facts> facts, int eventsMax) {
    Optional<List<Found>> found = readOneState(facts, eventsMax);
    long deadline = now() + calls.timeoutMs();
    for (int attempts = 1; found.isEmpty(); attempts++) {
      if (now() >= deadline) {
        throw new ContendedException(
            attempts,
            new ConflictException(
                Failure.error(Status.Code.ABORTED, "they changed while they were read")
                    .setReason(Reason.CONTEXT_CONFLICT)
                    .build()));
      }
      found = readOneState(facts, eventsMax);
    }
    return found.get();
  }

  /** {@code until} may be null. */
  Read readLatest(Query query, Position until) {
    var request =
        GetLatestByCriteriaRequest.newBuilder()
            .setBoundary(boundary)
            .addAllCriteria(query.toMessage().getCriteriaList())
            .setText(query.toMessage().getText());
    if (until != null) {
      request.setUntilPosition(until.toMessage());
    }
    BiFunction<Integer, Integer, GetLatestByCriteriaResponse> ask =
        (fromIndex, count) ->
            calls.unary(
                EventStoreGrpc.getGetLatestByCriteriaMethod(),
                request.setFromIndex(fromIndex).setCount(count).build(),
                bond,
                Map.of());
    GetLatestByCriteriaResponse all = ask.apply(0, FULL_PAGE);
    bond.fix();
    while (all.getNextIndex() > 0) {
      GetLatestByCriteriaResponse page = ask.apply(all.getNextIndex(), FULL_PAGE);
      // If a fact has changed between two pages, it may do so each time. One response is of one
      // view.
      all =
          page.getContextPosition().equals(all.getContextPosition())
              ? page.toBuilder()
                  .clearResults()
                  .addAllResults(all.getResultsList())
                  .addAllResults(page.getResultsList())
                  .build()
              : ask.apply(0, 0);
    }
    List<Optional<Event>> byCriterion =
        all.getResultsList().stream()
            .map(
                result ->
                    result.hasEvent()
                        ? Optional.of(Event.of(result.getEvent()))
                        : Optional.<Event>empty())
            .toList();
    List<Event> events = byCriterion.stream().flatMap(Optional::stream).toList();
    return new Read(
        new Found(events, Position.of(all.getContextPosition()), byCriterion), all.getReadState());
  }

  /** Gives nothing if the reads do not show one state. */
  private Optional<List<Found>> readOneState(List<? extends Facts> facts, int eventsMax) {
    // An older node cannot read the latest matches as of a position, and the first read needs none.
    List<Integer> order =
        IntStream.range(0, facts.size())
            .boxed()
            .sorted(Comparator.comparing(index -> facts.get(index) instanceof Query))
            .toList();
    var all = new TreeMap<Integer, Found>();
    var events = new ArrayList<Event>();
    Position until = null;
    long clockMs = 0;
    for (int index : order) {
      Query query = Latest.queryOf(facts.get(index));
      Read read =
          facts.get(index) instanceof Latest
              ? readLatest(query, until)
              : readAll(query, until, events.size(), eventsMax);
      Position cut = Position.of(read.view.getRemovedTo());
      if ((until != null && read.found.position().isAfter(until))
          || events.stream().anyMatch(event -> !event.position().isAfter(cut))) {
        return Optional.empty();
      }
      if (all.isEmpty() && read.view.hasHeadPosition()) {
        until = Position.of(read.view.getHeadPosition());
      }
      clockMs = Math.max(clockMs, read.view.getClockMs());
      events.addAll(read.found.events());
      all.put(index, read.found);
    }
    Instant clock = Instant.ofEpochMilli(clockMs);
    boolean hasExpired =
        facts.size() > 1
            && events.stream()
                .flatMap(event -> event.expiresAt().stream())
                .anyMatch(end -> !end.isAfter(clock));
    return hasExpired ? Optional.empty() : Optional.of(List.copyOf(all.values()));
  }

  private Read readAll(Query query, Position until, int eventsBefore, int eventsMax) {
    try (var reader =
        new EventReader(
            calls, bond, new ReadOptions().request(boundary).setQuery(query.toMessage()))) {
      var events = new ArrayList<Event>();
      Position position = Position.NOTHING;
      for (Event event : reader) {
        if (until != null && event.position().isAfter(until)) {
          break;
        }
        if (eventsBefore + events.size() >= eventsMax) {
          throw new TooManyEventsException(eventsMax);
        }
        events.add(event);
        position = event.position();
      }
      return new Read(new Found(List.copyOf(events), position, List.of()), reader.view());
    }
  }
}
