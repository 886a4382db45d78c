package tidemark.client;

import static java.util.Objects.requireNonNull;

/** What a decision is based on: all matches of a {@link Query}, or only the {@link #latest}. */
public sealed interface Facts permits Query, Latest, Folding.Definition {
  /**
   * Reads only the latest match of each criterion, as for a balance. The whole query is observed.
   */
  static Facts latest(Query query) {
    return new Latest(requireNonNull(query));
  }
}
