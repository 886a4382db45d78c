package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;

import java.time.Duration;
import java.time.Instant;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import tidemark.v1.BoundariesGrpc;
import tidemark.v1.ChangeBoundaryRequest;
import tidemark.v1.GetEventsRequest;
import tidemark.v1.GetEventsResponse;
import tidemark.v1.GetLatestByCriteriaRequest;
import tidemark.v1.GetLatestByCriteriaResponse;
import tidemark.v1.Reason;

class AsOfTest extends Support {
  record Counted(int n) {}

  private static final EventTypes<Counted> TYPES = EventTypes.of(Counted.class);
  private static final Selection<Counted> ALL = TYPES.select(Counted.class);
  private static final Model<Integer> SUM = ALL.fold(() -> 0, (sum, event) -> sum + event.n());
  private static final Model<Integer> CACHED =
      ALL.foldCached(
          Cached.of("sum", 1, Integer.class), () -> 0, (sum, event) -> sum + event.value().n());
  private static final Model<Integer> LAST =
      ALL.latest().map(last -> last.map(Counted::n).orElse(0));

  private final Client client = plainClient();
  private final String boundary = newBoundary(client);

  @Test
  void everyKindOfModelIsReadAsOfAPositionOrATime() {
    List<Event> events = atThreeTimes();
    assertStates(3, 2, events.get(1).position(), events.get(1).createdAt());
    assertStates(1, 1, events.get(0).position(), events.get(1).createdAt().minusNanos(1));
    assertStates(0, 0, Position.START, events.get(0).createdAt().minusMillis(1));
    assertStates(0, 0, Position.NOTHING, Instant.ofEpochSecond(-1));
    assertStates(6, 3, new Position(1L << 60, 0), Instant.parse("2999-01-01T00:00:00Z"));
  }

  @Test
  void theResultOfAnAppendGivesTheStateJustAfterIt() {
    NewEvent now = TYPES.encode(new Counted(1));
    NewEvent later = now.withDelay(Duration.ofHours(1));
    List<Written> results =
        List.of(
            client.save(boundary, now, later),
            client.save(boundary, later, now, later),
            client.save(boundary, later.withFireIf(Observation.none(ALL))),
            client.save(boundary, later),
            client.save(boundary, now));
    client.schedule(boundary).cancel(results.get(0).position());
    assertEquals(
        List.of(1, 2, 2, 2, 3),
        results.stream().map(one -> client.state(boundary, SUM, one)).toList());
    client.schedule(boundary).cancel(results.get(3).position());
    assertInvalid("gone or were moved", () -> client.state(boundary, SUM, results.get(3)));
  }

  @Test
  void aPastStateEndsWithinALongHistory() {
    client.save(boundary, Collections.nCopies(300, TYPES.encode(new Counted(1))), save -> {});
    assertEquals(
        200, client.state(boundary, SUM, client.read(boundary).toList().get(199).position()));
  }

  @Test
  void aStateBeforeTheCutIsRefused() {
    List<Event> events = atThreeTimes();
    client.call(
        BoundariesGrpc.getChangeBoundaryMethod(),
        ChangeBoundaryRequest.newBuilder()
            .setName(boundary)
            .setMaxEvents(1)
            .setConfirm(true)
            .build());
    until(() -> client.count(boundary, ALL) == 1);
    assertRefused(
        Reason.HISTORY_REMOVED, () -> client.state(boundary, SUM, events.get(1).position()));
    assertRefused(
        Reason.HISTORY_REMOVED, () -> client.state(boundary, SUM, events.get(1).createdAt()));
    assertEquals(3, client.state(boundary, SUM, events.get(2).position()));
  }

  @Test
  void aTimeIsFoundAfterAnEmptyPage() {
    var match = new Position(1, 2).toMessage();
    var later = new Position(1, 3).toMessage();
    MockNode node = closing(new MockNode());
    node.on(
        "GetEvents",
        GetEventsResponse.newBuilder().setHasMore(true).setNextPosition(later).build(),
        GetEventsResponse.newBuilder()
            .addEvents(tidemark.v1.Event.newBuilder().setPosition(match))
            .build());
    node.on(
        "GetLatestByCriteria",
        GetLatestByCriteriaResponse.newBuilder().setContextPosition(match).build());
    client(node.options()).state("b", LAST, Instant.EPOCH);
    assertEquals(
        later, node.requests("GetEvents", GetEventsRequest.class).get(1).getFromPosition());
    assertEquals(
        match,
        node.requests("GetLatestByCriteria", GetLatestByCriteriaRequest.class)
            .get(0)
            .getUntilPosition());
  }

  @Test
  void aFoldSeesTheStoredEvent() {
    List<Event> events = atThreeTimes();
    var plain = new ArrayList<Event>();
    var cached = new ArrayList<Event>();
    client.state(
        boundary, ALL.foldDecoded(() -> false, (state, event) -> plain.add(event.stored())));
    client.state(
        boundary,
        ALL.foldCached(
            Cached.of("m", 1, Boolean.class),
            () -> false,
            (state, event) -> cached.add(event.stored())));
    assertEquals(List.of(events, events), List.of(plain, cached));
  }

  private void assertStates(int sum, int last, Position position, Instant time) {
    var models = List.of(SUM, CACHED, LAST, LAST);
    var expected = List.of(sum, sum, last, last);
    assertEquals(
        expected, models.stream().map(model -> client.state(boundary, model, position)).toList());
    assertEquals(expected, client.state(boundary, Model.all(models), time));
    assertEquals(6, client.state(boundary, CACHED));
  }

  /** The delays give each event a time of its own. */
  private List<Event> atThreeTimes() {
    for (int n = 1; n <= 3; n++) {
      client.save(
          boundary,
          TYPES
              .encode(new Counted(n))
              .withMetadata(Map.of("n", n))
              .withDelay(Duration.ofMillis(5L * n)));
    }
    until(() -> client.count(boundary, ALL) == 3);
    return client.read(boundary).toList();
  }
}
