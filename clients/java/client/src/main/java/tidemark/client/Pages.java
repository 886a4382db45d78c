package tidemark.client;

import java.util.Objects;
import java.util.function.Consumer;
import java.util.function.Predicate;
import java.util.function.Supplier;
import java.util.stream.Stream;
import tidemark.v1.CountEventsRequest;
import tidemark.v1.CountEventsResponse;
import tidemark.v1.EventStoreGrpc;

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

  /** Adds up the pages of a count. Without an end, it counts up to the current head. */
  static long count(Calls calls, CountEventsRequest.Builder request) {
    return of(
            () -> calls.unary(EventStoreGrpc.getCountEventsMethod(), request.build()),
            CountEventsResponse::hasNextPosition,
            page -> {
              request.setFromPosition(page.getNextPosition());
              if (!request.hasUntilPosition()) {
                request.setUntilPosition(page.getHeadPosition());
              }
            })
        .mapToLong(CountEventsResponse::getCount)
        .sum();
  }
}
