package tidemark.client;

import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.google.protobuf.ByteString;
import java.io.IOException;
import java.util.Arrays;
import java.util.HashMap;
import java.util.Optional;
import java.util.function.Consumer;
import java.util.stream.Collectors;
import java.util.stream.StreamSupport;

/** Writes and reads the data of typed events. */
final class TypedJson {
  final ObjectMapper mapper;

  private final StableJson writer;
  private final Sameness sameness;

  TypedJson(Consumer<JsonMapper.Builder> settings) {
    mapper = Options.configured(Jackson.builder().addModule(new TypedModule()), settings).build();
    writer = new StableJson(mapper);
    sameness = new Sameness(mapper);
  }

  /** Throws {@link IllegalArgumentException} unless the data is read back as the same value. */
  ByteString write(String type, Object event) {
    ByteString text = writer.write(event);
    byte[] data = text.toByteArray();
    String problem = "this " + type + " could not be read back: ";
    try {
      Object read = mapper.readValue(data, event.getClass());
      byte[] again = writer.write(read).toByteArray();
      if (data[0] != '{'
          || (!Arrays.equals(data, again)
              && !sorted(mapper.readTree(data)).equals(sorted(mapper.readTree(again))))) {
        throw new IllegalArgumentException(
            problem + "its class must write a JSON object, and neither change nor drop its fields");
      }
      Optional<String> changed = sameness.difference(event, read);
      if (changed.isPresent()) {
        throw new IllegalArgumentException(
            problem
                + (changed.get().isEmpty() ? "it" : "its field " + changed.get())
                + " would have another value: store all of it, or mark what is not to be stored"
                + " with @JsonIgnore");
      }
    } catch (IOException e) {
      throw new IllegalArgumentException(problem + Jackson.problemInField(e), e);
    }
    return text;
  }

  /** Throws {@link IllegalArgumentException} if the upcast takes this new event for an old one. */
  void checkUpcast(Event event, Class<?> type, EventTypes.Upcast upcast) {
    String problem =
        "this %s could not be read back, and its upcast must leave current events as they are: "
            .formatted(event.type());
    Optional<String> changed;
    try {
      changed = sameness.difference(read(event, type, null), read(event, type, upcast));
    } catch (DecodeException e) {
      throw new IllegalArgumentException(problem + e.getCause(), e);
    }
    if (changed.isPresent()) {
      throw new IllegalArgumentException(
          problem + (changed.get().isEmpty() ? "it" : changed.get()) + " would change");
    }
  }

  /** The same for equal values in every process. */
  String stableText(Object value) {
    return value == null ? "null" : writer.write(value).toStringUtf8();
  }

  /** {@code upcast} may be null. */
  <T> T read(Event event, Class<T> type, EventTypes.Upcast upcast) {
    try {
      if (upcast == null) {
        return mapper.readValue(event.data(), type);
      }
      ObjectNode data = mapper.readValue(event.data(), ObjectNode.class);
      upcast.apply(data, event);
      return mapper.treeToValue(data, type);
    } catch (IOException | RuntimeException e) {
      throw new DecodeException(event, Jackson.problemInField(e), e);
    }
  }

  /** A set may come back in another order. */
  private static Object sorted(JsonNode node) {
    if (node.isArray()) {
      return StreamSupport.stream(node.spliterator(), false)
          .collect(Collectors.groupingBy(TypedJson::sorted, Collectors.counting()));
    }
    var fields = new HashMap<String, Object>();
    node.properties().forEach(field -> fields.put(field.getKey(), sorted(field.getValue())));
    return node.isObject() ? fields : node;
  }
}
