package tidemark.client;

import com.fasterxml.jackson.annotation.JsonSetter;
import com.fasterxml.jackson.annotation.Nulls;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.DeserializationConfig;
import com.fasterxml.jackson.databind.DeserializationContext;
import com.fasterxml.jackson.databind.JsonDeserializer;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.PropertyName;
import com.fasterxml.jackson.databind.deser.BeanDeserializerBase;
import com.fasterxml.jackson.databind.deser.BeanDeserializerModifier;
import com.fasterxml.jackson.databind.deser.std.DelegatingDeserializer;
import com.fasterxml.jackson.databind.introspect.Annotated;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.fasterxml.jackson.databind.introspect.AnnotatedMethod;
import com.fasterxml.jackson.databind.introspect.BeanPropertyDefinition;
import com.fasterxml.jackson.databind.introspect.NopAnnotationIntrospector;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.node.ObjectNode;
import com.fasterxml.jackson.databind.util.NameTransformer;
import java.io.IOException;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.stream.StreamSupport;

/** How the fields of typed events are read when they are missing, or have a former name. */
final class TypedModule extends SimpleModule {
  private static final long serialVersionUID = 1;

  TypedModule() {
    super("tidemark-typed");
    setDeserializerModifier(new Renaming());
  }

  @Override
  public void setupModule(SetupContext context) {
    super.setupModule(context);
    context.insertAnnotationIntrospector(new Components());
  }

  /** Of each property that has any. The current name of another property does not count. */
  static Map<String, List<String>> formerNames(DeserializationConfig config, BeanDescription bean) {
    List<String> current =
        bean.findProperties().stream().map(BeanPropertyDefinition::getName).toList();
    var all = new HashMap<String, List<String>>();
    for (BeanPropertyDefinition property : bean.findProperties()) {
      AnnotatedMember member = property.getPrimaryMember();
      List<PropertyName> aliases =
          member == null ? null : config.getAnnotationIntrospector().findPropertyAliases(member);
      if (aliases != null && !aliases.isEmpty()) {
        all.put(
            property.getName(),
            aliases.stream()
                .map(PropertyName::getSimpleName)
                .filter(name -> !current.contains(name))
                .toList());
      }
    }
    return all;
  }

  /** As {@code exists} of a query. */
  static boolean hasValue(JsonNode node) {
    return node.isContainerNode()
        ? StreamSupport.stream(node.spliterator(), false).anyMatch(TypedModule::hasValue)
        : !node.isNull() && !node.isMissingNode();
  }

  private static final class Components extends NopAnnotationIntrospector {
    private static final long serialVersionUID = 1;

    /** Jackson alone would read a missing component as null. */
    @Override
    public Boolean hasRequiredMarker(AnnotatedMember member) {
      return !member.hasAnnotation(MayBeAbsent.class);
    }

    /** A primitive cannot be null, so it becomes 0 or false. */
    @Override
    public JsonSetter.Value findSetterInfo(Annotated member) {
      Class<?> type =
          member instanceof AnnotatedMethod setter && setter.getParameterCount() == 1
              ? setter.getRawParameterType(0)
              : member.getRawType();
      return type.isPrimitive()
              && member.hasAnnotation(MayBeAbsent.class)
              && !member.hasAnnotation(JsonSetter.class)
          ? JsonSetter.Value.forValueNulls(Nulls.AS_EMPTY)
          : JsonSetter.Value.empty();
    }
  }

  private static final class Renaming extends BeanDeserializerModifier {
    private static final long serialVersionUID = 1;

    @Override
    public JsonDeserializer<?> modifyDeserializer(
        DeserializationConfig config, BeanDescription bean, JsonDeserializer<?> reader) {
      if (!(reader instanceof BeanDeserializerBase)) {
        return reader;
      }
      Map<String, List<String>> names = formerNames(config, bean);
      return names.isEmpty() ? reader : new FirstName(reader, names);
    }
  }

  /**
   * Takes the first name that has a value, as a query does. Jackson alone would let the order in
   * the data decide.
   */
  private static final class FirstName extends DelegatingDeserializer {
    private static final long serialVersionUID = 1;

    private final transient Map<String, List<String>> formerNames;

    FirstName(JsonDeserializer<?> reader, Map<String, List<String>> formerNames) {
      super(reader);
      this.formerNames = formerNames;
    }

    @Override
    protected JsonDeserializer<?> newDelegatingInstance(JsonDeserializer<?> reader) {
      return new FirstName(reader, formerNames);
    }

    @Override
    @SuppressWarnings("unchecked")
    public JsonDeserializer<Object> unwrappingDeserializer(NameTransformer names) {
      return (JsonDeserializer<Object>) getDelegatee().unwrappingDeserializer(names);
    }

    @Override
    public Object deserialize(JsonParser json, DeserializationContext context) throws IOException {
      if (!json.hasToken(JsonToken.START_OBJECT) && !json.hasToken(JsonToken.FIELD_NAME)) {
        return super.deserialize(json, context);
      }
      var data = (ObjectNode) context.readTree(json);
      formerNames.forEach((name, former) -> {
        for (String each : former) {
          JsonNode value = data.remove(each);
          if (value != null
              && (!data.has(name) || (!hasValue(data.get(name)) && hasValue(value)))) {
            data.set(name, value);
          }
        }
      });
      try (JsonParser renamed = data.traverse(json.getCodec())) {
        renamed.nextToken();
        return super.deserialize(renamed, context);
      }
    }
  }
}
