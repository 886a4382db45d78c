package tidemark.client;

/** A stored event does not fit its class. */
public final class DecodeException extends TidemarkException {
  private static final long serialVersionUID = 1;

  private final Position position;
  private final String type;

  DecodeException(Event event, String why, Throwable cause) {
    super(
        "cannot decode the "
            + event.type()
            + " at "
            + event.position()
            + ": "
            + why
            + "; change its class, or upcast the event",
        cause);
    position = event.position();
    type = event.type();
  }

  /** The position of the event. */
  public Position position() {
    return position;
  }

  /** Its stored type. */
  public String type() {
    return type;
  }
}
