package tidemark.client;

/**
 * The base of all exceptions of a call. Trying again at once does not help: the client has done
 * that.
 */
public abstract class TidemarkException extends RuntimeException {
  private static final long serialVersionUID = 1;

  TidemarkException(String message, Throwable cause) {
    super(message, cause);
  }
}
