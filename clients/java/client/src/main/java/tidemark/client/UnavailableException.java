package tidemark.client;

import java.util.Optional;

/** No node could serve the call in time. For a save: nothing was written. */
public final class UnavailableException extends TidemarkException {
  private static final long serialVersionUID = 1;

  UnavailableException(ApiException last) {
    super(
        "no node could serve the call in time" + (last == null ? "" : ": " + last.getMessage()),
        last);
  }

  /** Why the last attempt failed; empty if there was no time for one. */
  public Optional<ApiException> last() {
    return Optional.ofNullable((ApiException) getCause());
  }
}
