package tidemark.client;

import static java.util.Objects.requireNonNull;

import com.fasterxml.jackson.databind.json.JsonMapper;
import com.fasterxml.jackson.databind.node.ObjectNode;
import java.util.ArrayList;
import java.util.HashMap;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.TreeSet;
import java.util.concurrent.ConcurrentHashMap;
import java.util.function.Consumer;
import java.util.function.Function;
import java.util.function.Predicate;
import java.util.stream.Stream;
import tidemark.v1.EventTypeSchema;

/**
 * The event types of an application: the records of a sealed interface. It is immutable, and needs
 * Jackson.
 *
 * <p>A stored event must have every component of its record that is not {@link MayBeAbsent}.
 * Further fields are ignored. The annotations of Jackson 2 and its modules on the class path apply.
 * {@code @JsonAlias} gives the former names of a field: the first name that has a value is read.
 *
 * @param <E> the sealed interface
 */
public final class EventTypes<E> {
  /** Brings the data of an old event into its current form. */
  @FunctionalInterface
  public interface Upcast {
    /** Changes {@code data}. It gets new events too, and a save is refused if it changes them. */
    void apply(ObjectNode data, Event stored);
  }

  private record Field(Class<?> type, String path) {}

  /** Paths into maps may come from outside. */
  private static final int PATHS_MAX = 10_000;

  final TypedJson json;

  /** The stored types of each class, the current one first. */
  private final Map<Class<? extends E>, List<String>> names;

  private final Map<String, Class<? extends E>> classes = new HashMap<>();
  private final Map<Class<?>, Upcast> upcasts;
  private final List<Object> examples;
  private final Map<Field, FieldPath> paths = new ConcurrentHashMap<>();

  private EventTypes(
      TypedJson json,
      Map<Class<? extends E>, List<String>> names,
      Map<Class<?>, Upcast> upcasts,
      List<Object> examples) {
    this.examples = examples;
    this.json = json;
    this.names = names;
    this.upcasts = upcasts;
    names.forEach((type, all) ->
        all.forEach(name -> {
          if (classes.put(name, type) != null) {
            throw new IllegalArgumentException(
                "two event types are stored as " + name + ": rename one, or give it @StoredAs");
          }
        }));
  }

  /** The classes that a sealed interface permits, at any depth; or one record. */
  public static <E> EventTypes<E> of(Class<E> root) {
    Json.require();
    return of(root, json -> {});
  }

  /** The same, with further settings or modules for Jackson. */
  public static <E> EventTypes<E> of(Class<E> root, Consumer<JsonMapper.Builder> json) {
    var names = new LinkedHashMap<Class<? extends E>, List<String>>();
    leavesOf(root).forEach(type -> names.put(type.asSubclass(root), namesOf(type)));
    return new EventTypes<>(new TypedJson(json), names, Map.of(), List.of());
  }

  /**
   * A copy that passes the stored data of this type through {@code upcast}. Selections do not know
   * what it does, so never let it change a field that they compare.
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
    return new EventTypes<>(json, names, all, examples);
  }

  /**
   * A copy that knows a valid instance of an event class, or of a class within one. A selection
   * finds the defaults of a class by decoding made-up data, and asks for this if the constructor
   * refuses all of it.
   */
  public EventTypes<E> withExample(Object example) {
    return new EventTypes<>(
        json,
        names,
        upcasts,
        Stream.concat(examples.stream(), Stream.of(requireNonNull(example))).toList());
  }

  /**
   * Makes an event to save.
   *
   * @throws IllegalArgumentException if the same value would not be read back. Such an event would
   *     stop every decision on it
   */
  public NewEvent encode(E event) {
    String type = storedTypes(event.getClass()).get(0);
    NewEvent encoded = NewEvent.of(type, json.write(type, event));
    Upcast upcast = upcasts.get(event.getClass());
    return upcast == null
        ? encoded
        : encoded.checkedBy(stored -> json.checkUpcast(stored, event.getClass(), upcast));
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
    return json.read(event, type, upcasts.get(type));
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

  /**
   * A key that compares the decoded values of a stored type.
   *
   * @throws IllegalArgumentException if its class has no such field
   */
  Key key(
      String storedType,
      String path,
      boolean matchesDefaults,
      Consumer<TypeWatch.Expected> expected) {
    Class<?> type = classes.get(storedType);
    pathOf(type, path);
    return new Key(
        path,
        new Comparison(path, each -> pathOf(type, each), matchesDefaults, expected)::criteria);
  }

  /** Of the classes whose current stored type is wanted. */
  List<EventTypeSchema> schemas(
      Predicate<String> isWanted, List<String> attributes, Predicate<String> isPinned) {
    return names.entrySet().stream()
        .filter(type -> isWanted.test(type.getValue().get(0)))
        .map(type ->
            StoredSchema.of(
                json.mapper,
                type.getKey(),
                type.getValue(),
                attributes,
                isPinned.test(type.getValue().get(0))))
        .toList();
  }

  private FieldPath pathOf(Class<?> type, String path) {
    var field = new Field(type, path);
    FieldPath found = paths.get(field);
    if (found == null) {
      found = FieldPath.of(json.mapper, type, path, examples);
      if (paths.size() < PATHS_MAX) {
        paths.put(field, found);
      }
    }
    return found;
  }

  private <T> Selection<T> selection(List<Class<?>> given, Function<Event, T> decode) {
    Map<String, Function<Event, ? extends T>> decoders = new LinkedHashMap<>();
    given.stream()
        .flatMap(EventTypes::leavesOf)
        .forEach(type -> storedTypes(type).forEach(name -> decoders.put(name, decode)));
    Criteria all = Query.tag("@type").in(decoders.keySet());
    return new Selection<>(all, this, decoders, Map.of(), () -> all);
  }

  private List<String> storedTypes(Class<?> type) {
    List<String> all = names.get(type);
    if (all == null) {
      throw new IllegalArgumentException(
          type.getName() + " is not one of the event classes " + new TreeSet<>(classes.keySet()));
    }
    return all;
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
}
