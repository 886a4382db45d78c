package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertNotEquals;
import static tidemark.client.Query.tag;

import com.fasterxml.jackson.annotation.JsonAnyGetter;
import com.fasterxml.jackson.annotation.JsonIgnore;
import com.fasterxml.jackson.annotation.JsonInclude;
import java.math.BigDecimal;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.Collection;
import java.util.Collections;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.UUID;
import java.util.function.BiFunction;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tidemark.v1.EventToSave;
import tidemark.v1.Reason;

/** What is saved is read back as the same value, and equal arguments give equal bytes. */
class EncodingTest extends Support {
  record Registered(String person, @MayBeAbsent int age, @MayBeAbsent boolean isGuest) {}

  static class Animal {
    public String name = "Rex";
  }

  static final class Secretive {
    public String name = "n";
    private String code;

    Secretive with(String secret) {
      code = secret;
      return this;
    }

    @Override
    public String toString() {
      return code;
    }
  }

  static final class Dog extends Animal {}

  record Kept(
      Animal animal, @JsonInclude(JsonInclude.Include.NON_EMPTY) @MayBeAbsent String note) {}

  record Hidden(Secretive inner) {}

  @SuppressWarnings("ArrayRecordComponent")
  record Whole(
      OffsetDateTime at,
      BigDecimal price,
      byte[] bytes,
      Map<String, Object> loose,
      Set<Animal> animals,
      @JsonIgnore @MayBeAbsent String cache) {}

  record Open(@JsonAnyGetter Map<String, Integer> fields) {}

  @Test
  void aPrimitiveThatMayBeAbsentIsZero() {
    EventTypes<Registered> types = EventTypes.of(Registered.class);
    assertEquals(
        new Registered("p", 0, false),
        types.decode(stored("Registered", "{\"person\":\"p\",\"isGuest\":null}")));
  }

  @Test
  void aValueThatWouldComeBackAsAnotherIsRefused() {
    EventTypes<Kept> kept = EventTypes.of(Kept.class);
    assertInvalid("its field note would", () -> kept.encode(new Kept(new Animal(), "")));
    assertInvalid("its field animal would", () -> kept.encode(new Kept(new Dog(), "x")));
    assertInvalid(
        "its field inner.code would",
        () -> EventTypes.of(Hidden.class).encode(new Hidden(new Secretive().with("lost"))));
  }

  @Test
  void whatMeansTheSameIsAccepted() {
    var loose =
        new HashMap<String, Object>(
            Map.of("long", 1L, "double", 0.1, "time", Instant.EPOCH, "bytes", new byte[] {1}));
    loose.putAll(
        Map.of(
            "record",
            new Registered("p", 1, true),
            "set",
            Set.of(2, 1),
            "map",
            Map.of(1, new UUID(1, 1))));
    loose.put("null", null);
    var whole =
        new Whole(
            OffsetDateTime.parse("2026-01-31T11:15:00+01:00"),
            new BigDecimal("1.50"),
            new byte[] {1},
            loose,
            Stream.generate(Animal::new).limit(2).collect(Collectors.toSet()),
            "not stored");
    assertEquals("Whole", EventTypes.of(Whole.class).encode(whole).toMessage().getEventType());
  }

  @Test
  void onlyContainersWithoutAnOrderAreSorted() {
    var ordered = new LinkedHashMap<String, Object>();
    ordered.put("z,\"{", Set.of(10, 9, -1));
    ordered.put("y", Collections.unmodifiableSet(new LinkedHashSet<>(List.of("b", "a"))));
    ordered.put("x", List.of(Map.of("q", "]", "b", Set.of(), "p", "\\"), "é".repeat(9000)));
    ordered.put("w", new HashMap<>(Map.of("q", 1, "b", 2)));
    ordered.put("v", new Open(new HashMap<>(Map.of("q", 1, "b", 2))));
    EventToSave saved = NewEvent.json("A", ordered).withMetadata(ordered).toMessage();
    assertEquals(
        """
        {"z,\\"{":[-1,9,10],"y":["b","a"],"x":[{"b":[],"p":"\\\\","q":"]"},""],"w":{"b":2,"q":1},"v":{"b":2,"q":1}}\
        """,
        saved.getData().toStringUtf8().replace("é", ""));
    assertEquals(saved.getData(), saved.getMetadata());
    assertEquals(
        tag("a").in(List.of("b", "q")).toMessage(),
        tag("a").in(new HashSet<>(List.of("b", "q"))).toMessage());
    assertNotEquals(
        tag("a").in(List.of("b", "q")).toMessage(), tag("a").in(List.of("q", "b")).toMessage());
  }

  /** A HashMap has q before b. */
  @Test
  void aRepeatWithUnorderedValuesGetsItsFirstResult() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    BiFunction<Object, Collection<String>, Written> save =
        (data, seats) -> {
          Observation free = Observation.none(Query.eventType("A").and(tag("seat").in(seats)));
          NewEvent event = NewEvent.json("A", data).withMetadata(data).withId("1");
          return client.save(boundary, List.of(event), options -> options.key("k").observe(free));
        };
    Written first = save.apply("{\"b\":2,\"q\":1}", List.of("b", "q"));
    Set<String> seats = new HashSet<>(List.of("b", "q"));
    assertEquals(
        first.position(), save.apply(new HashMap<>(Map.of("b", 2, "q", 1)), seats).position());
    assertRefused(
        Reason.IDEMPOTENCY_KEY_REUSED,
        () -> save.apply(new HashMap<>(Map.of("b", 3, "q", 1)), seats));
  }
}
