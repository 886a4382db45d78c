package tidemark.client;

import com.fasterxml.jackson.annotation.JsonFormat;
import com.fasterxml.jackson.annotation.JsonTypeInfo;
import com.fasterxml.jackson.core.JsonGenerator;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.databind.AnnotationIntrospector;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonMappingException;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.SerializerProvider;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.CreatorProperty;
import com.fasterxml.jackson.databind.deser.DefaultDeserializationContext;
import com.fasterxml.jackson.databind.deser.SettableBeanProperty;
import com.fasterxml.jackson.databind.ser.BeanPropertyWriter;
import com.fasterxml.jackson.databind.ser.PropertyWriter;
import com.fasterxml.jackson.databind.ser.impl.BeanAsArraySerializer;
import com.fasterxml.jackson.databind.ser.std.BeanSerializerBase;
import com.fasterxml.jackson.databind.util.NameTransformer;
import java.io.IOException;
import java.io.StringWriter;
import java.lang.invoke.MethodType;
import java.lang.reflect.Array;
import java.util.ArrayList;
import java.util.Collection;
import java.util.Iterator;
import java.util.List;
import java.util.Map;
import java.util.Optional;

/** A property of a class, with the serializer and the deserializer that Jackson uses for it. */
final class Property {
  final ObjectMapper mapper;
  final JavaType owner;
  final String name;
  final List<String> formerNames;

  /** Of one value: without the {@code Optional} or the collections around it. */
  final JavaType type;

  /** It holds any number of values. */
  final boolean isMultiple;

  /** Gives the names of its fields among those of its owner; null unless it is unwrapped. */
  final NameTransformer unwrapper;

  /** Null unless a serializer of the application writes its owner. */
  final CustomObject customOwner;

  private final BeanPropertyWriter writer;
  private final boolean hasOwnSerializer;

  /** Null if the owner has a deserializer of its own, or does not read the property. */
  private final SettableBeanProperty reader;

  /** From the outside to the inside. */
  private final List<JavaType> containers = new ArrayList<>();

  /** Found when they are needed, because a class may contain itself. */
  private volatile List<Property> fields;

  private Property(
      ObjectMapper mapper,
      JavaType owner,
      BeanPropertyWriter writer,
      SettableBeanProperty reader,
      String name,
      List<String> formerNames,
      CustomObject customOwner) {
    this.customOwner = customOwner;
    this.mapper = mapper;
    this.owner = owner;
    this.writer = writer;
    this.reader = reader;
    this.formerNames = formerNames;
    this.name = name;
    hasOwnSerializer =
        annotations().findSerializer(writer.getMember()) != null
            || annotations().findSerializationConverter(writer.getMember()) != null;
    JavaType inner = writer.getType();
    while (!hasOwnSerializer && isContainer(inner)) {
      containers.add(inner);
      inner = inner.getContentType();
    }
    type = inner;
    isMultiple = containers.stream().anyMatch(container -> !container.isReferenceType());
    unwrapper =
        writer.isUnwrapping() && !fields().isEmpty()
            ? annotations().findUnwrappingNameTransformer(writer.getMember())
            : null;
  }

  /** None unless the class is stored as an object. */
  static List<Property> allOf(ObjectMapper mapper, JavaType owner) {
    List<Property> all = ofBean(mapper, owner);
    return all.isEmpty()
        ? CustomObject.propertiesOf(
            owner,
            value -> Jackson.treeOf(mapper, value),
            data -> Samples.decode(mapper, owner, data))
        : all;
  }

  /** None unless Jackson itself writes the class as an object, field by field. */
  static List<Property> ofBean(ObjectMapper mapper, JavaType owner) {
    try {
      if (!(mapper.getSerializerProviderInstance().findPrimaryPropertySerializer(owner, null)
          instanceof BeanSerializerBase bean)) {
        return List.of();
      }
      DeserializationConfig config = mapper.getDeserializationConfig();
      Map<String, List<String>> formerNames =
          TypedModule.formerNames(config, readableOf(config, owner));
      BeanDeserializerBase reader = readerOf(mapper, owner);
      var all = new ArrayList<Property>();
      for (Iterator<PropertyWriter> each = bean.properties(); each.hasNext(); ) {
        if (each.next() instanceof BeanPropertyWriter writer && !isAnyGetter(mapper, writer)) {
          all.add(
              new Property(
                  mapper,
                  owner,
                  writer,
                  reader == null ? null : reader.findProperty(writer.getName()),
                  writer.getName(),
                  formerNames.getOrDefault(writer.getName(), List.of()),
                  null));
        }
      }
      return bean instanceof BeanAsArraySerializer ? List.of() : all;
    } catch (JsonMappingException e) {
      throw new IllegalArgumentException(Jackson.problemOf(e), e);
    }
  }

  /** Those of its values. */
  List<Property> fields() {
    if (fields == null) {
      boolean isCustom = hasOwnSerializer || hasOwnContentSerializer();
      if (isOpen() || formatOf().getShape() == JsonFormat.Shape.ARRAY) {
        fields = List.of();
      } else {
        fields =
            isCustom
                ? CustomObject.propertiesOf(type, this::encode, this::decode)
                : allOf(mapper, type);
      }
    }
    return fields;
  }

  /** Whether its {@link #fields} make up all of a value. */
  boolean hasAllFields() {
    return fields().stream().allMatch(field -> field.customOwner == null)
        || fields().size() == CustomObject.standardProperties(type).size();
  }

  /** The same property, which a serializer of the application stores under this name. */
  Property within(CustomObject object, String storedName) {
    return new Property(mapper, owner, writer, reader, storedName, List.of(), object);
  }

  /** The class does not say what is stored: any name may exist below it. */
  boolean isOpen() {
    return type.isMapLikeType()
        || type.isJavaLangObject()
        || type.isTypeOrSubTypeOf(JsonNode.class)
        || (type.isAbstract() && !type.isEnumType() && !type.isPrimitive() && !type.isArrayType());
  }

  /** Its class alone says how its values are stored. */
  boolean isStandard() {
    return !isOpen() && isWrittenByClass();
  }

  /** The same for the entries of a map. */
  boolean isStandardMap() {
    return type.isMapLikeType()
        && isWrittenByClass()
        && !formatOf().hasShape()
        && !formatOf().hasPattern()
        && writer.getAnnotation(JsonTypeInfo.class) == null;
  }

  private boolean isWrittenByClass() {
    return !hasOwnSerializer
        && !hasOwnContentSerializer()
        && writer.getTypeSerializer() == null
        && annotations().findNullSerializer(writer.getMember()) == null
        && formatOf().getFeatures().equals(JsonFormat.Features.empty());
  }

  /** Its values may be anything. */
  boolean isUntyped() {
    return !hasOwnSerializer && (type.isJavaLangObject() || type.isTypeOrSubTypeOf(JsonNode.class));
  }

  /** An event without it cannot be decoded. */
  boolean isRequired() {
    return reader != null && reader.isRequired() && isComponent();
  }

  /** Its owner computes it, and does not read it. */
  boolean isDerived() {
    return reader == null && readerOf(mapper, owner) != null;
  }

  /** The constructor takes it. */
  boolean isComponent() {
    return reader instanceof CreatorProperty;
  }

  /** The class that its values have at run time. */
  Class<?> valueClass() {
    return MethodType.methodType(type.getRawClass()).wrap().returnType();
  }

  /** What its owner's constructor gets for null. Throws if null is refused. */
  Object nullValue() throws IOException {
    return reader.getNullValueProvider().getNullValue(contextOf(mapper, null));
  }

  /** The name in Java. */
  String memberName() {
    return writer.getMember().getName();
  }

  Object valueIn(Object instance) {
    return writer.getMember().getValue(instance);
  }

  /** What {@link #valueIn} gives if the property has this one value. */
  Object whole(Object value) {
    Object whole = value;
    for (int at = containers.size() - 1; at >= 0; at--) {
      whole = around(whole, containers.get(at));
    }
    return whole;
  }

  /** The stored form of one value. */
  JsonNode encode(Object value) {
    JsonNode stored = encodeAll(whole(value));
    for (JavaType container : containers) {
      stored = stored.isArray() && !container.isReferenceType() ? stored.path(0) : stored;
    }
    return stored;
  }

  /** The stored form of what {@link #valueIn} gives. */
  JsonNode encodeAll(Object whole) {
    var text = new StringWriter();
    try {
      try (JsonGenerator json = mapper.createGenerator(text)) {
        SerializerProvider provider = mapper.getSerializerProviderInstance();
        JsonSerializer<Object> serializer =
            writer.hasSerializer()
                ? writer.getSerializer()
                : provider.findPrimaryPropertySerializer(
                    writer.getType().isPrimitive()
                        ? writer.getType()
                        : provider.constructSpecializedType(writer.getType(), whole.getClass()),
                    writer);
        if (writer.getTypeSerializer() == null) {
          serializer.serialize(whole, json, provider);
        } else {
          serializer.serializeWithType(whole, json, provider, writer.getTypeSerializer());
        }
      }
      return mapper.readTree(text.toString());
    } catch (IOException e) {
      throw new IllegalArgumentException(Jackson.problemOf(e), e);
    }
  }

  /** The one value that has this stored form, if there is any. */
  Optional<Object> decode(JsonNode stored) {
    try (JsonParser json = wrapped(stored).traverse(mapper)) {
      json.nextToken();
      Object value =
          reader == null || !reader.hasValueDeserializer()
              ? mapper.readValue(json, writer.getType())
              : reader.deserialize(json, contextOf(mapper, json));
      for (JavaType container : containers) {
        value =
            container.isReferenceType()
                ? Sameness.contentOf(value)
                : Sameness.elementsOf(value).get(0);
      }
      return Optional.ofNullable(value);
    } catch (IOException | RuntimeException doesNotFit) {
      return Optional.empty();
    }
  }

  /** The stored form of the property, if it has this one value. */
  JsonNode wrapped(JsonNode stored) {
    JsonNode whole = stored;
    for (JavaType container : containers) {
      whole = container.isReferenceType() ? whole : mapper.createArrayNode().add(whole);
    }
    return whole;
  }

  /** The further stored forms that a constant declares. */
  List<String> aliasesOf(Enum<?> constant) {
    var aliases = new String[valueClass().getEnumConstants().length][];
    DeserializationConfig config = mapper.getDeserializationConfig();
    annotations()
        .findEnumAliases(
            config,
            config.introspectClassAnnotations(type).getClassInfo(),
            (Enum<?>[]) valueClass().getEnumConstants(),
            aliases);
    String[] names = aliases[List.of(valueClass().getEnumConstants()).indexOf(constant)];
    return names == null ? List.of() : List.of(names);
  }

  private boolean hasOwnContentSerializer() {
    return annotations().findContentSerializer(writer.getMember()) != null
        || annotations().findSerializationContentConverter(writer.getMember()) != null;
  }

  private JsonFormat.Value formatOf() {
    return writer.findPropertyFormat(mapper.getSerializationConfig(), type.getRawClass());
  }

  private AnnotationIntrospector annotations() {
    return mapper.getSerializationConfig().getAnnotationIntrospector();
  }

  private Object around(Object value, JavaType container) {
    if (container.isReferenceType()) {
      return Optional.of(value);
    }
    if (container.isArrayType()) {
      Object array = Array.newInstance(container.getContentType().getRawClass(), 1);
      Array.set(array, 0, value);
      return array;
    }
    @SuppressWarnings("unchecked")
    Collection<Object> values = (Collection<Object>) mapper.convertValue(List.of(), container);
    try {
      values.add(value);
      return values;
    } catch (UnsupportedOperationException immutable) {
      return mapper.convertValue(List.of(value), container);
    }
  }

  /** Arrays of bytes and of characters are stored as one string. */
  private static boolean isContainer(JavaType type) {
    return (type.isReferenceType() && type.hasRawClass(Optional.class))
        || type.isTypeOrSubTypeOf(Collection.class)
        || (type.isArrayType()
            && !type.hasRawClass(byte[].class)
            && !type.hasRawClass(char[].class));
  }

  /** Newer releases of Jackson list it among the properties. */
  private static boolean isAnyGetter(ObjectMapper mapper, BeanPropertyWriter writer) {
    return Boolean.TRUE.equals(
        mapper
            .getSerializationConfig()
            .getAnnotationIntrospector()
            .hasAnyGetter(writer.getMember()));
  }

  /** The class itself, or its builder. */
  private static BeanDescription readableOf(DeserializationConfig config, JavaType type) {
    BeanDescription bean = config.introspect(type);
    Class<?> builder = bean.findPOJOBuilder();
    return builder == null
        ? bean
        : config.introspectForBuilder(config.constructType(builder), bean);
  }

  private static BeanDeserializerBase readerOf(ObjectMapper mapper, JavaType owner) {
    try {
      JsonDeserializer<?> reader =
          contextOf(mapper, null).findContextualValueDeserializer(owner, null);
      while (reader.getDelegatee() != null) {
        reader = reader.getDelegatee();
      }
      return reader instanceof BeanDeserializerBase bean ? bean : null;
    } catch (JsonMappingException onlyItsUserCanRead) {
      return null;
    }
  }

  private static DeserializationContext contextOf(ObjectMapper mapper, JsonParser json) {
    return ((DefaultDeserializationContext) mapper.getDeserializationContext())
        .createInstance(mapper.getDeserializationConfig(), json, mapper.getInjectableValues());
  }
}
