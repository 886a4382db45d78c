package tidemark.client;

import java.util.Objects;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;

/** The pages of a list, each fetched when it is needed. */
final class Pages {
  static final int SIZE = 1000;

  private Pages() {}

  /** {@code advance} prepares the fetch of the page after the given one. */
  static <P> Stream<P> of(Supplier<P> fetch, Predicate<P> hasNext, Consumer<P> advance) {
    return Stream.iterate(
        fetch.get(),
        Objects::nonNull,
        page -> {
          if (!hasNext.test(page)) {
            return null;
          }
          advance.accept(page);
          return fetch.get();
        });
  }
}
