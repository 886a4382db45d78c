package tidemark.client;

import java.util.Comparator;
import java.util.HashMap;
import java.util.List;
import java.util.Map;
import java.util.Optional;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.function.Supplier;
import java.util.stream.Stream;

/**
 * A query that knows the classes of its events; {@link EventTypes#select(Class)} makes one. Every
 * call that takes a query takes it.
 *
 * @param <E> what its events are decoded to
 */
public final class Selection<E> extends Query {
  private final Criteria criteria;
  private final EventTypes<?> owner;
  private final List<Class<?>> types;
  private final Map<String, Function<Event, ? extends E>> decoders;

  Selection(
      Criteria criteria,
      EventTypes<?> owner,
      List<Class<?>> types,
      Map<String, Function<Event, ? extends E>> decoders) {
    super(criteria.toMessage());
    this.criteria = criteria;
    this.owner = owner;
    this.types = types;
    this.decoders = decoders;
  }

  /**
   * Only the events whose field has this value. Dots join the names of nested records.
   *
   * @throws IllegalArgumentException unless all selected classes have the field
   */
  public Selection<E> where(String field, Object value) {
    return compare(field, key -> key.eq(value));
  }

  /** Only the events that match built criteria, whose names are not checked. */
  public Selection<E> where(Criteria condition) {
    return new Selection<>(criteria.and(condition), owner, types, decoders);
  }

  /** Only the events whose field compares so: {@code compare("price", price -> price.gt(20))}. */
  public Selection<E> compare(String field, Function<Key, Criteria> comparison) {
    return where(comparison.apply(owner.key(types, field)));
  }

  /** The events of both selections, which must come from the same {@link EventTypes}. */
  public static <E> Selection<E> either(Selection<? extends E> one, Selection<? extends E> other) {
    if (one.owner != other.owner) {
      throw new IllegalArgumentException(
          "the selections come from two EventTypes: use one for both");
    }
    var decoders = new HashMap<String, Function<Event, ? extends E>>(one.decoders);
    decoders.putAll(other.decoders);
    return new Selection<>(
        one.criteria.or(other.criteria),
        one.owner,
        Stream.concat(one.types.stream(), other.types.stream()).toList(),
        decoders);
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
    return decoder.apply(event);
  }
}
