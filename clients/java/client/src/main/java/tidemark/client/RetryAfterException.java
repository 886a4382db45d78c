package tidemark.client;

import java.time.Duration;

/**
 * A handler throws it to get the event again after a delay of its choice, instead of the group's
 * backoff.
 */
public final class RetryAfterException extends RuntimeException {
  private static final long serialVersionUID = 1;

  final long delayMs;

  /** The reason is stored if this was the event's last attempt. */
  public RetryAfterException(Duration delay, String reason) {
    super(reason);
    delayMs = Time.millis("delay", delay);
  }
}
