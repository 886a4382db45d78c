package tidemark.client;

import static tidemark.client.Log.LOG;

import com.fasterxml.jackson.core.JsonFactory;
import com.fasterxml.jackson.core.JsonParser;
import com.fasterxml.jackson.core.JsonToken;
import com.fasterxml.jackson.databind.node.JsonNodeType;
import java.io.IOException;
import java.lang.System.Logger.Level;
import java.util.Locale;
import java.util.Set;
import java.util.concurrent.ConcurrentHashMap;

/**
 * Warns if an event has a compared field as another type of JSON than its class writes. A node
 * compares by the stored type, so such events may be missed.
 */
final class TypeWatch {
  /** The type that the value at a stored name should have. */
  record Expected(String name, JsonNodeType type) {}

  private record Field(String eventType, String name) {}

  private static final Set<Field> WARNED = ConcurrentHashMap.newKeySet();
  private static final JsonFactory JSON = new JsonFactory();

  private TypeWatch() {}

  static void check(Event event, Set<Expected> all) {
    for (Expected expected : all) {
      var field = new Field(event.type(), expected.name);
      if (WARNED.contains(field)) {
        continue;
      }
      JsonNodeType other = otherType(event, expected);
      if (other != null && WARNED.add(field)) {
        LOG.log(
            Level.WARNING,
            "the {0} at {1} has {2} as a {3}, but its class writes a {4}: a comparison may miss"
                + " such events, so correct their writer",
            event.type(),
            event.position(),
            expected.name,
            other.name().toLowerCase(Locale.ROOT),
            expected.type.name().toLowerCase(Locale.ROOT));
      }
    }
  }

  private static JsonNodeType otherType(Event event, Expected expected) {
    try (JsonParser json = JSON.createParser(event.data())) {
      json.nextToken();
      return otherType(json, expected, 0);
    } catch (IOException reportedByTheDecoder) {
      return null;
    }
  }

  /** {@code from} is how much of the name has led to the current value, with its dot. */
  private static JsonNodeType otherType(JsonParser json, Expected expected, int from)
      throws IOException {
    String name = expected.name;
    JsonToken token = json.currentToken();
    JsonNodeType other = null;
    if (token == JsonToken.START_ARRAY) {
      while (other == null && json.nextToken() != JsonToken.END_ARRAY) {
        other = otherType(json, expected, from);
      }
    } else if (from > name.length() && token != JsonToken.VALUE_NULL) {
      other = typeOf(token) == expected.type ? null : typeOf(token);
    } else if (token == JsonToken.START_OBJECT) {
      for (String key; other == null && (key = json.nextFieldName()) != null; ) {
        int end = from + key.length();
        json.nextToken();
        if (name.startsWith(key, from) && (end == name.length() || name.charAt(end) == '.')) {
          other = otherType(json, expected, end + 1);
          if (end == name.length() && from == 0) {
            break;
          }
        } else {
          json.skipChildren();
        }
      }
    }
    return other;
  }

  private static JsonNodeType typeOf(JsonToken token) {
    if (token.isNumeric()) {
      return JsonNodeType.NUMBER;
    }
    if (token.isBoolean()) {
      return JsonNodeType.BOOLEAN;
    }
    return token == JsonToken.VALUE_STRING ? JsonNodeType.STRING : JsonNodeType.OBJECT;
  }
}
