package tidemark.client;

import java.util.Optional;

/**
 * The result of a decision.
 *
 * @param written empty if there was nothing to save
 * @param attempts how often the facts were read
 */
public record Decided(Optional<Written> written, int attempts) {}
