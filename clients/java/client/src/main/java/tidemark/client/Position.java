package tidemark.client;

import java.io.Serializable;
import java.util.regex.Matcher;
import java.util.regex.Pattern;

/**
 * The place of an event in its boundary. Compare positions and hand them back, but do not calculate
 * with them.
 */
public record Position(long commit, long prepare) implements Comparable<Position>, Serializable {
  /** Before all events. */
  public static final Position START = new Position(0, 0);

  /** What to observe if a query has matched nothing. */
  public static final Position NOTHING = new Position(-1, -1);

  private static final Pattern FORM = Pattern.compile("(-?\\d{1,19})/(-?\\d{1,19})");

  /** Reads what {@link #toString} and the command line write: {@code 13/42}, or {@code none}. */
  public static Position parse(String text) {
    if (text.strip().equalsIgnoreCase("none")) {
      return NOTHING;
    }
    Matcher form = FORM.matcher(text.strip());
    if (!form.matches()) {
      throw new IllegalArgumentException(
          '"' + text + "\" is not a position: write it like 13/42, or none");
    }
    return new Position(Long.parseLong(form.group(1)), Long.parseLong(form.group(2)));
  }

  /** The position in a response of {@link Client#call}. */
  public static Position of(tidemark.v1.Position message) {
    return new Position(message.getCommitPosition(), message.getPreparePosition());
  }

  /** For a request of {@link Client#call}. */
  public tidemark.v1.Position toMessage() {
    return tidemark.v1.Position.newBuilder()
        .setCommitPosition(commit)
        .setPreparePosition(prepare)
        .build();
  }

  /** Whether this position comes later in the log. */
  public boolean isAfter(Position other) {
    return compareTo(other) > 0;
  }

  @Override
  public int compareTo(Position other) {
    return commit == other.commit
        ? Long.compare(prepare, other.prepare)
        : Long.compare(commit, other.commit);
  }

  @Override
  public String toString() {
    return equals(NOTHING) ? "none" : commit + "/" + prepare;
  }
}
