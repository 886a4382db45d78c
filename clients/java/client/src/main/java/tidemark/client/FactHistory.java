package tidemark.client;

import java.util.ArrayList;
import java.util.Iterator;
import java.util.List;
import java.util.function.Supplier;
import tidemark.v1.ReadState;

/**
 * What has been read of one of the facts, from one attempt to the next, and the signs that it is
 * stale (ADR 048).
 */
class FactHistory {
  final Facts facts;
  final List<Event> events = new ArrayList<>();

  /** Cluster, incarnation and last erasure. Empty: the read cannot be continued. */
  String origin = "";

  /** All matches up to here were read. */
  Position through;

  Position first;
  Position last;
  long expiresMs;

  /**
   * Of the last match, because a node that has lost it may assign its position again. 0 in older
   * snapshots.
   */
  long appendedMs;

  FactHistory(Facts facts) {
    this.facts = facts;
  }

  /** Comes before the first read of an attempt. */
  void resume() {}

  /** Comes after its last one. */
  void keep() {}

  /** Makes a long read. */
  ReadState shared(Supplier<ReadState> read) {
    return read.get();
  }

  /** The last match is read again, which shows that the node still has it. */
  final ReadOptions next() {
    return last.equals(Position.NOTHING)
        ? new ReadOptions().after(through)
        : new ReadOptions().from(last);
  }

  void clear() {
    origin = "";
    through = Position.START;
    first = Position.NOTHING;
    last = Position.NOTHING;
    expiresMs = Long.MAX_VALUE;
    events.clear();
  }

  /** In the order of the log. */
  final void add(Event event) {
    last = event.position();
    through = last;
    appendedMs = event.appendedAt().toEpochMilli();
    first = first.equals(Position.NOTHING) ? last : first;
    event.expiresAt().ifPresent(at -> expiresMs = Math.min(expiresMs, at.toEpochMilli()));
    take(event);
  }

  void take(Event event) {
    events.add(event);
  }

  Found found() {
    return new Found(List.copyOf(events), last, List.of());
  }

  /** Whether one of the matches has expired or was removed. */
  final boolean hasLostEvents(ReadState view) {
    boolean isCut =
        view.hasRemovedTo()
            && !first.equals(Position.NOTHING)
            && !first.isAfter(Position.of(view.getRemovedTo()));
    return isCut || expiresMs <= view.getClockMs();
  }

  /**
   * Goes on with a read from {@link #next}, unless that shows other matches up to here. It takes
   * the repeated match from {@code read}.
   */
  final boolean continuesIn(ReadState view, Iterator<Event> read) {
    // A node has no digest until it has the cluster's nonce.
    String ofView =
        view.hasClusterDigest()
            ? view.getClusterDigest() + "." + view.getIncarnation() + "." + view.getErasedId()
            : "";
    if (origin.isEmpty()) {
      origin = ofView;
      return true;
    }
    return origin.equals(ofView)
        && isWithin(through, view)
        && !hasLostEvents(view)
        && (last.equals(Position.NOTHING) || (read.hasNext() && isLast(read.next())));
  }

  private boolean isLast(Event event) {
    return event.position().equals(last)
        && (appendedMs == 0 || appendedMs == event.appendedAt().toEpochMilli());
  }

  static boolean isWithin(Position position, ReadState view) {
    return !view.hasHeadPosition() || !position.isAfter(Position.of(view.getHeadPosition()));
  }
}
