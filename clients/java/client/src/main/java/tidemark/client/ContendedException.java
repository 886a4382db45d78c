package tidemark.client;

/** Other saves changed the facts during every attempt of a decision. Nothing was written. */
public final class ContendedException extends TidemarkException {
  private static final long serialVersionUID = 1;

  private final int attempts;

  ContendedException(int attempts, ConflictException last) {
    super("a condition failed in each of " + attempts + " attempts: " + last.getMessage(), last);
    this.attempts = attempts;
  }

  /** How often the decision was made. */
  public int attempts() {
    return attempts;
  }

  /** The last conflict. */
  public ConflictException last() {
    return (ConflictException) getCause();
  }
}
