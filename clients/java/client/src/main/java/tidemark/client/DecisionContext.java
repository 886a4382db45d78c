package tidemark.client;

import java.util.List;
import java.util.TreeMap;

/**
 * The events that one attempt at a decision has read, all as of one position.
 *
 * @param found one for each of the facts
 * @param attempt 1 at first, and one more after each conflict
 */
public record DecisionContext(List<Found> found, int attempt) {
  /** The events of all facts, each once, in the order of the log. */
  public List<Event> events() {
    var byPosition = new TreeMap<Position, Event>();
    found.forEach(one -> one.events().forEach(event -> byPosition.put(event.position(), event)));
    return List.copyOf(byPosition.values());
  }

  /** Whether no event matches any of the facts. */
  public boolean isEmpty() {
    return found.stream().allMatch(one -> one.events().isEmpty());
  }
}
