package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.util.List;
import java.util.Map;
import java.util.TreeMap;
import java.util.concurrent.Future;
import java.util.concurrent.atomic.AtomicInteger;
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
        .decide(
            taken -> {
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
    List<Map<String, Object>> states =
        List.of(Map.of("a", 1), Map.of("b", List.of("x")), Map.of("c", 1L), new TreeMap<>());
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

  @Test
  void rivalsGetOneRoomAndAreToldOnceOfEachScan(Fixture hotel) {
    List<Future<Decided>> rivals =
        IntStream.range(0, 8)
            .mapToObj(
                n ->
                    inBackground(
                        () -> hotel.client().execute(hotel.boundary(), book("r1", "g" + n))))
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
