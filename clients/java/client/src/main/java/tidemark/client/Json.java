package tidemark.client;

/** Reaches Jackson, or says that it is missing. It has no type of Jackson, so it always loads. */
final class Json {
  private static final boolean HAS_JACKSON = hasJackson();

  private Json() {}

  static byte[] write(Object value) {
    require();
    return Jackson.writeUntyped(value);
  }

  static <T> T read(Event event, Class<T> type) {
    require();
    return Jackson.readUntyped(event, type);
  }

  private static void require() {
    if (!HAS_JACKSON) {
      throw new IllegalStateException(
          "objects as JSON need the dependency com.fasterxml.jackson.core:jackson-databind: add it,"
              + " or use strings");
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
