package tidemark.client;

import static org.junit.jupiter.api.Assertions.assertEquals;
import static org.junit.jupiter.api.Assertions.assertThrows;
import static org.junit.jupiter.api.Assertions.assertTrue;
import static tidemark.client.MockNode.LOST;
import static tidemark.client.MockNode.refusal;
import static tidemark.client.RequestContext.EMPTY;

import com.fasterxml.jackson.databind.JsonNode;
import java.util.Collections;
import java.util.HexFormat;
import java.util.List;
import java.util.Map;
import org.junit.jupiter.api.Test;
import tidemark.v1.EventToSave;
import tidemark.v1.GetWriteResultResponse;
import tidemark.v1.Reason;
import tidemark.v1.WriteResult;

/** What is sent within a request context. */
class StampsTest extends Support {
  private final MockNode node =
      closing(new MockNode()).on("SaveEventsStream", WriteResult.getDefaultInstance());
  private final Client client = client(node.options());

  @Test
  void stampsCausesAndKeysAreAsInTheOtherLanguages() throws Exception {
    JsonNode vectors = vectors("context.json");
    for (JsonNode row : vectors.get("stamps")) {
      contextOf(row.get("context")).wrap(() -> client.save("b", newEvent(row.get("event")))).call();
      assertEquals(newEvent(row.get("stamped")).toMessage(), node.saves().getLast().getEvents(0));
    }
    for (JsonNode row : vectors.get("causes")) {
      EventToSave sent = newEvent(row).toMessage();
      Event event =
          Event.of(
              placed(row)
                  .setMetadata(sent.getMetadata())
                  .addAllAttributes(sent.getAttributesList())
                  .build());
      assertEquals(
          contextOf(row.get("context")),
          RequestContext.causedBy(row.get("boundary").asText(), event));
    }
    for (JsonNode row : vectors.get("keys")) {
      var source = new Work.Source(row.get("boundary").asText(), row.get("group").asText());
      var work = new Work(new Event(placed(row).build(), source), 1);
      assertEquals(row.get("key").asText(), work.key(row.get("step").asText()));
    }
    assertFails(IllegalStateException.class, "with a worker", new Work(stored("A", "{}"), 1)::key);
  }

  @Test
  void withoutARequestContextNothingIsAdded() throws Exception {
    saveWithKey();
    EMPTY.withUser(null).wrap(() -> saveWithKey()).call();
    assertEquals(
        Collections.nCopies(2, "0a0162120a1204506169641a027b7d22016b"),
        node.saves().stream().map(save -> HexFormat.of().formatHex(save.toByteArray())).toList());
  }

  @Test
  void aRetryKeepsItsContextAndFindsTheResultOfAnEarlierRequest() throws Exception {
    var found =
        GetWriteResultResponse.newBuilder().setWritten(WriteResult.getDefaultInstance()).build();
    node.on(
        "SaveEventsStream",
        LOST,
        refusal(Reason.PERMISSION_DENIED),
        refusal(Reason.IDEMPOTENCY_KEY_REUSED));
    node.on("GetWriteResult", LOST, found.toBuilder().setFingerprintMatches(true).build(), found);
    var unknown =
        assertThrows(
            OutcomeUnknownException.class,
            EMPTY.withUser("anna").wrap(() -> client.save("b", PAID))::call);
    assertEquals(
        "context:ee391ab23ee4e742640442010613ffdd5c5297aad6d3600b0b26e4060ee66008",
        unknown.request().getFingerprint());
    assertTrue(EMPTY.withUser("bob").wrap(() -> unknown.retry()).call().alreadyApplied());
    assertRefused(Reason.IDEMPOTENCY_KEY_REUSED, unknown::retry);
    assertEquals(1, node.saves().stream().distinct().count());
  }

  private Written saveWithKey() {
    return client.save("b", List.of(PAID), save -> save.key("k"));
  }

  private static RequestContext contextOf(JsonNode row) {
    var context =
        new RequestContext(
            row.path("correlation_id").asText(),
            row.path("causation_id").asText(),
            row.path("user").asText(),
            Map.of());
    for (var entry : row.path("metadata").properties()) {
      context = context.withMetadata(entry.getKey(), entry.getValue().asText());
    }
    return context;
  }

  private static NewEvent newEvent(JsonNode row) {
    NewEvent event = PAID.withMetadata(row.get("metadata").asText());
    for (JsonNode pair : row.get("attributes")) {
      String key = pair.get(0).asText();
      event =
          pair.get(1).isNumber()
              ? event.withAttribute(key, pair.get(1).asLong())
              : event.withAttribute(key, pair.get(1).asText());
    }
    return event;
  }

  private static tidemark.v1.Event.Builder placed(JsonNode row) {
    return tidemark.v1.Event.newBuilder()
        .setPosition(Position.parse(row.get("position").asText()).toMessage());
  }
}
