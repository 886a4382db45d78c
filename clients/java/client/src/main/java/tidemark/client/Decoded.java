package tidemark.client;

/**
 * A typed event.
 *
 * @param <E> its class
 * @param value its data, in the current form
 * @param stored the event that it was decoded from
 */
public record Decoded<E>(E value, Event stored) {}
