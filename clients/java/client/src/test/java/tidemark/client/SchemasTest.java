package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import java.io.IOException;
import java.math.BigDecimal;
import java.time.Instant;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import tidemark.client.testing.Fixture;
import tidemark.client.testing.TidemarkExtension;
import tidemark.v1.QueryFinding;

@ExtendWith(TidemarkExtension.class)
class SchemasTest extends Support {
  record Line(String sku, @MayBeAbsent List<Line> parts) {}

  @StoredAs(formerly = "Credited")
  record Earned(
      @JsonAlias("owner") String account,
      BigDecimal amount,
      String currency,
      @MayBeAbsent String note,
      @MayBeAbsent List<Line> lines) {}

  enum Status {
    OPEN,
    @JsonAlias("DONE")
    PAID
  }

  @SuppressWarnings("ArrayRecordComponent")
  record Mixed(
      UUID id,
      Status status,
      Instant at,
      Map<Integer, Double> byDay,
      int[][] grid,
      byte[] bytes,
      boolean flag,
      double share,
      Line line,
      Object free,
      @JsonFormat(shape = JsonFormat.Shape.STRING) long quoted,
      @JsonSerialize(using = ToStringSerializer.class) int custom) {}

  private static void decide(Fixture test, Selection<?> events, NewEvent event) {
    test.client().execute(test.boundary(), events.latest().decide(last -> List.of(event)));
  }

  @Test
  void theSharedSchemas(Fixture test) throws IOException {
    JsonNode vectors = vectors("typed.json").get("schemas");
    var types = EventTypes.of(Earned.class);
    Schemas schemas = test.client().schemas(test.boundary());
    vectors.get("stored").forEach(data -> test.given(NewEvent.json("Earned", data.toString())));
    Selection<Earned> events =
        types
            .select(Earned.class)
            .where("account", "c")
            .where("amount", 1)
            .where("currency", "EUR")
            .where("note", "x");
    assertEquals(
        elements(vectors.get("findings")).map(JsonNode::asText).toList(),
        schemas.check(events.latest()).stream().map(QueryFinding::getMessage).toList());

    test.strict(types, "tenant");
    assertFalse(schemas.declare(types, "tenant").get(0).getIsNew());
    for (JsonNode misfit : vectors.get("misfits")) {
      assertFails(
          ApiException.class,
          misfit.get("why").asText(),
          () -> test.given(NewEvent.json("Earned", misfit.get("data").toString())));
    }
    NewEvent event = types.encode(new Earned("c", new BigDecimal("1.50"), "EUR", null, null));
    decide(test, events.where(Query.tag("tenant").eq("t")), event);
    assertFails(
        ApiException.class,
        "did you mean tenant?",
        () -> decide(test, events.where(Query.tag("tenat").eq("t")), event));
  }

  @Test
  void whatIsStoredFitsAndAliasesOfConstantsAreKnown(Fixture test) {
    var types = EventTypes.of(Mixed.class);
    var line = new Line("a", List.of(new Line("b", null)));
    NewEvent full =
        types.encode(
            new Mixed(
                UUID.randomUUID(),
                Status.PAID,
                Instant.now(),
                Map.of(1, 1e300),
                new int[][] {{1}},
                new byte[] {1},
                true,
                0.5,
                line,
                "a",
                1,
                1));
    test.strict(types)
        .given(
            types.encode(
                new Mixed(null, null, null, null, null, null, false, 0, null, null, 0, 0)));
    Selection<Mixed> events = types.select(Mixed.class);
    decide(test, events.where("status", Status.PAID).where("line.parts.sku", "b"), full);
    assertFails(
        ApiException.class,
        "did you mean PAID?",
        () -> decide(test, events.where(Query.tag("status").eq("PAYED")), full));
  }
}
