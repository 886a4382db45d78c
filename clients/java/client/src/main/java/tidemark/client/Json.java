package tidemark.client;

import com.google.protobuf.ByteString;
import java.util.List;

/** Reaches Jackson, or says that it is missing. It has no type of Jackson, so it always loads. */
final class Json {
  private static final boolean HAS_JACKSON = hasJackson();

  private Json() {}

  /** The name of a constant, after the form in which Jackson stores it if that is another. */
  static List<String> formsOf(Enum<?> constant) {
    return HAS_JACKSON ? Jackson.formsOf(constant) : List.of(constant.name());
  }

  /** Writes JSON that is the same in every process. */
  static ByteString write(Object value) {
    require();
    return Jackson.writeUntyped(value);
  }

  static <T> T read(Event event, Class<T> type) {
    require();
    return Jackson.readUntyped(event, type);
  }

  static void require() {
    if (!HAS_JACKSON) {
      throw new IllegalStateException(
          "objects as JSON need the dependency com.fasterxml.jackson.core:jackson-databind: add it,"
              + " also beside Jackson 3, or use strings");
    }
  }

  private static boolean hasJackson() {
    try {
      Class.forName(
          "com.fasterxml.jackson.databind.ObjectMapper", false, Json.class.getClassLoader());
      return true;
    } catch (ClassNotFoundException absent) {
      return false;
    }
  }
}
