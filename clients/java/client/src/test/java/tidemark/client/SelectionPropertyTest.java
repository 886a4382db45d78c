package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonInclude;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.time.LocalDate;
import java.time.format.DateTimeFormatter;
import java.util.List;
import java.util.Objects;
import java.util.Random;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tidemark.v1.EventStoreGrpc;
import tidemark.v1.ExplainQueryRequest;
import tidemark.v1.SchemaMode;

/** A selection is refused, or returns exactly the events whose decoded value satisfies it. */
class SelectionPropertyTest extends Support {
  enum Tier {
    @JsonProperty("z")
    LOW,
    @JsonAlias("MIDDLE")
    MID,
    HIGH
  }

  record Place(@JsonAlias("town") String city, int floor, @MayBeAbsent String country) {
    Place {
      country = country == null ? "b" : country;
    }
  }

  static final class DayWriter extends JsonSerializer<LocalDate> {
    @Override
    public void serialize(LocalDate day, JsonGenerator json, SerializerProvider provider)
        throws IOException {
      json.writeString(DAY.format(day));
    }
  }

  static final class DayReader extends JsonDeserializer<LocalDate> {
    @Override
    public LocalDate deserialize(JsonParser json, DeserializationContext context)
        throws IOException {
      return LocalDate.parse(json.getText(), DAY);
    }
  }

  record Cents(@JsonValue long value) implements Comparable<Cents> {
    @Override
    public int compareTo(Cents other) {
      return Long.compare(value, other.value);
    }
  }

  @StoredAs(formerly = "Old")
  record Sample(
      @JsonAlias({"client", "buyer"}) String customer,
      @MayBeAbsent @JsonAlias("store") String shop,
      @MayBeAbsent int count,
      @MayBeAbsent @JsonInclude(JsonInclude.Include.NON_NULL) String note,
      @MayBeAbsent Tier tier,
      @MayBeAbsent Cents price,
      @MayBeAbsent @JsonSerialize(using = DayWriter.class) @JsonDeserialize(using = DayReader.class)
          LocalDate day,
      @MayBeAbsent @JsonAlias("where") Place place,
      @MayBeAbsent Place home) {
    Sample {
      shop = shop == null ? "b" : shop;
      tier = tier == null ? Tier.MID : tier;
      home = home == null ? new Place("a", 1, "c") : home;
    }
  }

  private record Field(String path, Function<Sample, Object> read, List<?> values) {}

  private record Condition(String text, Function<Key, Criteria> built, Predicate<Object> holds) {}

  private static final DateTimeFormatter DAY = DateTimeFormatter.ofPattern("dd.MM.uuuu");
  private static final List<String> TEXTS = List.of("a", "b", "c");
  private static final List<Integer> NUMBERS = List.of(0, 1, 10);
  private static final List<Place> PLACES =
      List.of(new Place("a", 1, "c"), new Place("b", 0, "b"), new Place(null, 1, "b"));
  private static final List<Field> FIELDS =
      List.of(
          new Field("customer", Sample::customer, TEXTS),
          new Field("shop", Sample::shop, TEXTS),
          new Field("count", Sample::count, NUMBERS),
          new Field("note", Sample::note, TEXTS),
          new Field("tier", Sample::tier, List.of(Tier.values())),
          new Field("price", Sample::price, List.of(new Cents(9), new Cents(10))),
          new Field(
              "day", Sample::day, List.of(LocalDate.of(2026, 1, 2), LocalDate.of(2026, 2, 1))),
          new Field("place", Sample::place, PLACES),
          new Field("place.city", event -> event.place == null ? null : event.place.city, TEXTS),
          new Field(
              "place.country", event -> event.place == null ? null : event.place.country, TEXTS),
          new Field("home", Sample::home, PLACES),
          new Field("home.floor", event -> event.home.floor, NUMBERS),
          new Field("home.country", event -> event.home.country, TEXTS));

  private final Random random = new Random(89);
  private final ObjectMapper json = new ObjectMapper();
  private final Selection<Sample> all = EventTypes.of(Sample.class).select(Sample.class);

  @Test
  void aSelectionIsRefusedOrExact() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    client.save(
        boundary,
        Stream.generate(
                () -> NewEvent.json(oneOf(List.of("Sample", "Old")), storedSample().toString()))
            .limit(100)
            .toArray(NewEvent[]::new));
    List<Decoded<Sample>> events =
        client.read(boundary).stream()
            .map(event -> new Decoded<>(all.decode(event), event))
            .toList();
    String strict = newBoundary(client);
    client.schemas(strict).declare(EventTypes.of(Sample.class));
    client.schemas(strict).setMode(SchemaMode.SCHEMA_MODE_STRICT);
    int accepted = 0;
    for (int round = 0; round < 300; round++) {
      Selection<Sample> selection = all;
      Predicate<Sample> holds = event -> true;
      var text = new StringBuilder();
      try {
        for (int parts = 1 + random.nextInt(2); parts > 0; parts--) {
          Field field = oneOf(FIELDS);
          Condition condition = conditionOn(field);
          text.append(field.path).append(' ').append(condition.text).append("; ");
          selection = selection.compare(field.path, condition.built);
          holds = holds.and(event -> condition.holds.test(field.read.apply(event)));
        }
      } catch (IllegalArgumentException refused) {
        continue;
      }
      if (selection.toMessage().getCriteriaCount() <= 64) {
        accepted++;
        Predicate<Sample> expected = holds;
        assertEquals(
            events.stream()
                .filter(event -> expected.test(event.value()))
                .map(Decoded::stored)
                .toList(),
            client.read(boundary, selection).toList(),
            text + "as " + selection);
        var request =
            ExplainQueryRequest.newBuilder().setBoundary(strict).setQuery(selection.toMessage());
        assertEquals(
            "",
            client.call(EventStoreGrpc.getExplainQueryMethod(), request.build()).getSchemaWarning(),
            text + "as " + selection);
      }
    }
    assertTrue(accepted > 200, accepted + " of 300 were accepted");
    assertEquals(List.of(), warnings);
  }

  private Condition conditionOn(Field field) {
    String operator =
        oneOf(List.of("eq", "eq", "eq", "ne", "ne", "gt", "gte", "lt", "lte", "exists"));
    Object value =
        operator.length() == 2 && operator.contains("e") && random.nextInt(12) == 0
            ? null
            : oneOf(field.values);
    var plain =
        new Condition(
            operator + " " + value,
            key -> SelectionsTest.compared(key, operator, value),
            decoded -> holds(decoded, operator, value));
    return random.nextInt(4) > 0
        ? plain
        : new Condition(
            "not " + plain.text, key -> plain.built.apply(key.not()), plain.holds.negate());
  }

  @SuppressWarnings("unchecked")
  private static boolean holds(Object decoded, String operator, Object value) {
    if (operator.equals("eq") || operator.equals("ne")) {
      return Objects.equals(decoded, value) == operator.equals("eq");
    }
    if (decoded == null || operator.equals("exists")) {
      return decoded != null;
    }
    int order = ((Comparable<Object>) decoded).compareTo(value);
    return order == 0 ? operator.endsWith("e") : order > 0 == operator.startsWith("g");
  }

  private ObjectNode storedSample() {
    ObjectNode data = json.createObjectNode();
    while (data.isEmpty()) {
      maybe(data, () -> oneOf(TEXTS), "buyer", "customer", "client");
    }
    maybe(data, () -> oneOf(TEXTS), "shop", "store");
    maybe(data, () -> oneOf(NUMBERS), "count");
    maybe(data, () -> oneOf(TEXTS), "note");
    maybe(data, () -> oneOf(List.of("z", "MID", "MIDDLE", "HIGH")), "tier");
    maybe(data, () -> 9 + random.nextInt(2), "price");
    maybe(data, () -> oneOf(List.of("02.01.2026", "01.02.2026")), "day");
    maybe(data, this::storedPlace, "place", "where");
    maybe(data, this::storedPlace, "home");
    return data;
  }

  private ObjectNode storedPlace() {
    ObjectNode data = json.createObjectNode();
    while (data.isEmpty()) {
      maybe(data, () -> oneOf(TEXTS), "city", "town");
    }
    maybe(data, () -> oneOf(TEXTS), "country");
    return data.put("floor", oneOf(NUMBERS));
  }

  /** Each name is missing, null or has a value. */
  private void maybe(ObjectNode data, Supplier<Object> value, String... names) {
    for (String name : names) {
      int form = random.nextInt(5);
      if (form > 1) {
        data.set(name, form == 2 ? data.nullNode() : json.valueToTree(value.get()));
      }
    }
  }

  private <T> T oneOf(List<T> values) {
    return values.get(random.nextInt(values.size()));
  }
}
