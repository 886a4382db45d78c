package tidemark.client;

import static java.util.Objects.requireNonNull;

import com.google.protobuf.ByteString;
import java.time.Duration;
import java.time.Instant;
import tidemark.v1.Attribute;
import tidemark.v1.EventToSave;

/** An event to save. It is immutable: each {@code with} method returns a copy. */
public final class NewEvent {
  private final EventToSave message;

  private NewEvent(EventToSave.Builder message) {
    this.message = message.build();
  }

  /**
   * An event whose data is a JSON object. A string or a byte array is stored as it is; Jackson
   * writes any other value.
   */
  public static NewEvent json(String type, Object data) {
    return new NewEvent(EventToSave.newBuilder().setEventType(type).setData(jsonOf(data)));
  }

  /** An event whose data is not JSON. Queries find it by its type and attributes only. */
  public static NewEvent binary(String type, String contentType, byte[] data) {
    return new NewEvent(
        EventToSave.newBuilder()
            .setEventType(type)
            .setContentType(contentType)
            .setData(ByteString.copyFrom(data)));
  }

  /** With a label of at most 128 bytes. By default the node makes one. */
  public NewEvent withId(String id) {
    return new NewEvent(message.toBuilder().setEventId(id));
  }

  /** With a JSON object that queries do not search, given as for {@link #json}. */
  public NewEvent withMetadata(Object metadata) {
    return new NewEvent(message.toBuilder().setMetadata(jsonOf(metadata)));
  }

  /** With a further value to find the event by. A key may have several. */
  public NewEvent withAttribute(String key, String value) {
    return new NewEvent(
        message.toBuilder().addAttributes(Attribute.newBuilder().setKey(key).setText(value)));
  }

  /** With a further integer to find the event by. A key may have several. */
  public NewEvent withAttribute(String key, long value) {
    return new NewEvent(
        message.toBuilder().addAttributes(Attribute.newBuilder().setKey(key).setInteger(value)));
  }

  /** The event happens this long after it was saved. It replaces {@link #withDeliverAt}. */
  public NewEvent withDelay(Duration delay) {
    return new NewEvent(message.toBuilder().setDelayMs(Time.millis("delay", delay)));
  }

  /** The event happens at this time. It replaces {@link #withDelay}. */
  public NewEvent withDeliverAt(Instant time) {
    return new NewEvent(message.toBuilder().setDeliverAtMs(time.toEpochMilli()));
  }

  /** The event is visible for this long after it has happened. */
  public NewEvent withTtl(Duration ttl) {
    return new NewEvent(message.toBuilder().setTtlMs(Time.millis("ttl", ttl)));
  }

  /** A scheduled event happens only if this fact, and those given before, hold when it is due. */
  public NewEvent withFireIf(Observation fact) {
    return new NewEvent(message.toBuilder().addFireIf(fact.message));
  }

  /** The event as it is sent. */
  public EventToSave toMessage() {
    return message;
  }

  @Override
  public boolean equals(Object other) {
    return other instanceof NewEvent event && message.equals(event.message);
  }

  @Override
  public int hashCode() {
    return message.hashCode();
  }

  /** Its type, without its data. */
  @Override
  public String toString() {
    return "new " + message.getEventType();
  }

  private static ByteString jsonOf(Object value) {
    if (value instanceof String text) {
      return ByteString.copyFromUtf8(text);
    }
    return ByteString.copyFrom(
        value instanceof byte[] bytes ? bytes : Json.write(requireNonNull(value)));
  }
}
