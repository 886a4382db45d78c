package tidemark.client;

/**
 * A fact that the save was based on has changed. Read and decide again, or let {@link
 * Client#decide} do that.
 */
public final class ConflictException extends ApiException {
  private static final long serialVersionUID = 1;

  ConflictException(tidemark.v1.Error error) {
    super(error);
  }

  /** The index of the observation that no longer holds. */
  public int observation() {
    return detail().getContextConflict().getObservationIndex();
  }

  /** The position that was observed. */
  public Position expected() {
    return Position.of(detail().getContextConflict().getExpected());
  }

  /** The position of the latest match. */
  public Position actual() {
    return Position.of(detail().getContextConflict().getActual());
  }
}
