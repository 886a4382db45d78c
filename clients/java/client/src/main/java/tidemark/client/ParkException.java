package tidemark.client;

/** A handler throws it to give an event up. The group keeps the event until somebody replays it. */
public final class ParkException extends RuntimeException {
  private static final long serialVersionUID = 1;

  /** The first 512 bytes of the reason are stored. */
  public ParkException(String reason) {
    super(reason);
  }
}
