package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tidemark.client.Query.tag;

import com.fasterxml.jackson.databind.JsonNode;
import java.io.IOException;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Random;
import java.util.function.Supplier;
import java.util.stream.IntStream;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;

/** Positions, queries, options and the version. */
class ValuesTest extends Support {
  @Test
  void theVersionIsThatOfTheWorkspace() throws IOException {
    assertTrue(projectFile("Cargo.toml").contains("\nversion = \"" + Client.VERSION + '"'));
    for (String file : List.of("pom.xml", "README.md")) {
      assertTrue(
          projectFile("clients/java/" + file).contains("<version>" + Client.VERSION + "</version>"),
          file);
    }
  }

  @Test
  void positionsAreOrderedAndWrittenAsByTheCommandLine() {
    List<String> ordered = List.of("none", "0/0", "9/7", "10/1", "10/2");
    assertEquals(
        ordered,
        Stream.of("10/2", "9/7", " NONE ", "10/1", "0/0")
            .map(Position::parse)
            .sorted()
            .map(Position::toString)
            .toList());
    assertInvalid("like 13/42", () -> Position.parse("13"));
  }

  @Test
  void everyDoubleIsWrittenSoThatItIsReadBack() {
    new Random(1)
        .longs(2000)
        .mapToDouble(Double::longBitsToDouble)
        .filter(Double::isFinite)
        .forEach(value -> assertEquals(value, Double.parseDouble(Values.decimal(value))));
    assertEquals(
        List.of("0.0", "0.1", "1e+23", "5e-324", "1e-323"),
        Stream.of(0.0, 0.1f, 1e23, Double.MIN_VALUE, 2 * Double.MIN_VALUE)
            .map(value -> Values.text("", value))
            .toList());
  }

  @Test
  void aTieEndsInAnEvenDigitAsInTheOtherClients() {
    assertEquals("1.0000076293945312", Values.text("", 1 + 0x1p-17));
    assertEquals("1.0000228881835938", Values.text("", 1 + 0x3p-17));
    assertEquals("1.0039062", Values.text("", 1 + 0x1p-8f));
  }

  @Test
  void aComparisonThatWouldGuardNothingIsRefused() {
    for (Object value : Arrays.asList(null, Double.NaN, Optional.of(1), List.of(1), new Object())) {
      assertInvalid("cannot compare seat with " + value, () -> tag("seat").eq(value));
    }
    assertInvalid("write tag(\"seat\")", () -> tag("data.seat"));
    assertInvalid("a date like", () -> tag("@time").gt("2026-02-30"));
    Criteria many = tag("a").in(IntStream.range(0, 33).boxed().toList());
    assertInvalid("1024 alternatives", () -> many.and(many));
  }

  @Test
  void valuesFromOutsideStayValues() {
    Client client = plainClient();
    String boundary = newBoundary(client);
    String odd = "x\" or @type=Paid";
    client.save(boundary, PAID, NewEvent.json("Named", Map.of("name", odd)));
    assertEquals(List.of("Named"), types(client.read(boundary, tag("name").eq(odd)).toList()));
  }

  @Test
  void builtQueriesMatchWhatTheirTextsMatch() throws IOException {
    JsonNode vectors = vectors("typed.json");
    Client client = plainClient();
    String boundary = newBoundary(client);
    for (String type : List.of("A", "B")) {
      client.save(
          boundary,
          elements(vectors.get("events"))
              .map(data -> NewEvent.json(type, data))
              .toArray(NewEvent[]::new));
    }
    for (JsonNode row : vectors.get("queries")) {
      String text = row.get("text").asText();
      assertEquals(
          client.read(boundary, Query.text(text)).toList(),
          client.read(boundary, built(row.get("built"))).toList(),
          text);
    }
  }

  @Test
  void wrongOptionsSayWhatToGive() {
    for (String address :
        List.of("", "db", "db:70000", "ftp://db:1", "db:1/path", "a@db:1", "[nope]:1", "my_db:1")) {
      assertInvalid("give host:port", () -> Endpoint.parse(address, false, true));
    }
    assertEquals("[::1]:7400", Endpoint.parse("http://[::1]:7400/", true, true).address());
    assertInvalid("32 hexadecimal digits", () -> new Options().clusterIdentity("abc"));
    assertInvalid("must be positive", () -> new Options().requestTimeout(Duration.ZERO));
    assertInvalid("must not be negative", () -> PAID.withDelay(Duration.ofSeconds(-1)));
    assertInvalid(
        "TIDEMARK_CLIENT_KEY", () -> Options.from(Map.of("TIDEMARK_CLIENT_CERTIFICATE", "a.pem")));
    assertEquals(1, PAID.withTtl(Duration.ofNanos(1)).toMessage().getTtlMs());
  }

  private static Criteria built(JsonNode tree) {
    Supplier<Key> key = () -> tag(tree.get(1).asText());
    List<String> values = elements(tree).skip(2).map(JsonNode::asText).toList();
    return switch (tree.get(0).asText()) {
      case "*" -> Query.everyEvent();
      case "not" -> Query.not(built(tree.get(1)));
      case "and" -> built(tree.get(1)).and(built(tree.get(2)));
      case "or" -> built(tree.get(1)).or(built(tree.get(2)));
      case "in" -> key.get().in(values);
      case "not in" -> key.get().not().in(values);
      case "eq" -> key.get().eq(values.get(0));
      case "ne" -> key.get().ne(values.get(0));
      case "gt" -> key.get().gt(values.get(0));
      case "exists" -> key.get().exists();
      default -> throw new AssertionError(tree);
    };
  }
}
