package tidemark.client;

import java.util.Collection;
import java.util.List;
import java.util.stream.Collectors;

/**
 * Selects events. Build queries with the static methods, so that values from outside cannot change
 * their meaning.
 *
 * <pre>{@code eventType("SeatBooked").and(tag("seat").eq("4A"))}</pre>
 */
public sealed class Query implements Facts permits Criteria, Selection {
  private final tidemark.v1.Query message;

  Query(tidemark.v1.Query message) {
    this.message = message;
  }

  /**
   * A text such as {@code @type=OrderPlaced and total>=10}. Never put values from outside into it.
   */
  public static Query text(String text) {
    return new Query(tidemark.v1.Query.newBuilder().setText(text).build());
  }

  /**
   * Names a field of an event's data, an attribute, or {@code @type}, {@code @id},
   * {@code @write_id} or {@code @time}. Dots join the keys of nested objects: {@code items.sku}.
   *
   * @throws IllegalArgumentException for a name that is almost certainly a mistake, such as {@code
   *     event_type}; see {@link #field}
   */
  public static Key tag(String name) {
    return Key.raw(Names.inStore(name), name.equals("@time") ? Values::moment : Values::text);
  }

  /**
   * As {@link #tag}, but it takes the name literally: for data that has a field such as
   * {@code @type}.
   */
  public static Key field(String name) {
    return Key.raw(name, Values::text);
  }

  /** The events of this type. */
  public static Criteria eventType(String type) {
    return tag("@type").eq(type);
  }

  /** The events that one save has written. */
  public static Criteria writeId(String writeId) {
    return tag("@write_id").eq(writeId);
  }

  /** Every event, as {@code *} in a query text. */
  public static Criteria everyEvent() {
    return field("__commitPosition").gte(0);
  }

  /** Whatever one of the alternatives matches. A node refuses a query without any. */
  public static Criteria anyOf(Collection<Criteria> alternatives) {
    return Criteria.union(List.copyOf(alternatives), Unordered.is(alternatives));
  }

  /** The events that the criteria do not match. */
  public static Criteria not(Criteria criteria) {
    return criteria.negated();
  }

  /** For a request of {@link Client#call}. */
  public final tidemark.v1.Query toMessage() {
    return message;
  }

  @Override
  public final String toString() {
    if (!message.getText().isEmpty()) {
      return message.getText();
    }
    return message.getCriteriaList().stream()
        .map(criterion ->
            criterion.getTagsList().stream()
                .map(tag ->
                    Names.of(tag) + " " + Criteria.operatorOf(tag) + " \"" + tag.getValue() + '"')
                .collect(Collectors.joining(" and ")))
        .collect(Collectors.joining(" or "));
  }
}
