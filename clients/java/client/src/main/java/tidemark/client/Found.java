package tidemark.client;

import java.util.List;
import java.util.Optional;

/**
 * What was read for one query.
 *
 * @param events all matches in order; of the latest matches, that of each criterion that has one
 * @param position that of the latest match, which a save observes
 * @param byCriterion of the latest matches, one for each criterion; else empty
 */
public record Found(List<Event> events, Position position, List<Optional<Event>> byCriterion) {}
