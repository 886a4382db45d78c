package tidemark.client;

import java.util.List;
import tidemark.v1.WriteResult;

/**
 * The result of a save.
 *
 * @param position that of the last event. If that event is scheduled, the position lies in the
 *     future: it serves for {@link Consistency#atLeast}, but nodes refuse to start after it
 * @param writeId names the save; each of its events has it
 * @param alreadyApplied an earlier attempt or call with the same key has written the events
 * @param handles one for each event with {@link NewEvent#withFireIf}
 */
public record Written(
    Position position, String writeId, boolean alreadyApplied, List<Long> handles) {
  static Written of(WriteResult result) {
    return new Written(
        Position.of(result.getLogPosition()),
        result.getWriteId(),
        result.getAlreadyApplied(),
        List.copyOf(result.getHandlesList()));
  }
}
