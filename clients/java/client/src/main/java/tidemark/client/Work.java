package tidemark.client;

/**
 * An event for a handler.
 *
 * @param event the event
 * @param attempt how often it was delivered, this time included
 */
public record Work(Event event, int attempt) {}
