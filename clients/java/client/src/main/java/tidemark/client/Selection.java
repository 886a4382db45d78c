package tidemark.client;

import java.util.Comparator;
import java.util.HashMap;
import java.util.HashSet;
import java.util.LinkedHashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.Set;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Collectors;
import java.util.stream.Stream;
import tidemark.v1.EventTypeSchema;

/**
 * A query that knows the classes of its events; {@link EventTypes#select(Class)} makes one. Every
 * call that takes a query takes it.
 *
 * @param <E> what its events are decoded to
 */
public final class Selection<E> extends Query {
  private final Criteria criteria;
  private final EventTypes<?> owner;
  private final Map<String, Function<Event, ? extends E>> decoders;

  /** The compared fields of each stored type. */
  private final Map<String, Set<TypeWatch.Expected>> compared;

  /** The criteria if each comparison held for the default of its field. */
  private final Supplier<Criteria> withDefaults;

  Selection(
      Criteria criteria,
      EventTypes<?> owner,
      Map<String, Function<Event, ? extends E>> decoders,
      Map<String, Set<TypeWatch.Expected>> compared,
      Supplier<Criteria> withDefaults) {
    super(criteria.toMessage());
    this.criteria = criteria;
    this.owner = owner;
    this.compared = compared;
    this.withDefaults = withDefaults;
    this.decoders = decoders;
  }

  /**
   * Only the events whose field decodes to this value, also by a default or from a former name.
   * Dots join the names of nested records.
   *
   * @throws IllegalArgumentException unless all selected classes have the field; if no event can
   *     match; or if a node could not find exactly those that do
   */
  public Selection<E> where(String field, Object value) {
    return compare(field, key -> key.eq(value));
  }

  /**
   * Only the events that match built criteria. These compare the stored data, and are not checked.
   */
  public Selection<E> where(Criteria condition) {
    return new Selection<>(
        criteria.and(condition),
        owner,
        decoders,
        compared,
        () -> withDefaults.get().and(condition));
  }

  /**
   * Only the events whose decoded field compares so: {@code compare("price", price ->
   * price.gt(20))}. Here {@code ne} also holds for null, and a list matches if one of its values
   * does.
   *
   * @throws IllegalArgumentException as {@link #where(String, Object)} does, and for a range or a
   *     prefix if the stored form does not sort as the values do
   */
  public Selection<E> compare(String field, Function<Key, Criteria> comparison) {
    var fields = new HashMap<String, Set<TypeWatch.Expected>>();
    Function<String, Key> exact =
        type ->
            owner.key(
                type, field, false, fields.computeIfAbsent(type, none -> new HashSet<>())::add);
    Function<String, Key> widened = type -> owner.key(type, field, true, expected -> {});
    Criteria narrowed = andByType(criteria, exact.andThen(comparison));
    return new Selection<>(
        narrowed,
        owner,
        decoders,
        union(compared, fields),
        () -> andByType(withDefaults.get(), widened.andThen(comparison)));
  }

  /** The events of both selections, which must come from the same {@link EventTypes}. */
  public static <E> Selection<E> either(Selection<? extends E> one, Selection<? extends E> other) {
    if (one.owner != other.owner) {
      throw new IllegalArgumentException(
          "the selections come from two EventTypes: use one for both");
    }
    var decoders = new LinkedHashMap<String, Function<Event, ? extends E>>(one.decoders);
    decoders.putAll(other.decoders);
    return new Selection<>(
        one.criteria.or(other.criteria),
        one.owner,
        decoders,
        union(one.compared, other.compared),
        () -> one.withDefaults.get().or(other.withDefaults.get()));
  }

  /**
   * A model whose state begins as {@code initial}, and evolves with each event in the order of the
   * log.
   */
  public <S> Model<S> fold(Supplier<S> initial, BiFunction<S, ? super E, S> evolve) {
    return foldDecoded(initial, (state, event) -> evolve.apply(state, event.value()));
  }

  /** As {@link #fold}, for a state that needs the position, the time or the metadata of events. */
  public <S> Model<S> foldDecoded(Supplier<S> initial, BiFunction<S, Decoded<E>, S> evolve) {
    return new Model<>(
        List.of(this),
        found -> {
          S state = initial.get();
          for (Event event : found.next().events()) {
            state = evolve.apply(state, new Decoded<>(decode(event), event));
          }
          return state;
        });
  }

  /**
   * As {@link #foldDecoded}, but the client keeps the state, and a command reads only the events
   * that are new.
   *
   * <p>A state belongs to the name, the version, the boundary, this selection and the initial
   * state, so {@code evolve} must depend on nothing else.
   */
  public <S> Model<S> foldCached(
      Cached<S> cached, Supplier<S> initial, BiFunction<S, Decoded<E>, S> evolve) {
    var definition =
        new Folding.Definition<S>(
            this,
            cached,
            owner.json,
            initial,
            (state, event) -> evolve.apply(state, new Decoded<>(decode(event), event)));
    return new Model<>(List.of(definition), found -> definition.stateOf(found.next().events()));
  }

  /** A model whose state is the latest event. It reads no history. */
  public Model<Optional<E>> latest() {
    return new Model<>(
        List.of(Facts.latest(this)),
        found ->
            found.next().events().stream()
                .max(Comparator.comparing(Event::position))
                .map(this::decode));
  }

  /**
   * The value of a stored event.
   *
   * @throws DecodeException if it does not fit
   */
  public E decode(Event event) {
    Function<Event, ? extends E> decoder = decoders.get(event.type());
    if (decoder == null) {
      throw new DecodeException(event, "this type is not selected", null);
    }
    TypeWatch.check(event, compared.getOrDefault(event.type(), Set.of()));
    return decoder.apply(event);
  }

  /** The alternatives that indexes must serve, whichever values the selection is built with. */
  Query withAnyValues() {
    try {
      return new Criteria(
          criteria.or(withDefaults.get()).alternatives().stream().distinct().toList());
    } catch (IllegalArgumentException defaultIsRefused) {
      return this;
    }
  }

  /** Each alternative begins with its type. */
  private Criteria andByType(Criteria alternatives, Function<String, Criteria> conditionOf) {
    var conditions = new HashMap<String, Criteria>();
    decoders.keySet().forEach(type -> conditions.put(type, conditionOf.apply(type)));
    return alternatives.andEach(alternative -> conditions.get(alternative.getTags(0).getValue()));
  }

  /** What decodes each of its stored types. */
  Stream<Undecodable.Reader> readers() {
    return decoders.keySet().stream().map(type -> new Undecodable.Reader(owner, type));
  }

  List<EventTypeSchema> schemas() {
    return owner.schemas(decoders::containsKey, List.of(), type -> false);
  }

  private static <T> Map<String, Set<T>> union(Map<String, Set<T>> one, Map<String, Set<T>> other) {
    var all = new HashMap<>(one);
    other.forEach((type, fields) ->
        all.merge(
            type,
            fields,
            (old, more) -> Stream.concat(old.stream(), more.stream()).collect(Collectors.toSet())));
    return all;
  }
}
