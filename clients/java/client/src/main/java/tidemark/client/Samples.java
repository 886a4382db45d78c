package tidemark.client;

import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.time.LocalDate;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.UUID;
import java.util.stream.Stream;

/** Makes up stored data for a class, so that its constructor can show what its defaults are. */
final class Samples {
  private static final int DEPTH_MAX = 4;

  private Samples() {}

  /**
   * Objects that the class may accept. They differ in every field, which shows a default that is
   * derived from another one.
   */
  static List<ObjectNode> of(ObjectMapper mapper, JavaType type, List<Object> examples) {
    var all = new ArrayList<ObjectNode>();
    List<Property> properties = Property.ofBean(mapper, type);
    for (int variant = 0; variant < 3; variant++) {
      all.add(objectOf(mapper, properties, variant, 0));
    }
    all.add(withoutValues(mapper, properties));
    examples.stream()
        .filter(type.getRawClass()::isInstance)
        .forEach(example -> all.add(mapper.valueToTree(example)));
    return all;
  }

  /** Empty if the class refuses the data. */
  static Optional<Object> decode(ObjectMapper mapper, JavaType type, JsonNode data) {
    try {
      return Optional.ofNullable(mapper.readerFor(type).readValue(typed(mapper, type, data)));
    } catch (IOException | RuntimeException refused) {
      return Optional.empty();
    }
  }

  /** A class with {@code JsonTypeInfo} wants its name among its fields. */
  private static JsonNode typed(ObjectMapper mapper, JavaType type, JsonNode data)
      throws IOException {
    var types = mapper.getSerializerProviderInstance().findTypeSerializer(type);
    return types != null && types.getPropertyName() != null && data instanceof ObjectNode object
        ? object
            .deepCopy()
            .put(
                types.getPropertyName(),
                types.getTypeIdResolver().idFromValueAndType(null, type.getRawClass()))
        : data;
  }

  /** Null wherever that is possible. A primitive has a value. */
  private static ObjectNode withoutValues(ObjectMapper mapper, List<Property> properties) {
    ObjectNode data = objectOf(mapper, properties, 0, 0);
    properties.stream()
        .filter(property -> !property.type.isPrimitive() && property.unwrapper == null)
        .forEach(property -> data.putNull(property.name));
    return data;
  }

  private static ObjectNode objectOf(
      ObjectMapper mapper, List<Property> properties, int variant, int depth) {
    ObjectNode data = mapper.createObjectNode();
    for (Property property : properties) {
      if (property.unwrapper == null) {
        data.set(property.name, valueOf(property, variant, data.size(), depth));
      } else {
        objectOf(mapper, property.fields(), variant, depth)
            .properties()
            .forEach(
                field -> data.set(property.unwrapper.transform(field.getKey()), field.getValue()));
      }
    }
    return data;
  }

  private static JsonNode valueOf(Property property, int variant, int index, int depth) {
    ObjectMapper mapper = property.mapper;
    int n = 1 + variant + index;
    LocalDate day = LocalDate.of(2001, 1, 1).plusDays(n);
    var candidates = new ArrayList<JsonNode>();
    if (property.type.isEnumType()) {
      Object[] constants = property.valueClass().getEnumConstants();
      Stream.of(constants)
          .skip(variant % Math.max(constants.length, 1))
          .map(property::encode)
          .forEach(candidates::add);
    } else if (depth < DEPTH_MAX && !property.fields().isEmpty()) {
      candidates.add(objectOf(mapper, property.fields(), variant, depth + 1));
    }
    Stream.of(
            property.valueClass() == Boolean.class ? variant == 1 : "Sample" + n,
            n,
            day + "T00:00:00Z",
            day + "T00:00:00",
            day.toString(),
            new UUID(n, n).toString(),
            Map.of())
        .forEach(value -> candidates.add(mapper.valueToTree(value)));
    return candidates.stream()
        .filter(candidate -> property.decode(candidate).isPresent())
        .map(property::wrapped)
        .findFirst()
        .orElse(property.isMultiple ? mapper.createArrayNode() : mapper.nullNode());
  }
}
