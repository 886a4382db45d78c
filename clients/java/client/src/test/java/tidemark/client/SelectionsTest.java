package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonEnumDefaultValue;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.annotation.JsonUnwrapped;
import com.fasterxml.jackson.annotation.JsonValue;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.annotation.JsonDeserialize;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import java.io.IOException;
import java.time.LocalDate;
import java.time.ZoneOffset;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;

/** A selection compares what events decode to. */
class SelectionsTest extends Support {
  record Bought(
      @JsonAlias("client") String customer,
      @MayBeAbsent String shop,
      @MayBeAbsent Integer count,
      @MayBeAbsent String note) {
    Bought {
      shop = shop == null ? "main" : shop;
      count = count == null ? Integer.valueOf(1) : count;
    }
  }

  enum Currency {
    @JsonProperty("eur")
    EUR,
    USD,
    @JsonEnumDefaultValue
    OTHER
  }

  record AccountId(String value) {}

  record Sku(@JsonValue String text) {}

  record Line(String sku, @MayBeAbsent int count) {
    @JsonProperty
    int twice() {
      return 2 * count;
    }
  }

  record Odd(
      AccountId account,
      Sku sku,
      Currency currency,
      @JsonFormat(pattern = "dd.MM.yyyy") LocalDate day,
      @JsonSerialize(using = ToStringSerializer.class) long big,
      int seat,
      List<Line> lines,
      Map<String, String> labels,
      @MayBeAbsent UUID id,
      @MayBeAbsent LocalDate noted,
      @MayBeAbsent Sku nickname) {
    Odd {
      id = id == null ? UUID.randomUUID() : id;
      noted = noted == null ? LocalDate.now(ZoneOffset.UTC) : noted;
      nickname = nickname == null ? sku : nickname;
    }
  }

  record Strict(String mail, long age, @MayBeAbsent String name, @MayBeAbsent String shop) {
    Strict {
      if (!mail.contains("@")) {
        throw new IllegalArgumentException("no address");
      }
      shop = shop == null ? "main" : shop;
    }
  }

  static final class Address {
    public String city;
  }

  static final class Founded {
    @JsonUnwrapped(prefix = "at_")
    public Address address = new Address();

    public String shop = "main";
    public int floor = 2;
  }

  @JsonSerialize(using = MoneyWriter.class)
  @JsonDeserialize(using = MoneyReader.class)
  record Money(long cents, String unit) {}

  static final class MoneyWriter extends JsonSerializer<Money> {
    @Override
    public void serialize(Money money, JsonGenerator json, SerializerProvider provider)
        throws IOException {
      json.writeStartObject();
      json.writeNumberField("cents", money.cents);
      json.writeStringField("in", money.unit);
      json.writeStringField("shown", money.cents + money.unit);
      json.writeEndObject();
    }
  }

  static final class MoneyReader extends JsonDeserializer<Money> {
    @Override
    public Money deserialize(JsonParser json, DeserializationContext context) throws IOException {
      JsonNode data = context.readTree(json);
      return new Money(data.required("cents").require().asLong(), data.path("in").asText("eur"));
    }
  }

  record Charged(Money price) {}

  sealed interface Shop {}

  @StoredAs(formerly = "Sold")
  record Priced(@JsonAlias("cost") int price) implements Shop {}

  record Quoted(@JsonFormat(shape = JsonFormat.Shape.STRING) int price) implements Shop {}

  private static final Selection<Bought> BOUGHT = all(Bought.class);
  private static final Selection<Odd> ODD = all(Odd.class);

  private final Client client = plainClient();

  @Test
  void selectionsMatchAsInTheOtherLanguages() throws IOException {
    JsonNode vectors = vectors("typed.json").get("selections");
    String boundary = newBoundary(client);
    client.save(
        boundary,
        elements(vectors.get("stored"))
            .map(data -> NewEvent.json("Bought", data.toString()))
            .toArray(NewEvent[]::new));
    List<Event> stored = client.read(boundary).toList();
    for (JsonNode row : vectors.get("cases")) {
      Selection<Bought> selection = BOUGHT;
      for (JsonNode where : row.get("where")) {
        Object value = where.get(2).isNumber() ? where.get(2).numberValue() : where.get(2).asText();
        selection =
            selection.compare(
                where.get(0).asText(), key -> compared(key, where.get(1).asText(), value));
      }
      assertEquals(
          elements(row.get("matches")).map(JsonNode::asInt).toList(),
          client.read(boundary, selection).stream().map(stored::indexOf).toList(),
          row.toString());
    }
    assertEquals(new Bought("bob", "east", 2, null), BOUGHT.decode(stored.get(3)));
  }

  @Test
  void valuesAreComparedInTheirStoredForm() {
    assertTags("account.value eq \"a\"", ODD.where("account", new AccountId("a")));
    assertTags("sku eq \"s\"", ODD.where("sku", "s"));
    assertTags("sku prefix \"s\"", ODD.compare("sku", sku -> sku.startsWith("s")));
    assertTags("currency eq \"eur\"", ODD.where("currency", Currency.EUR));
    assertTags("big eq \"7\"", ODD.where("big", 7));
    assertTags("seat eq \"7\"", ODD.where("seat", "7"));
    assertTags("seat ne \"7\"", ODD.compare("seat", seat -> seat.ne(7)));
    assertTags("seat gt \"2.5\"", ODD.compare("seat", seat -> seat.gt(2.5)));
    assertTags("day gte \"2026-03\"", ODD.compare("day", day -> day.gte("2026-03")));
    assertTags("lines.count eq \"2\"", ODD.where("lines.count", 2));
    assertTags("twice eq \"2\"", all(Line.class).where("twice", 2));
    assertTags("labels.a eq \"b\"", ODD.where("labels.a", "b"));
    assertTags("note not exists \"\"", BOUGHT.where("note", null));
    assertTags("at_city eq \"Oslo\"", all(Founded.class).where("address.city", "Oslo"));
    assertTags("at_city eq \"Oslo\"", all(Founded.class).where("at_city", "Oslo"));
    assertEquals("c eq \"eur\" or c eq \"EUR\"", Query.tag("c").eq(Currency.EUR).toString());
    assertEquals("c eq \"USD\"", Query.tag("c").eq(Currency.USD).toString());
  }

  @Test
  void aDoubleIsFoundInBothSpellingsOfATie() {
    record Weighed(double kilos) {}
    double tie = 1 + 0x1p-17;
    String boundary = newBoundary(client);
    for (String kilos : List.of("1.0000076293945312", "1.0000076293945313", "1.0000076293945315")) {
      client.save(boundary, NewEvent.json("Weighed", "{\"kilos\":" + kilos + "}"));
    }
    List<Event> stored = client.read(boundary).toList();
    Selection<Weighed> equal = all(Weighed.class).where("kilos", tie);
    Selection<Weighed> other = all(Weighed.class).compare("kilos", kilos -> kilos.ne(tie));
    assertEquals(stored.subList(0, 2), client.read(boundary, equal).toList());
    assertEquals(stored.subList(2, 3), client.read(boundary, other).toList());

    record Measured(Map<String, Object> values) {}
    String untyped = all(Measured.class).where("values.kilos", tie).toString();
    assertTrue(untyped.contains("945312") && untyped.contains("945313"), untyped);
  }

  @Test
  void theFieldsThatASerializerCopiesCanBeCompared() {
    Selection<Charged> charged = all(Charged.class);
    assertTags("price.cents gt \"5\"", charged.compare("price.cents", cents -> cents.gt(5)));
    assertTags(
        "price.cents eq \"5\" and price.in eq \"usd\"",
        charged.where("price", new Money(5, "usd")));
    assertTags("in eq \"usd\"", all(Money.class).where("in", "usd"));
    assertTrue(all(Money.class).where("in", "eur").toString().endsWith("in not exists \"\""));
    assertInvalid("has no field price.unit", () -> charged.where("price.unit", "usd"));
  }

  @Test
  void eachTypeIsComparedInItsOwnWay() {
    String boundary = newBoundary(client);
    client.save(
        boundary,
        NewEvent.json("Sold", "{\"cost\":5}"),
        NewEvent.json("Quoted", "{\"price\":\"6\",\"cost\":5}"),
        NewEvent.json("Quoted", "{\"price\":\"5\"}"));
    Selection<Shop> five = all(Shop.class).where("price", 5);
    assertEquals(
        List.of(new Priced(5), new Quoted(5)),
        client.read(boundary, five).stream().map(five::decode).toList());
  }

  @Test
  void whatCouldNotMatchExactlyIsRefused() {
    assertInvalid("has the type AccountId", () -> ODD.where("account", "a"));
    assertInvalid("has the type LocalDate", () -> ODD.where("day", "01.03.2026"));
    assertInvalid("has the type int", () -> ODD.where("seat", 2.5));
    assertInvalid("has the type Currency", () -> ODD.where("currency", 0));
    assertInvalid("has no field sku.text", () -> ODD.where("sku.text", "s"));
    assertInvalid("never null", () -> ODD.where("seat", null));
    assertInvalid("does not sort", () -> ODD.compare("big", big -> big.gt(9)));
    assertInvalid("does not sort", () -> ODD.compare("currency", c -> c.gt(Currency.EUR)));
    assertInvalid("its own text", () -> ODD.compare("seat", seat -> seat.startsWith("1")));
    assertInvalid("element of a list", () -> ODD.where("lines.count", 0));
    assertInvalid("as a whole", () -> ODD.where("lines", new Line("s", 1)));
    assertInvalid("not a constant", () -> ODD.where("id", new UUID(1, 1)));
    assertInvalid("not a constant", () -> ODD.where("noted", LocalDate.EPOCH));
    assertInvalid("not a constant", () -> ODD.where("nickname", "n"));
    assertInvalid("missing, null or empty", () -> all(Founded.class).where("shop", "main"));
    assertInvalid(
        "unknown names",
        () ->
            EventTypes.of(
                    Odd.class,
                    json ->
                        json.enable(
                            DeserializationFeature.READ_UNKNOWN_ENUM_VALUES_USING_DEFAULT_VALUE))
                .select(Odd.class)
                .where("currency", Currency.OTHER));
  }

  @Test
  void theInitializerOfAFieldIsItsDefault() {
    assertTrue(all(Founded.class).where("floor", 2).toString().endsWith("floor not exists \"\""));
    assertTags("shop eq \"east\"", all(Founded.class).where("shop", "east"));
  }

  @Test
  void aClassThatValidatesNeedsAnExampleOnlyIfItMayHaveADefault() {
    EventTypes<Strict> types = EventTypes.of(Strict.class);
    assertTags("mail eq \"a@b\"", types.select(Strict.class).where("mail", "a@b"));
    assertTags(
        "name not eq \"n\"", types.select(Strict.class).compare("name", name -> name.ne("n")));
    assertInvalid("withExample", () -> types.select(Strict.class).where("shop", "main"));
    Selection<Strict> known =
        types.withExample(new Strict("a@b", 1, "n", "s")).select(Strict.class);
    assertTrue(known.where("shop", "main").toString().endsWith("shop not exists \"\""));
  }

  @Test
  void indexesServeADefaultWhicheverValueTheyWereMadeFor() {
    String boundary = newBoundary(client);
    Command command = BOUGHT.where("shop", "main").latest().decide(latest -> List.of());
    client.execute(boundary, command);
    assertEquals(1, count("the events without shop"));
    assertEquals(2, client.indexes(boundary).ensure(BOUGHT.where("shop", "").latest()).size());
    warnings.clear();
    plainClient().execute(boundary, command);
    assertEquals(List.of(), warnings);
  }

  @Test
  void aComparedFieldOfAnotherJsonTypeIsReportedOnce() {
    String boundary = newBoundary(client);
    NewEvent text =
        NewEvent.json("Line", "{\"other\":{\"count\":true},\"sku\":1,\"count\":\"42\"}");
    client.save(boundary, NewEvent.json("Line", "{\"sku\":\"s\",\"count\":42}"), text, text);
    assertEquals(
        3,
        client.state(
            boundary, all(Line.class).where("count", 42).fold(() -> 0, (n, line) -> n + 1)));
    assertEquals(1, warnings.size());
    assertEquals(1, count("has count as a string, but its class writes a number"));
  }

  static Criteria compared(Key key, String operator, Object value) {
    return switch (operator) {
      case "eq" -> key.eq(value);
      case "ne" -> key.ne(value);
      case "gt" -> key.gt(value);
      case "gte" -> key.gte(value);
      case "lt" -> key.lt(value);
      case "lte" -> key.lte(value);
      default -> key.exists();
    };
  }

  private static <E> Selection<E> all(Class<E> type) {
    return EventTypes.of(type).select(type);
  }

  private static void assertTags(String tags, Selection<?> selection) {
    assertEquals(tags, selection.toString().replaceFirst(".*? and ", ""));
  }
}
