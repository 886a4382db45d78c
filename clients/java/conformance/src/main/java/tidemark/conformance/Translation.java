package tidemark.conformance;

import static java.nio.charset.StandardCharsets.UTF_8;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.protobuf.Descriptors.FieldDescriptor;
import com.google.protobuf.Message;
import java.time.Duration;
import java.time.Instant;
import java.util.Base64;
import java.util.HashMap;
import java.util.List;
import java.util.concurrent.CancellationException;
import java.util.concurrent.atomic.AtomicReference;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Stream;
import tidemark.client.ApiException;
import tidemark.client.ClosedException;
import tidemark.client.Consistency;
import tidemark.client.ContendedException;
import tidemark.client.Criteria;
import tidemark.client.Event;
import tidemark.client.Key;
import tidemark.client.NewEvent;
import tidemark.client.Observation;
import tidemark.client.OutcomeUnknownException;
import tidemark.client.Position;
import tidemark.client.Query;
import tidemark.client.TooManyEventsException;
import tidemark.client.UnavailableException;
import tidemark.client.Written;

/** Turns the arguments of the driver's protocol into those of the client, and its results back. */
final class Translation {
  static final ObjectMapper JSON = new ObjectMapper();

  /** What a deciding function throws. */
  static final class Refusal extends Exception {
    private static final long serialVersionUID = 1;

    Refusal(String text) {
      super(text);
    }
  }

  private Translation() {}

  /** Passes the field to {@code use}, unless it is absent or null. */
  static <T> void with(
      JsonNode object, String field, Function<JsonNode, T> convert, Consumer<T> use) {
    if (object.hasNonNull(field)) {
      use.accept(convert.apply(object.get(field)));
    }
  }

  static <T> List<T> list(JsonNode array, Function<JsonNode, T> convert) {
    return array.valueStream().map(convert).toList();
  }

  static Duration millis(JsonNode number) {
    return Duration.ofMillis(number.asLong());
  }

  static Position position(JsonNode text) {
    return Position.parse(text.asText());
  }

  static Consistency consistency(JsonNode written) {
    if (written.isObject()) {
      return Consistency.atLeast(position(written.get("at_least")));
    }
    return written.asText().equals("local") ? Consistency.LOCAL : Consistency.LINEARIZABLE;
  }

  static Query query(JsonNode written) {
    if (written.isTextual()) {
      return Query.text(written.asText());
    }
    return Query.anyOf(
        list(
            written,
            tags ->
                tags.valueStream()
                    .map(Translation::comparison)
                    .reduce(Criteria::and)
                    .orElseThrow()));
  }

  static Observation observation(JsonNode written) {
    Query query = query(written.get("query"));
    return written.hasNonNull("after")
        ? Observation.noneAfter(query, position(written.get("after")))
        : Observation.at(query, position(written.get("position")));
  }

  static NewEvent newEvent(JsonNode written) {
    byte[] data =
        written.has("data_base64")
            ? Base64.getDecoder().decode(written.get("data_base64").asText())
            : written.path("data").asText().getBytes(UTF_8);
    var event =
        new AtomicReference<>(
            NewEvent.binary(
                written.get("type").asText(), written.path("content_type").asText(""), data));
    with(written, "id", id -> event.get().withId(id.asText()), event::set);
    with(written, "metadata", metadata -> event.get().withMetadata(metadata.asText()), event::set);
    with(written, "delay_ms", delay -> event.get().withDelay(millis(delay)), event::set);
    with(
        written,
        "deliver_at_ms",
        time -> event.get().withDeliverAt(Instant.ofEpochMilli(time.asLong())),
        event::set);
    with(written, "ttl_ms", ttl -> event.get().withTtl(millis(ttl)), event::set);
    written
        .path("attributes")
        .forEachEntry((key, values) ->
            (values.isArray() ? values.valueStream() : Stream.of(values))
                .forEach(value ->
                    event.set(
                        value.isNumber()
                            ? event.get().withAttribute(key, value.asLong())
                            : event.get().withAttribute(key, value.asText()))));
    return event.get();
  }

  static ObjectNode object() {
    return JSON.createObjectNode();
  }

  static ObjectNode shown(Written written) {
    return object()
        .put("position", written.position().toString())
        .put("write_id", written.writeId())
        .put("already_applied", written.alreadyApplied())
        .putPOJO("handles", written.handles().stream().map(Long::toUnsignedString).toList());
  }

  static List<ObjectNode> shown(List<Event> events) {
    return events.stream().map(Translation::shown).toList();
  }

  static ObjectNode shown(Event event) {
    ObjectNode shown =
        object()
            .put("type", event.type())
            .put("id", event.id())
            .put("position", event.position().toString())
            .put("content_type", event.contentType())
            .put("write_id", event.writeId())
            .put("metadata", event.metadata())
            .putPOJO("attributes", event.attributes());
    return event.toMessage().getData().isValidUtf8()
        ? shown.put("data", event.text())
        : shown.put("data_base64", event.data());
  }

  static ObjectNode shown(Throwable thrown) {
    ObjectNode shown = object().put("message", thrown.getMessage());
    switch (thrown) {
      case ApiException api -> {
        shown.put("kind", "api").put("reason", api.reason().name()).put("code", api.code().value());
        api.detail().getAllFields().values().stream()
            .filter(Message.class::isInstance)
            .forEach(detail -> shown.putPOJO("detail", shownValue(detail)));
      }
      case OutcomeUnknownException unknown ->
          shown.put("kind", "outcome_unknown").put("key", unknown.key());
      case UnavailableException unavailable ->
          shown
              .put("kind", "unavailable")
              .set("last", unavailable.last().map(Translation::shown).orElse(null));
      case ContendedException contended ->
          shown.put("kind", "contended").put("attempts", contended.attempts());
      case IllegalArgumentException _ ->
          shown.put("kind", "api").put("reason", "INVALID_REQUEST").put("code", 3);
      case TooManyEventsException _ -> shown.put("kind", "too_many_events");
      case ClosedException _ -> shown.put("kind", "closed");
      case Refusal _ -> shown.put("kind", "refused");
      case CancellationException _, InterruptedException _ -> shown.put("kind", "cancelled");
      default -> shown.put("kind", "unsupported");
    }
    return shown;
  }

  private static Criteria comparison(JsonNode written) {
    String name = written.get(0).asText();
    String operator = written.get(1).asText();
    String value = written.get(2).asText();
    Key named = written.has(3) ? Query.field(name) : Query.tag(name);
    Key key = operator.startsWith("not ") ? named.not() : named;
    return switch (operator.replace("not ", "")) {
      case "eq" -> key.eq(value);
      case "ne" -> key.ne(value);
      case "gt" -> key.gt(value);
      case "gte" -> key.gte(value);
      case "lt" -> key.lt(value);
      case "lte" -> key.lte(value);
      case "prefix" -> key.startsWith(value);
      case "exists" -> key.exists();
      default -> throw new UnsupportedOperationException("there is no operator " + operator);
    };
  }

  /** With the names of the {@code .proto}. */
  private static Object shownValue(Object value) {
    if (value instanceof tidemark.v1.Position position) {
      return Position.of(position).toString();
    }
    if (value instanceof Message message) {
      var fields = new HashMap<String, Object>();
      for (FieldDescriptor field : message.getDescriptorForType().getFields()) {
        fields.put(field.getName(), shownValue(message.getField(field)));
      }
      return fields;
    }
    return value instanceof Integer || value instanceof Boolean || value instanceof List
        ? value
        : value.toString();
  }
}
