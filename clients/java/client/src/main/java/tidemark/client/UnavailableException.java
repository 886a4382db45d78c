package tidemark.client;

import java.util.Optional;

/** No node could serve the call in time. For a save: nothing was written. */
public final class UnavailableException extends TidemarkException {
  private static final long serialVersionUID = 1;

  UnavailableException(ApiException last) {
    this(
        "no node could serve the call in time" + (last == null ? "" : ": " + last.getMessage()),
        last);
  }

  private UnavailableException(String message, ApiException last) {
    super(message, last);
  }

  static UnavailableException ofFullClient() {
    return new UnavailableException(
        "the save was not sent in time, because maxInFlight saves of this client were under way:"
            + " save less at once, or raise it",
        null);
  }

  /** Why the last attempt failed; empty if there was no time for one. */
  public Optional<ApiException> last() {
    return Optional.ofNullable((ApiException) getCause());
  }
}
