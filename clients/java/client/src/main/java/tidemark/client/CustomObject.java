package tidemark.client;

import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotatedClass;
import com.fasterxml.jackson.databind.introspect.JacksonAnnotationIntrospector;
import com.fasterxml.jackson.databind.node.NullNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.List;
import java.util.Map;
import java.util.Objects;
import java.util.Optional;
import java.util.function.Function;
import java.util.stream.IntStream;
import java.util.stream.Stream;

/**
 * A class that a serializer of the application writes. Its output for {@link Samples} shows which
 * properties it stores as they are, and under which names.
 *
 * @param samples what it has written
 * @param decode reads such data
 */
record CustomObject(List<ObjectNode> samples, Function<JsonNode, Optional<Object>> decode) {
  private static final ObjectMapper STANDARD =
      Jackson.builder()
          .annotationIntrospector(new WithoutCustomCode())
          .addModule(new TypedModule())
          .build();

  /** None unless the class is stored as an object. */
  static List<Property> propertiesOf(
      JavaType type,
      Function<Object, JsonNode> encode,
      Function<JsonNode, Optional<Object>> decode) {
    List<Property> standard = standardProperties(type);
    if (standard.isEmpty()) {
      return standard;
    }
    var instances = new ArrayList<Object>();
    var samples = new ArrayList<ObjectNode>();
    for (ObjectNode data : Samples.of(STANDARD, type, List.of())) {
      Samples.decode(STANDARD, type, data)
          .ifPresent(instance -> {
            if (tryToEncode(encode, instance) instanceof ObjectNode stored) {
              instances.add(instance);
              samples.add(stored);
            }
          });
    }
    var object = new CustomObject(samples, decode);
    return standard.stream()
        .flatMap(property ->
            object.nameOf(property, instances).map(name -> property.within(object, name)).stream())
        .toList();
  }

  /** Those that Jackson would write without the serializer. */
  static List<Property> standardProperties(JavaType type) {
    try {
      return type.getRawClass().getName().startsWith("java.")
          ? List.of()
          : Property.ofBean(STANDARD, type);
    } catch (IllegalArgumentException noBean) {
      return List.of();
    }
  }

  private Optional<String> nameOf(Property property, List<Object> instances) {
    List<JsonNode> values =
        instances.stream()
            .map(property::valueIn)
            .map(value ->
                value == null ? NullNode.instance : tryToEncode(property::encodeAll, value))
            .toList();
    if (values.stream().noneMatch(TypedModule::hasValue)) {
      return Optional.empty();
    }
    return Stream.concat(
            Stream.of(property.name), samples.get(0).properties().stream().map(Map.Entry::getKey))
        .filter(name ->
            IntStream.range(0, values.size())
                .allMatch(at ->
                    values
                        .get(at)
                        .equals(
                            Objects.requireNonNullElse(
                                samples.get(at).get(name), NullNode.instance))))
        .findFirst();
  }

  private static JsonNode tryToEncode(Function<Object, JsonNode> encode, Object value) {
    try {
      return encode.apply(value);
    } catch (RuntimeException refused) {
      return NullNode.instance;
    }
  }

  private static final class WithoutCustomCode extends JacksonAnnotationIntrospector {
    private static final long serialVersionUID = 1;

    @Override
    public Object findSerializer(Annotated element) {
      return element instanceof AnnotatedClass ? null : super.findSerializer(element);
    }

    @Override
    public Object findDeserializer(Annotated element) {
      return element instanceof AnnotatedClass ? null : super.findDeserializer(element);
    }
  }
}
