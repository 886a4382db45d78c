package tidemark.client;

import static java.util.Objects.requireNonNull;

/**
 * Names a model for {@link Selection#foldCached}.
 *
 * @param <S> its state
 */
public final class Cached<S> {
  final String name;
  final int version;
  final String key;
  final Class<S> type;

  /** May be null. */
  final Store<?> store;

  private Cached(String name, int version, String key, Class<S> type, Store<?> store) {
    this.name = requireNonNull(name);
    this.version = version;
    this.key = requireNonNull(key);
    this.type = requireNonNull(type);
    this.store = store;
  }

  /**
   * Change the version whenever the same events would give another state. A state is kept as JSON,
   * by the rules of {@link EventTypes}. Put collections into a record, which knows the classes of
   * their elements.
   */
  public static <S> Cached<S> of(String name, int version, Class<S> type) {
    return new Cached<>(name, version, "", type, null);
  }

  /**
   * A copy that also keeps snapshots among the checkpoints of a store. A failure of the store is
   * only logged.
   */
  public Cached<S> withSnapshots(Store<?> snapshots) {
    return new Cached<>(name, version, key, type, requireNonNull(snapshots));
  }

  /**
   * A copy whose key stands for the arguments that the fold uses and the selection lacks, such as a
   * currency.
   */
  public Cached<S> withKey(String arguments) {
    return new Cached<>(name, version, arguments, type, store);
  }
}
