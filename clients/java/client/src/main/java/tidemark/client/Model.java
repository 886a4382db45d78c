package tidemark.client;

import java.util.Iterator;
import java.util.List;
import java.util.function.BiFunction;
import java.util.function.Function;
import java.util.stream.Stream;

/**
 * A state that is folded from the events of queries. A {@link Selection} makes one.
 *
 * <p>Each model is one of the facts of a decision, so only nodes match events.
 *
 * @param <S> the state
 */
public final class Model<S> {
  final List<Facts> facts;

  /** It takes one {@link Found} for each of the facts. */
  private final Function<Iterator<Found>, S> fold;

  Model(List<Facts> facts, Function<Iterator<Found>, S> fold) {
    this.facts = facts;
    this.fold = fold;
  }

  /** One model of any number, with their states in the same order. */
  public static <S> Model<List<S>> all(List<Model<S>> models) {
    List<Model<S>> parts = List.copyOf(models);
    return new Model<>(
        parts.stream().flatMap(model -> model.facts.stream()).toList(),
        found -> parts.stream().map(model -> model.fold.apply(found)).toList());
  }

  /**
   * One model of two, which are read as of one position. {@code combine} is often the constructor
   * of a record.
   */
  public <T, R> Model<R> and(Model<T> other, BiFunction<? super S, ? super T, R> combine) {
    return new Model<>(
        Stream.concat(facts.stream(), other.facts.stream()).toList(),
        found -> combine.apply(fold.apply(found), other.fold.apply(found)));
  }

  /** A model whose state is derived from this one's. */
  public <T> Model<T> map(Function<? super S, T> derive) {
    return new Model<>(facts, fold.andThen(derive));
  }

  /**
   * A command that saves the events that {@code rules} returns. To refuse, {@code rules} throws. It
   * runs again after a conflict, so it must have no side effects.
   */
  public Command decide(Function<? super S, List<NewEvent>> rules) {
    return new Command(map(rules));
  }

  S stateOf(List<Found> found) {
    return fold.apply(found.iterator());
  }
}
