package tidemark.client;

/**
 * Code of the application that may throw.
 *
 * @param <X> what it throws
 */
@FunctionalInterface
public interface Action<X extends Exception> {
  /** Does the work. */
  void run() throws X;
}
