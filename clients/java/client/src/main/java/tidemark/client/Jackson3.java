package tidemark.client;

import static tidemark.client.Log.LOG;

import com.fasterxml.jackson.databind.BeanDescription;
import com.fasterxml.jackson.databind.JsonSerializer;
import com.fasterxml.jackson.databind.SerializationConfig;
import com.fasterxml.jackson.databind.ser.BeanSerializerModifier;
import java.lang.System.Logger.Level;
import java.lang.reflect.AnnotatedElement;
import java.util.stream.Stream;

/**
 * Notices the classes and annotations of Jackson 3, which Spring Boot 4 brings. The client has
 * Jackson 2, which does not know them.
 */
final class Jackson3 extends BeanSerializerModifier {
  private static final long serialVersionUID = 1;
  private static final String PACKAGES = "tools.jackson.";

  @Override
  public JsonSerializer<?> modifySerializer(
      SerializationConfig config, BeanDescription bean, JsonSerializer<?> writer) {
    Class<?> type = bean.getBeanClass();
    if (type.getName().startsWith(PACKAGES)) {
      throw new IllegalArgumentException(
          type.getName()
              + " belongs to Jackson 3, and its content would be lost: give the JSON as a string,"
              + " or use com.fasterxml.jackson.databind.JsonNode");
    }
    Stream.of(
            Stream.of(type),
            Stream.of(type.getDeclaredFields()),
            Stream.of(type.getDeclaredMethods()))
        .<AnnotatedElement>flatMap(elements -> elements)
        .flatMap(element -> Stream.of(element.getAnnotations()))
        .map(annotation -> annotation.annotationType().getName())
        .filter(name -> name.startsWith(PACKAGES))
        .findFirst()
        .ifPresent(name ->
            LOG.log(
                Level.WARNING,
                "{0} has the annotation {1} of Jackson 3, which the client ignores: use that"
                    + " of com.fasterxml.jackson",
                type.getName(),
                name));
    return writer;
  }
}
