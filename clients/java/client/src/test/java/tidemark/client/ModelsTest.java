package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.time.Duration;
import java.util.ArrayList;
import java.util.Collections;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
import java.util.function.IntUnaryOperator;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import tidemark.client.testing.Fixture;
import tidemark.client.testing.TidemarkExtension;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.GetWriteContextRequest;

@ExtendWith(TidemarkExtension.class)
class ModelsTest extends Support {
  record Booked(String room, String guest) {}

  private static final EventTypes<Booked> TYPES = EventTypes.of(Booked.class);

  private static Model<Integer> bookings(String field, String value) {
    return TYPES
        .select(Booked.class)
        .where(field, value)
        .fold(() -> 0, (count, booked) -> count + 1);
  }

  private static Command book(String room, String guest) {
    return bookings("room", room)
        .and(bookings("guest", guest), Integer::sum)
        .decide(taken -> {
          if (taken > 0) {
            throw new IllegalStateException("taken");
          }
          return List.of(TYPES.encode(new Booked(room, guest)));
        });
  }

  record Rooms(Map<String, Object> guests) {}

  @Test
  void aStateIsCachedForItsInitialValueAndOnlyIfItComesBackTheSame(Fixture hotel) {
    hotel.client().execute(hotel.boundary(), book("r1", "g1"));
    List<String> fixed = List.of("x");
    List<String> open = new ArrayList<>(fixed);
    List<Map<String, Object>> states =
        List.of(
            Map.of("a", 1),
            Map.of("b", fixed, "c", fixed, "d", open),
            Map.of("c", 1L),
            new TreeMap<>(),
            Map.of("d", open, "e", open),
            Map.of("f", open, "g", Collections.unmodifiableList(open)));
    var folded = new AtomicInteger();
    for (var guests : states) {
      var model =
          TYPES
              .select(Booked.class)
              .foldCached(
                  Cached.of("m", 1, Rooms.class),
                  () -> new Rooms(guests),
                  (state, event) -> {
                    folded.incrementAndGet();
                    return state;
                  });
      hotel.client().state(hotel.boundary(), model);
      assertEquals(guests, hotel.client().state(hotel.boundary(), model).guests());
      assertEquals(states.indexOf(guests) < 2 ? 1 : 2, folded.getAndSet(0), guests::toString);
    }
  }

  private static Model<Integer> counting(Cached<Integer> cached, IntUnaryOperator step) {
    return TYPES.select(Booked.class).foldCached(cached, () -> 0, (n, event) -> step.applyAsInt(n));
  }

  @Test
  void concurrentCommandsFoldAHistoryOnceAndGiveASilentStoreUp(Fixture hotel) throws Exception {
    var asked = new AtomicInteger();
    var folded = new AtomicInteger();
    var silent =
        new Store<Void>() {
          @Override
          public String checkpoint(String name) throws InterruptedException {
            asked.incrementAndGet();
            Thread.sleep(Long.MAX_VALUE);
            return "";
          }

          @Override
          public boolean advance(String name, String expected, String next, Change<Void> change) {
            return false;
          }
        };
    var model =
        counting(
            Cached.of("m", 1, Integer.class).withSnapshots(silent),
            n -> {
              folded.incrementAndGet();
              return n + 1;
            });
    hotel.given(
        Collections.nCopies(1000, TYPES.encode(new Booked("r", "g"))).toArray(NewEvent[]::new));
    Client client = hotel.client().withTimeout(Duration.ofSeconds(5));
    var states =
        IntStream.range(0, 3)
            .mapToObj(n -> inBackground(() -> client.state(hotel.boundary(), model)))
            .toList();
    for (Future<Integer> state : states) {
      assertEquals(1000, state.get());
    }
    assertTrue(folded.get() < 2000 && asked.get() <= 3, folded + " " + asked);
  }

  @Test
  void aScenarioFailsIfTheCacheChangesAState(Fixture hotel) {
    var cached = Cached.of("m", 1, Integer.class);
    hotel.given(TYPES.encode(new Booked("r", "g")));
    hotel.when(counting(cached, n -> n + 1).decide(n -> List.of())).thenSaves();
    hotel.when(counting(cached.withKey("2"), n -> n + 2).decide(n -> List.of())).thenSaves();
    var keyless = hotel.when(counting(cached, n -> n + 3).decide(n -> List.of()));
    assertFails(AssertionError.class, "gives 1, but a plain fold 3", keyless::thenSaves);
  }

  @Test
  void rivalsGetOneRoomAndAreToldOnceOfEachScan(Fixture hotel) {
    List<Future<Decided>> rivals =
        IntStream.range(0, 8)
            .mapToObj(n ->
                inBackground(() -> hotel.client().execute(hotel.boundary(), book("r1", "g" + n))))
            .toList();
    until(() -> rivals.stream().allMatch(Future::isDone));
    assertEquals(
        List.of(1, 0),
        hotel
            .client()
            .state(
                hotel.boundary(),
                Model.all(List.of(bookings("room", "r1"), bookings("room", "r2")))));
    assertEquals(2, warnings.stream().filter(line -> line.contains("no index covers")).count());
  }

  @Test
  void aCommandGuardsExactlyItsModelsAndTakesEffectOnceForAKey(Fixture hotel) {
    Supplier<Written> execute =
        () ->
            hotel
                .client()
                .execute(hotel.boundary(), book("r1", "Ada"), options -> options.key("request"))
                .written()
                .orElseThrow();
    Written first = execute.get();
    assertEquals(new Written(first.position(), first.writeId(), true, List.of()), execute.get());
    var request =
        GetWriteContextRequest.newBuilder()
            .setBoundary(hotel.boundary())
            .setWriteId(first.writeId())
            .build();
    assertEquals(
        List.of(
            "__eventType eq \"Booked\" and room eq \"r1\"",
            "__eventType eq \"Booked\" and guest eq \"Ada\""),
        hotel
            .client()
            .call(EventStoreGrpc.getGetWriteContextMethod(), request)
            .getObservationsList()
            .stream()
            .map(one -> new Query(one.getQuery()).toString())
            .toList());
  }

  @Test
  void indexesAreCreatedOnceAndNamedAsInTheOtherLanguages(Fixture hotel) throws IOException {
    Indexes indexes = hotel.client().indexes(hotel.boundary());
    for (JsonNode row : vectors("typed.json").get("indexes")) {
      List<Query> query = List.of(Query.text(row.get("query").asText()));
      assertEquals(
          elements(row.get("names")).map(JsonNode::asText).toList(),
          indexes.ensure(query),
          query.toString());
      assertEquals(List.of(), indexes.ensure(query));
    }
    assertEquals(2, indexes.ensure(bookings("room", ""), bookings("guest", "")).size());
    hotel.client().execute(hotel.boundary(), book("r1", "Ada"));
    assertEquals(List.of(), warnings);
  }

  @Test
  void aScenarioFailsOnAnyOtherOutcome(Fixture hotel) {
    assertThrows(AssertionError.class, () -> hotel.when(book("r1", "a")).thenSaves());
    assertThrows(
        AssertionError.class,
        () -> hotel.when(book("r2", "b")).thenSaves(TYPES.encode(new Booked("r2", "other"))));
    assertThrows(
        AssertionError.class,
        () ->
            hotel
                .when(book("r3", "c"))
                .thenSaves(TYPES.encode(new Booked("r3", "c")).withTtl(PATIENCE)));
    assertThrows(
        AssertionError.class,
        () -> hotel.when(book("r4", "d")).thenThrows(IllegalStateException.class));
    assertThrows(
        AssertionError.class,
        () -> hotel.when(book("r1", "e")).thenThrows(IllegalArgumentException.class));
    hotel
        .when(book("r5", "f"))
        .thenSaves(NewEvent.json("Booked", "{\"guest\": \"f\", \"room\": \"r5\"}").withId("any"));
  }
}
