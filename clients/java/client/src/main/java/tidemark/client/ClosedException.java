package tidemark.client;

/** The client, the reader or the subscription was closed. */
public final class ClosedException extends TidemarkException {
  private static final long serialVersionUID = 1;

  ClosedException(String what) {
    super("the " + what + " is closed", null);
  }
}
