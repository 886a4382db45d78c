package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertFalse;
import static org.junit.jupiter.api.Assertions.assertTrue;

import com.fasterxml.jackson.annotation.JsonAlias;
import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonProperty;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.annotation.JsonSerialize;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.ser.std.ToStringSerializer;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.math.BigDecimal;
import java.math.BigInteger;
import java.time.Duration;
import java.time.Instant;
import java.time.LocalDate;
import java.time.OffsetDateTime;
import java.util.ArrayList;
import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.UUID;
import java.util.stream.Stream;
import org.junit.jupiter.api.Test;
import org.junit.jupiter.api.extension.ExtendWith;
import tidemark.client.testing.Fixture;
import tidemark.client.testing.TidemarkExtension;
import tidemark.v1.CreateGroupRequest;
import tidemark.v1.EventTypesGrpc;
import tidemark.v1.GroupsGrpc;
import tidemark.v1.ValidateEventsRequest;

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
        schemas.check(events.latest()).stream()
            .map(finding -> finding.getMessage().replaceFirst("(?s)\\. .*", ""))
            .toList());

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

  record Closed(int n) {}

  @SuppressWarnings("ArrayRecordComponent")
  record Held(
      @MayBeAbsent byte small,
      @MayBeAbsent Integer count,
      @MayBeAbsent long large,
      @MayBeAbsent BigInteger huge,
      @MayBeAbsent double share,
      @MayBeAbsent Character letter,
      @MayBeAbsent Instant at,
      @MayBeAbsent OffsetDateTime local,
      @MayBeAbsent List<Instant> times,
      @MayBeAbsent LocalDate day,
      @MayBeAbsent UUID id,
      @MayBeAbsent byte[] bytes,
      @MayBeAbsent Map<Integer, Integer> byNumber,
      @MayBeAbsent Map<UUID, Integer> byId,
      @MayBeAbsent Map<Status, Integer> byStatus,
      @MayBeAbsent Map<String, Closed> records,
      @MayBeAbsent Duration pause,
      @MayBeAbsent Map<String, Instant> byName,
      @MayBeAbsent Map<String, List<Instant>> lists,
      @MayBeAbsent Map<String, Map<String, Integer>> maps,
      @MayBeAbsent Map<String, Status> statuses,
      @MayBeAbsent Closed closed,
      @MayBeAbsent @JsonFormat(shape = JsonFormat.Shape.STRING) long quoted) {}

  private static List<String> fitting(Fixture test, List<String> texts) {
    var request = ValidateEventsRequest.newBuilder().setBoundary(test.boundary());
    texts.forEach(text ->
        request
            .addEventsBuilder()
            .setEventId("1")
            .setEventType("Held")
            .setData(ByteString.copyFromUtf8(text)));
    var left = new ArrayList<>(texts);
    test.client()
        .call(EventTypesGrpc.getValidateEventsMethod(), request.build())
        .getRefusedList()
        .forEach(one -> left.remove(texts.get(one.getIndex())));
    return left;
  }

  @Test
  void whatFitsIsDecodedUnchangedAndWhatIsWrittenFits(Fixture test) throws IOException {
    var durations =
        new SimpleModule()
            .addSerializer(Duration.class, ToStringSerializer.instance)
            .addDeserializer(
                Duration.class,
                new JsonDeserializer<>() {
                  @Override
                  public Duration deserialize(JsonParser json, DeserializationContext context)
                      throws IOException {
                    return Duration.parse(json.getText());
                  }
                });
    var types =
        EventTypes.of(
            Held.class,
            json ->
                json.addModule(durations)
                    .enable(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES));
    test.strict(types);
    var json = new ObjectMapper();
    Comparator<JsonNode> byValue =
        (a, b) ->
            a.equals(b) || (a.isNumber() && b.isNumber() && a.asDouble() == b.asDouble()) ? 0 : 1;
    for (var component : Held.class.getRecordComponents()) {
      String name = component.getName();
      List<String> given =
          elements(vectors("typed.json").get("forms"))
              .map(JsonNode::asText)
              .flatMap(form ->
                  form.matches("-?\\d+")
                      ? Stream.of(form, '"' + form + '"', "{\"" + form + "\":1}")
                      : Stream.of(
                          form,
                          form.replace("ab", "😀"),
                          form.matches("\\[.*|null") ? "{\"a\":" + form + "}" : form))
              .distinct()
              .map(form -> "{\"" + name + "\":" + form + "}")
              .toList();
      var written = new HashMap<String, String>();
      for (String text : given) {
        try {
          written.put(
              text, types.json.write("Held", types.decode(stored("Held", text))).toStringUtf8());
        } catch (DecodeException | IllegalArgumentException expected) {
          // Then it must not fit.
        }
      }
      assertEquals(List.copyOf(written.values()), fitting(test, List.copyOf(written.values())));
      for (String text : fitting(test, given)) {
        JsonNode read = json.readTree(written.getOrDefault(text, "{}")).path(name);
        assertTrue(
            json.readTree(text).get(name).equals(byValue, read), text + " is read as " + read);
      }
    }
  }

  record Paid(String order) {}

  @StoredAs("Paid")
  record CapturedInCode(@JsonProperty("order") String orderId) {}

  @StoredAs(value = "Paid", formerly = "Captured")
  record PaidOrCaptured(@JsonAlias("orderId") String order) {}

  @StoredAs(formerly = "Paid")
  record Captured(@JsonAlias("order") String orderId) {}

  @Test
  void bothRecipesRenameATypeAndItsField(Fixture test) {
    Schemas schemas = test.client().schemas(test.boundary());
    var inCode = EventTypes.of(CapturedInCode.class);
    NewEvent paid = inCode.encode(new CapturedInCode("a"));
    test.strict(EventTypes.of(Paid.class)).given(paid);
    assertFalse(schemas.declare(inCode).get(0).getIsNew());

    var group = CreateGroupRequest.newBuilder().setBoundary(test.boundary());
    group.getDefinitionBuilder().setName("shipping").getQueryBuilder().setText("@type=Paid");
    test.client().call(GroupsGrpc.getCreateGroupMethod(), group.build());
    var readsBoth = EventTypes.of(PaidOrCaptured.class);
    var writesNew = EventTypes.of(Captured.class);
    assertFails(ApiException.class, "shipping", () -> schemas.declare(readsBoth));
    schemas.declareConfirmed(readsBoth);
    schemas.declareConfirmed(writesNew);
    var both = readsBoth.select(PaidOrCaptured.class).where("order", "a");
    decide(test, both, writesNew.encode(new Captured("a")));
    assertEquals(2, test.client().count(test.boundary(), both));
    assertFails(
        ApiException.class,
        "renamed",
        () -> decide(test, inCode.select(CapturedInCode.class).where("order", "a"), paid));
  }

  sealed interface Ticket {}

  record Opened(Status status, String owner) implements Ticket {}

  record Noted(String status) implements Ticket {}

  @Test
  void aSelectionOfTypesThatDifferPasses(Fixture test) {
    var types = EventTypes.of(Ticket.class);
    var events =
        types.select(Ticket.class).where("status", "PAID").where(Query.tag("owner").eq("a"));
    decide(test.strict(types), events, types.encode(new Noted("a")));
  }
}
