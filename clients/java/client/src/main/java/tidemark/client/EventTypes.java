package tidemark.client;

import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.JavaType;
import com.fasterxml.jackson.databind.JsonNode;
import com.fasterxml.jackson.databind.ObjectMapper;
import com.fasterxml.jackson.databind.introspect.AnnotatedMember;
import com.fasterxml.jackson.databind.introspect.BeanPropertyDefinition;
import com.fasterxml.jackson.databind.introspect.NopAnnotationIntrospector;
import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.module.SimpleModule;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.io.IOException;
import java.util.ArrayList;
import java.util.Arrays;
import java.util.Collection;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import java.util.stream.StreamSupport;

/**
 * The event types of an application: the records of a sealed interface. It is immutable, and needs
 * Jackson.
 *
 * <p>A stored event must have every component of its record that is not {@link MayBeAbsent}.
 * Further fields are ignored. Jackson's annotations and the modules on the class path apply.
 *
 * @param <E> the sealed interface
 */
public final class EventTypes<E> {
  /** Brings the data of an old event into its current form. */
  @FunctionalInterface
  public interface Upcast {
    /** Changes {@code data}. It is called for new events too, and must leave those as they are. */
    void apply(ObjectNode data, Event stored);
  }

  private final ObjectMapper mapper;

  /** The stored types of each class, the current one first. */
  private final Map<Class<? extends E>, List<String>> names;

  private final Map<String, Class<? extends E>> classes = new HashMap<>();
  private final Map<Class<?>, Upcast> upcasts;
  private final Set<List<?>> knownFields = ConcurrentHashMap.newKeySet();

  private EventTypes(
      ObjectMapper mapper,
      Map<Class<? extends E>, List<String>> names,
      Map<Class<?>, Upcast> upcasts) {
    this.mapper = mapper;
    this.names = names;
    this.upcasts = upcasts;
    names.forEach(
        (type, all) ->
            all.forEach(
                name -> {
                  if (classes.put(name, type) != null) {
                    throw new IllegalArgumentException(
                        "two event types are stored as "
                            + name
                            + ": rename one, or give it @StoredAs");
                  }
                }));
  }

  /** The classes that a sealed interface permits, at any depth; or one record. */
  public static <E> EventTypes<E> of(Class<E> root) {
    return of(root, json -> {});
  }

  /** The same, with further settings or modules for Jackson. */
  public static <E> EventTypes<E> of(Class<E> root, Consumer<JsonMapper.Builder> json) {
    var names = new LinkedHashMap<Class<? extends E>, List<String>>();
    leavesOf(root).forEach(type -> names.put(type.asSubclass(root), namesOf(type)));
    JsonMapper.Builder builder =
        Jackson.builder()
            .addModule(
                new SimpleModule("tidemark-typed") {
                  private static final long serialVersionUID = 1;

                  @Override
                  public void setupModule(SetupContext context) {
                    context.insertAnnotationIntrospector(new RequiredComponents());
                  }
                });
    return new EventTypes<>(Options.configured(builder, json).build(), names, Map.of());
  }

  /**
   * A copy that passes the stored data of this type through {@code upcast}. Queries match the
   * stored data, so never rename a field that they compare.
   */
  public EventTypes<E> withUpcast(Class<? extends E> type, Upcast upcast) {
    storedTypes(type);
    var all = new HashMap<>(upcasts);
    all.merge(
        type,
        upcast,
        (first, second) ->
            (data, stored) -> {
              first.apply(data, stored);
              second.apply(data, stored);
            });
    return new EventTypes<>(mapper, names, all);
  }

  /**
   * Makes an event to save.
   *
   * @throws IllegalArgumentException if the same data would not be read back. Such an event would
   *     stop every decision on it
   */
  public NewEvent encode(E event) {
    String type = storedTypes(event.getClass()).get(0);
    byte[] data = Jackson.write(mapper, event);
    String problem = "this " + type + " could not be read back: ";
    try {
      byte[] again = Jackson.write(mapper, mapper.readValue(data, event.getClass()));
      if (data[0] != '{'
          || (!Arrays.equals(data, again)
              && !sorted(mapper.readTree(data)).equals(sorted(mapper.readTree(again))))) {
        throw new IllegalArgumentException(
            problem + "its class must write a JSON object, and neither change nor drop its fields");
      }
    } catch (IOException e) {
      throw new IllegalArgumentException(problem + Jackson.problemOf(e), e);
    }
    return NewEvent.json(type, data);
  }

  /**
   * The value of a stored event.
   *
   * @throws DecodeException if it does not fit
   */
  public E decode(Event event) {
    Class<? extends E> type = classes.get(event.type());
    if (type == null) {
      throw new DecodeException(event, "no class has this type", null);
    }
    try {
      if (!upcasts.containsKey(type)) {
        return mapper.readValue(event.data(), type);
      }
      ObjectNode data = mapper.readValue(event.data(), ObjectNode.class);
      upcasts.get(type).apply(data, event);
      return mapper.treeToValue(data, type);
    } catch (IOException | RuntimeException e) {
      throw new DecodeException(event, Jackson.problemOf(e), e);
    }
  }

  /** The events of one class, or of all that a sealed interface permits. */
  public <T extends E> Selection<T> select(Class<T> type) {
    return selection(List.of(type), event -> type.cast(decode(event)));
  }

  /** The events of several classes. */
  @SafeVarargs
  public final Selection<E> select(Class<? extends E> first, Class<? extends E>... others) {
    var types = new ArrayList<Class<?>>(List.of(first));
    for (Class<?> other : others) {
      types.add(other);
    }
    return selection(types, this::decode);
  }

  /** A key whose values are written as in events. */
  Key key(Collection<Class<?>> types, String path) {
    for (Class<?> type : types) {
      if (!knownFields.contains(List.of(type, path)) && !has(mapper.constructType(type), path)) {
        throw new IllegalArgumentException(
            type.getSimpleName()
                + " has no field "
                + path
                + ": correct the name, or use where(Criteria) for attributes and old names");
      }
      knownFields.add(List.of(type, path));
    }
    return new Key(
        path,
        false,
        (operator, value) -> {
          JsonNode stored = mapper.valueToTree(value);
          if (!stored.isValueNode() || stored.isNull()) {
            throw new IllegalArgumentException(
                "give a value that is stored as a string, a number or a boolean");
          }
          return stored.asText();
        });
  }

  private <T> Selection<T> selection(List<Class<?>> given, Function<Event, T> decode) {
    Map<String, Function<Event, ? extends T>> decoders = new LinkedHashMap<>();
    List<Class<?>> types = given.stream().flatMap(EventTypes::leavesOf).distinct().toList();
    types.forEach(type -> storedTypes(type).forEach(name -> decoders.put(name, decode)));
    return new Selection<>(Query.tag("@type").in(decoders.keySet()), this, types, decoders);
  }

  private List<String> storedTypes(Class<?> type) {
    List<String> all = names.get(type);
    if (all == null) {
      throw new IllegalArgumentException(
          type.getName() + " is not one of the event classes " + new TreeSet<>(classes.keySet()));
    }
    return all;
  }

  /** Below a map, or a class whose fields are not known, any name may exist. */
  private boolean has(JavaType type, String path) {
    BeanDescription bean = mapper.getSerializationConfig().introspect(type);
    for (BeanPropertyDefinition property : bean.findProperties()) {
      String name = property.getName();
      if (path.equals(name)) {
        return true;
      }
      if (path.startsWith(name + ".")) {
        JavaType inner = property.getPrimaryType();
        while (inner.isCollectionLikeType() || inner.isArrayType()) {
          inner = inner.getContentType();
        }
        return inner.isMapLikeType()
            || inner.isJavaLangObject()
            || inner.isAbstract()
            || inner.isTypeOrSubTypeOf(JsonNode.class)
            || has(inner, path.substring(name.length() + 1));
      }
    }
    return false;
  }

  /** A set may come back in another order. */
  private static Object sorted(JsonNode node) {
    if (node.isArray()) {
      return StreamSupport.stream(node.spliterator(), false)
          .collect(Collectors.groupingBy(EventTypes::sorted, Collectors.counting()));
    }
    var fields = new HashMap<String, Object>();
    node.properties().forEach(field -> fields.put(field.getKey(), sorted(field.getValue())));
    return node.isObject() ? fields : node;
  }

  private static Stream<Class<?>> leavesOf(Class<?> type) {
    if (type.isSealed()) {
      return Stream.of(type.getPermittedSubclasses()).flatMap(EventTypes::leavesOf);
    }
    if (type.isInterface()) {
      throw new IllegalArgumentException(
          type.getName() + " is not sealed, so its event classes are unknown");
    }
    return Stream.of(type);
  }

  private static List<String> namesOf(Class<?> type) {
    StoredAs stored = type.getAnnotation(StoredAs.class);
    if (stored == null) {
      return List.of(type.getSimpleName());
    }
    return Stream.concat(
            Stream.of(stored.value().isEmpty() ? type.getSimpleName() : stored.value()),
            Stream.of(stored.formerly()))
        .toList();
  }

  /** Jackson alone would read a missing component as null. */
  private static final class RequiredComponents extends NopAnnotationIntrospector {
    private static final long serialVersionUID = 1;

    @Override
    public Boolean hasRequiredMarker(AnnotatedMember member) {
      return !member.hasAnnotation(MayBeAbsent.class);
    }
  }
}
