package tidemark.client;

import static java.util.Objects.requireNonNull;

import com.google.protobuf.ByteString;
import com.google.protobuf.Timestamp;
import java.time.Duration;
import java.time.Instant;
import java.util.function.Consumer;
import java.util.function.UnaryOperator;
import tidemark.v1.Attribute;
import tidemark.v1.EventToSave;

/** An event to save. It is immutable: each {@code with} method returns a copy. */
public final class NewEvent {
  private final EventToSave message;

  /** Gets the event as readers will, and throws if it must not be saved. It may be null. */
  private final Consumer<Event> check;

  private NewEvent(EventToSave message, Consumer<Event> check) {
    this.check = check;
    this.message = message;
  }

  /**
   * An event whose data is a JSON object. A string or a byte array is stored as it is; Jackson
   * writes any other value. Sets and maps without a defined order are written sorted.
   */
  public static NewEvent json(String type, Object data) {
    return of(type, jsonOf(data));
  }

  static NewEvent of(String type, ByteString data) {
    return new NewEvent(EventToSave.newBuilder().setEventType(type).setData(data).build(), null);
  }

  /** An event whose data is not JSON. Queries find it by its type and attributes only. */
  public static NewEvent binary(String type, String contentType, byte[] data) {
    return json(type, requireNonNull(data)).with(event -> event.setContentType(contentType));
  }

  /** With a label of at most 128 bytes. By default the node makes one. */
  public NewEvent withId(String id) {
    return with(event -> event.setEventId(id));
  }

  /** With a JSON object that queries do not search, given as for {@link #json}. */
  public NewEvent withMetadata(Object metadata) {
    return with(event -> event.setMetadata(jsonOf(metadata)));
  }

  /** With a further value to find the event by. A key may have several. */
  public NewEvent withAttribute(String key, String value) {
    return with(event -> event.addAttributes(Attribute.newBuilder().setKey(key).setText(value)));
  }

  /** With a further integer to find the event by. A key may have several. */
  public NewEvent withAttribute(String key, long value) {
    return with(event -> event.addAttributes(Attribute.newBuilder().setKey(key).setInteger(value)));
  }

  /** The event happens this long after it was saved. It replaces {@link #withDeliverAt}. */
  public NewEvent withDelay(Duration delay) {
    return with(event -> event.setDelayMs(Time.millis("delay", delay)));
  }

  /** The event happens at this time. It replaces {@link #withDelay}. */
  public NewEvent withDeliverAt(Instant time) {
    return with(event -> event.setDeliverAtMs(time.toEpochMilli()));
  }

  /** The event is visible for this long after it has happened. */
  public NewEvent withTtl(Duration ttl) {
    return with(event -> event.setTtlMs(Time.millis("ttl", ttl)));
  }

  /** A scheduled event happens only if this fact, and those given before, hold when it is due. */
  public NewEvent withFireIf(Observation fact) {
    return with(event -> event.addFireIf(fact.message));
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

  private NewEvent with(UnaryOperator<EventToSave.Builder> change) {
    return new NewEvent(change.apply(message.toBuilder()).build(), check);
  }

  /** The check waits for the save, because only then the metadata and the attributes are known. */
  NewEvent checkedBy(Consumer<Event> check) {
    return new NewEvent(message, check);
  }

  /** Passes the event to its check as a reader would get it: appended now, and after all others. */
  void check() {
    if (check == null) {
      return;
    }
    Instant now = Instant.now();
    var stamp = Timestamp.newBuilder().setSeconds(now.getEpochSecond()).setNanos(now.getNano());
    check.accept(
        Event.of(
            tidemark.v1.Event.newBuilder()
                .setEventType(message.getEventType())
                .setData(message.getData())
                .setPosition(new Position(Long.MAX_VALUE, Long.MAX_VALUE).toMessage())
                .setEventId(message.getEventId())
                .setMetadata(message.getMetadata())
                .addAllAttributes(message.getAttributesList())
                .setDateCreated(stamp)
                .setDateAppended(stamp)
                .build()));
  }

  private static ByteString jsonOf(Object value) {
    return switch (value) {
      case String text -> ByteString.copyFromUtf8(text);
      case byte[] bytes -> ByteString.copyFrom(bytes);
      default -> Json.write(value);
    };
  }
}
