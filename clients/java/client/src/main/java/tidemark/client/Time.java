package tidemark.client;

import com.google.protobuf.Timestamp;
import java.time.Duration;
import java.time.Instant;

/** Deadlines and timeouts, in milliseconds of a monotonic clock. */
final class Time {
  /** A timeout that does not overflow when it is added to {@link #now}. */
  static final long FOREVER = Integer.MAX_VALUE;

  private static final long ORIGIN = System.nanoTime();

  private Time() {}

  static long now() {
    return (System.nanoTime() - ORIGIN) / 1_000_000;
  }

  /** To a node 0 often means its default, so a fraction is rounded up. */
  static long millis(String name, Duration duration) {
    if (duration.isNegative()) {
      throw new IllegalArgumentException(name + " is " + duration + ", but must not be negative");
    }
    return duration.plusNanos(999_999).toMillis();
  }

  /** A wait of this process, which may be zero. */
  static long patience(String name, Duration duration) {
    return duration.toSeconds() >= FOREVER / 1000 ? FOREVER : millis(name, duration);
  }

  static long timeout(String name, Duration duration) {
    if (duration.isZero()) {
      throw new IllegalArgumentException(name + " is zero, but must be positive");
    }
    return patience(name, duration);
  }

  static long backoff(int failures, long first, long longest) {
    return Math.min(first << Math.min(failures - 1, 20), longest);
  }

  static Instant instantOf(Timestamp time) {
    return Instant.ofEpochSecond(time.getSeconds(), time.getNanos());
  }
}
