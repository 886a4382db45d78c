package tidemark.client;

import java.util.List;

/**
 * Decides on facts. It runs again after a conflict, so it must have no side effects.
 *
 * @param <X> what it throws to refuse
 */
@FunctionalInterface
public interface Decision<X extends Exception> {
  /** Returns the events to save, or none. */
  List<NewEvent> decide(DecisionContext seen) throws X;
}
