package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tidemark.client.Query.tag;

import java.math.BigDecimal;
import java.util.List;
import java.util.Map;
import java.util.function.Function;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

class FloatSpellingsTest extends Support {
  /** What the client of 9813c1de has stored under Java 17. */
  private static final Map<Number, String> STORED =
      Map.of(
          2e23,
          "1.9999999999999998E23",
          2.82879384806159e17,
          "2.82879384806159008E17",
          71 * Float.MIN_VALUE,
          "1e-43",
          1 + 0x1p-17,
          "1.0000076293945313",
          0x1p-44,
          "5.6843418860808015e-14",
          7.446039e7f,
          "74460392.0",
          -1.1e10f,
          "-11000000500.0",
          0x1p83f,
          "9.6714065e+24",
          Float.MIN_NORMAL,
          "1.17549435e-38",
          16 * Float.MIN_VALUE,
          "2.24e-44");

  record Weighed(float single, double precise, Number any, Map<String, Object> other) {}

  @Test
  void whatEarlierReleasesHaveStoredIsKnown() {
    STORED.forEach((value, text) ->
        assertTrue(
            FloatSpellings.former(value).contains(new BigDecimal(text).stripTrailingZeros()),
            text));
  }

  @Test
  void ordinaryValuesHaveOneSpelling() {
    for (Object value :
        List.of(0f, 0.1f, 1f, 1024f, 19.99f, 1e7f, 0.0, 0.1, 0.5, Float.MAX_VALUE, 1e30, 7, "a")) {
      assertEquals(List.of(), FloatSpellings.former(value), value.toString());
    }
  }

  @Test
  void everyComparisonTreatsBothSpellingsAlike() {
    Client client = plainClient();
    Selection<Weighed> all = EventTypes.of(Weighed.class).select(Weighed.class);
    STORED.forEach((value, former) -> {
      String boundary = newBoundary(client);
      String field = value instanceof Float ? "single" : "precise";
      for (String text : List.of(former, Values.text("", value))) {
        String data =
            "{\"single\":N,\"precise\":N,\"any\":N,\"other\":{\"n\":N}}".replace("N", text);
        client.save(boundary, NewEvent.json("Weighed", data));
      }
      Map<Function<Key, Criteria>, Integer> counts =
          Map.of(
              key -> key.eq(value), 2,
              key -> key.gte(value), 2,
              key -> key.lte(value), 2,
              key -> key.ne(value), 0,
              key -> key.gt(value), 0,
              key -> key.lt(value), 0);
      counts.forEach((comparison, count) -> {
        Criteria raw = comparison.apply(tag(field));
        for (Query query :
            List.of(
                raw,
                all.compare(field, comparison),
                all.compare("any", comparison),
                all.compare("other.n", comparison))) {
          assertEquals(count, client.read(boundary, query).toList().size(), query.toString());
        }
      });
    });
  }

  @Test
  void manySpellingsStillHaveANegation() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    for (String data : List.of("{\"x\":11000000500}", "{\"x\":7e10}", "{\"x\":8}")) {
      client.save(boundary, NewEvent.json("Weighed", data), NewEvent.json("Other", data));
    }
    Criteria large = tag("x").in(List.of(1.1e10f, 2.1e10f, 3e10f, 5e10f, 6e10f, 7e10f));
    Criteria others = Query.not(Query.eventType("Weighed").and(large));
    List<Event> stored = client.read(boundary).toList();
    assertEquals(
        Stream.of(1, 3, 4, 5).map(stored::get).toList(), client.read(boundary, others).toList());
  }
}
