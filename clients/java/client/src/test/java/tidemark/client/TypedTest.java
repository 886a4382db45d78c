package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Instant;
import java.time.OffsetDateTime;
import java.util.LinkedHashSet;
import java.util.List;
import java.util.Set;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import tidemark.v1.EventToSave;

class TypedTest extends Support {
  sealed interface Value {}

  record OfDecimal(BigDecimal v) implements Value {}

  record OfInteger(BigInteger v) implements Value {}

  record OfFloat(double v) implements Value {}

  record OfTime(Instant v) implements Value {}

  record OfString(String v) implements Value {}

  sealed interface Shop {}

  record Sku(@JsonValue String text) {}

  record Item(Sku sku, int count) {}

  @StoredAs(value = "OrderPlaced", formerly = "Ordered")
  record Placed(@JsonProperty("order_id") String order, List<Item> items, @MayBeAbsent String buyer)
      implements Shop {}

  record Lossy(int n) implements Shop {
    @Override
    public int n() {
      return n + 1;
    }
  }

  record Tagged(Set<String> tags) implements Shop {}

  private static final EventTypes<Value> VALUES = EventTypes.of(Value.class);
  private static final EventTypes<Shop> SHOP = EventTypes.of(Shop.class);

  @Test
  void valuesAreWrittenAndReadAsInTheOtherLanguages() throws IOException {
    for (JsonNode row : vectors("typed.json").get("values")) {
      Value value = valueOf(row.get("kind").asText(), row.get("value").asText());
      EventToSave saved = VALUES.encode(value).toMessage();
      Function<String, List<String>> forms =
          field -> elements(row.path(field)).map(form -> "{\"v\":" + form.asText() + "}").toList();
      assertTrue(
          forms.apply("stored").contains(saved.getData().toStringUtf8()),
          saved.getData().toStringUtf8());
      Stream.concat(forms.apply("stored").stream(), forms.apply("reads").stream())
          .forEach(form ->
              assertEquals(
                  normal(value), normal(VALUES.decode(stored(saved.getEventType(), form)))));
    }
  }

  @Test
  void aNodeComparesTypedValuesAsTheyAreStored() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    var exact = new OfDecimal(new BigDecimal("0.10000000000000000001"));
    var time = new OfTime(Instant.parse("2026-01-31T10:15:00.5Z"));
    Stream.of(exact, new OfDecimal(new BigDecimal("0.1")), time, new OfFloat(0.3))
        .forEach(value -> client.save(boundary, VALUES.encode(value)));
    Function<Query, List<Value>> found =
        query -> client.read(boundary, query).stream().map(VALUES::decode).toList();
    assertEquals(List.of(exact), found.apply(VALUES.select(OfDecimal.class).where("v", exact.v())));
    assertEquals(
        List.of(new OfFloat(0.3)), found.apply(VALUES.select(OfFloat.class).where("v", 0.3)));
    assertEquals(
        List.of(time),
        found.apply(
            VALUES
                .select(OfTime.class)
                .compare("v", v -> v.gt(OffsetDateTime.parse("2026-01-31T11:15:00+01:00")))));
    client.save(boundary, SHOP.encode(new Placed("o1", List.of(new Item(new Sku("s1"), 2)), null)));
    assertEquals(
        1,
        client.count(
            boundary,
            SHOP.select(Placed.class).where("items.sku", new Sku("s1")).where("order_id", "o1")));
  }

  @Test
  void whatWouldNotBeReadBackOrWouldGuardNothingIsRefused() {
    assertInvalid("could not be read back", () -> SHOP.encode(new Lossy(1)));
    assertInvalid("finite number", () -> VALUES.encode(new OfFloat(Double.NaN)));
    assertInvalid("years 1 to 9999", () -> VALUES.encode(new OfTime(Instant.MAX)));
    assertInvalid(
        "Placed has no field order", () -> SHOP.select(Placed.class).where("order", "o1"));
    assertInvalid(
        "Placed has no field items.skew", () -> SHOP.select(Placed.class).where("items.skew", "s"));
    assertInvalid(
        "Tagged has no field buyer",
        () -> SHOP.select(Placed.class, Tagged.class).where("buyer", "Ada"));
    assertInvalid(
        "cannot compare items with null", () -> SHOP.select(Placed.class).where("items", null));
    assertInvalid("is not sealed", () -> EventTypes.of(Runnable.class));
  }

  @Test
  void aSetMayComeBackInAnotherOrder() {
    NewEvent event = SHOP.encode(new Tagged(new LinkedHashSet<>(List.of("b", "a"))));
    assertEquals(NewEvent.json("Tagged", "{\"tags\":[\"b\",\"a\"]}"), event);
  }

  @Test
  void anEventThatDoesNotFitNamesItsPositionAndType() {
    for (String data :
        List.of(
            "{\"items\":[]}",
            "{\"order_id\":\"o\",\"items\":[{\"sku\":\"s\",\"count\":1.5}]}",
            "{\"order_id\":\"o\",\"items\":[{\"sku\":\"s\",\"count\":null}]}")) {
      assertFails(
          DecodeException.class,
          "the OrderPlaced at 1/2",
          () -> SHOP.decode(stored("OrderPlaced", data)));
    }
    assertFails(
        DecodeException.class,
        "not selected",
        () -> SHOP.select(Tagged.class).decode(stored("Lossy", "{\"n\":1}")));
  }

  @Test
  void oldVersionsAreFoundAndUpcast() {
    Selection<Placed> orders =
        SHOP.withUpcast(Placed.class, (data, stored) -> data.putIfAbsent("items", data.arrayNode()))
            .select(Placed.class);
    assertEquals("__eventType eq \"OrderPlaced\" or __eventType eq \"Ordered\"", orders.toString());
    assertEquals(
        new Placed("o1", List.of(), null),
        orders.decode(stored("Ordered", "{\"order_id\":\"o1\",\"gone\":1}")));
  }

  private static Value valueOf(String kind, String text) {
    return switch (kind) {
      case "decimal" -> new OfDecimal(new BigDecimal(text));
      case "integer" -> new OfInteger(new BigInteger(text));
      case "float" -> new OfFloat(Double.parseDouble(text));
      case "time" -> new OfTime(OffsetDateTime.parse(text).toInstant());
      default -> new OfString(text);
    };
  }

  private static Object normal(Value value) {
    return value instanceof OfDecimal decimal ? decimal.v().stripTrailingZeros() : value;
  }
}
