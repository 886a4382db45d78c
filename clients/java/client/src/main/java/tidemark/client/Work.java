package tidemark.client;

import static java.nio.charset.StandardCharsets.UTF_8;

import java.util.List;
import java.util.Map;
import java.util.concurrent.ConcurrentHashMap;

/**
 * An event for a handler.
 *
 * @param event the event
 * @param attempt how often it was delivered, this time included
 */
public record Work(Event event, int attempt) {
  record Source(String boundary, String group, Map<List<String>, Object> reactions) {
    Source(String boundary, String group) {
      this(boundary, group, new ConcurrentHashMap<>());
    }
  }

  /**
   * An idempotency key that is the same for every delivery of the event to its group.
   *
   * @throws IllegalStateException unless a worker has received the event
   */
  public String key() {
    return key("");
  }

  /** As {@link #key()}, for one step of a handler that appends several times. */
  public String key(String step) {
    String parts =
        String.join("\0", source().boundary, source().group, event.position().toString(), step);
    return "reaction:" + Sha256.hex(parts.getBytes(UTF_8)).substring(0, 32);
  }

  /** For a reaction whose key has a result. Another one with that key would pass for a repeat. */
  void claim(String boundary, String step, Object reaction) {
    if (!source()
        .reactions
        .computeIfAbsent(List.of(boundary, step), free -> reaction)
        .equals(reaction)) {
      throw new IllegalStateException(
          "two reactions to one event have the step \"%s\" in %s: give the second its own"
              .formatted(step, boundary));
    }
  }

  RequestContext asCause() {
    return RequestContext.causedBy(source().boundary, event);
  }

  private Source source() {
    if (event.source == null) {
      throw new IllegalStateException(
          event + " comes from no group, so it has no key: run the handler with a worker");
    }
    return event.source;
  }
}
