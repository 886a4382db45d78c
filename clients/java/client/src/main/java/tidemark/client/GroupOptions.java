package tidemark.client;

import java.time.Duration;
import tidemark.v1.ConsumeOpen;
import tidemark.v1.GroupDefinition;

/**
 * The definition of a new consumer group. A group that exists keeps its own, and the worker warns
 * if that has another query or order; see {@link WorkerOptions#changeQuery}.
 */
public final class GroupOptions {
  private final ConsumeOpen.Builder opening;
  private final GroupDefinition.Builder definition;

  GroupOptions(ConsumeOpen.Builder opening) {
    this.opening = opening;
    definition = opening.getCreateBuilder().setName(opening.getGroup());
  }

  /** Selects the events. By default all. */
  public GroupOptions query(Query query) {
    definition.setQuery(query.toMessage());
    return this;
  }

  /**
   * Sets where a new group begins: {@link Position#START} for all events. By default it gets only
   * new ones.
   */
  public GroupOptions after(Position position) {
    opening.setAfterPosition(position.toMessage());
    return this;
  }

  /**
   * Delivers an event again if its worker is silent for this long. A handler may take longer.
   * Default 30 s.
   */
  public GroupOptions ackTimeout(Duration timeout) {
    definition.setAckTimeoutMs(Time.millis("ackTimeout", timeout));
    return this;
  }

  /** Parks an event after this number of failures. Default 10. */
  public GroupOptions maxAttempts(int attempts) {
    definition.setMaxAttempts(Options.positive("maxAttempts", attempts));
    return this;
  }

  /** Sets the delay after the first failure, which doubles after each further one. Default 1 s. */
  public GroupOptions shortestBackoff(Duration delay) {
    definition.setShortestBackoffMs(Time.millis("shortestBackoff", delay));
    return this;
  }

  /** Limits that delay. Default 5 minutes. */
  public GroupOptions longestBackoff(Duration delay) {
    definition.setLongestBackoffMs(Time.millis("longestBackoff", delay));
    return this;
  }

  /** Limits the events that all workers together have, or that wait for a retry. Default 1,000. */
  public GroupOptions maxInFlight(int events) {
    definition.setMaxInFlight(Options.positive("maxInFlight", events));
    return this;
  }

  /** Delivers events with the same value of this field one at a time, and in order. */
  public GroupOptions orderedBy(String field) {
    definition.setOrderedBy(field);
    return this;
  }
}
