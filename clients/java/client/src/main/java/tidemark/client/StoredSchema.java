package tidemark.client;

import com.fasterxml.jackson.databind.DeserializationFeature;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.node.ArrayNode;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.NameTransformer;
import java.math.BigInteger;
import java.util.Comparator;
import java.util.HashSet;
import java.util.List;
import java.util.Locale;
import java.util.Set;
import java.util.function.UnaryOperator;
import java.util.stream.Stream;
import tidemark.v1.EventTypeSchema;

/**
 * Derives the JSON Schema of what is stored for an event class. A value may be anything where the
 * application writes it itself, and where a class contains itself.
 */
final class StoredSchema {
  private static final Set<Class<?>> INTEGERS =
      Set.of(Byte.class, Short.class, Integer.class, Long.class, BigInteger.class);
  private static final List<Object> SAMPLES =
      List.of(
          1, true, "2001-02-03T04:05:06Z", "2001-02-03", "00000000-0000-4000-8000-000000000001");

  private final ObjectMapper mapper;
  private final Set<JavaType> parents = new HashSet<>();

  private StoredSchema(ObjectMapper mapper) {
    this.mapper = mapper;
  }

  /**
   * {@code names} are its stored types, the current one first. Earlier releases of the client have
   * derived the schema that is not pinned.
   */
  static EventTypeSchema of(
      ObjectMapper mapper,
      Class<?> type,
      List<String> names,
      List<String> attributes,
      boolean isPinned) {
    ObjectNode schema = new StoredSchema(mapper).ofBean(mapper.constructType(type));
    if (!isPinned) {
      unpin(schema);
    }
    names.stream().skip(1).forEach(name -> schema.withArray("x-formerly").add(name));
    attributes.stream().sorted().forEach(name -> schema.withArray("x-attributes").add(name));
    return EventTypeSchema.newBuilder()
        .setEventType(names.get(0))
        .setSchema(schema.toString())
        .build();
  }

  private static void unpin(JsonNode schema) {
    if (schema instanceof ObjectNode object) {
      object.remove(StoredForms.KEYWORD);
    }
    schema.forEach(StoredSchema::unpin);
  }

  private ObjectNode ofBean(JavaType type) {
    ObjectNode schema = mapper.createObjectNode();
    addProperties(schema, type, NameTransformer.NOP);
    if (schema.has("additionalProperties")) {
      schema.remove("required");
    } else {
      schema.putArray("type").add("object");
      if (mapper.isEnabled(DeserializationFeature.FAIL_ON_UNKNOWN_PROPERTIES)) {
        ArrayNode known = schema.withArray("/" + StoredForms.KEYWORD + "/propertyNames/enum");
        for (var property : schema.path("properties").properties()) {
          known.add(property.getKey());
          property.getValue().path("x-formerly").forEach(known::add);
        }
      }
    }
    return schema;
  }

  private void addProperties(ObjectNode schema, JavaType type, NameTransformer names) {
    List<Property> properties = Property.ofBean(mapper, type);
    if (properties.isEmpty() || parents.contains(type) || writesMore(type)) {
      schema.put("additionalProperties", true);
    }
    if (!parents.add(type)) {
      return;
    }
    // The order of getters differs between runs.
    for (Property property :
        properties.stream().sorted(Comparator.comparing(each -> each.name)).toList()) {
      if (property.unwrapper != null) {
        addProperties(
            schema, property.type, NameTransformer.chainedTransformer(names, property.unwrapper));
        continue;
      }
      ObjectNode own = property.isStandard() ? ofProperty(property) : mapper.createObjectNode();
      if (property.isStandardMap()) {
        StoredForms.pinned(own, ofProperty(property));
      }
      property.formerNames.forEach(name -> own.withArray("x-formerly").add(names.transform(name)));
      schema.withObject("/properties").set(names.transform(property.name), own);
      if (property.isRequired() && names.equals(NameTransformer.NOP)) {
        schema.withArray("required").add(property.name);
      }
    }
    parents.remove(type);
  }

  private boolean writesMore(JavaType type) {
    try {
      return mapper.getSerializerProviderInstance().findTypeSerializer(type) != null
          || mapper.getSerializationConfig().introspect(type).findAnyGetter() != null
          || mapper.getSerializationConfig().introspect(type).getObjectIdInfo() != null;
    } catch (JsonMappingException e) {
      throw new IllegalArgumentException(Jackson.problemOf(e), e);
    }
  }

  private ObjectNode ofProperty(Property property) {
    ObjectNode schema = ofValue(property);
    if (schema.get("type") instanceof ArrayNode types && !property.type.isPrimitive()) {
      types.add("null");
    }
    for (JsonNode level = property.wrapped(mapper.nullNode());
        level.isArray();
        level = level.get(0)) {
      schema = mapper.createObjectNode().set("items", schema);
      schema.putArray("type").add("array").add("null");
    }
    return schema;
  }

  private ObjectNode ofValue(Property property) {
    ObjectNode schema = mapper.createObjectNode();
    Class<?> type = property.valueClass();
    UnaryOperator<JsonNode> rewrite =
        stored -> property.decode(stored).map(property::encode).orElse(mapper.missingNode());
    if (property.type.isMapLikeType()) {
      return ofMap(property.type, rewrite);
    } else if (type.isEnum()) {
      ArrayNode values = schema.putArray("enum").addNull();
      for (Object constant : type.getEnumConstants()) {
        values.add(property.encode(constant));
        property.aliasesOf((Enum<?>) constant).forEach(values::add);
      }
    } else if (!property.fields().isEmpty()) {
      return ofBean(property.type);
    } else if (type.getPackageName().startsWith("java.") && !property.type.isReferenceType()) {
      return ofScalar(type, rewrite);
    }
    return schema;
  }

  /** A format or a module may store a number as a string, so the serializer is asked. */
  private ObjectNode ofScalar(Class<?> type, UnaryOperator<JsonNode> rewrite) {
    ObjectNode schema = mapper.createObjectNode();
    SAMPLES.stream()
        .map(sample -> rewrite.apply(mapper.valueToTree(sample)))
        .filter(stored -> !stored.isMissingNode())
        .findFirst()
        .filter(stored -> stored.isValueNode() && !stored.isNull())
        .map(stored ->
            stored.isIntegralNumber() && INTEGERS.contains(type)
                ? "integer"
                : stored.getNodeType().name().toLowerCase(Locale.ROOT))
        .ifPresent(name -> schema.putArray("type").add(name));
    return StoredForms.pinned(schema, StoredForms.of(type, rewrite));
  }

  private ObjectNode ofMap(JavaType type, UnaryOperator<JsonNode> rewrite) {
    ObjectNode schema = mapper.createObjectNode();
    if (!rewrite.apply(schema).equals(schema)) {
      return schema;
    }
    UnaryOperator<JsonNode> asKey =
        key -> {
          var names = rewrite.apply(mapper.createObjectNode().putNull(key.asText())).fieldNames();
          return names.hasNext() ? schema.textNode(names.next()) : mapper.missingNode();
        };
    Class<?> keys = type.getKeyType().getRawClass();
    StoredForms.pinned(schema.putObject("propertyNames"), StoredForms.of(keys, asKey));
    if (keys.isEnum()) {
      List<JsonNode> names =
          Stream.of(keys.getEnumConstants())
              .map(key -> asKey.apply(mapper.valueToTree(key)))
              .toList();
      if (names.stream().allMatch(JsonNode::isTextual)) {
        schema.putObject("propertyNames").putArray("enum").addAll(names);
      }
    }
    schema.putArray("type").add("object");
    return schema.set("additionalProperties", ofContent(type.getContentType()));
  }

  private ObjectNode ofContent(JavaType type) {
    UnaryOperator<JsonNode> rewrite =
        stored ->
            Samples.decode(mapper, type, stored)
                .map(value -> Jackson.treeOf(mapper, value))
                .orElse(mapper.missingNode());
    ObjectNode schema = type.isRecordType() ? ofBean(type) : mapper.createObjectNode();
    boolean isOfJava = type.getRawClass().getName().startsWith("java.") && !type.isJavaLangObject();
    if (type.isEnumType()) {
      ArrayNode values = schema.putArray("enum").addNull();
      Stream.of(type.getRawClass().getEnumConstants())
          .forEach(constant -> values.add(Jackson.treeOf(mapper, constant)));
    } else if (isOfJava && type.isMapLikeType()) {
      schema = ofMap(type, rewrite);
    } else if (isOfJava
        && type.isCollectionLikeType()
        && rewrite.apply(schema.arrayNode().addNull()).isArray()) {
      schema.putArray("type").add("array");
      schema.set("items", ofContent(type.getContentType()));
    } else if (isOfJava && !type.isAbstract() && !type.isReferenceType()) {
      schema = ofScalar(type.getRawClass(), rewrite);
    }
    if (schema.get("type") instanceof ArrayNode types) {
      types.add("null");
    }
    return schema;
  }
}
