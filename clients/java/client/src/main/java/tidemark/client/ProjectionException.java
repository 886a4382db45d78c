package tidemark.client;

/**
 * A projection cannot go on, or has not caught up in time. A checked exception of its database or
 * of its function is the cause.
 */
public final class ProjectionException extends TidemarkException {
  private static final long serialVersionUID = 1;

  ProjectionException(String name, String problem, Throwable cause) {
    super("the projection " + name + " " + problem, cause);
  }
}
