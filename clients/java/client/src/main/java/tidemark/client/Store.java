package tidemark.client;

/**
 * A database with the tables of a projection and its checkpoint, which is an opaque string. Several
 * threads may call it.
 *
 * @param <T> a transaction, such as a JDBC connection
 */
public interface Store<T> {
  /**
   * Changes the tables of a projection. It must not end the transaction.
   *
   * @param <T> the transaction
   */
  @FunctionalInterface
  interface Change<T> {
    /** If it throws, the transaction is rolled back. */
    void apply(T transaction) throws Exception;
  }

  /** The committed checkpoint of the projection {@code name}; the empty string at first. */
  String checkpoint(String name) throws Exception;

  /**
   * In one transaction, applies {@code change} and replaces the checkpoint {@code expected} by
   * {@code next}. If another checkpoint is stored, it changes nothing and returns false.
   */
  boolean advance(String name, String expected, String next, Change<T> change) throws Exception;

  /**
   * Whether this failure of a call, or of a {@link Change} within it, may pass by itself. A
   * projection then loads its checkpoint and goes on. By default every failure ends it.
   */
  default boolean isTransient(Exception failure) {
    return false;
  }
}
